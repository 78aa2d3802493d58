/** Sums up the objects of a page for each wave of the list of keys. */
import { count } from '../../primitives/encoding/quantities.ts';
import { capitalised, compareNames, namesAndMore } from '../../primitives/encoding/wording.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { comparableName } from '../../records/plans/key-list.ts';
import { inWaveOrder } from '../../records/plans/wave-order.ts';
import type { Markup } from './markup.ts';
import { table } from './page.ts';

export interface WaveMember {
  /** Empty if the list names none. */
  readonly wave: string;
  readonly owner: string;
  /** The title of the column in which the object counts. */
  readonly result: string;
}

const NAMED_OWNERS = 5;

/**
 * Returns null if no object has a wave. `order` has the waves of the list, and `results` the order of the columns.
 */
export function waveTable(
  members: readonly WaveMember[],
  order: readonly string[],
  results: readonly string[],
): Markup | null {
  if (members.every(({ wave }) => wave === '')) return null;
  // The list of keys ignores the case of a wave.
  const groups = groupBy(members, ({ wave }) => wave.toLowerCase());
  const named = [...order.map((wave) => wave.toLowerCase()), ...groups.keys()].filter((wave) => wave !== '');
  const columns = results.filter((result) => members.some((member) => member.result === result));
  const hasOwners = members.some(({ owner }) => owner !== '');
  const rows: string[][] = [];
  for (const wave of new Set([...inWaveOrder(named), ''])) {
    const group = groups.get(wave) ?? [];
    if (group.length === 0) continue;
    const counts = columns.map((result) => count(group.filter((member) => member.result === result).length));
    const row = [group[0]?.wave || '(no wave)', ...counts];
    if (hasOwners) row.push(ownersOf(group));
    rows.push(row);
  }
  return table(['Wave', ...columns.map(capitalised), ...(hasOwners ? ['Owners'] : [])], rows);
}

function ownersOf(group: readonly WaveMember[]): string {
  const cells = [...new Set(group.flatMap(({ owner }) => owner || []))];
  const owners = [...groupBy(cells, comparableName).values()].flatMap((spellings) => spellings.slice(0, 1));
  return namesAndMore(owners.sort(compareNames), NAMED_OWNERS);
}
