/** Says which effects of a plan cannot be undone. It is derived from the plan, so no digest covers it. */

import { FIXED_HASH, OWN_FORMAT } from '../../device/properties/differences.ts';
import { differenceSentences, effectOf, hasEffect } from './difference-sentences.ts';
import { finalEffectSentences } from './effects.ts';
import { isLostUse, lostUseSentences, newKeysInWords } from './lost-uses.ts';
import type { CountedDifference, PlanHead } from './model.ts';
import { fillsExistingKeys, sourceFate } from './work.ts';

const isLocking = (difference: CountedDifference): boolean =>
  difference.attribute === 'extractable' && effectOf(difference) === 'can-do-less';

const isOwnFormat = ({ attribute }: CountedDifference): boolean => attribute === OWN_FORMAT;

const isFixedHash = ({ attribute }: CountedDifference): boolean => attribute === FIXED_HASH;

/** Returns a sentence for each effect of the plan that cannot be undone. */
export function finalSentences(head: PlanHead): readonly string[] {
  const { differences = [], summary } = head;
  if (summary.move === 0) return finalEffectSentences(head.effects);
  const copiesOf = (keys: number): string => newKeysInWords(head, keys);
  const { isDeleted, text } = sourceFate(head);
  const locked = differences.filter(isLocking).reduce((sum, { count }) => sum + count, 0);
  return [
    ...(isDeleted && text !== null ? [text] : []),
    ...finalEffectSentences(head.effects, isDeleted),
    ...(locked === 0 || fillsExistingKeys(head) ? [] : [`${copiesOf(locked)} can never be exported again.`]),
    ...lostUseSentences(head),
    ...differences
      .filter(isOwnFormat)
      .map(({ count, reason }) => `${copiesOf(count)} will have another format of ciphertext. ${reason}.`),
    ...differences
      .filter(isFixedHash)
      .map(({ count, reason }) => `${copiesOf(count)} will have one HMAC hash. ${reason}.`),
  ];
}

/** True if `finalSentences` gives the reason for this difference. */
export const isFinal = (difference: CountedDifference): boolean =>
  [isLocking, isLostUse, isOwnFormat, isFixedHash].some((is) => is(difference));

/** Only the diff says why a copy is locked although nobody has asked for that. */
export const isExplained = (difference: CountedDifference): boolean =>
  isFinal(difference) && (!isLocking(difference) || difference.isRequested === true);

/** The diff for a reader who also has the `finalSentences`. It leaves out the differences without an effect. */
export const notableDifferences = ({ differences = [] }: Pick<PlanHead, 'differences'>): readonly string[] =>
  differenceSentences(differences.filter(hasEffect), isExplained);

/** The part of the diff that the `finalSentences` lack, for the text that approvers sign. */
export const furtherDifferences = (
  { differences = [] }: Pick<PlanHead, 'differences'>,
  isSaid = isFinal,
): readonly string[] =>
  differenceSentences(differences.filter((each) => each.effect !== undefined && hasEffect(each) && !isSaid(each)));
