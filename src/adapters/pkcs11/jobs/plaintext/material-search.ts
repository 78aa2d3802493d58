/**
 * Finds out whether a key is already on the token, under any name. Each secret key on the token is fingerprinted once,
 * and later searches only read new keys. This also finds files of one plan that hold the same key, because nothing else
 * would prevent a second import.
 */

import { inParallel } from '../../../../device/in-parallel.ts';
import { type ClearKey, type ClearMethod, fingerprintClearKey } from '../../../../primitives/keys/clear-key.ts';
import { addTo } from '../../../../primitives/lists-by-key.ts';
import { isGone } from '../../module/ckr-errors.ts';
import type { Handle } from '../../module/cryptoki.ts';
import { isStill } from '../../objects/locate.ts';
import { type IndexMark, type ObjectName, parseName } from '../../objects/object-index.ts';
import { fingerprintKey, fingerprintMethods } from '../../operations/fingerprints.ts';
import type { Token } from '../../token.ts';

const METHODS: readonly ClearMethod[] = ['encrypt-ecb', 'decrypt-ecb', 'wrap-kw'];
const SEARCHES = new WeakMap<Token, MaterialSearch>();

/** Returns the same search as long as the salt is the same. */
export function materialOn(token: Token, salt: Uint8Array): MaterialSearch {
  const earlierSearch = SEARCHES.get(token);
  if (earlierSearch !== undefined && Buffer.compare(earlierSearch.salt, salt) === 0) return earlierSearch;
  const search = new MaterialSearch(token, salt);
  SEARCHES.set(token, search);
  return search;
}

class MaterialSearch {
  readonly salt: Uint8Array;
  readonly #token: Token;
  readonly #methods: readonly ClearMethod[];
  /**
   * Handle and name of each object that was read. The handle alone is not enough, because a device may use it again for
   * another object.
   */
  readonly #seen = new Set<string>();
  /** For each fingerprint, the objects that have it. */
  readonly #owners = new Map<string, { readonly handle: Handle; readonly name: ObjectName }[]>();
  /** For each fingerprint, the first file of the plan that holds this key. */
  readonly #files = new Map<string, string>();
  /** All objects up to this mark were read, so the next search begins after it. */
  #mark: IndexMark | null = null;
  #reading: Promise<void> = Promise.resolve();
  /** The login that the handles belong to. */
  #login: Token['login'];

  constructor(token: Token, salt: Uint8Array) {
    this.#token = token;
    this.#login = token.login;
    this.salt = salt;
    const supported = fingerprintMethods(token);
    this.#methods = METHODS.filter((method) => supported.includes(method));
  }

  /** Returns the object that holds the key, or null if there is none that can be compared. */
  async find(key: ClearKey): Promise<ObjectName | null> {
    this.#reading = this.#reading.then(() => this.#readNew());
    await this.#reading.catch((error) => {
      this.#reading = Promise.resolve();
      throw error;
    });
    for (const value of this.#values(key)) {
      for (const { handle, name } of this.#owners.get(value) ?? [])
        if (await isStill(this.#token, handle, name)) return name;
    }
    return null;
  }

  /** Returns another file of this plan that holds the same key, or null. */
  otherFile(key: ClearKey, path: string): string | null {
    const [value] = this.#values(key);
    if (value === undefined) return null;
    const first = this.#files.get(value) ?? path;
    this.#files.set(value, first);
    return first === path ? null : first;
  }

  #values(key: ClearKey): string[] {
    return this.#methods.flatMap((method) => fingerprintClearKey(key, this.salt, method)?.value ?? []);
  }

  async #readNew(): Promise<void> {
    await this.#token.ensureIndexed();
    if (this.#login !== this.#token.login) {
      this.#seen.clear();
      this.#owners.clear();
      this.#mark = null;
      this.#login = this.#token.login;
    }
    const { entries, mark } = this.#token.index.since(this.#mark);
    const newEntries = entries.filter(
      ([name, handle]) => name.startsWith('secret/') && !this.#seen.has(`${handle}/${name}`),
    );
    await inParallel(newEntries, this.#token.parallel, (entry) => this.#readOne(...entry));
    this.#mark = mark;
  }

  async #readOne(name: string, handle: Handle): Promise<void> {
    const value = await this.#valueAt(handle);
    this.#seen.add(`${handle}/${name}`);
    if (value === null) return;
    addTo(this.#owners, value, { handle, name: parseName(name) });
  }

  /** Returns null if the key cannot be fingerprinted or was deleted in the meantime. */
  async #valueAt(handle: Handle): Promise<string | null> {
    try {
      const facts = await this.#token.factsIfThere(handle, 'secret');
      if (facts === undefined) return null;
      return (await fingerprintKey(this.#token, facts, this.salt, this.#methods))?.value ?? null;
    } catch (error) {
      if (isGone(error)) return null;
      throw error;
    }
  }
}
