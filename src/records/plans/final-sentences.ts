/** Says which effects of a plan cannot be undone. It is derived from the plan, so no digest covers it. */

import { FIXED_HASH, OWN_FORMAT } from '../../device/properties/differences.ts';
import { finalEffectSentences } from './effects.ts';
import { lostUseSentences, newKeysInWords } from './lost-uses.ts';
import type { CountedDifference, PlanHead } from './model.ts';
import { fillsExistingKeys, sourceFate } from './work.ts';

export const isLocking = ({ object, attribute, from }: CountedDifference): boolean =>
  object === 'key' && attribute === 'extractable' && from === 'true';

export const isOwnFormat = ({ attribute }: CountedDifference): boolean => attribute === OWN_FORMAT;

export const isFixedHash = ({ attribute }: CountedDifference): boolean => attribute === FIXED_HASH;

/** Returns a sentence for each effect of the plan that cannot be undone, with the input that avoids it. */
export function finalSentences(head: PlanHead, { namesInputs = true } = {}): readonly string[] {
  const { differences = [], inputs, summary } = head;
  if (summary.move === 0) return finalEffectSentences(head.effects);
  const copiesOf = (keys: number): string => newKeysInWords(head, keys);
  const { isDeleted, text } = sourceFate(head);
  const locked = differences.filter(isLocking).reduce((sum, { count }) => sum + count, 0);
  const way =
    namesInputs && inputs.extractable === false
      ? ` To keep ${locked === 1 ? 'it' : 'them'} exportable, use -i extractable=true.`
      : '';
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
