/**
 * Finds the keys that a device has already, by their material and under any name. If several source keys have the same
 * material, a key on the device counts for only one of them: first for the key with the same name, else for the next.
 */
import type { Fingerprint, FingerprintMethod } from '../../primitives/keys/fingerprint.ts';
import { type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';

type Kind = Pick<Locator, 'class' | 'type'>;

export interface Holdings<Key, Arriving> {
  readonly keys: readonly Key[];
  kindOf(key: Key): Kind;
  fingerprint(key: Key, method: FingerprintMethod): Promise<Fingerprint | null>;
  /** True if the key has the name that the arriving key would get. */
  isNamesake(key: Key, arriving: Arriving): boolean;
}

interface Copy<Key> {
  readonly key: Key;
  /** The name of the source key that this copy is counted for, or null. */
  source: string | null;
}

const placeOf = (kind: Kind, { method, value }: Fingerprint): string =>
  [method, kind.class, kind.type, value].join('/');

/** Returns the copy of each arriving key, or null. */
export async function matchCopies<Key, Arriving extends { readonly source: Locator }>(
  arriving: readonly Arriving[],
  holdings: Holdings<Key, Arriving>,
): Promise<readonly (Key | null)[]> {
  const methodsByClass = new Map<string, Set<FingerprintMethod>>();
  for (const { source } of arriving) {
    if (source.fingerprint === null) continue;
    methodsByClass.set(source.class, (methodsByClass.get(source.class) ?? new Set()).add(source.fingerprint.method));
  }
  const copies = new Map<string, Copy<Key>[]>();
  for (const key of holdings.keys) {
    const kind = holdings.kindOf(key);
    for (const method of methodsByClass.get(kind.class) ?? []) {
      const fingerprint = await holdings.fingerprint(key, method);
      if (fingerprint !== null) addTo(copies, placeOf(kind, fingerprint), { key, source: null });
    }
  }
  const claim = (each: Arriving, isExact: boolean): Key | null => {
    const { source } = each;
    const name = locatorName(source);
    const fits = (copy: Copy<Key>): boolean =>
      copy.source === name || (copy.source === null && (!isExact || holdings.isNamesake(copy.key, each)));
    const copy = source.fingerprint === null ? undefined : copies.get(placeOf(source, source.fingerprint))?.find(fits);
    if (copy === undefined) return null;
    copy.source = name;
    return copy.key;
  };
  const exact = arriving.map((each) => claim(each, true));
  return arriving.map((each, index) => exact[index] ?? claim(each, false));
}
