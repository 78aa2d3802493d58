/** Words the diff of a plan, for screens, pages, approvers and the evidence. */

import type { DifferenceEffect } from '../../device/properties/compare-keys.ts';
import { isOfEveryImport } from '../../device/properties/differences.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { namesOfKeys } from './lost-uses.ts';
import type { CountedDifference, PlanHead } from './model.ts';

export const DIFF_TITLE = 'The new objects differ from the old ones:';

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

/**
 * Returns one sentence for each group of objects that differ in the same way for the same reason, such as
 * `1 key (intake) can do more: decrypt false -> true.` The reason follows, unless another line has explained it.
 */
export function differenceSentences(
  differences: readonly CountedDifference[] = [],
  isExplained: (difference: CountedDifference) => boolean = () => false,
): readonly string[] {
  const groups = groupBy(differences, (each) =>
    [each.object, effectOf(each), each.count, each.reason, each.allLost].join('/'),
  );
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const { object, count, reason, names = [] } = first;
    const examples =
      names.length === 0 ? '' : ` (${namesOfKeys(names.slice(0, EXAMPLES))}${count > EXAMPLES ? ', …' : ''})`;
    const why = group.every(isExplained) ? '' : ` ${reason}.`;
    return `${quantity(count, object)}${examples} ${EFFECTS[effectOf(first)]}: ${valuesInWords(group)}.${why}`;
  });
}

export const differencesAsJson = ({
  differences = [],
}: Pick<PlanHead, 'differences'>): readonly (CountedDifference & { readonly effect: DifferenceEffect })[] =>
  differences.map((each) => ({ ...each, effect: effectOf(each) }));
