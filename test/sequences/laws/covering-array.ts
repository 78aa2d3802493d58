/** Generates a few rows in which every possible pair of values of a table meets. */
import { createHash } from 'node:crypto';

type Table = Readonly<Record<string, readonly unknown[]>>;
export type RowOf<T extends Table> = { readonly [Name in keyof T]: T[Name][number] };
type Values = Readonly<Record<string, unknown>>;

/** Each row is the best of so many random rows. */
const CANDIDATES = 60;

/** Returns the items in an order that depends only on the seed. */
export function shuffled<Item>(items: readonly Item[], seed: string | number): readonly Item[] {
  const rankOf = (index: number): number => createHash('sha256').update(`${seed} ${index}`).digest().readUInt32BE();
  return items
    .map((item, index) => ({ item, rank: rankOf(index) }))
    .sort((first, second) => first.rank - second.rank)
    .map(({ item }) => item);
}

function pairsOf(table: Table): readonly Values[] {
  const cells = Object.entries(table).flatMap(([name, values]) => values.map((value) => ({ name, value })));
  return cells.flatMap((first) =>
    cells
      .filter(({ name }) => name > first.name)
      .map(({ name, value }) => ({ [first.name]: first.value, [name]: value })),
  );
}

const contains = (row: Values, pair: Values): boolean => Object.keys(pair).every((name) => row[name] === pair[name]);

/** `isPossible` gets unfinished rows too, and must refuse such a row only if no further value can make it possible. */
export function coveringArray<T extends Table>(
  table: T,
  isPossible: (row: Partial<RowOf<T>>) => boolean,
  seed: number,
): readonly RowOf<T>[] {
  const names = Object.keys(table);

  /** Gives the other features random values. Returns null if no whole row has the given values. */
  function complete(given: Values, attempt: string): Values | null {
    if (!isPossible(given as Partial<RowOf<T>>)) return null;
    const open = names.find((name) => !(name in given));
    if (open === undefined) return Object.fromEntries(names.map((name) => [name, given[name]]));
    for (const value of shuffled(table[open] ?? [], `${seed} ${attempt} ${open}`)) {
      const row = complete({ ...given, [open]: value }, attempt);
      if (row !== null) return row;
    }
    return null;
  }

  const rows: Values[] = [];
  let missing = pairsOf(table);
  for (let [pair] = missing; pair !== undefined; [pair] = missing) {
    let best: Values | null = null;
    let rest = missing.slice(1);
    for (let candidate = 0; candidate < CANDIDATES; candidate += 1) {
      const row = complete(pair, `${rows.length} ${candidate}`);
      if (row === null) break;
      const uncovered = missing.filter((each) => !contains(row, each));
      if (uncovered.length > rest.length) continue;
      best = row;
      rest = uncovered;
    }
    if (best !== null) rows.push(best);
    missing = rest;
  }
  return rows as RowOf<T>[];
}
