/** Keeps what was read about single keys, by their handles, and forgets it when a key changes. */
import type { Fingerprint } from '../../../primitives/keys/fingerprint.ts';
import type { KeyAttributes } from '../../../primitives/keys/key-record.ts';
import type { Handle } from '../module/cryptoki.ts';
import { type KeyFacts, RecentFacts } from './key-facts.ts';

/** Takes about 150 MB in the process of the module. Further keys are read each time. */
const MAX_SHARED_KEYS = 131_072;

/** The one reading that a survey, plans and a check share. It does not expire, so no run may use it. */
class SharedReading {
  /** `results` has the result of each use of the key, in hex. It has no salt, so it serves every plan. */
  readonly #keys = new Map<Handle, { readonly facts: KeyFacts; readonly results: Record<string, string> }>();
  /** Thousands of keys have the same attributes. */
  readonly #attributes = new Map<string, KeyAttributes>();
  /** The result of the last search for each whole class. */
  readonly lists = new Map<string, readonly Handle[]>();
  /** The scope of answers that follow from the lists and the keys. It changes when these answers may be outdated. */
  conclusions: object = {};
  /** Counts the searches for a name that the index lacks, which have found nothing either. */
  vainSearches = 0;

  forgetLists(): void {
    this.lists.clear();
    this.vainSearches = 0;
    this.conclusions = {};
  }

  /** Session keys are left out, because the next one may get the same handle. */
  add(facts: KeyFacts): void {
    if (facts.attributes.token !== true || this.#keys.size >= MAX_SHARED_KEYS) return;
    const text = JSON.stringify(facts.attributes);
    const attributes = this.#attributes.get(text) ?? facts.attributes;
    this.#attributes.set(text, attributes);
    this.#keys.set(facts.handle, { facts: { ...facts, attributes }, results: {} });
  }

  facts(handle: Handle): KeyFacts | undefined {
    return this.#keys.get(handle)?.facts;
  }

  /** The caller adds its own results. Undefined if the key is not part of the reading. */
  results({ handle, attributes }: KeyFacts): Record<string, string> | undefined {
    return attributes.token === true ? this.#keys.get(handle)?.results : undefined;
  }

  forget(handle: Handle): void {
    this.#keys.delete(handle);
  }
}

export class KeyCache {
  #recent = new RecentFacts();
  #shared: SharedReading | undefined;
  readonly #wrappingKeys = new Map<Handle, KeyFacts>();
  readonly #fingerprints = new Map<Handle, { salt: Uint8Array; method: string; fingerprint: Fingerprint | null }>();
  #version = 0;

  /** Grows with every change. Facts that were requested before a change may be outdated when they arrive. */
  get version(): number {
    return this.#version;
  }

  /** Undefined while keys are read each time. */
  get shared(): SharedReading | undefined {
    return this.#shared;
  }

  shareReading(isShared: boolean): void {
    this.#shared = isShared ? (this.#shared ?? new SharedReading()) : undefined;
  }

  /** A shared reading goes on, but without the keys that it has now. */
  restartReading(): void {
    this.#shared &&= new SharedReading();
  }

  addFacts(facts: KeyFacts, versionAtRequest: number): void {
    if (versionAtRequest !== this.#version || facts.unread !== undefined) return;
    this.#recent.add(facts);
    if (facts.failure === undefined) this.#shared?.add(facts);
  }

  recentFacts(handle: Handle): KeyFacts | undefined {
    return this.#recent.get(handle);
  }

  /**
   * Called when a private key has proven by its use that it belongs to this public key. Nothing is remembered if the
   * key has changed meanwhile.
   */
  rememberProof(facts: KeyFacts, provenKey: Uint8Array): void {
    if (this.#recent.get(facts.handle) === facts) this.#recent.add({ ...facts, provenKey });
    if (this.#shared !== undefined && facts.attributes.token === true) this.#shared.conclusions = {};
  }

  /** These facts do not expire, because one wrapping key serves thousands of calls. */
  async wrappingFacts(handle: Handle, read: () => Promise<KeyFacts>): Promise<KeyFacts> {
    const facts = this.#wrappingKeys.get(handle) ?? (await read());
    this.#wrappingKeys.set(handle, facts);
    return facts;
  }

  /** Keeps the latest fingerprint of keys that share a name, and of keys that are compared with source keys. */
  async fingerprint(
    handle: Handle,
    salt: Uint8Array,
    method: string,
    compute: () => Promise<Fingerprint | null>,
  ): Promise<Fingerprint | null> {
    const cached = this.#fingerprints.get(handle);
    if (cached?.method === method && Buffer.compare(cached.salt, salt) === 0) return cached.fingerprint;
    const fingerprint = await compute();
    this.#fingerprints.set(handle, { salt, method, fingerprint });
    return fingerprint;
  }

  forgetFingerprint(handle: Handle): void {
    this.#fingerprints.delete(handle);
  }

  /** Called when an object was changed or deleted. Everything that was read about it is outdated. */
  forget(handle: Handle): void {
    this.#version += 1;
    this.#fingerprints.delete(handle);
    this.#wrappingKeys.delete(handle);
    this.#recent.forget(handle);
    this.#shared?.forget(handle);
  }

  dropHandles(): void {
    this.#version += 1;
    this.#fingerprints.clear();
    this.#wrappingKeys.clear();
    this.#recent = new RecentFacts();
    this.restartReading();
  }
}
