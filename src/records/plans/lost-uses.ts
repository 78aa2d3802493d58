/** Puts the uses that the new keys of a plan will lack into sentences, for screens, pages and approvers. */

import { isUse } from '../../device/properties/compare-keys.ts';
import type { Difference } from '../../device/properties/differences.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { isAbility, ruleOf } from '../../primitives/keys/restrictions.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { CountedDifference, PlanHead } from './model.ts';
import { workOf } from './work.ts';

/** The head of a plan names this many keys for each loss. The notes of the items name the loss of every key. */
export const MAX_NAMED_KEYS = 10;
/** A label can be very long, and some devices sign only a few kilobytes. */
const MAX_NAME_CHARACTERS = 48;

export const isLostUse = ({
  object,
  attribute,
  from,
  effect = 'can-do-less',
}: Omit<CountedDifference, 'count'>): boolean =>
  object === 'key' && effect === 'can-do-less' && (isAbility(attribute) || (from === 'true' && isUse(attribute)));

/** For example `wrap or unwrap`. */
export const usesInWords = (losses: readonly Pick<Difference, 'attribute'>[]): string =>
  losses.map(({ attribute }) => attribute).join(' or ');

/** For example `The copies of 2 keys`. */
export function newKeysInWords(head: Pick<PlanHead, 'each'>, count: number): string {
  const [one, many] = workOf(head).kind === 'replace' ? ['successor', 'successors'] : ['copy', 'copies'];
  return `The ${count === 1 ? one : many} of ${quantity(count, 'key')}`;
}

export function namesOfKeys(names: readonly string[]): string {
  const shown = names.map((name) => {
    const characters = [...name];
    return characters.length > MAX_NAME_CHARACTERS ? `${characters.slice(0, MAX_NAME_CHARACTERS).join('')}…` : name;
  });
  return shown.join(', ');
}

function namesInWords({ names = [], count }: CountedDifference): string {
  const more =
    count > names.length ? `, and ${(count - names.length).toLocaleString('en-US')} more that --items lists` : '';
  return names.length === 0 ? '' : `: ${namesOfKeys(names)}${more}`;
}

/** Returns one sentence for each group of keys that lose the same uses for the same reason. */
export function lostUseSentences(head: Pick<PlanHead, 'each' | 'differences'>): readonly string[] {
  const losses = (head.differences ?? []).filter(isLostUse);
  const groups = groupBy(losses, ({ attribute, count, reason, allLost }) =>
    [isAbility(attribute) && attribute, count, reason, allLost].join('/'),
  );
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const { ability } = ruleOf(first.attribute);
    const loss = ability === undefined ? `not be able to ${usesInWords(group)}` : `lack ${ability}`;
    return `${newKeysInWords(head, first.count)} will ${loss}${namesInWords(first)}. ${first.reason}.`;
  });
}

/** Like `lostUseSentences`, for the keys that get only one usage. No later step can give those uses back. */
export const fixedUsageSentences = ({ each, differences = [] }: PlanHead): readonly string[] =>
  lostUseSentences({ each, differences: differences.filter(({ usage }) => usage !== undefined) });
