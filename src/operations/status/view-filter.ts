/** The options `--owner` and `--wave` of the commands that only show things. They never change what is judged. */

import { quoted } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { suggestion } from '../../primitives/schema/nearest.ts';
import type { CurrentMigration } from '../../records/ledger/current-migration.ts';
import { comparableName } from '../../records/plans/key-list.ts';
import type { Membership } from './recorded-rows.ts';

/** The empty text selects the objects without an owner, or without a wave. */
export interface FilterOptions {
  readonly owner?: string | undefined;
  readonly wave?: string | undefined;
}

/** Tells the reader of a screen or a document that it is filtered. */
export interface FilterNotice extends FilterOptions {
  readonly sentence: string;
}

/** Returns the options for a suggested command, with a space in front of each. */
export function filterArguments({ owner, wave }: FilterOptions = {}): string {
  const options = Object.entries({ owner, wave });
  return options.map(([name, value]) => (value === undefined ? '' : ` --${name} ${quoted(value)}`)).join('');
}

export const isFiltering = ({ owner, wave }: FilterOptions): boolean => (owner ?? wave) !== undefined;

/** Returns the rows with which a filter can be made. Each has only an owner, or only a wave. */
export const namesInLists = (migrations: readonly CurrentMigration[]): readonly Membership[] =>
  migrations.flatMap(({ choices }) => [
    ...(choices?.owners ?? []).map((owner) => ({ owner, wave: '' })),
    ...(choices?.waves ?? []).map((wave) => ({ owner: '', wave })),
  ]);

export class ViewFilter implements FilterOptions {
  /** Both names are spelt as in the list of keys. */
  readonly owner: string | undefined;
  readonly wave: string | undefined;
  /** The cells of the column `owner` that the filter selects. */
  readonly #cells: ReadonlySet<string>;

  /** Throws `usage` unless one of the `known` rows has the owner, and one has the wave. */
  constructor({ owner, wave }: FilterOptions, known: Iterable<Membership>) {
    const [cells, waves] = [new Set<string>(), new Set<string>()];
    for (const row of known) {
      cells.add(row.owner);
      waves.add(row.wave);
    }
    const teams = teamsByCell(cells);
    this.owner = knownName('owner', owner, [...teams.values()].flat());
    this.wave = knownName('wave', wave, [...waves]);
    const wanted = comparableName(this.owner ?? '');
    const isWanted = (names: readonly string[]): boolean => names.some((name) => comparableName(name) === wanted);
    this.#cells = new Set([...teams].flatMap(([cell, names]) => (isWanted(names) ? cell : [])));
  }

  shows({ owner, wave }: Membership): boolean {
    if (this.wave !== undefined && comparableName(wave) !== comparableName(this.wave)) return false;
    if (this.owner === undefined) return true;
    if (this.owner === '') return owner === '';
    // A file can belong to the keys of several rows.
    return this.#cells.has(owner) || owner.split('; ').some((cell) => this.#cells.has(cell));
  }

  /** Follows a noun, for example `of the owner Payments in the wave pilot`. */
  get words(): string {
    const { owner, wave } = this;
    const ofOwner = owner === '' ? 'without an owner' : owner && `of the owner ${owner}`;
    const ofWave = wave === '' ? 'without a wave' : wave && `in the wave ${wave}`;
    return [ofOwner, ofWave].filter(Boolean).join(wave === '' ? ' and ' : ' ');
  }
}

/**
 * Maps each cell to the names that select it. Semicolons separate the teams that share a key. A comma can also be part
 * of one name, so it separates only names that have rows of their own.
 */
function teamsByCell(cells: ReadonlySet<string>): ReadonlyMap<string, readonly string[]> {
  const whole = new Set([...cells].map(comparableName));
  const partsOf = (text: string, separator: string): readonly string[] =>
    text.split(separator).flatMap((part) => part.trim() || []);
  const teamsIn = (text: string): readonly string[] => {
    const parts = partsOf(text, ',');
    return parts.every((part) => whole.has(comparableName(part))) ? parts : [text];
  };
  return new Map([...cells].map((cell) => [cell, [...partsOf(cell, ';').flatMap(teamsIn), cell]]));
}

function knownName(option: 'owner' | 'wave', given: unknown, names: readonly string[]): string | undefined {
  if (given === undefined) return undefined;
  if (typeof given !== 'string') throw new KeyferryError('usage', `${option} must be a text; nothing was done.`);
  const wanted = comparableName(given);
  const known = wanted === '' ? '' : names.find((name) => comparableName(name) === wanted);
  if (known !== undefined) return known;
  const choices = new Set(names.filter(Boolean));
  const way = choices.size === 0 ? `Add the column "${option}" to the list of keys.` : `Use a name from that column.`;
  throw new KeyferryError('usage', `No list of keys has "${given}" in the column "${option}"; nothing was done.`, {
    hint: suggestion(wanted, choices) ?? way,
  });
}
