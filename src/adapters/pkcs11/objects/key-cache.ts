/** Keeps what was read about single keys, by their handles, and forgets it when a key changes. */
import type { Fingerprint } from '../../../keys/fingerprint.ts';
import type { Handle } from '../module/cryptoki.ts';
import { type KeyFacts, RecentFacts } from './key-facts.ts';

export class KeyCache {
  readonly #recent = new RecentFacts();
  readonly #wrappingKeys = new Map<Handle, KeyFacts>();
  readonly #fingerprints = new Map<Handle, { salt: Uint8Array; method: string; fingerprint: Fingerprint | null }>();
  #version = 0;

  /** Grows with every change. Facts that were requested before a change may be outdated when they arrive. */
  get version(): number {
    return this.#version;
  }

  addFacts(facts: KeyFacts, versionAtRequest: number): void {
    if (versionAtRequest === this.#version && facts.unread === undefined) this.#recent.add(facts);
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
  }

  dropHandles(): void {
    this.#version += 1;
    this.#fingerprints.clear();
    this.#wrappingKeys.clear();
  }
}
