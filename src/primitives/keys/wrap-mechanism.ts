/**
 * The wrapping mechanisms that playbooks can name. Adapters map them to the numbers and parameters of their device. Two
 * devices may use a different hash or padding for the same mechanism number, so a canary key tests each route first.
 */
import type { KeyRecord } from './key-record.ts';

export interface WrapMechanism {
  readonly name: string;
  /** `whole-object`: wraps the key together with its name and rights. Only a device of the same kind can unwrap it. */
  readonly kind: 'rsa-oaep' | 'aes-kw' | 'aes-kwp' | 'aes-kw-pkcs5' | 'rsa-aes-kwp' | 'whole-object';
  readonly hash?: 'sha1' | 'sha256' | 'sha384' | 'sha512';
  readonly source: string;
}

export const WRAP_MECHANISMS = {
  'rsa-oaep-sha1': {
    name: 'rsa-oaep-sha1',
    kind: 'rsa-oaep',
    hash: 'sha1',
    source: 'RFC 8017 §7.1, MGF1 with the same hash',
  },
  'rsa-oaep-sha256': {
    name: 'rsa-oaep-sha256',
    kind: 'rsa-oaep',
    hash: 'sha256',
    source: 'RFC 8017 §7.1, MGF1 with the same hash',
  },
  'rsa-oaep-sha384': {
    name: 'rsa-oaep-sha384',
    kind: 'rsa-oaep',
    hash: 'sha384',
    source: 'RFC 8017 §7.1, MGF1 with the same hash',
  },
  'rsa-oaep-sha512': {
    name: 'rsa-oaep-sha512',
    kind: 'rsa-oaep',
    hash: 'sha512',
    source: 'RFC 8017 §7.1, MGF1 with the same hash',
  },
  'aes-kw': { name: 'aes-kw', kind: 'aes-kw', source: 'RFC 3394' },
  'aes-kwp': { name: 'aes-kwp', kind: 'aes-kwp', source: 'RFC 5649' },
  'aes-kw-pkcs5': {
    name: 'aes-kw-pkcs5',
    kind: 'aes-kw-pkcs5',
    source: 'PKCS#11 v3.1 CKM_AES_KEY_WRAP_PKCS7: RFC 3394 over PKCS#5 padding',
  },
  'rsa-aes-kwp-sha1': {
    name: 'rsa-aes-kwp-sha1',
    kind: 'rsa-aes-kwp',
    hash: 'sha1',
    source:
      'PKCS#11 v3.0 §2.1.21 CKM_RSA_AES_KEY_WRAP: RSA-OAEP of an ephemeral AES-256 key, then RFC 5649 of the key under it',
  },
  'rsa-aes-kwp-sha256': {
    name: 'rsa-aes-kwp-sha256',
    kind: 'rsa-aes-kwp',
    hash: 'sha256',
    source:
      'PKCS#11 v3.0 §2.1.21 CKM_RSA_AES_KEY_WRAP: RSA-OAEP of an ephemeral AES-256 key, then RFC 5649 of the key under it',
  },
  'aes-ccm-yubihsm': {
    name: 'aes-ccm-yubihsm',
    kind: 'whole-object',
    source:
      'YubiHSM 2 export-wrapped: the whole object under AES-CCM (nonce of 13 bytes, tag of 16); only a YubiHSM opens it',
  },
  'rsa-aes-kwp-yubihsm': {
    name: 'rsa-aes-kwp-yubihsm',
    kind: 'whole-object',
    source:
      'YubiHSM 2 (firmware 2.4) export-rsa-wrapped: the whole object as CKM_RSA_AES_KEY_WRAP; only a YubiHSM opens it',
  },
} as const satisfies Record<string, WrapMechanism>;

export type WrapMechanismName = keyof typeof WRAP_MECHANISMS;

export const mechanismNamed = (name: string): WrapMechanism | undefined =>
  Object.hasOwn(WRAP_MECHANISMS, name) ? WRAP_MECHANISMS[name as WrapMechanismName] : undefined;

const HASH_BYTES = { sha1: 20, sha256: 32, sha384: 48, sha512: 64 } as const;

/** The longest payload in bytes that RSA-OAEP can encrypt: modulus − 2·hash − 2 (RFC 8017 §7.1.1). */
export function oaepCapacity(modulusBits: number, hash: keyof typeof HASH_BYTES): number {
  return Math.ceil(modulusBits / 8) - 2 * HASH_BYTES[hash] - 2;
}

/** The parts of a mechanism that need the operator's consent in the input `allow_weak`, each with its cost. */
export const WEAK_PARTS = {
  'aes-cbc-pad': 'AES-CBC-PAD has no integrity check, so only the comparison shows a changed key',
  'rsa-pkcs1': 'RSA PKCS#1 v1.5 is open to padding oracles while the wrapping pair exists',
} as const;
export type WeakPart = keyof typeof WEAK_PARTS;

/**
 * A mechanism for two PKCS#11 devices that have no better one in common. Only `mechanism: auto` chooses it, and no file
 * can name it. With a `tail`, the `head` wraps an ephemeral AES-256 key, and the tail wraps the key under that one.
 */
export interface Fallback {
  readonly head: 'rsa-oaep-sha256' | 'rsa-oaep-sha1' | 'rsa-pkcs1';
  readonly tail?: 'aes-kwp' | 'aes-kw' | 'aes-cbc-pad';
}

/** Best first. */
export const FALLBACKS: ReadonlyMap<string, Fallback> = new Map<string, Fallback>([
  ['rsa-aes-kw-sha256', { head: 'rsa-oaep-sha256', tail: 'aes-kw' }],
  ['rsa-aes-kw-sha1', { head: 'rsa-oaep-sha1', tail: 'aes-kw' }],
  ['rsa-aes-cbc-pad-sha256', { head: 'rsa-oaep-sha256', tail: 'aes-cbc-pad' }],
  ['rsa-aes-cbc-pad-sha1', { head: 'rsa-oaep-sha1', tail: 'aes-cbc-pad' }],
  ['rsa-pkcs1', { head: 'rsa-pkcs1' }],
  ['rsa-pkcs1-aes-kwp', { head: 'rsa-pkcs1', tail: 'aes-kwp' }],
  ['rsa-pkcs1-aes-kw', { head: 'rsa-pkcs1', tail: 'aes-kw' }],
  ['rsa-pkcs1-aes-cbc-pad', { head: 'rsa-pkcs1', tail: 'aes-cbc-pad' }],
]);

export function weakPartsOf(mechanism: string | undefined): readonly WeakPart[] {
  const { head, tail } = FALLBACKS.get(mechanism ?? '') ?? {};
  return (Object.keys(WEAK_PARTS) as WeakPart[]).filter((part) => part === head || part === tail);
}

/**
 * False for keys that the fallback might refuse or change because of their length, which one trial cannot rule out.
 * PKCS#8 has no fixed length, so it needs a tail that pads. Some devices pad a secret with zero bytes under AES.
 */
export function carries({ tail }: Fallback, { class: keyClass, bits }: Pick<KeyRecord, 'class' | 'bits'>): boolean {
  if (keyClass !== 'secret') return tail === 'aes-kwp' || tail === 'aes-cbc-pad';
  return tail === undefined || (bits >= 128 && bits % 64 === 0);
}
