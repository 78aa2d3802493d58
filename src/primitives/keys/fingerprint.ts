/**
 * Fingerprints show whether two devices hold the same key. The key processes fixed public data, and the value is hex
 * SHA-256(salt ‖ method ‖ result). Only fingerprints of the same method can be compared. The shorter KCV (24 bits) is
 * a last resort: src/device/proof/prove.ts says where it counts.
 */
import { createHash } from 'node:crypto';

/**
 * The fingerprint methods, in order of preference:
 * - encrypt-ecb, decrypt-ecb: ECB over `PROBE_BLOCKS`.
 * - digest: SHA-256 of the key's bytes. This works even if the key has no permitted use. Unlike HMAC, it detects zero
 *   bytes at the end of a secret.
 * - mac: CMAC or HMAC over `PROBE_MESSAGE`.
 * - wrap-kw: `PROBE_SESSION_KEY`, wrapped as in RFC 3394.
 * - public-key: the public key as SubjectPublicKeyInfo (SPKI).
 */
export const FINGERPRINT_METHODS = ['encrypt-ecb', 'decrypt-ecb', 'digest', 'mac', 'wrap-kw', 'public-key'] as const;
export type FingerprintMethod = (typeof FINGERPRINT_METHODS)[number];

export interface Fingerprint {
  readonly method: FingerprintMethod;
  readonly value: string;
  /**
   * An EcbSample of the same key, in hex: the data, then the ciphertext. It is kept for copies without fingerprints.
   */
  readonly sample?: string;
}

/** Two blocks of public data, and their encryption in ECB mode. Only the same key agrees with both. */
export interface EcbSample {
  readonly data: Uint8Array;
  readonly encrypted: Uint8Array;
}

/**
 * Two different 16-byte blocks (four 8-byte blocks for triple DES). They are not zero, because the encrypted zero block
 * is the hash key of GCM.
 */
export const PROBE_BLOCKS: Uint8Array = createHash('sha256').update('keyferry fingerprint probe blocks v1').digest();
/** The 16-byte session key that `wrap-kw` wraps. It is public. */
export const PROBE_SESSION_KEY: Uint8Array = createHash('sha256')
  .update('keyferry fingerprint probe session key v1')
  .digest()
  .subarray(0, 16);
/** The message that `mac` authenticates. */
export const PROBE_MESSAGE: Uint8Array = new TextEncoder().encode('keyferry fingerprint probe message v1');

export function fingerprintOf(method: FingerprintMethod, salt: Uint8Array, result: Uint8Array): Fingerprint {
  const value = createHash('sha256').update(salt).update(method).update(result).digest('hex');
  return { method, value };
}

export function sameFingerprint(a: Fingerprint | null, b: Fingerprint | null): boolean {
  return a !== null && b !== null && a.method === b.method && a.value === b.value;
}
