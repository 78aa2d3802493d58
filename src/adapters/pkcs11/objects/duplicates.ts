/**
 * Finds source keys that are already on the target, under any name, and ids that are taken there. The target is read
 * and fingerprinted once for all previews of a plan. If several source keys have the same key material, each copy on
 * the target counts for only one of them. It counts for the source key with the same class, type, id and label, else
 * for the next one. Source keys without a copy are moved.
 */

import type { Finding } from '../../../device/adapter.ts';
import { inParallel } from '../../../device/in-parallel.ts';
import { groupRepeated } from '../../../device/kit/repeated-keys.ts';
import { FINGERPRINT_METHODS, type FingerprintMethod } from '../../../primitives/keys/fingerprint.ts';
import { inWords, KEY_TYPES, type KeyClass, type Locator } from '../../../primitives/keys/key-record.ts';
import { addTo } from '../../../primitives/lists-by-key.ts';
import type { Handle } from '../module/cryptoki.ts';
import { asHmacKey, fingerprintKey } from '../operations/fingerprints.ts';
import type { Token } from '../token.ts';
import { nameOf, type ObjectName, parseName } from './object-index.ts';

interface Copy {
  readonly handle: Handle;
  readonly name: string;
  /** The source key (class, type, id and label) that this copy is counted for, or null. */
  matchedSource: string | null;
}

interface SourceKey {
  readonly locator: Locator;
  readonly algorithm?: string | undefined;
  readonly arriving: ObjectName;
}

const NO_SALT = new Uint8Array(0);
const SEARCHES = new WeakMap<Token, DuplicateSearch>();

/**
 * Returns the search that all previews of a plan share. A new search begins when the token changes. Without a salt, no
 * key is fingerprinted.
 */
export function duplicatesOn(token: Token, salt: Uint8Array | null): DuplicateSearch {
  const searchSalt = salt ?? NO_SALT;
  const earlierSearch = SEARCHES.get(token);
  if (
    earlierSearch !== undefined &&
    earlierSearch.version === token.index.version &&
    Buffer.compare(earlierSearch.salt, searchSalt) === 0
  ) {
    return earlierSearch;
  }
  const search = new DuplicateSearch(token, searchSalt);
  SEARCHES.set(token, search);
  return search;
}

/**
 * Finds keys that exist more than once. Public keys are left out, because they belong to pairs whose private keys are
 * compared.
 */
export async function repeatedKeys(token: Token, salt: Uint8Array): Promise<readonly (readonly Locator[])[]> {
  await token.catchUp();
  const keys = [...token.index.entries()]
    .map(([name, handle]) => ({ locator: token.ref(parseName(name)).locator, handle }))
    .filter(({ locator }) => locator.class !== 'public');
  return await groupRepeated(keys, async ({ locator, handle }) => {
    const facts = await token.factsIfThere(handle, locator.class);
    return facts === undefined
      ? null
      : await token.tryUse(() => fingerprintKey(token, facts, salt, FINGERPRINT_METHODS));
  });
}

class DuplicateSearch {
  readonly salt: Uint8Array;
  /** Version of the index when the search began. If the index changes, a new search is necessary. */
  readonly version: number;
  readonly #token: Token;
  readonly #copies = new Map<string, Copy[]>();
  readonly #searched = new Map<string, Promise<void>>();
  #ids: Map<string, string> | null = null;

  constructor(token: Token, salt: Uint8Array) {
    this.#token = token;
    this.salt = salt;
    this.version = token.index.version;
  }

  /** Returns one list of findings for each source key. `arriving` is the name that the key will have on the target. */
  async findings(sources: readonly SourceKey[]): Promise<Finding[][]> {
    for (const { locator, algorithm, arriving } of sources) {
      const hmac = arriving.type === locator.type ? undefined : algorithm;
      if (locator.fingerprint !== null && this.salt.length > 0)
        for (const each of new Set([undefined, hmac]))
          await this.#search(locator.fingerprint.method, locator.class, each);
    }
    const claims = sources.map(({ locator, arriving }) => this.#claim(locator, arriving, true));
    return sources.map(({ locator, arriving }, index) => {
      const copy = claims[index] ?? this.#claim(locator, arriving, false);
      if (copy !== null) {
        const copyName = parseName(copy.name);
        const reason = `already on ${this.#token.name} as ${inWords(copyName)}`;
        // A copy with another name may belong to somebody else. Without outputs, later steps do not change it.
        const isNamesake = copy.name === nameOf(arriving);
        const outputs = { key: this.#token.ref(copyName, locator.fingerprint) };
        const isByHint = locator.class === 'private' && locator.type !== 'rsa';
        const privateCopy = isByHint ? { privateCopy: outputs.key.locator } : {};
        return [{ level: 'duplicate', reason, ...(isNamesake ? { outputs } : {}), ...privateCopy }];
      }
      return [...this.#collision(locator, arriving), ...this.#sharedName(arriving)];
    });
  }

  /** Returns the name of a key with the same material, or null. One copy may be the answer for several source keys. */
  async copyOf({ fingerprint, class: keyClass, type }: Locator): Promise<ObjectName | null> {
    if (fingerprint === null || this.salt.length === 0) return null;
    await this.#search(fingerprint.method, keyClass);
    const [copy] = this.#copies.get(`${fingerprint.method}/${keyClass}/${type}/${fingerprint.value}`) ?? [];
    return copy === undefined ? null : parseName(copy.name);
  }

  #claim(locator: Locator, arriving: ObjectName, isExact: boolean): Copy | null {
    const { fingerprint } = locator;
    if (fingerprint === null) return null;
    const copies =
      this.#copies.get(`${fingerprint.method}/${locator.class}/${locator.type}/${fingerprint.value}`) ?? [];
    const claimant = nameOf(locator);
    const name = nameOf(arriving);
    const copy = copies.find(
      (candidate) =>
        candidate.matchedSource === claimant ||
        (candidate.matchedSource === null && (!isExact || candidate.name === name)),
    );
    if (copy === undefined) return null;
    copy.matchedSource = claimant;
    return copy;
  }

  #collision(locator: Locator, arriving: ObjectName): Finding[] {
    if (arriving.id === '') return [];
    const taken = this.#takenIds().get(`${arriving.class}/${arriving.id}`);
    if (taken === undefined) return [];
    const kind = locator.fingerprint === null ? 'a key that cannot be compared' : 'another key';
    const reason = `id ${arriving.id} on ${this.#token.name} belongs to ${kind}: ${inWords(parseName(taken))}`;
    return [{ level: this.#token.uniqueIds ? 'block' : 'note', reason }];
  }

  #sharedName(arriving: ObjectName): Finding[] {
    const isTaken = KEY_TYPES.some((type) => this.#token.index.handles(nameOf({ ...arriving, type })).length > 0);
    return isTaken ? [{ level: 'note', reason: '', sharedName: this.#token.ref(arriving).locator }] : [];
  }

  #takenIds(): Map<string, string> {
    if (this.#ids === null) {
      this.#ids = new Map();
      for (const [name] of this.#token.index.entries()) {
        const { class: keyClass, id } = parseName(name);
        if (id !== '') this.#ids.set(`${keyClass}/${id}`, name);
      }
    }
    return this.#ids;
  }

  /** With `hmac`, generic secrets count as HMAC keys of that type. */
  #search(method: FingerprintMethod, keyClass: KeyClass, hmac?: string): Promise<void> {
    const scope = `${method}/${keyClass}/${hmac}`;
    const running = this.#searched.get(scope) ?? this.#fingerprintAll(method, keyClass, hmac);
    this.#searched.set(scope, running);
    return running;
  }

  async #fingerprintAll(method: FingerprintMethod, keyClass: KeyClass, hmac?: string): Promise<void> {
    const kind = hmac === undefined ? `${keyClass}/` : `${keyClass}/generic-secret/`;
    const entries = [...this.#token.index.entries()].filter(([name]) => name.startsWith(kind));
    await inParallel(entries, this.#token.parallel, async ([name, handle]) => {
      const own = await this.#token.factsIfThere(handle, keyClass);
      if (own === undefined) return;
      const facts = hmac === undefined ? own : asHmacKey(own, hmac);
      const fingerprint = await fingerprintKey(this.#token, facts, this.salt, [method]);
      if (fingerprint === null) return;
      const place = `${method}/${keyClass}/${facts.type}/${fingerprint.value}`;
      addTo(this.#copies, place, { handle, name, matchedSource: null });
    });
  }
}
