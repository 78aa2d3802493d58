/**
 * Pairs the private and the public keys of a list by their material. The device gives both halves of a pair the
 * fingerprint of their public key. The id decides only for a key that has no fingerprint, and without an id, the label.
 */

import { groupBy } from '../lists-by-key.ts';
import { type KeyRecord, type Locator, pairOf, type Usage } from './key-record.ts';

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

export interface OtherHalf extends Pick<Locator, 'id' | 'label'> {
  /** The uses that the public key refuses, although its private key has their counterparts. */
  readonly withheld?: readonly Usage[];
}

type Half = Pick<KeyRecord, 'locator'> & Partial<Pick<KeyRecord, 'attributes' | 'traits'>>;

const COUNTERPARTS = [
  ['encrypt', 'decrypt'],
  ['verify', 'sign'],
  ['wrap', 'unwrap'],
] as const;

/** Only a token states the uses of a public key in its traits. */
function withheldUses(privateKey: Half | undefined, publicKeys: readonly (Half | undefined)[]): readonly Usage[] {
  const isWithheld = ([use, counterpart]: (typeof COUNTERPARTS)[number]): boolean =>
    privateKey?.attributes?.[counterpart] === true && publicKeys.every((each) => each?.traits?.[use] === 'false');
  return COUNTERPARTS.filter(isWithheld).map(([use]) => use);
}

/**
 * Returns a function that gives the name of the other half of a key of this class. It gives undefined if the key has no
 * other half, or one with its own name and the matching uses.
 */
export function otherHalves(
  keyClass: 'private' | 'public',
  keys: readonly Half[],
): (key: Locator) => OtherHalf | undefined {
  const otherClass = keyClass === 'private' ? 'public' : 'private';
  const halvesOf = halvesAmong(keys.flatMap(({ locator }) => (locator.class === otherClass ? locator : [])));
  const records = new Map(keyClass === 'private' ? keys.map((each) => [each.locator, each]) : []);
  return (key) => {
    const halves = key.class === keyClass ? halvesOf(key) : [];
    const withId = halves.filter(({ id }) => id === key.id);
    const namesake = withId.find(({ label }) => label === key.label);
    const half = namesake ?? withId[0] ?? halves[0];
    if (half === undefined) return undefined;
    const name = { id: half.id, label: half.label };
    const withheld = withheldUses(
      records.get(key),
      halves.map((each) => records.get(each)),
    );
    if (withheld.length > 0) return { ...name, withheld };
    return namesake === undefined ? name : undefined;
  };
}
