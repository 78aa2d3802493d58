/**
 * Remembers the keys in AWS KMS that people have prepared, and that the column `kms-key` has named for an old key.
 * Such keys have no tags of keyferry, so only these facts tell them from keys that keyferry may change.
 */

import { readKmsKeyName } from '../../device/services/kms-key-name.ts';
import { preparedNameIn } from '../plans/key-list.ts';
import type { PlanItem } from '../plans/model.ts';
import type { KeyEntry, PreparedKey } from './entry.ts';
import type { KeyWhereabouts } from './whereabouts.ts';

export function addPreparedKey(entry: KeyEntry, { action, source }: PlanItem): void {
  if (action !== 'move' || source.kind !== 'key' || source.preparedKey === undefined) return;
  const added: PreparedKey = { id: source.preparedKey, name: preparedNameIn(source)?.name };
  // An alias can move, so only its newest meaning counts.
  const others = (entry.preparedKeys ?? []).map((each) => (each.name === added.name ? { id: each.id } : each));
  entry.preparedKeys = [...others, added];
}

export const isPreparedKey = (entry: KeyWhereabouts | undefined, id: string): boolean =>
  entry?.preparedKeys?.some((each) => each.id === id) === true;

/** Returns the id of the key that a cell names. For an alias, that is known only after a run has looked it up. */
export function keyIdInCell(cell: string, entry: KeyWhereabouts | undefined): string | undefined {
  const { name, isAlias } = readKmsKeyName(cell) ?? {};
  return isAlias ? entry?.preparedKeys?.findLast((each) => each.name === name)?.id : name;
}
