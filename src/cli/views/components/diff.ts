/** Shows how the new objects of a plan differ from the old ones. */

import { differenceGroups, hasEffect } from '../../../records/plans/difference-sentences.ts';
import { isExplained } from '../../../records/plans/final-sentences.ts';
import type { CountedDifference } from '../../../records/plans/model.ts';
import type { Screen } from '../../terminal/screen.ts';
import { groupLines } from './groups.ts';
import { type Section, titled } from './sections.ts';

/** Unless `isVerbose`, it leaves out the differences without an effect, and those under "Cannot be undone". */
export function diffSection(screen: Screen, differences: readonly CountedDifference[], isVerbose = false): Section {
  const { styles } = screen;
  const shown = isVerbose ? differences : differences.filter((each) => hasEffect(each) && !isExplained(each));
  const groups = differenceGroups(shown).map(({ effect, words, object, count, names, change, reason }) => ({
    title: words,
    paint: effect === 'none' ? undefined : styles.yellow,
    noun: object,
    count,
    names,
    minNames: 3,
    remark: `${change}. ${reason}.`,
  }));
  return titled(styles.bold('The new objects differ from the old ones'), groupLines(screen, groups));
}
