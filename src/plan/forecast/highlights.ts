/** Picks out what people must read before they agree to a plan. It is derived from the plan, so no digest covers it. */

import { KeyNotes } from '../../device/properties/key-notes.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { pinnedDocument } from '../../records/plans/digest.ts';
import { finalSentences, notableDifferences } from '../../records/plans/final-sentences.ts';
import { type CountedDifference, itemName, type Plan, type PlanHead } from '../../records/plans/model.ts';
import { fillsExistingKeys, workOf } from '../../records/plans/work.ts';
import { DifferenceCounter } from './differences.ts';

export { finalSentences, notableDifferences };

/** True if a step of the plan is final or destroys something, apart from the run's own temporary objects. */
export function removesAnything({ prepare, each, afterEach = [], finally: last }: PlanHead): boolean {
  return [...prepare, ...each, ...afterEach, ...last].some(
    ({ effect, pointOfNoReturn, deletes }) => (pointOfNoReturn || effect === 'destroy') && deletes !== 'temporary',
  );
}

/** Like `finalSentences`, for the stages of a migration. A sentence that several stages share counts all their keys. */
export function finalSentencesOfAll(heads: readonly PlanHead[]): readonly string[] {
  const working = heads.filter(({ summary }) => summary.move > 0);
  const alike = groupBy(working, (head) => `${workOf(head).kind}/${fillsExistingKeys(head)}`);
  return [...alike.values()].flatMap(([first, ...others]) => {
    if (first === undefined) return [];
    const together = {
      ...first,
      effects: [first, ...others].flatMap((head) => head.effects ?? []),
      differences: summed([first, ...others].flatMap((head) => head.differences ?? [])),
    };
    return finalSentences(together);
  });
}

function summed(differences: readonly CountedDifference[]): readonly CountedDifference[] {
  const counter = new DifferenceCounter();
  for (const difference of differences) counter.addCounted(difference);
  return counter.counted;
}

/** Sums up the notes about the items that move, except those that only repeat what the plan is for. */
export function notableNotes({ items }: Plan, noun: string): KeyNotes {
  const summary = new KeyNotes(noun);
  for (const item of items)
    if (item.action === 'move')
      summary.add(
        itemName(item),
        item.notes.filter((_, at) => !item.routineNotes?.includes(at)),
      );
  return summary;
}

type Declarations = Readonly<Record<string, { readonly description?: unknown; readonly default?: unknown } | null>>;

export const declaredInputs = (head: PlanHead): Declarations =>
  (pinnedDocument(head) as { readonly inputs?: Declarations } | null)?.inputs ?? {};
