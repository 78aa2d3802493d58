/**
 * Checks signatures of people, and the keys that make them. keyferry accepts what `openssl dgst -sha256 -sign` writes:
 * RSA PKCS#1 v1.5 (RFC 8017 §8.2) with at least 2048 bits, and ECDSA in DER (RFC 3279 §2.2.3).
 */
import { createHash, createPublicKey, type KeyObject, verify } from 'node:crypto';
import { bytesInFile } from '../encoding/text-form.ts';

const MIN_RSA_BITS = 2048;
/** The largest file that is read as a signature. An RSA-16384 signature in base64 with line breaks is smaller. */
export const MAX_SIGNATURE_BYTES = 8192;

/** Maps OpenSSL's names of curves to the usual ones. */
type Curves = Readonly<Record<string, string>>;
const APPROVAL_CURVES: Curves = { prime256v1: 'P-256' };
export const EVIDENCE_CURVES: Curves = { prime256v1: 'P-256', secp384r1: 'P-384', secp521r1: 'P-521' };

/**
 * Returns the reason why this key cannot sign, or null if it can. `curves` contains the allowed curves. Default: those
 * for approvals.
 */
export function keyProblem(key: KeyObject, curves = APPROVAL_CURVES): string | null {
  const { asymmetricKeyType: type, asymmetricKeyDetails: details } = key;
  const names = Object.values(curves).join(' or ');
  if (type === 'rsa') {
    const bits = details?.modulusLength ?? 0;
    return bits >= MIN_RSA_BITS ? null : `it is an RSA key with ${bits} bits, but at least ${MIN_RSA_BITS} are needed`;
  }
  if (type === 'ec') {
    const curve = details?.namedCurve ?? 'an unnamed curve';
    return Object.hasOwn(curves, curve) ? null : `it is an EC key on ${curve}, but only ${names} can be used`;
  }
  return `its type is ${type ?? 'unknown'}, but only RSA and EC ${names} can be used`;
}

export function isSignatureOf(text: string, signature: Uint8Array, key: KeyObject, curves?: Curves): boolean {
  if (keyProblem(key, curves) !== null) return false;
  try {
    return verify('sha256', Buffer.from(text), key, signature);
  } catch {
    // For bytes that are not a signature of this kind, OpenSSL sometimes throws and sometimes returns false. Both mean
    // that the signature is invalid.
    return false;
  }
}

/**
 * Returns the signature in a file. The file contains either the raw bytes that openssl writes, or the same bytes as
 * base64 text, for example from an e-mail. Returns null if the file is empty or larger than MAX_SIGNATURE_BYTES.
 */
export function signatureBytes(file: Uint8Array): Uint8Array | null {
  if (file.length === 0 || file.length > MAX_SIGNATURE_BYTES) return null;
  return new Uint8Array(bytesInFile(file) ?? file);
}

export interface ApproverKey {
  readonly key: KeyObject;
  /** SubjectPublicKeyInfo, DER. */
  readonly spki: Uint8Array;
  /** SHA-256 of `spki`, hex. The plan pins this value. */
  readonly sha256: string;
}

/** Returns null if the bytes are not a public key. */
export function readApproverKey(spki: Uint8Array): ApproverKey | null {
  try {
    return approverKey(createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' }));
  } catch {
    return null;
  }
}

export function approverKey(key: KeyObject): ApproverKey {
  const spki = new Uint8Array(key.export({ type: 'spki', format: 'der' }));
  return { key, spki, sha256: createHash('sha256').update(spki).digest('hex') };
}
