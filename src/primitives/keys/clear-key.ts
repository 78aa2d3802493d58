/**
 * Symmetric keys in plaintext: the container that protects them in memory, and their fingerprints. Such keys exist
 * only in steps that declare `exposes: plaintext`.
 */
import { createCipheriv, createDecipheriv } from 'node:crypto';
import { inspect } from 'node:util';
import { brand } from '../errors/brand.ts';
import {
  type Fingerprint,
  type FingerprintMethod,
  fingerprintOf,
  PROBE_BLOCKS,
  PROBE_SESSION_KEY,
} from './fingerprint.ts';
import type { KeyAttributes } from './key-record.ts';

export const CLEAR_KEY_TYPES = ['aes', 'des3'] as const;
export type ClearKeyType = (typeof CLEAR_KEY_TYPES)[number];

/**
 * A key in plaintext. It appears as `[redacted]` when it is printed, logged or serialised. The key is wiped when its
 * item has finished. Copies that the runtime made in the meantime (garbage collection, pipes, swap) cannot be wiped;
 * see SECURITY.md.
 */
export class ClearKey {
  readonly type: ClearKeyType;
  /**
   * The permitted uses of the source key, which the new key gets too. They are absent if unknown, for example for a key
   * from a file.
   */
  readonly usage: KeyAttributes | undefined;
  readonly #bytes: Uint8Array;
  #isWiped = false;

  /** Keeps `bytes` without copying them. `wipe` overwrites them. */
  constructor(type: ClearKeyType, bytes: Uint8Array, usage?: KeyAttributes) {
    this.type = type;
    this.usage = usage;
    this.#bytes = bytes;
  }

  /** Returns the key bytes without copying them. Call it only where they are needed. */
  reveal(): Uint8Array {
    if (this.#isWiped) throw new Error('a key was used after it had been wiped');
    return this.#bytes;
  }

  wipe(): void {
    this.#bytes.fill(0);
    this.#isWiped = true;
  }

  toString(): string {
    return '[redacted]';
  }

  toJSON(): string {
    return '[redacted]';
  }

  [inspect.custom](): string {
    return '[redacted]';
  }
}
brand(ClearKey, 'ClearKey');

export const isClearKey = (value: unknown): value is ClearKey => value instanceof ClearKey;

/** Wipes the keys at the top level of a step's arguments or outputs. */
export function wipeClearKeys(values: Readonly<Record<string, unknown>>): void {
  for (const value of Object.values(values)) if (isClearKey(value)) value.wipe();
}

/** The fingerprint methods that keyferry can compute itself from a key in plaintext. */
export type ClearMethod = Extract<FingerprintMethod, 'encrypt-ecb' | 'decrypt-ecb' | 'wrap-kw'>;

/** The initial value from RFC 3394 §2.2.3.1. */
const KEY_WRAP_IV = Buffer.alloc(8, 0xa6);

export const isClearMethod = (method: FingerprintMethod): method is ClearMethod =>
  method === 'encrypt-ecb' || method === 'decrypt-ecb' || method === 'wrap-kw';

/**
 * Computes the same fingerprint as a device that holds this key. Returns null if this type of key does not support the
 * method.
 */
export function fingerprintClearKey(key: ClearKey, salt: Uint8Array, method: ClearMethod): Fingerprint | null {
  const bytes = key.reveal();
  const ecb = key.type === 'des3' ? 'des-ede3' : `aes-${bytes.length * 8}-ecb`;
  switch (method) {
    case 'encrypt-ecb':
      return fingerprintOf(method, salt, createCipheriv(ecb, bytes, null).setAutoPadding(false).update(PROBE_BLOCKS));
    case 'decrypt-ecb':
      return fingerprintOf(method, salt, createDecipheriv(ecb, bytes, null).setAutoPadding(false).update(PROBE_BLOCKS));
    case 'wrap-kw': {
      if (key.type === 'des3') return null;
      const cipher = createCipheriv(`id-aes${bytes.length * 8}-wrap`, bytes, KEY_WRAP_IV);
      return fingerprintOf(method, salt, cipher.update(PROBE_SESSION_KEY));
    }
  }
}

/**
 * The key check value (KCV): the first three bytes of an encrypted zero block, as six hex digits. The rest of the block
 * is wiped.
 */
export function checkValueOfClearKey(key: ClearKey): string {
  const bytes = key.reveal();
  const name = key.type === 'des3' ? 'des-ede3' : `aes-${bytes.length * 8}-ecb`;
  const block = createCipheriv(name, bytes, null)
    .setAutoPadding(false)
    .update(new Uint8Array(key.type === 'des3' ? 8 : 16));
  const value = block.subarray(0, 3).toString('hex');
  block.fill(0);
  return value;
}
