/** The interface between a run and its caller: how to start, resume, watch and interrupt a run, and what it returns. */
import type { BoundDevice } from '../device/adapter.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import type { RunEnding } from '../journal/entry.ts';
import type { Counts, Journal, SkippedBy, StoredItem } from '../journal/journal.ts';
import type { OwnedRun, RunStore } from '../journal/owned-run.ts';
import type { OpenFolders } from '../ledger/gate/folder-pairs.ts';
import type { Ledger } from '../ledger/ledger.ts';
import { type ArrivedCopy, checkPlanDevices } from '../plan/compare-inventory.ts';
import type { Plan, PlanHead, PlanItem } from '../plan-model/model.ts';
import type { Playbook } from '../playbook/model.ts';
import { removeLateObjects } from './cleanup/late-calls.ts';
import { type LaterCopies, planRollback, type RollbackItem, recordRollback } from './cleanup/rollback.ts';
import type { CallClock } from './clock.ts';
import { type LastPhase, lastPhase } from './run/last-phase.ts';
import { ENDING_EVENTS } from './run/run.machine.ts';
import { RunContext } from './run/run-context.ts';
import { RunOwner } from './run/run-owner.ts';

export type RunState =
  | 'planned'
  | 'preparing'
  | 'proving'
  | 'moving'
  | 'finishing'
  | 'done'
  | 'failed'
  | 'paused'
  | 'waiting'
  | 'cancelled'
  | 'rolling-back'
  | 'rolled-back';

export interface Leftover {
  readonly device: string;
  /** Describes the object so that an operator can find it: class, type, label, id. */
  readonly object: string;
  readonly reason: string;
}

export interface Progress {
  readonly state: RunState;
  /** Says what the run does with its items, for example "Moving keys". It is shown in the state `moving`. */
  readonly work: string;
  readonly counts: Counts;
  /**
   * For runs that re-encrypt large files: how many bytes of the files are done. `rate` and `etaSeconds` then come from
   * bytes, not from items.
   */
  readonly bytes?: Readonly<Record<'done' | 'total', number>>;
  /** Finished items or bytes per second in a sliding window. null until there is enough to measure. */
  readonly rate: number | null;
  readonly etaSeconds: number | null;
  /**
   * Items that wait because a device may show the result of a call late. `seconds`: the longest time until they go on.
   */
  readonly waiting?: { readonly items: number; readonly device: string; readonly seconds: number };
}

export interface RunObserver {
  progress(progress: Progress): void;
  /** Shows one line of text: a phase began, a check passed, an item needs attention. */
  notice(text: string): void;
}

export interface RunResult {
  readonly run: string;
  readonly state: RunState;
  readonly counts: Counts;
  readonly skippedBy: SkippedBy;
  /** The first keys that the run left out although its playbook asks for all keys. */
  readonly missed?: readonly StoredItem[];
  /** The steps and the playbook of the plan. They decide which words people see. */
  readonly plan: Pick<PlanHead, 'each'> & Partial<Pick<PlanHead, 'document'>>;
  readonly seconds: number;
  readonly leftovers: readonly Leftover[];
  /** Why the run is not done, or null if it is. */
  readonly error: KeyferryError | null;
  readonly exitCode: number;
}

export interface RunOptions {
  readonly playbook: Playbook;
  readonly store: RunStore;
  readonly version: string;
  readonly observer: RunObserver;
  /** Maps roles in the playbook to open devices. */
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** Values of `secret` inputs, by name. They are never written to the journal. */
  readonly secretInputs: Readonly<Record<string, unknown>>;
  /** Values of all other inputs. On resume they come from the plan in the journal. */
  readonly inputs: Readonly<Record<string, unknown>>;
  /** The devices file, as a path from the home folder. The journal records it. */
  readonly devicesFile?: string;
  /** The value of `--concurrency`. null: the playbook decides. */
  readonly concurrency: number | null;
  /** True with `--wait`: the run waits for missing approvals. By default it ends with `approval-waiting`. */
  readonly wait?: boolean;
  /**
   * True in a worker. If it has to stop, another machine continues the run. By default, the run then waits for
   * `keyferry resume`.
   */
  readonly isWorker?: boolean;
  /** Default: the system clock. */
  readonly clock?: CallClock;
  /** What earlier runs have done. Default: nothing. */
  readonly ledger?: Ledger;
  readonly openFolders?: OpenFolders;
  /** Only for a rollback. It keeps these keys. */
  readonly laterCopies?: LaterCopies;
  /** Only for a new rollback: the reason with which the operator overrides the gate. */
  readonly override?: string | undefined;
  /**
   * True if another run has worked on this item since the run began. Asked only if a process ended while it worked on
   * the item.
   */
  readonly isTaken?: (item: PlanItem) => Promise<boolean>;
}

export interface RunHandle {
  readonly run: string;
  readonly result: Promise<RunResult>;
  /** For the first Ctrl-C or SIGTERM: calls in flight finish, nothing new starts, and the exit code is 130. */
  interrupt(): void;
  /** For the second Ctrl-C: stops at once. On resume, keyferry asks the devices about the calls that were in flight. */
  abort(): void;
}

export interface StartOptions extends RunOptions {
  /** The id of the run. Default: a new one. */
  readonly run?: string;
  readonly plan: Plan;
  /** Maps plan indexes to the reason why the key is no longer as planned. These items fail. */
  readonly stale?: ReadonlyMap<number, string>;
  /**
   * Maps the plan indexes of keys that have arrived with an earlier run, and whose source keys have changed since, to
   * their copies. These items are skipped.
   */
  readonly finished?: ReadonlyMap<number, ArrivedCopy>;
}

export interface ResumeOptions extends RunOptions {
  /** The run, opened with `RunStore.open`. `resumeRun` closes it at the end, and also if it rejects. */
  readonly owned: OwnedRun;
  /**
   * - resume: continue the run.
   * - retry: make failed and needs-attention items pending again, in a new generation.
   * - cancel: end the run and execute its `finally` block.
   * - rollback: delete the objects that an ended run created for the keys in `rollback`.
   */
  readonly mode: 'resume' | 'retry' | 'cancel' | 'rollback';
  /** Only for the mode `rollback`: plan indexes of the keys that the operator agreed to. */
  readonly rollback?: readonly number[];
}

/** Starts a new run of a plan. The journal is created before any device is changed. */
export async function startRun(options: StartOptions): Promise<RunHandle> {
  const { head } = options.plan;
  if (head.blocks.length > 0) {
    throw new KeyferryError('plan-blocked', `the plan cannot be run: ${head.blocks.join('; ')}`);
  }
  checkPlanDevices(head, options.devices);
  const owned = await options.store.create({
    head: { kind: 'run', run: options.run ?? options.store.newRunId(), plan: head, version: options.version },
    items: options.plan.items,
  });
  // Items whose keys have changed are recorded as failed before any other work begins, because a later process knows
  // only what the journal says.
  for (const [item, reason] of options.stale ?? []) {
    const error = new KeyferryError('key-stale', reason).toRecord();
    owned.journal.note({ kind: 'item', item, state: 'failed', reason, target: null, verification: null, error });
  }
  const reason = 'already-there: the target has the planned key';
  for (const [item, { key, isReplaced }] of options.finished ?? []) {
    const target = key === null ? null : { ...key, ...(isReplaced ? { isReplaced } : {}) };
    owned.journal.note({ kind: 'item', item, state: 'skipped', reason, target, verification: null, error: null });
  }
  return begin(new RunContext(options, owned, { generation: 1, isResumed: false }), null);
}

/**
 * Continues an existing run, retries its failed items in a new generation, cancels it and cleans up, or rolls it back.
 */
export async function resumeRun(options: ResumeOptions): Promise<RunHandle> {
  const { mode, owned } = options;
  const { journal } = owned;
  try {
    checkPlanDevices(journal.head().plan as PlanHead, options.devices);
    const last = lastPhase(journal);
    const hasEnded = ENDED.has(last.state);
    if (last.ending?.state === 'rolled-back' && (mode === 'retry' || mode === 'cancel')) {
      throw new KeyferryError('run-finished', `Run ${journal.run} ${hasEnded ? 'was' : 'is being'} rolled back`, {
        hint: hasEnded ? 'Start a new run.' : `Continue the rollback: keyferry resume ${journal.run}`,
      });
    }
    if (mode === 'rollback') {
      requireEnd(journal, last);
      await recordRollback(journal, options.rollback ?? [], options.override);
      const run = new RunContext(options, owned, { generation: last.generation, isResumed: true });
      return begin(run, { state: 'rolled-back', error: null });
    }
    if (hasEnded && mode !== 'retry') {
      throw new KeyferryError('run-finished', `Run ${journal.run} is over (${last.state})`, {
        ...(mode === 'resume' && hasWorkLeft(last.state, journal)
          ? { hint: `Retry the remaining keys: keyferry retry ${journal.run}` }
          : {}),
      });
    }
    if (mode === 'retry' && last.ending !== null && !hasEnded) {
      throw new KeyferryError('run-finished', `run ${journal.run} has not finished cleaning up`, {
        hint: `Finish the clean-up first: keyferry resume ${journal.run}`,
      });
    }
    const generation = last.generation + (mode === 'retry' && hasEnded ? 1 : 0);
    if (mode === 'retry') await journal.resetItems(['failed', 'needs-attention'], generation);
    const run = new RunContext(options, owned, { generation, isResumed: true });
    if (mode === 'retry') return begin(run, null);
    if (last.ending !== null) return begin(run, last.ending);
    if (mode === 'cancel' && !last.isCancelled) await journal.append({ kind: 'cancel', by: 'operator' });
    return begin(run, mode === 'cancel' || last.isCancelled ? { state: 'cancelled', error: null } : null);
  } catch (error) {
    await owned.close();
    throw error;
  }
}

/** Checks what `keyferry rollback` would do with each key. Changes nothing. The caller keeps the run open. */
export async function previewRollback(
  options: Omit<ResumeOptions, 'observer' | 'mode'>,
): Promise<AsyncIterable<RollbackItem>> {
  const { owned } = options;
  const last = lastPhase(owned.journal);
  requireEnd(owned.journal, last);
  return planRollback(
    new RunContext({ ...options, observer: SILENT }, owned, { generation: last.generation, isResumed: true }),
  );
}

const SILENT: RunObserver = { progress: () => undefined, notice: () => undefined };

/** Throws `usage` if the run has not ended. A rollback that was interrupted may start again. */
function requireEnd({ run }: Journal, { state, ending }: LastPhase): void {
  if (ENDED.has(state) || ending?.state === 'rolled-back') return;
  throw new KeyferryError('usage', `Run ${run} has not ended, so it cannot be rolled back. Nothing was changed.`, {
    hint: `End it first: keyferry cancel ${run}`,
  });
}

function begin(run: RunContext, ending: RunEnding | null): RunHandle {
  const handle = new RunOwner(run).start(ending);
  const closeAfterwards = async (): Promise<RunResult> => {
    let result: RunResult;
    try {
      result = await handle.result;
    } finally {
      await run.owned.close();
    }
    if (result.error?.code === 'run-taken') await removeLateObjects(run);
    return result;
  };
  return { ...handle, result: closeAfterwards() };
}

const ENDED: ReadonlySet<string> = new Set(Object.keys(ENDING_EVENTS));

/** True if a retry would have something to do. */
function hasWorkLeft(state: string, journal: Journal): boolean {
  const { failed, needsAttention, pending } = journal.counts();
  return failed + needsAttention > 0 || (state === 'failed' && pending > 0);
}
