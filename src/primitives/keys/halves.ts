/**
 * Pairs the private and the public keys of a list by their material. The device gives both halves of a pair the
 * fingerprint of their public key. The id decides only for a key that has no fingerprint, and without an id, the label.
 */

import { groupBy } from '../lists-by-key.ts';
import { type Locator, pairOf } from './key-record.ts';

/** Returns a function that finds the keys among `halves` that belong to a key of the other class. */
export function halvesAmong(halves: readonly Locator[]): (key: Locator) => readonly Locator[] {
  const byMaterial = groupBy(halves, ({ fingerprint }) => fingerprint?.value);
  let byName: ReadonlyMap<string, readonly Locator[]> | undefined;
  const withoutMaterial = groupBy(byMaterial.get(undefined) ?? [], pairOf);
  return (key) => {
    if (key.fingerprint !== null)
      return byMaterial.get(key.fingerprint.value) ?? withoutMaterial.get(pairOf(key)) ?? [];
    byName ??= groupBy(halves, pairOf);
    return byName.get(pairOf(key)) ?? [];
  };
}

export type HalfName = Pick<Locator, 'id' | 'label'>;

/**
 * Returns a function that gives the name of the other half of a key of this class. It gives undefined if the key has no
 * other half, or one with its own name.
 */
export function otherHalves(
  keyClass: 'private' | 'public',
  keys: readonly { readonly locator: Locator }[],
): (key: Locator) => HalfName | undefined {
  const otherClass = keyClass === 'private' ? 'public' : 'private';
  const halvesOf = halvesAmong(keys.flatMap(({ locator }) => (locator.class === otherClass ? locator : [])));
  return (key) => {
    const halves = key.class === keyClass ? halvesOf(key) : [];
    const withId = halves.filter(({ id }) => id === key.id);
    if (withId.some(({ label }) => label === key.label)) return undefined;
    const half = withId[0] ?? halves[0];
    return half && { id: half.id, label: half.label };
  };
}
