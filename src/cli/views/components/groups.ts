/** The table of groups. Each row says what happens to some objects, how many they are, which they are, and why. */

import { count, quantity } from '../../../primitives/encoding/quantities.ts';
import { displayWidth, escapeControls, wrapLines } from '../../terminal/display-width.ts';
import type { Screen } from '../../terminal/screen.ts';
import type { Paint } from '../../terminal/table.ts';

export interface Group {
  /** A word or two, such as `move` or `blocked`. */
  readonly title: string;
  readonly paint?: Paint | undefined;
  readonly count: number;
  /** In the singular. */
  readonly noun: string;
  /** The names of the first objects. */
  readonly names: readonly string[];
  /** Only if the names are not those of the objects: the number of all such names. */
  readonly nameCount?: number | undefined;
  /** The number of names that the row has even if they overflow their column. Default: 1. */
  readonly minNames?: number | undefined;
  readonly remark?: string | undefined;
}

const NAMES_WIDTH = 34;
const GAP = '  ';
const BELOW = ' '.repeat(6);

function namesOf({ names, count: objects, nameCount: total = objects, minNames = 1 }: Group): string {
  const first = (many: number): string =>
    escapeControls([...names.slice(0, many), ...(many > 0 && total > many ? ['…'] : [])].join(', '));
  let many = Math.min(minNames, names.length);
  while (many < names.length && displayWidth(first(many + 1)) <= NAMES_WIDTH) many += 1;
  return first(many);
}

const widest = (cells: readonly string[]): number => Math.max(0, ...cells.map(displayWidth));

const padding = (text: string, cells: number): string => ' '.repeat(Math.max(0, cells - displayWidth(text)));

/** On a terminal, a remark that does not fit stands below its row. Elsewhere, each group is one line. */
export function groupLines(screen: Screen, groups: readonly Group[]): readonly string[] {
  const width = screen.width ?? Number.POSITIVE_INFINITY;
  const digits = widest(groups.map((group) => count(group.count)));
  const rows = groups.map((group) => ({
    title: escapeControls(group.title),
    paint: group.paint ?? String,
    amount: padding(count(group.count), digits) + quantity(group.count, group.noun),
    names: namesOf(group),
    remark: screen.withOptions(escapeControls(group.remark ?? '')),
  }));
  const titles = widest(rows.map(({ title }) => title));
  const amounts = widest(rows.map(({ amount }) => amount));
  const namesWidth = widest(rows.map(({ names }) => names).filter((names) => displayWidth(names) <= NAMES_WIDTH));
  const indent = ' '.repeat(titles + amounts + 3 * GAP.length);
  const below = (text: string): readonly string[] =>
    text === '' ? [] : wrapLines(text, Math.max(1, width - BELOW.length)).map((line) => BELOW + line);

  return rows.flatMap(({ title, paint, amount, names, remark }) => {
    const start = ['', paint(title) + padding(title, titles), amount + padding(amount, amounts), ''].join(GAP);
    const fits = (rest: string): boolean => displayWidth(indent + rest) <= width;
    const whole = (names + padding(names, namesWidth) + GAP + remark).trimEnd();
    if (fits(whole)) return [(start + whole).trimEnd()];
    if (fits(names)) return [(start + names).trimEnd(), ...below(remark)];
    return [start.trimEnd(), ...below(names), ...below(remark)];
  });
}
