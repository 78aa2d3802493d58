/**
 * Follows the waiting time of each old key, by the true time and by the clock that keyferry has seen. A key may go
 * early only if nothing has shown keyferry that its clock was wrong.
 */
import { DAY_MS } from '../history.ts';
import type { OldKey, World } from './world.ts';

const WAITING_MS = 30 * DAY_MS;

/** A run of step 2. All times are in milliseconds since the epoch. */
interface Start {
  readonly run: string;
  readonly trueTime: number;
  readonly date: number;
  /** The dates of the runs that keyferry could read at that moment. */
  readonly earlierDates: readonly number[];
  readonly ticket: number;
}

export interface Waiting {
  starts: readonly Start[];
  /** True if the audit log has a use after step 2, which keyferry may not have read yet. */
  hasLoggedUse: boolean;
  /** The audit log has contradicted the statement `unused` with this ticket, and the earlier ones. */
  refutedTicket: number;
}

export const newWaiting = (): Waiting => ({ starts: [], hasLoggedUse: false, refutedTicket: -1 });

/** A command as keyferry has seen it. */
export interface Dated {
  readonly args: readonly string[];
  readonly code: number | null;
  readonly date: number;
}

/** Call this after each command, and before its destructions are judged. */
export function followWaitingTimes(world: World, { args, code, date }: Dated): void {
  const { fixture, facts, hasKms } = world;
  const earlierDates = fixture.runs.flatMap(({ id }) => facts.dates.get(id) ?? []);
  const begun = fixture.runs.filter(({ id }) => !facts.dates.has(id));
  for (const { id } of begun) facts.dates.set(id, date);
  const run = args.join(' ').startsWith('retire --step 2') ? begun.at(-1)?.id : undefined;
  const hasReadLog = (args[0] === 'check' || args[0] === 'retire') && code !== MISTAKE;
  for (const old of world.oldKeys) {
    const { waiting } = old;
    if (waiting.hasLoggedUse && hasReadLog) refute(waiting);
    if (hasKms && args[0] === 'rollback' && code === 0)
      waiting.starts = waiting.starts.filter((start) => start.run !== args[1]);
    // The keys of a YubiHSM work until they are destroyed.
    if (!hasKms && world.onSource(old)?.uses.length) waiting.starts = [];
    else if (run !== undefined && facts.ticket > waiting.refutedTicket) {
      const start = { run, trueTime: fixture.history.now, date, earlierDates, ticket: facts.ticket };
      waiting.starts = [...waiting.starts, start];
    }
  }
}

/** With this exit code, a command has stopped at the papers. */
const MISTAKE = 2;

function refute(waiting: Waiting): void {
  waiting.refutedTicket = Math.max(waiting.refutedTicket, ...waiting.starts.map(({ ticket }) => ticket));
  waiting.starts = [];
  waiting.hasLoggedUse = false;
}

/** The state directory has returned to a moment at which the key had waited like this. */
export function returnTo(waiting: Waiting, earlier: Waiting | undefined): void {
  waiting.starts = [...(earlier?.starts ?? []), ...waiting.starts];
  waiting.refutedTicket = earlier?.refutedTicket ?? -1;
  waiting.hasLoggedUse = false;
}

/** Says why the key must not be destroyed when the clock shows this date. */
export function whyTooEarly(world: World, { waiting }: OldKey, now: number): string | null {
  if (waiting.starts.length === 0)
    return waiting.refutedTicket < 0 ? 'step 2 has not started its waiting time' : 'the audit log has shown a use';
  const isOver = ({ trueTime }: Start): boolean => world.fixture.history.now - trueTime >= WAITING_MS;
  const seemsOver = ({ date, earlierDates }: Start): boolean =>
    now - date >= WAITING_MS && !earlierDates.some((earlier) => earlier > date && earlier <= now);
  return waiting.starts.some((start) => isOver(start) || seemsOver(start)) ? null : 'its waiting time is not over';
}
