/** Keeps a step from locking or destroying the key of another item that has not arrived. */

import { isHarmless, keyAtStake, type SideLoss, sideLossInWords, sideLossOf } from '../../plan/steps/side-losses.ts';
import type { Step } from '../../playbook/model.ts';
import { isAlreadyThere, type Journal, type StoredItem } from '../../records/journal/journal.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import type { SequenceContext } from './sequence-context.ts';

/** Maps the keys that are at stake in a run to their items. Such a step can run for each of many items. */
const INDEXES = new WeakMap<Journal, Promise<ReadonlyMap<string, number>>>();

/** Returns null if the call may take place. A plan cannot know which items will fail, or when a run is cancelled. */
export async function whySideLoss(
  { journal, playbook }: Pick<RunBasis, 'journal' | 'playbook'>,
  step: Step,
  { planned }: SequenceContext,
  args: Readonly<Record<string, unknown>>,
): Promise<string | null> {
  const loss = sideLossOf({ step, args }, planned?.source.kind === 'key' ? planned.source.record : null, playbook);
  if (loss === null) return null;
  const indexes = INDEXES.get(journal) ?? indexesIn(journal);
  INDEXES.set(journal, indexes);
  const first = (await indexes).get(loss.key);
  if (first === undefined) return null;
  await journal.flush();
  for await (const stored of journal.items(undefined, 'plan', { first, last: first + 1 }))
    if (!isSafe(stored, loss)) return `${sideLossInWords(loss, stored.item)}, which has no proven copy`;
  return null;
}

async function indexesIn(journal: Journal): Promise<ReadonlyMap<string, number>> {
  const indexes = new Map<string, number>();
  for await (const { item } of journal.items()) {
    const key = keyAtStake(item);
    if (key !== undefined) indexes.set(key, item.index);
  }
  return indexes;
}

/** A key that was written into a file has neither a copy on a device nor a comparison. */
function isSafe(stored: StoredItem, loss: SideLoss): boolean {
  if (isHarmless(loss, stored.item) || isAlreadyThere(stored)) return true;
  const isUncompared = stored.target !== null && stored.verification?.result !== 'same';
  return stored.state === 'migrated' && (loss.lock === null || !isUncompared);
}
