/** Finds out for a plan which keys a store has already, under any name, and which names other keys have taken. */
import { type Fingerprint, type FingerprintMethod, fingerprintOf } from '../../primitives/keys/fingerprint.ts';
import { type KeyRef, labelText } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { type Finding, fingerprintsFor } from '../adapter.ts';
import { inParallel } from '../in-parallel.ts';
import { block } from '../kit/action.ts';
import { matchCopies } from '../kit/match-copies.ts';
import { unusableStateOf } from './key-states.ts';
import type { KeyName, KeyOf, KeyStore, StoredKey } from './key-store.ts';
import { keyInWords, type OpenStore } from './open-store.ts';

/** A source key, with the name that its copy would get or the reason why it cannot arrive. */
interface Arrival {
  readonly like: KeyRef;
  readonly key: KeyName | string;
}

interface Search {
  readonly salt: Uint8Array | null;
  readonly hasUniqueLabels: boolean;
}

const nameOf = (key: KeyName): string => JSON.stringify([key.class, key.label, key.id]);

/** The keys of a store, read and fingerprinted once for all previews of a plan. */
class Holdings {
  readonly salt: string;
  readonly byLabel: ReadonlyMap<string, readonly StoredKey[]>;
  readonly #open: OpenStore;
  readonly #keys: readonly StoredKey[];
  readonly #byMaterial = new Map<FingerprintMethod, ReadonlyMap<string | undefined, readonly StoredKey[]>>();

  constructor(open: OpenStore, keys: readonly StoredKey[], salt: string) {
    this.#open = open;
    this.#keys = keys;
    this.salt = salt;
    this.byLabel = groupBy(keys, ({ label }) => label);
  }

  /** The list only suggests keys. Each one is read again, because somebody may have deleted or replaced it. */
  async withMaterial(wanted: Fingerprint, salt: Uint8Array): Promise<readonly StoredKey[]> {
    const open = this.#open;
    const { method, value } = wanted;
    if (!this.#byMaterial.has(method)) {
      const all = await inParallel(this.#keys, open.parallel, (key) => open.fingerprint(key, salt, [method]));
      const values = new Map(this.#keys.map((key, index) => [key, all[index]?.value]));
      this.#byMaterial.set(
        method,
        groupBy(this.#keys, (key) => values.get(key)),
      );
    }
    const copies: StoredKey[] = [];
    for (const listed of this.#byMaterial.get(method)?.get(value) ?? []) {
      const key = await open.named(listed);
      if (key !== null && (await open.hasFingerprint(key, wanted, salt))) copies.push(key);
    }
    return copies;
  }
}

const HOLDINGS = new WeakMap<OpenStore, Holdings>();

/** Call this when the store has changed. */
export const forgetHoldings = (open: OpenStore): void => void HOLDINGS.delete(open);

/** Each plan has a salt of its own, and so gets a new list. */
async function holdingsOf(open: OpenStore, salt: Uint8Array | null): Promise<Holdings> {
  const saltHex = Buffer.from(salt ?? []).toString('hex');
  const known = HOLDINGS.get(open);
  const holdings = known?.salt === saltHex ? known : new Holdings(open, await open.store.keys(), saltHex);
  HOLDINGS.set(open, holdings);
  return holdings;
}

/** Returns a usable key with the label of the old key, or else one with its material. */
export async function successorOf(
  open: OpenStore,
  { locator }: KeyRef,
  salt: Uint8Array | null,
): Promise<StoredKey | undefined> {
  const label = labelText(locator.label) ?? '';
  const fits = (key: StoredKey): boolean => key.class === locator.class && unusableStateOf(key) === undefined;
  const named =
    label === '' ? undefined : (await open.store.keys(label)).find((key) => key.label === label && fits(key));
  if (named !== undefined || locator.fingerprint === null || salt === null) return named;
  return (await (await holdingsOf(open, salt)).withMaterial(locator.fingerprint, salt)).find(fits);
}

const NO_SALT = new Uint8Array(0);

/** Returns the complete pair with this public key (SPKI), or null. */
export async function privateKeyWith<Store extends KeyStore>(
  open: OpenStore<Store>,
  spki: Uint8Array,
): Promise<KeyOf<Store> | null> {
  const holdings = await holdingsOf(open, NO_SALT);
  return (await holdings.withMaterial(fingerprintOf('public-key', NO_SALT, spki), NO_SALT))[0] ?? null;
}

/** An entry of `arrivals` is undefined if only the run will know its key. */
export async function arrivalFindings<Store extends KeyStore>(
  open: OpenStore<Store>,
  arrivals: readonly (Arrival | undefined)[],
  { salt, hasUniqueLabels }: Search,
): Promise<readonly (readonly Finding[])[]> {
  const named = arrivals.flatMap((each) =>
    each === undefined || typeof each.key === 'string' ? [] : [{ each, source: each.like.locator, name: each.key }],
  );
  const holdings = named.length === 0 ? undefined : await holdingsOf(open, salt);
  const candidates = new Map<string, { readonly key: StoredKey; readonly fingerprint: Fingerprint }>();
  for (const { fingerprint } of named.map(({ source }) => source)) {
    if (fingerprint === null || salt === null) continue;
    for (const key of (await holdings?.withMaterial(fingerprint, salt)) ?? [])
      candidates.set(`${nameOf(key)}${fingerprint.method}`, { key, fingerprint });
  }
  const copies = await matchCopies(named, {
    keys: [...candidates.values()],
    kindOf: ({ key }) => key,
    fingerprint: async ({ fingerprint }, method) => (fingerprint.method === method ? fingerprint : null),
    isNamesake: ({ key }, { name }) => nameOf(key) === nameOf(name),
  });
  const copyOf = new Map(named.map(({ each }, index) => [each, copies[index]?.key]));
  return arrivals.map((each): readonly Finding[] => {
    if (each === undefined) return [];
    const { key, like } = each;
    if (typeof key === 'string') return [block(`${open.name} cannot take it: ${key}`)];
    const copy = copyOf.get(each);
    const { fingerprint } = like.locator;
    if (copy) {
      const reason = `already on ${open.name} as ${keyInWords(copy)}`;
      // A key with another name may belong to somebody else, so the plan does nothing more with it.
      const outputs = nameOf(copy) === nameOf(key) ? { outputs: { key: open.ref(copy, fingerprint) } } : {};
      return [{ level: 'duplicate', reason, ...outputs }];
    }
    const { type } = like.locator;
    const isInTheWay = (other: StoredKey): boolean =>
      nameOf(other) === nameOf(key) ? other.declared?.state !== 'empty' || other.type !== type : hasUniqueLabels;
    const taken = holdings?.byLabel.get(key.label)?.find(isInTheWay);
    if (taken === undefined) return [];
    if (taken.declared?.state === 'pending')
      return [block(`${open.name} has a ${keyInWords(taken)} that is still pending; plan again when it is ready`)];
    const methods = fingerprintsFor(open.facts.capabilities, type);
    const isCompared = salt !== null && methods.some((method) => method === fingerprint?.method);
    const difference = isCompared ? 'it is another key' : 'nothing shows that it is the same key';
    const why = taken.declared?.state === undefined ? difference : `it is ${unusableStateOf(taken)}`;
    const remedy = 'the name is taken, so give the copy another one with the column new-label in a list of keys';
    return [block(`${open.name} has a ${keyInWords(taken)} already, and ${why}; ${remedy}`)];
  });
}
