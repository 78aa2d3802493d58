/** Words the diff of a plan, for screens, pages, approvers and the evidence. */

import type { DifferenceEffect } from '../../device/properties/compare-keys.ts';
import { isOfEveryImport } from '../../device/properties/differences.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { namesOfKeys } from './lost-uses.ts';
import type { CountedDifference, PlanHead } from './model.ts';

/** Earlier releases recorded only what a copy lacks. */
export const effectOf = (difference: CountedDifference): DifferenceEffect =>
  difference.effect ?? (isOfEveryImport(difference) ? 'none' : 'can-do-less');

export const hasEffect = (difference: CountedDifference): boolean => effectOf(difference) !== 'none';

const EFFECTS: Readonly<Record<DifferenceEffect, string>> = {
  'can-do-more': 'can do more',
  'can-do-less': 'can do less',
  none: 'can do the same',
};

/** A line of the diff names this many keys. */
const EXAMPLES = 3;

/** For example `wrap, unwrap true -> false`. */
function valuesInWords(differences: readonly CountedDifference[]): string {
  const changes = groupBy(differences, ({ from, to = 'other' }) =>
    from === 'set' && to === 'other' ? '' : ` ${from} -> ${to}`,
  );
  return [...changes].map(([change, all]) => `${all.map(({ attribute }) => attribute).join(', ')}${change}`).join(', ');
}

/** Objects that differ in the same way for the same reason. */
interface DifferenceGroup extends Pick<CountedDifference, 'object' | 'count' | 'reason'> {
  readonly names: readonly string[];
  readonly effect: DifferenceEffect;
  /** The effect in words, such as `can do more`. */
  readonly words: string;
  /** For example `decrypt false -> true`. */
  readonly change: string;
  readonly differences: readonly CountedDifference[];
}

export function differenceGroups(differences: readonly CountedDifference[]): readonly DifferenceGroup[] {
  const groups = groupBy(differences, (each) =>
    [each.object, effectOf(each), each.count, each.reason, each.allLost, each.names].join('/'),
  );
  return [...groups.values()].flatMap((group) =>
    group.slice(0, 1).map((first) => {
      const [{ object, count, reason, names = [] }, effect] = [first, effectOf(first)];
      const change = valuesInWords(group);
      return { object, count, reason, names, effect, words: EFFECTS[effect], change, differences: group };
    }),
  );
}

/**
 * Returns one sentence for each group, such as `1 key (intake) can do more: decrypt false -> true.` The reason follows,
 * unless another line has explained it.
 */
export const differenceSentences = (
  differences: readonly CountedDifference[] = [],
  isExplained: (difference: CountedDifference) => boolean = () => false,
): readonly string[] =>
  differenceGroups(differences).map(({ object, count, names, words, change, reason, differences: all }) => {
    const examples =
      names.length === 0 ? '' : ` (${namesOfKeys(names.slice(0, EXAMPLES))}${count > EXAMPLES ? ', …' : ''})`;
    return `${quantity(count, object)}${examples} ${words}: ${change}.${all.every(isExplained) ? '' : ` ${reason}.`}`;
  });

export const differencesAsJson = ({
  differences = [],
}: Pick<PlanHead, 'differences'>): readonly (CountedDifference & { readonly effect: DifferenceEffect })[] =>
  differences.map((each) => ({ ...each, effect: effectOf(each) }));
