/** Runs all steps for one item, and records in the journal how that ended. */

import { identityOf } from '../../device/proof/material.ts';
import type { Objection } from '../../plan/saved/plan-again.ts';
import { fileStepsOf, writesFile } from '../../plan/steps/file-steps.ts';
import { whyItemIsLeftOut } from '../../plan/steps/left-out-steps.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { wipeClearKeys } from '../../primitives/keys/clear-key.ts';
import type { ItemState } from '../../records/journal/entry.ts';
import { itemName, type PlanItem } from '../../records/plans/model.ts';
import { workSteps } from '../../records/plans/work.ts';
import { withRetry } from '../calls/retry.ts';
import { boundDevice, requireDevicesAfter } from '../calls/run-devices.ts';
import { suspensionOf } from '../calls/suspension.ts';
import { canaryObjections } from '../checks/canary.ts';
import { keepLastingFailure } from '../checks/verify-run.ts';
import { type UndoEnd, undoItem } from '../cleanup/cancel.ts';
import { readEarlierCalls } from '../step/earlier-calls.ts';
import { itemContext, readSource, SwitchedOffSource, switchedOffSource } from '../step/item-context.ts';
import { explainsMissingSource, omitPassedReadings } from '../step/passed-readings.ts';
import type { SequenceOutcome } from '../step/sequence.machine.ts';
import type { SequenceContext } from '../step/sequence-context.ts';
import { leaveOutWork, Sequence } from '../step/step-runner.ts';
import { announce, dropError, entryOf } from './dropped-items.ts';
import type { RunContext } from './run-context.ts';

const STATES: Readonly<Record<SequenceOutcome, ItemState>> = {
  done: 'migrated',
  skipped: 'skipped',
  failed: 'failed',
  attention: 'needs-attention',
};

export interface ItemEnd {
  /** `pending`: this machine could not move the item, and leaves it to the owner of the run. */
  readonly state: ItemState;
  readonly error: KeyferryError | null;
  /** Explains the state, also if there is no error. */
  readonly reason?: string | null;
  /** Set if no step has run: the item is dropped, a canary has failed, or only people can correct its fault. */
  readonly isUntouched?: true;
}

/**
 * Resolves when the item's final state is on disk. Calls `onAnswered` earlier, as soon as the item needs no more device
 * calls. Rejects with Suspension if the item has to wait until the run is resumed.
 */
export type MoveItem = (item: PlanItem, objection: Objection | null, onAnswered: () => void) => Promise<ItemEnd>;

/**
 * Returns the function that runs the steps of `each` and `after-each` for one item. `prepared`: the outputs of the
 * `prepare` block.
 */
export function itemMover(run: RunContext, prepared: Scope['steps']): MoveItem {
  const { each, afterEach } = run.playbook;
  const work = workSteps(run.plan, each);
  const sequence = new Sequence({ onFailure: 'stop', undo: true, work }, each, afterEach);
  const canaryFailureOf = canaryObjections(run);
  return async (item, objection, onAnswered) => {
    const dropped = objection && (await drop(run, item, objection, prepared));
    if (dropped !== null) return dropped;
    const query = { item: item.index, steps: [...each, ...afterEach], scopes: ['each', 'after-each'] } as const;
    const earlierCalls = await readEarlierCalls(run, query);
    const record = (context: SequenceContext | null, ending: SequenceOutcome, failure: KeyferryError | null) =>
      recordEnd(run, item, { context, ending, failure, openStep: each.find(({ id }) => earlierCalls.has(id)) });
    const contextFor = (source: SequenceContext['source']): SequenceContext =>
      itemContext(run, item, { source, prepared, earlierCalls, chain: sequence.chain });
    const ofCanary =
      item.source.kind === 'key' && item.fileSteps === undefined ? canaryFailureOf(item.source.record) : null;
    if (ofCanary !== null) return { ...(await record(null, 'failed', ofCanary)), isUntouched: true };
    let context: SequenceContext;
    let isSourceMissing = false;
    try {
      const lasting = run.generation > 1 && earlierCalls.size === 0 ? await keepLastingFailure(run, item) : null;
      if (lasting !== null) return { state: 'needs-attention', error: lasting, isUntouched: true };
      context = contextFor(item.source.kind === 'key' ? await readSource(run, item.source.record) : null);
      // The copy that an open call has made would be given the uses that its source has now.
      const hasOpenCall = [...earlierCalls.values()].some(({ state }) => state === 'open');
      const switchedOff = hasOpenCall ? await switchedOffIn(run, item) : null;
      if (switchedOff !== null) throw switchedOff;
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      if (error.scope === 'run') throw suspensionOf(error);
      if (error instanceof SwitchedOffSource)
        return await leaveToNewPlan(run, item, error, await undoIfBegun(run, item, prepared));
      await requireDevicesAfter(error, run);
      context = contextFor(null);
      if (error.code !== 'key-not-found' || !explainsMissingSource(run, context))
        return await record(null, 'failed', error);
      isSourceMissing = true;
    }
    if (earlierCalls.size > 0) omitPassedReadings(run, context, isSourceMissing);
    // The plan could not know the outputs of `prepare`, and plans of earlier releases have not asked.
    const reason = item.fileSteps === undefined ? whyItemIsLeftOut(work, run.playbook, context.values) : item.reason;
    if (reason !== null && [...each, ...afterEach].every((step) => writesFile(step) || !earlierCalls.has(step.id)))
      leaveOutWork(run.playbook, context, reason, item.fileSteps ?? possibleFileSteps(run.playbook, context));
    if (run.isResumed && earlierCalls.size > 0) context.contest(await run.contestedKeys.doubt(item));
    const verdict = await sequence.walk(run, context).finally(() => {
      // Keys in plaintext stay in memory only as long as they are needed. Keys from the `prepare` block are kept,
      // because other items may still use them.
      for (const [step, outputs] of Object.entries(context.steps))
        if (!Object.hasOwn(prepared, step)) wipeClearKeys(outputs);
    });
    // A private key shows that it is disabled only when it is compared with its copy.
    const isUncompared = context.failure?.code === 'capability-missing' && (verdict === 'failed' || context.whyKept);
    const switchedOff = isUncompared ? await switchedOffIn(run, item) : null;
    if (switchedOff !== null) return await leaveToNewPlan(run, item, switchedOff, 'arrived');
    if (context.isReplaced) await identifySuccessor(run, context);
    onAnswered();
    return await record(context, verdict, context.failure);
  };
}

function possibleFileSteps(playbook: Playbook, { values }: SequenceContext): readonly string[] {
  return fileStepsOf(playbook, (step) => whyItemIsLeftOut([step], playbook, values) !== null).map(({ id }) => id);
}

/** Treats an item as a cancel would. Returns null if it has arrived, so that it is to be finished. */
async function drop(
  run: RunContext,
  item: PlanItem,
  objection: Objection,
  prepared: Scope['steps'],
): Promise<ItemEnd | null> {
  // The ledger of another machine may lack the runs that explain a difference.
  if (run.isHelper && !('isWithdrawn' in objection)) return { state: 'pending', error: null, isUntouched: true };
  // The keys that somebody else has brought decide whom the begun ones belong to, so they must still be pending.
  if ('copy' in objection && run.isResumed) await run.contestedKeys.doubt(item);
  const end = await undoIfBegun(run, item, prepared);
  const why = 'reason' in objection ? objection.reason : 'its work has been done since the plan was made';
  if (end === 'arrived') {
    run.observer.notice(`${itemName(item)} had arrived before the change, so the run finishes it, although ${why}`);
    await run.journal.flush();
    return null;
  }
  const isSettled = end === 'undone' || (end.isKept === true && (await switchedOffIn(run, item)) !== null);
  if (end === 'undone') return await recordStay(run, item, objection, true);
  return await recordStay(run, item, { reason: `${why}, but the run had begun it: ${end.problem}` }, isSettled);
}

const switchedOffIn = async (run: RunContext, { source }: PlanItem): Promise<SwitchedOffSource | null> =>
  source.kind === 'key' ? await switchedOffSource(run, source.record) : null;

/**
 * The retirement of the source key has begun, so this journal may come from a backup and lack the end of the run. Only
 * a new plan can say what the key still needs.
 */
async function leaveToNewPlan(
  run: RunContext,
  item: PlanItem,
  error: SwitchedOffSource,
  end: UndoEnd,
): Promise<ItemEnd> {
  const isSettled = typeof end === 'string' || end.isKept === true;
  const reason = isSettled ? error.message : `${error.message}, but the run had begun it: ${end.problem}`;
  return await recordStay(run, item, { reason }, isSettled);
}

async function undoIfBegun(run: RunContext, item: PlanItem, prepared: Scope['steps']): Promise<UndoEnd> {
  const earlierCalls = await readEarlierCalls(run, { item: item.index, steps: run.playbook.each, scopes: ['each'] });
  return earlierCalls.size === 0 ? 'undone' : await undoItem(run, item, prepared);
}

/** `isSettled` is false if people must look at what the run has begun. */
async function recordStay(run: RunContext, item: PlanItem, objection: Objection, isSettled: boolean): Promise<ItemEnd> {
  const entry = entryOf(item.index, objection, run.plan);
  const state = isSettled ? entry.state : 'needs-attention';
  announce(run.observer, item, objection);
  await run.journal.append({ ...entry, state });
  return { state, error: null, isUntouched: true };
}

interface SequenceEnd {
  readonly context: SequenceContext | null;
  readonly ending: SequenceOutcome;
  readonly failure: KeyferryError | null;
  /**
   * The first step that an earlier process began or completed and that this process did not reach. The object that this
   * step created has not been checked.
   */
  readonly openStep: Step | undefined;
}

async function recordEnd(
  run: RunContext,
  item: PlanItem,
  { context, ending, failure, openStep }: SequenceEnd,
): Promise<ItemEnd> {
  const doubt = ending === 'done' ? (context?.doubt ?? null) : null;
  const verdict = openStep !== undefined ? 'attention' : doubt === null ? ending : 'skipped';
  const withdrawal = verdict === 'skipped' && context?.withdrawal ? dropError(context.withdrawal, run.plan) : null;
  const error = verdict === 'failed' || verdict === 'attention' ? failure : withdrawal;
  const why = doubt ?? context?.reason ?? error?.message ?? null;
  const reason =
    openStep === undefined
      ? why
      : `${why ?? ending}; an earlier process began ${openStep.target} ${openStep.action}, and it is not known what this call did`;
  const { target = null, verification = null, isReplaced = false } = context ?? {};
  const state = verdict === 'done' && isReplaced ? 'replaced' : STATES[verdict];
  run.creations.delete(item.index);
  // The cause may be this machine. So the owner of the run tries again, and records how that ended. A copy that differs
  // from its key is always recorded.
  if (run.isHelper && state === 'failed' && error?.exitCode !== 5) {
    run.observer.notice(`${itemName(item)} is left to the owner of the run: ${reason ?? state}`);
    return { state: 'pending', error };
  }
  if (state === 'migrated' && verification?.result !== 'same') run.mayHaveUncompared = true;
  const kcv = item.source.kind === 'key' && verification?.result === 'same' ? item.source.record.kcv : null;
  await run.journal.append({
    kind: 'item',
    item: item.index,
    state,
    reason: verdict === 'done' ? null : reason,
    target:
      target === null
        ? null
        : { device: target.device, locator: target.locator, kcv, ...(isReplaced ? { isReplaced } : {}) },
    verification,
    error: error?.toRecord() ?? null,
  });
  return { state, error, reason };
}

/** Adds its fingerprint to a successor, because a later key on the device may have the same name. */
async function identifySuccessor(run: RunContext, context: SequenceContext): Promise<void> {
  const key = context.target;
  if (key === null || key.locator.fingerprint !== null) return;
  const side = { bound: boundDevice(run.devices, key.device), key };
  try {
    const fingerprint = await withRetry(run.clock, () => identityOf(side, run.salt));
    context.locateTarget(key.device, { ...key.locator, fingerprint });
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    if (error.scope === 'run') throw suspensionOf(error);
  }
}
