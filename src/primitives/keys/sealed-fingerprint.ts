/**
 * The fingerprint of a secret that may be a password, for the device of `to.pem` only. Anybody else could try out many
 * passwords with an open fingerprint. The device unwraps it as an HMAC key and signs a message with it. Nobody has to
 * see it, and the two signatures are equal only if both fingerprints are.
 */
import { constants, createHmac, publicEncrypt } from 'node:crypto';
import { type Fingerprint, type FingerprintMethod, PROBE_MESSAGE } from './fingerprint.ts';
import { pemFromSpki } from './public-key.ts';

export interface SealedFingerprint {
  readonly kind: 'sealed-fingerprint';
  readonly method: FingerprintMethod;
  /** The 32 bytes of the fingerprint, under RSA-OAEP with SHA-1. */
  readonly bytes: Uint8Array;
  /** The public key that has sealed it (SPKI). Set when the fingerprint is taken from a parcel. */
  readonly sealedFor?: Uint8Array;
  /** The fingerprint itself, if the state directory has recorded it when the key was packed or compared. */
  readonly recorded?: Fingerprint;
}

export const SEALING = 'rsa-oaep-sha1';

export const isSealedFingerprint = (value: unknown): value is SealedFingerprint =>
  (value as { kind?: unknown } | null)?.kind === 'sealed-fingerprint';

export function sealFingerprint({ method, value }: Fingerprint, spki: Uint8Array): SealedFingerprint {
  const key = { key: pemFromSpki(spki), padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: 'sha1' };
  return {
    kind: 'sealed-fingerprint',
    method,
    bytes: new Uint8Array(publicEncrypt(key, Buffer.from(value, 'hex'))),
  };
}

/** The answer that a device must give when it signs PROBE_MESSAGE with the unsealed fingerprint. */
export const answerFor = ({ value }: Fingerprint): Uint8Array =>
  createHmac('sha256', Buffer.from(value, 'hex')).update(PROBE_MESSAGE).digest();
