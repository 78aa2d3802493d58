/** The entry to the engine: starts a run, or continues one. */

import type { Objections } from '../plan/saved/plan-again.ts';
import { checkPlanDevices, withRestoredSerials } from '../plan/saved/plan-devices.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import type { RunEnding } from '../records/journal/entry.ts';
import type { Journal } from '../records/journal/journal.ts';
import type { OwnedRun } from '../records/journal/owned-run.ts';
import type { Plan, PlanHead } from '../records/plans/model.ts';
import { devicesToUndo } from '../records/plans/work.ts';
import { removeLateObjects } from './cleanup/late-calls.ts';
import { planRollback, recordRollback } from './cleanup/rollback.ts';
import type { RollbackItem } from './cleanup/rollback-judgement.ts';
import { announce, entryOf } from './run/dropped-items.ts';
import { type LastPhase, lastPhase } from './run/last-phase.ts';
import { ENDING_EVENTS } from './run/run.machine.ts';
import { RunContext } from './run/run-context.ts';
import type { RunHandle, RunObserver, RunOptions, RunResult } from './run/run-interface.ts';
import { RunOwner } from './run/run-owner.ts';

export type { Planner, PlanRequest, Progress, RunHandle, RunObserver, RunResult } from './run/run-interface.ts';

export interface StartOptions extends RunOptions {
  /** The id of the run. Default: a new one. */
  readonly run?: string;
  readonly plan: Plan;
  /** The items of a plan file that do not run. */
  readonly objections?: Objections | undefined;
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
  /** Only for a new rollback: the reason with which the operator overrides the gate. */
  readonly override?: string | undefined;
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
  // These items end before any other work begins, because a later process knows only what the journal says.
  for (const [item, objection] of options.objections ?? []) {
    owned.journal.note(entryOf(item, objection, head));
    announce(options.observer, options.plan.items[item], objection);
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
    const plan = journal.head().plan as PlanHead;
    const last = lastPhase(journal);
    const isUndoing = mode === 'rollback' || mode === 'cancel' || last.ending?.state === 'rolled-back';
    const planned = isUndoing ? devicesToUndo(plan) : plan.devices;
    const names = options.mode === 'cancel' ? options.ledger?.names : undefined;
    checkPlanDevices({ devices: withRestoredSerials(planned, options.devices, names) }, options.devices);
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
    const isRetry = mode === 'retry' || generation > 1;
    const run = new RunContext(options, owned, { generation, isResumed: true, isRetry });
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
    options.override,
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
