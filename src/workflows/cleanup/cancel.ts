/**
 * Cleans up when a run is cancelled. Keys that have arrived on the target stay, and their remaining steps run. For all
 * other items that were begun, the objects that the run created are deleted.
 */

import { whyFinal } from '../../plan/steps/lasting-steps.ts';
import { whyLeftOut } from '../../plan/steps/left-out-steps.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { suspensionOf } from '../calls/suspension.ts';
import type { ContestedKeys } from '../step/contested-keys.ts';
import { type HistoryRun, readEarlierCalls } from '../step/earlier-calls.ts';
import { type ItemRun, itemContext, readSource } from '../step/item-context.ts';
import { recallSteps } from '../step/recall-steps.ts';
import type { SequenceContext, SourceKey } from '../step/sequence-context.ts';
import type { StepRun } from '../step/step-runner.ts';
import { undoSteps } from '../step/step-runner.ts';
import { listFiles } from '../step/undo.ts';

interface CancelledRun extends StepRun, ItemRun, HistoryRun {
  readonly contestedKeys: Pick<ContestedKeys, 'doubt'>;
}

/**
 * Undoes the items that were begun but whose keys have not arrived. These items become pending again. Returns the
 * indexes of the items whose keys have arrived, because the caller must finish them. `prepared`: the outputs of the
 * `prepare` block.
 */
export async function undoItems(run: CancelledRun, prepared: Scope['steps']): Promise<ReadonlySet<number>> {
  const arrivals = new Set<number>();
  let count = 0;
  const cancelItem = async (item: PlanItem): Promise<void> => {
    const end = await undoItem(run, item, prepared);
    if (end === 'arrived') arrivals.add(item.index);
    else if (end === 'undone') count += 1;
    else await parkItem(run, item.index, end.problem);
  };
  const items = await begunItems(run);
  const ends = await Promise.allSettled(items.map(cancelItem));
  for (const end of ends) if (end.status === 'rejected') throw end.reason;
  listFiles(run, run.playbook.prepare, prepared);
  if (count > 0)
    run.observer.notice(`cancelled: the unfinished work on ${count} ${count === 1 ? 'key' : 'keys'} was undone`);
  return arrivals;
}

/** `isKept`: nothing has failed, but the objects of the item may be in use. */
export type UndoEnd = 'arrived' | 'undone' | { readonly problem: string; readonly isKept?: boolean };

/** Undoes the work on an item that was begun, unless its key has arrived. */
export async function undoItem(run: CancelledRun, item: PlanItem, prepared: Scope['steps']): Promise<UndoEnd> {
  const { each, afterEach } = run.playbook;
  const query = { item: item.index, steps: [...each, ...afterEach], scopes: ['each', 'after-each'] } as const;
  const earlierCalls = await readEarlierCalls(run, query);
  const context = itemContext(run, item, { source: await sourceOf(run, item), prepared, earlierCalls });
  context.contest(await run.contestedKeys.doubt(item));
  const unclear = await recallSteps(run, each, context);
  // Another run may have continued with what this run left, for example with one half of a key pair.
  if (unclear === null && (isComplete(run.playbook, 'each', context) || context.doubt !== null)) return 'arrived';
  listFiles(run, each, context.steps);
  if (unclear !== null) return { problem: unclear };
  if (await undoSteps(run, context, afterEach)) return 'undone';
  if (context.whyKept !== null) return { problem: context.whyKept, isKept: true };
  return { problem: 'objects that the run created for it could not be deleted' };
}

/** Records that the item needs attention, and why. The run does nothing more with it. */
export async function parkItem(
  run: Pick<RunBasis, 'journal'>,
  item: number,
  why: string,
  error?: KeyferryError,
): Promise<void> {
  await run.journal.append({
    kind: 'item',
    item,
    state: 'needs-attention',
    reason: `it was unfinished when the run was cancelled: ${why}`,
    target: null,
    verification: null,
    error: error?.toRecord() ?? null,
  });
}

/** Returns the pending items for which an earlier process has already called a device. */
async function begunItems(run: Pick<RunBasis, 'journal' | 'generation'>): Promise<readonly PlanItem[]> {
  const indexes = new Set<number>();
  for (const { entry } of run.journal.entries({ kinds: ['intent'], scopes: ['each', 'after-each'] })) {
    if (entry.kind === 'intent' && entry.call.item !== null && entry.call.generation === run.generation)
      indexes.add(entry.call.item);
  }
  const items: PlanItem[] = [];
  if (indexes.size === 0) return items;
  for await (const { item } of run.journal.items(['pending'])) if (indexes.has(item.index)) items.push(item);
  return items;
}

/** Returns null if the source key can no longer be read. The gate then keeps a copy that has arrived. */
async function sourceOf(run: ItemRun, { source }: PlanItem): Promise<SourceKey | null> {
  try {
    return source.kind === 'key' ? await readSource(run, source.record) : null;
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    if (error.scope === 'run') throw suspensionOf(error);
    return null;
  }
}

/**
 * True if every changing step has taken effect. The key is then in use, or soon will be. Also true if a step has
 * deleted something on purpose, because the copy that this run created may then be the only one.
 */
export function isComplete(playbook: Playbook, block: 'prepare' | 'each', { values }: SequenceContext): boolean {
  const steps = playbook[block];
  const isDone = ({ id }: Step): boolean => id in values.steps;
  return (
    steps.some((step) => step.spec.effect === 'destroy' && isDone(step)) ||
    whyFinal(steps.filter(isDone)) !== null ||
    steps.every((step) => step.spec.effect === 'read' || isDone(step) || whyLeftOut(step, playbook, values) !== null)
  );
}
