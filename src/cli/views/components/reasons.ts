/** Collects objects into one row for each reason. Its memory does not grow with the number of objects. */

import type { Group } from './groups.ts';

type Heading = Pick<Group, 'title' | 'noun' | 'paint'>;

interface Tally {
  count: number;
  readonly names: string[];
}

const NAMES = 3;
/** If each object has a reason of its own, the later ones are only counted. */
const REMEMBERED = 1_000;

export class Reasons {
  readonly #heading: Heading;
  readonly #rows: number;
  readonly #tallies = new Map<string, Tally>();
  #forgotten = 0;

  /** Further reasons share the last of the `rows`. */
  constructor(heading: Heading, rows = 6) {
    this.#rows = rows;
    this.#heading = heading;
  }

  add(name: string, reason: string): void {
    const tally = this.#tallies.get(reason) ?? { count: 0, names: [] };
    if (tally.count === 0 && this.#tallies.size === REMEMBERED) this.#forgotten += 1;
    else this.#tallies.set(reason, tally);
    tally.count += 1;
    if (tally.names.length < NAMES) tally.names.push(name);
  }

  /** The most frequent reason comes first. */
  get groups(): readonly Group[] {
    const all = [...this.#tallies]
      .sort(([, one], [, other]) => other.count - one.count)
      .map(([remark, tally]): Group => ({ ...this.#heading, ...tally, remark, minNames: remark === '' ? 1 : NAMES }));
    if (all.length <= this.#rows) return all;
    const own = all.slice(0, this.#rows - 1).filter(({ count }) => count > 1);
    const rest = all.slice(own.length);
    const count = rest.reduce((sum, group) => sum + group.count, this.#forgotten);
    const names = rest.slice(0, NAMES).flatMap((group) => group.names.slice(0, 1));
    const remark = `for example ${names[0]}: ${rest[0]?.remark} (--items has all reasons)`;
    return [...own, { ...this.#heading, count, names, remark }];
  }
}

export function groupsByReason<Item>(
  heading: Heading,
  items: Iterable<Item>,
  describe: (item: Item) => readonly [name: string, reason: string],
  rows?: number,
): readonly Group[] {
  const reasons = new Reasons(heading, rows);
  for (const item of items) reasons.add(...describe(item));
  return reasons.groups;
}
