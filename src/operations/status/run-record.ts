/**
 * Creates the record of a run from its journal: who ran it, on which devices, which approvals and checks it had, and
 * the result of every key. CSV, JSON, HTML and the screens are views of this record.
 */

import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isKeyRef, labelText } from '../../primitives/keys/key-record.ts';
import { type Approvals, currentApprovals, readApprovals } from '../../records/approvals/state.ts';
import {
  type DeviceModel,
  type Entry,
  type EntryScope,
  type ItemState,
  type LeftWrappingKey,
  ROLLBACK_CHECK,
  type RollbackScope,
  VERIFY_CHECK,
  type VerifiedCounts,
} from '../../records/journal/entry.ts';
import {
  type Counts,
  isAlreadyThere,
  type Journal,
  type SkippedBy,
  type StoredItem,
} from '../../records/journal/journal.ts';
import type { Ownership } from '../../records/journal/owned-run.ts';
import { clockError } from '../../records/journal/shared-work.ts';
import { countOnTheirWay } from '../../records/ledger/begun-items.ts';
import { momentsOf, type RunMoments } from '../../records/ledger/run-moments.ts';
import { isAtLeast, type Moment } from '../../records/order/moment.ts';
import { HELD, type LeftoverCause } from '../../records/plans/causes.ts';
import type { PlanDevice, PlanHead } from '../../records/plans/model.ts';
import { nounOf, workOf } from '../../records/plans/work.ts';

/** An object that the run created on a device. */
export interface RecordedObject {
  readonly device: string;
  readonly object: string;
  readonly reason: string;
  readonly cause?: LeftoverCause;
}

/**
 * A process that worked on the run. `operator`, `host` and `version` are null in journals of older versions, which do
 * not record them.
 */
export interface WorkSession {
  readonly pid: number;
  /** Milliseconds since the epoch. */
  readonly startedAt: number;
  /** Null if the process was killed or is still working on the run. */
  readonly endedAt: number | null;
  readonly operator: string | null;
  readonly host: string | null;
  readonly version: string | null;
  /** When a process that ended unexpectedly was seen last. Null for all others. */
  readonly lostAt: number | null;
  /** Why the process left its work to other machines, or null if it did not. */
  readonly leftBecause: string | null;
  /** See SharedWork. Null if only one machine can work on the run. */
  readonly clockAheadMs: number | null;
}

/** A device of the plan. The last three fields are null in journals of older versions. */
export interface RecordedDevice extends PlanDevice {
  readonly manufacturer: string | null;
  readonly model: string | null;
  readonly firmware: string | null;
}

export interface RecordedCheck {
  readonly at: number;
  readonly name: string;
  readonly result: 'passed' | 'failed';
  readonly detail: unknown;
}

/** A signature that counted for an approval. */
export interface RecordedSignature extends Omit<Extract<Entry, { event: 'signed' }>, 'kind' | 'event'> {
  readonly at: number;
}

export interface RunRecord {
  readonly run: string;
  /** The phase from the journal. If the process was killed during a run, the state is `paused`. */
  readonly state: string;
  /** False if the run can still be resumed or cancelled. */
  readonly isOver: boolean;
  /** True as soon as `keyferry rollback` has begun to delete what the run created. */
  readonly isRollback: boolean;
  /** Why the run is in this state, or null if the journal does not say. */
  readonly reason: string | null;
  readonly counts: Counts;
  readonly skippedBy: SkippedBy;
  /** The pending keys that may be on the target already. Absent while the run is at work, and when it is over. */
  readonly onTheirWay?: number | undefined;
  /** How long processes have worked on the run, up to the last journal entry that was read. */
  readonly seconds: number;
  readonly leftovers: readonly RecordedObject[];
  /** The leftovers that are wrapping keys of the playbook. */
  readonly wrappingKeys: readonly (RecordedObject & LeftWrappingKey)[];
  /** Objects that the run created for itself and will delete later. Empty if the run is finished. */
  readonly held: readonly RecordedObject[];
  readonly plan: PlanHead;
  /** Milliseconds since the epoch. */
  readonly startedAt: number;
  readonly moments: RunMoments;
  /** True if a process is working on the run now. */
  readonly isOwned: boolean;
  /**
   * True if the run is not over, and its database cannot be reached. The record then shows what this machine knew last.
   */
  readonly isOutdated: boolean;
  /** The version of keyferry that started the run. */
  readonly version: string;
  /** The processes that owned the run. Oldest first. */
  readonly sessions: readonly WorkSession[];
  /** The processes that moved keys while another machine owned the run. Oldest first. */
  readonly helpers: readonly WorkSession[];
  readonly devices: readonly RecordedDevice[];
  readonly approvals: Approvals;
  readonly signatures: readonly RecordedSignature[];
  /** Includes one check for each `keyferry verify`. */
  readonly checks: readonly RecordedCheck[];
  /** Streams the keys in plan order. Works as long as the journal is open. */
  items(states?: readonly ItemState[]): AsyncIterable<StoredItem>;
  /** Works as long as the journal is open. */
  readonly entries: Journal['entries'];
  /**
   * Returns the texts that the steps of an item have returned, by the name of the output, such as `alias`. `request`
   * is the path of the CSR, and `publicKey` that of the public key. Works as long as the journal is open.
   */
  textsOf(item: number): Readonly<Record<string, string>>;
}

const OVER: ReadonlySet<string> = new Set(['done', 'failed', 'cancelled', 'rolled-back']);
export const isOver = (state: string): boolean => OVER.has(state);

/**
 * Counts the items that a retry would repeat. If the whole run failed, these include the items that were never started.
 * A run that was rolled back cannot be retried.
 */
export const retryable = ({ state, counts }: Pick<RunRecord, 'state' | 'counts'>): number =>
  state === 'rolled-back' ? 0 : counts.failed + counts.needsAttention + (state === 'failed' ? counts.pending : 0);

/**
 * Says that a run found everything done, so that nobody takes its zeros for a failure. Null if the run had work to do.
 */
export function nothingLeft({
  counts,
  skippedBy,
  plan,
}: Pick<RunRecord, 'counts' | 'skippedBy'> & { readonly plan: Pick<PlanHead, 'each'> }): string | null {
  const { migrated, replaced = 0, rolledBack = 0, failed, needsAttention, pending, total } = counts;
  const hasWorked = migrated + replaced + rolledBack + failed + needsAttention + pending > 0;
  if (hasWorked || skippedBy.alreadyThere === 0) return null;
  const isMoving = workOf(plan).kind === 'move';
  const there = `${skippedBy.alreadyThere.toLocaleString('en-US')} of ${total.toLocaleString('en-US')} ${nounOf(plan)}s`;
  // The run may still have added a public key or a certificate, or have written a manifest.
  if (isMoving) return `No ${nounOf(plan)} was left to move: ${there} are on the target already.`;
  return `No ${nounOf(plan)} was left to process: ${there} were done before.`;
}

/** A run has one of these states only while a process works on it. */
const AT_WORK: ReadonlySet<string> = new Set([
  'planned',
  'preparing',
  'proving',
  'moving',
  'finishing',
  'rolling-back',
]);

const KINDS = ['run', 'owner', 'helper', 'phase', 'leftover', 'check', 'approval'] as const;

const beginSession = (startedAt: number, entry: Extract<Entry, { event: 'started' }>): WorkSession => {
  const { pid, operator = null, version = null, host, clockAheadMs = null } = entry;
  return {
    ...{ pid, startedAt, endedAt: null, operator, host: host || null, version, clockAheadMs },
    ...{ lostAt: null, leftBecause: null },
  };
};

/** `ownership` is needed because a killed process cannot record its end in the journal. */
export function readRunRecord(journal: Journal, ownership: Ownership): RunRecord {
  const isOwned = ownership === true;
  let state = 'planned';
  let isRollback = false;
  let reason: string | null = null;
  let generation = 0;
  let startedAt: number | null = null;
  let seconds = 0;
  let models: readonly DeviceModel[] = [];
  const sessions: WorkSession[] = [];
  const helpers: WorkSession[] = [];
  const leftovers = new Map<string, RecordedObject>();
  const wrappingKeys: (RecordedObject & LeftWrappingKey)[] = [];
  const checks: RecordedCheck[] = [];
  const signatures: RecordedSignature[] = [];
  /**
   * Ends the last session. If its process did not record its end, `before` is the number of the next process's first
   * entry.
   */
  const endSession = (end: Partial<WorkSession>, before?: number): void => {
    const session = sessions.at(-1);
    if (session === undefined || session.endedAt !== null) return;
    const lastAt = end.endedAt ?? journal.lastWorkAt(before);
    // The clocks of several machines can differ, and a clock can be set back.
    seconds += Math.max(0, lastAt - session.startedAt) / 1000;
    const isLost = end.endedAt === undefined && (before !== undefined || ownership === false);
    sessions.splice(-1, 1, { ...session, ...end, lostAt: isLost ? lastAt : null });
  };
  for (const { seq, at, entry } of journal.entries({ kinds: KINDS })) {
    startedAt ??= at;
    if (entry.kind === 'phase') {
      state = entry.to;
      reason = entry.reason;
      isRollback ||= entry.ending?.state === 'rolled-back';
      generation = Math.max(generation, entry.generation);
    } else if (entry.kind === 'leftover') {
      const { device, object, reason: why, cause } = entry;
      if (why === null) leftovers.delete(`${device}\n${object}`);
      else leftovers.set(`${device}\n${object}`, { device, object, reason: why, ...(cause && { cause }) });
      if (why !== null && entry.wrappingKey) wrappingKeys.push({ device, object, reason: why, ...entry.wrappingKey });
    } else if (entry.kind === 'check') {
      const { name, result, detail } = entry;
      checks.push({ at, name, result, detail });
    } else if (entry.kind === 'approval' && entry.event === 'signed') {
      const { kind: _kind, event: _event, ...signature } = entry;
      signatures.push({ at, ...signature });
    } else if (entry.kind === 'owner') {
      if (entry.event === 'stopped') endSession({ endedAt: at, leftBecause: entry.handover ?? null });
      else {
        endSession({}, seq);
        sessions.push(beginSession(at, entry));
        models = entry.devices ?? models;
      }
    } else if (entry.kind === 'helper') {
      const place = helpers.findLastIndex(({ pid, host }) => pid === entry.pid && host === entry.host);
      const last = helpers[place];
      if (entry.event === 'started') helpers.push(beginSession(at, entry));
      else if (last?.endedAt === null)
        helpers[place] =
          entry.event === 'lost' ? { ...last, lostAt: at } : { ...last, endedAt: at, leftBecause: entry.reason };
    }
  }
  endSession({});
  const wasKilled = ownership === false && AT_WORK.has(state);
  const isOutdated = ownership === null && !isOver(state);
  const head = journal.head();
  const plan = head.plan as PlanHead;
  const entries: Journal['entries'] = (filter) => journal.entries(filter);
  const approvals = readApprovals(journal, Date.now());
  const signed = plan.migrationPlan?.approval;
  for (const each of signed?.signatures.toReversed() ?? [])
    signatures.unshift({ ...each, generation: 1, step: signed?.step ?? '', nonce: signed?.nonce ?? '' });
  return {
    run: journal.run,
    state: wasKilled ? 'paused' : state,
    isRollback,
    reason: wasKilled
      ? whyStopped(sessions.at(-1), state)
      : isOutdated
        ? [reason ?? [], OUTDATED].flat().join('; ')
        : reason,
    isOutdated,
    counts: journal.counts(),
    skippedBy: journal.skippedBy(),
    onTheirWay: isOwned || isOver(state) || isRollback ? undefined : countOnTheirWay({ plan, entries }),
    seconds,
    leftovers: [...leftovers.values()],
    wrappingKeys: wrappingKeys.filter(({ device, object }) => leftovers.has(`${device}\n${object}`)),
    held: isOver(state) || isRollback ? [] : heldObjects(journal, state, generation),
    plan,
    startedAt: startedAt ?? 0,
    moments: momentsOf(journal),
    isOwned,
    version: head.version,
    sessions,
    helpers,
    devices: plan.devices.map((device) => {
      const {
        manufacturer = null,
        model = null,
        firmware = null,
      } = models.find(({ role }) => role === device.role) ?? {};
      return { ...device, manufacturer, model, firmware };
    }),
    approvals,
    signatures: signatures.filter(({ nonce, approver }) =>
      approvals.records.some(({ request, approvers }) => request.nonce === nonce && approvers.includes(approver)),
    ),
    checks,
    items: (states) => journal.items(states),
    textsOf: (item) => outputTexts(journal, item),
    entries,
    isOver: isOver(state),
  };
}

const OUTDATED = 'the database with its journal cannot be reached, so this is only what this machine knew last';

/** True if a worker continues the run by itself. A run that an operator has stopped waits until somebody resumes it. */
export function isForWorkers({ isOwned, isOutdated, state, sessions }: RunRecord): boolean {
  const last = sessions.at(-1);
  if (isOwned || isOutdated || isOver(state) || typeof last?.clockAheadMs !== 'number') return false;
  return last.lostAt !== null || last.leftBecause !== null;
}

/** The state of a run whose owner recorded no end. */
function whyStopped(last: WorkSession | undefined, state: string): string {
  const host = last?.host ?? 'its host';
  if (last?.leftBecause) return `${host} left the run to other machines: ${last.leftBecause}`;
  return `its process on ${host} ended unexpectedly; last phase: ${state}`;
}

/**
 * Returns one sentence for each machine that was lost, gave up or had a wrong clock, oldest first. The last owner of
 * the run is left out, because the reason of the run already says why it stopped. `time` formats milliseconds since the
 * epoch.
 */
export function machineEvents({ sessions, helpers }: RunRecord, time: (at: number) => string): readonly string[] {
  const handovers = sessions.slice(0, -1).flatMap((session, index) => {
    const next = sessions[index + 1];
    const { lostAt, endedAt, leftBecause } = session;
    if (next === undefined || (lostAt === null && leftBecause === null)) return [];
    const host = session.host ?? 'a host';
    const end =
      lostAt === null
        ? `${host} left the run at ${time(endedAt ?? 0)}, because: ${leftBecause}.`
        : `The process on ${host} ended unexpectedly at about ${time(lostAt)}.`;
    const who = next.host === session.host ? 'Another process' : next.host;
    return [{ at: next.startedAt, text: `${end} ${who} continued the run at ${time(next.startedAt)}.` }];
  });
  const ofHelpers = helpers.flatMap(({ host, lostAt, endedAt, leftBecause }) => {
    if (lostAt !== null)
      return [{ at: lostAt, text: `${host} was lost before ${time(lostAt)}. Other machines took its keys.` }];
    if (leftBecause === null || endedAt === null) return [];
    return [{ at: endedAt, text: `${host} left its keys to other machines at ${time(endedAt)}: ${leftBecause}.` }];
  });
  const ofClocks = [...sessions, ...helpers].flatMap(({ startedAt, host, clockAheadMs }) => {
    const error = clockError(clockAheadMs ?? 0);
    return error === null ? [] : [{ at: startedAt, text: `The clock of ${host} was ${error}, and so are its times.` }];
  });
  return [...handovers, ...ofHelpers, ...ofClocks]
    .sort((a, b) => a.at - b.at)
    .map(({ text }) => text.replace(/\.\.$/, '.'));
}

function outputTexts(journal: Journal, item: number): Record<string, string> {
  const texts: Record<string, string> = {};
  for (const { entry } of journal.entries({ kinds: ['outcome'], scopes: ['each'], item })) {
    if (entry.kind !== 'outcome' || entry.result !== 'applied') continue;
    for (const [name, value] of Object.entries(entry.outputs ?? {})) if (typeof value === 'string') texts[name] = value;
  }
  if (texts.public_key_file !== undefined) texts.publicKey = texts.public_key_file;
  return texts;
}

/** The reason of a waiting run counts the signatures at its last stop, so any signature may have outdated it. */
export function presentReason({ state, reason, approvals }: RunRecord): string | null {
  const isSigned = currentApprovals(approvals).some((each) => each.state !== 'granted' && each.approvers.length > 0);
  return state === 'waiting' && isSigned ? null : reason;
}

/** Returns the reasons with which operators have overridden the gate, in the run and in its rollbacks. */
export const overridesOf = ({ plan, checks }: Pick<RunRecord, 'plan' | 'checks'>): readonly string[] =>
  [plan, ...checks.filter(({ name }) => name === ROLLBACK_CHECK).map(({ detail }) => detail as RollbackScope)].flatMap(
    ({ override }) => override ?? [],
  );

export interface RecordedVerification extends VerifiedCounts {
  readonly at: number;
  readonly hasPassed: boolean;
}

/** Returns the result of each `keyferry verify`, oldest first. */
export const verificationsOf = ({ checks }: Pick<RunRecord, 'checks'>): readonly RecordedVerification[] =>
  checks
    .filter(({ name }) => name === VERIFY_CHECK)
    .map(({ at, result, detail }) => ({ at, hasPassed: result === 'passed', ...(detail as VerifiedCounts) }));

/**
 * Returns the result for a key in words that people understand. For skipped keys, the words depend on the reason.
 * `word`: see `outcomeWord`. Scripts read these words in the mapping, so they must not change.
 */
export function outcomeOf(stored: StoredItem, word: string | null = null): string {
  const { state, item } = stored;
  if (state === 'migrated') return word ?? 'moved';
  if (state === 'pending') return 'to do';
  if (state !== 'skipped') return state.replace('-', ' ');
  if (isAlreadyThere(stored)) return 'already there';
  return item.source.kind === 'key' && !item.source.record.exportable ? 'cannot leave' : 'left out';
}

/** Such a run takes non-exportable keys too, so it skips them only for other reasons. */
const takesAnyKey = (plan: PlanHead): boolean => workOf(plan).isInPlace || workOf(plan).kind === 'replace';

/** Like `outcomeOf`, for screens and pages. */
export function shownOutcomeOf(stored: StoredItem, plan: PlanHead, word: string | null): string {
  const outcome = outcomeOf(stored, word);
  if (outcome !== 'cannot leave') return outcome;
  return takesAnyKey(plan) ? 'left out' : 'non-exportable';
}

/** Like `skippedBy`, for screens and pages. */
export function shownSkips({ plan, skippedBy }: Pick<RunRecord, 'plan' | 'skippedBy'>): RunRecord['skippedBy'] {
  if (!takesAnyKey(plan)) return skippedBy;
  return { ...skippedBy, cannotLeave: 0, leftOut: skippedBy.leftOut + skippedBy.cannotLeave };
}

export interface TargetView {
  readonly locator: unknown;
  readonly kcv: unknown;
}

/**
 * Returns the target key of an item. The journal stores it as a key reference or as a locator with a check value (KCV).
 */
export function targetOf(stored: StoredItem): TargetView | null {
  const { target } = stored;
  if (typeof target !== 'object' || target === null || !('locator' in target)) return null;
  return { locator: target.locator, kcv: 'kcv' in target ? (target.kcv ?? null) : null };
}

/**
 * Lists the objects that still exist. Objects from `prepare` exist until `finally`. Objects of the canary exist only
 * while the canary is being moved.
 */
function heldObjects(journal: Journal, state: string, generation: number): RecordedObject[] {
  const scopes: readonly EntryScope[] = state === 'proving' ? ['prepare', 'canary'] : ['prepare'];
  const held = new Map<string, RecordedObject>();
  for (const { entry } of journal.entries({ kinds: ['outcome'], scopes })) {
    if (entry.kind !== 'outcome' || entry.result !== 'applied' || entry.call.generation !== generation) continue;
    for (const output of Object.values(entry.outputs ?? {})) {
      if (!isKeyRef(output)) continue;
      const { class: keyClass, type, id, label } = output.locator;
      const name = label === '' ? '' : ` label "${labelText(label) ?? label}"`;
      const object = `${keyClass} key (${type})${name}${id === '' ? '' : ` id ${id}`}`;
      held.set(`${output.device}\n${object}`, { device: output.device, object, ...HELD });
    }
  }
  return [...held.values()];
}

/** Returns the latest date of the run's work. A retry or a rollback continues an old run. */
export const lastWorkOf = ({ moments: { started, work } }: RunRecord): number =>
  Math.max(started.at, ...work.map(({ at }) => at));

/** False if the run has done work that the writer of this record had not read. */
export const isKnownTo = (record: Moment, { moments }: RunRecord): boolean =>
  moments.work.every((work) => isAtLeast(record, work));

/** False for a run that waits for the officers of a cluster, who sign a token of their device. */
export const waitsForApprovers = ({
  run,
  error,
}: {
  readonly run: string;
  readonly error: KeyferryError | null;
}): boolean => error?.code === 'approval-waiting' && error.hint?.endsWith(`approval-request ${run}`) === true;
