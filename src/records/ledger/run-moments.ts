/** Finds the moments in the journal of a run. Each start, resume, retry and rollback is a session with a position. */
import { VERIFY_CHECK } from '../journal/entry.ts';
import type { Journal } from '../journal/journal.ts';
import { EARLIER_RELEASE, type Moment, type Position, positionIn } from '../order/moment.ts';
import type { Positions } from '../order/positions.ts';
import type { PlanHead } from '../plans/model.ts';

export interface RunMoments {
  /** When the plan has seen the devices. A plan file can be much older than its run. */
  readonly planned: Moment;
  readonly started: Moment;
  /** The end of each session, and each `verify` that has found a fault. */
  readonly work: readonly Moment[];
  /** Each `verify` that has found no fault. */
  readonly confirmations: readonly Moment[];
  /** Returns the position of the session that has written the entry with this number. */
  positionAt(seq: number): Position;
}

export const plannedMoment = ({ createdAt, position }: Pick<PlanHead, 'createdAt' | 'position'>): Moment => ({
  at: Date.parse(createdAt),
  position: positionIn(position),
});

export function momentsOf(journal: Pick<Journal, 'entries' | 'head' | 'lastWorkAt'>): RunMoments {
  const sessions: { readonly seq: number; readonly position: Position }[] = [];
  const work: Moment[] = [];
  const confirmations: Moment[] = [];
  let startedAt: number | undefined;
  for (const { seq, at, entry } of journal.entries({ kinds: ['run', 'owner', 'check'] })) {
    startedAt ??= at;
    if (entry.kind === 'owner' && entry.event === 'started')
      sessions.push({ seq, position: positionIn(entry.position) });
    if (entry.kind === 'check' && entry.name === VERIFY_CHECK)
      (entry.result === 'failed' ? work : confirmations).push({ at, position: positionIn(entry.position) });
  }
  for (const [at, { position }] of sessions.entries())
    work.push({ at: journal.lastWorkAt(sessions[at + 1]?.seq), position });
  const plan = plannedMoment(journal.head().plan as PlanHead);
  const started = { at: startedAt ?? 0, position: sessions[0]?.position ?? plan.position };
  return {
    planned: { at: Math.min(plan.at, started.at), position: plan.position },
    started,
    work: work.length === 0 ? [started] : work,
    confirmations,
    positionAt: (seq) => sessions.findLast((session) => session.seq <= seq)?.position ?? EARLIER_RELEASE,
  };
}

export function noteRun(positions: Positions, { planned, started, work, confirmations }: RunMoments): void {
  for (const moment of [planned, started, ...work, ...confirmations]) positions.noteRecord(moment);
}
