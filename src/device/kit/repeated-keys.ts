/**
 * Finds keys that exist more than once on a device. Only keys with the same class, type and label are compared, so most
 * keys need no fingerprint.
 */

import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import { isSameMaterial, type Locator } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';

/**
 * Returns groups of keys with the same material. Keys without a fingerprint count as copies if they also have the same
 * id, because nothing else could distinguish them. Also returns groups of different keys that have the same id, because
 * applications cannot distinguish these.
 */
export async function groupRepeated<Key extends { readonly locator: Locator }>(
  keys: Iterable<Key>,
  fingerprintOf: (key: Key) => Promise<Fingerprint | null>,
): Promise<readonly (readonly Locator[])[]> {
  const repeated: (readonly Locator[])[] = [];
  for (const namesakes of namesakesIn(keys, ({ locator }) => `${locator.class}/${locator.type}/${locator.label}`)) {
    const compared: Locator[] = [];
    for (const key of namesakes) compared.push({ ...key.locator, fingerprint: await fingerprintOf(key) });
    const comparable = compared.filter(({ id, fingerprint }) => id !== '' || fingerprint !== null);
    repeated.push(...namesakesIn(comparable, ({ id, fingerprint }) => JSON.stringify(fingerprint ?? id)));
    const named = namesakesIn(
      compared.filter(({ id }) => id !== ''),
      ({ id }) => id,
    );
    repeated.push(...named.filter((group) => !isSameMaterial(group)));
  }
  return repeated;
}

/** Returns only groups with two or more members. */
const namesakesIn = <Value>(values: Iterable<Value>, nameOf: (value: Value) => string): readonly Value[][] =>
  [...groupBy(values, nameOf).values()].filter((group) => group.length > 1);
