/** Picks out what people must read before they agree to a plan. It is derived from the plan, so no digest covers it. */

import { FIXED_HASH, isOfEveryImport, OWN_FORMAT } from '../../primitives/keys/differences.ts';
import { KeyNotes } from '../../primitives/keys/key-notes.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { pinnedDocument } from '../../records/plans/digest.ts';
import { finalEffectSentences } from '../../records/plans/effects.ts';
import { isLostUse, lostUseSentences, newKeysInWords } from '../../records/plans/lost-uses.ts';
import { type CountedDifference, itemName, type Plan, type PlanHead } from '../../records/plans/model.ts';
import { fillsExistingKeys, sourceFate, workOf } from '../../records/plans/work.ts';
import { DifferenceCounter, differenceSentences } from './differences.ts';

const isLocking = ({ object, attribute, from }: CountedDifference): boolean =>
  object === 'key' && attribute === 'extractable' && from === 'true';

const isOwnFormat = ({ attribute }: CountedDifference): boolean => attribute === OWN_FORMAT;

const isFixedHash = ({ attribute }: CountedDifference): boolean => attribute === FIXED_HASH;

/** Returns a sentence for each effect of the plan that cannot be undone, with the input that avoids it. */
export function finalSentences(head: PlanHead): readonly string[] {
  const { differences = [], inputs, summary } = head;
  if (summary.move === 0) return finalEffectSentences(head.effects);
  const copiesOf = (keys: number): string => newKeysInWords(head, keys);
  const { isDeleted, text } = sourceFate(head);
  const locked = differences.filter(isLocking).reduce((sum, { count }) => sum + count, 0);
  const way =
    inputs.extractable === false ? ` To keep ${locked === 1 ? 'it' : 'them'} exportable, use -i extractable=true.` : '';
  return [
    ...(isDeleted && text !== null ? [text] : []),
    ...finalEffectSentences(head.effects, isDeleted),
    ...(locked === 0 || fillsExistingKeys(head) ? [] : [`${copiesOf(locked)} can never be exported again.${way}`]),
    ...lostUseSentences(head),
    ...differences
      .filter(isOwnFormat)
      .map(({ count, reason }) => `${copiesOf(count)} will have another format of ciphertext. ${reason}.`),
    ...differences
      .filter(isFixedHash)
      .map(({ count, reason }) => `${copiesOf(count)} will have one HMAC hash. ${reason}.`),
  ];
}

/** True if a step of the plan is final or destroys something, apart from the run's own temporary objects. */
export function removesAnything({ prepare, each, afterEach = [], finally: last }: PlanHead): boolean {
  return [...prepare, ...each, ...afterEach, ...last].some(
    ({ effect, pointOfNoReturn, deletes }) => (pointOfNoReturn || effect === 'destroy') && deletes !== 'temporary',
  );
}

/** Like `finalSentences`, for the stages of a migration. A sentence that several stages share counts all their keys. */
export function finalSentencesOfAll(heads: readonly PlanHead[]): readonly string[] {
  const working = heads.filter(({ summary }) => summary.move > 0);
  const alike = groupBy(
    working,
    (head) => `${workOf(head).kind}/${head.inputs.extractable}/${fillsExistingKeys(head)}`,
  );
  return [...alike.values()].flatMap(([first, ...others]) => {
    if (first === undefined) return [];
    return finalSentences({
      ...first,
      effects: [first, ...others].flatMap((head) => head.effects ?? []),
      differences: summed([first, ...others].flatMap((head) => head.differences ?? [])),
    });
  });
}

function summed(differences: readonly CountedDifference[]): readonly CountedDifference[] {
  const counter = new DifferenceCounter();
  for (const difference of differences) counter.addCounted(difference);
  return counter.counted;
}

/** Leaves out the differences that `finalSentences` has, and those that every import has. */
export const notableDifferences = ({ differences = [] }: PlanHead): readonly string[] =>
  differenceSentences(
    differences.filter(
      (each) => ![isLocking, isLostUse, isOwnFormat, isFixedHash, isOfEveryImport].some((is) => is(each)),
    ),
  );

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
