/** Builds the parts of DER that certificates and CSRs share. */

import { derElement, derInteger, TAG } from '../../encoding/der.ts';
import type { KeyAttributes } from '../../keys/key-record.ts';

export const hex = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'hex'));
export const oid = (digits: string): Uint8Array => derElement(TAG.OID, hex(digits));

const KEY_USAGE = '551d0f';

/** One attribute of an X.501 name. `type` is the content of its object identifier, in hex. */
export const namePart = (type: string, value: string, tag: number = TAG.UTF8_STRING): Uint8Array =>
  derElement(TAG.SET, derElement(TAG.SEQUENCE, oid(type), derElement(tag, Buffer.from(value, 'utf8'))));

export const extension = (type: string, value: Uint8Array, ...critical: readonly Uint8Array[]): Uint8Array =>
  derElement(TAG.SEQUENCE, oid(type), ...critical, derElement(TAG.OCTET_STRING, value));

/**
 * The first bit of KeyUsage is digitalSignature, the third keyEncipherment and the fifth keyAgreement (RFC 5280
 * §4.2.1.3).
 */
export function usageExtension({ sign, decrypt, unwrap, derive }: KeyAttributes, isRsa: boolean): Uint8Array {
  const bits = (sign ? 0x80 : 0) | (isRsa && (decrypt || unwrap) ? 0x20 : 0) | (derive ? 0x08 : 0);
  const unused = bits === 0 ? 0 : 31 - Math.clz32(bits & -bits);
  const usage = derElement(TAG.BIT_STRING, Uint8Array.of(unused, bits));
  return extension(KEY_USAGE, usage, derElement(TAG.BOOLEAN, Uint8Array.of(0xff)));
}

/** Object identifiers of signatures with RSA (PKCS#1 v1.5) and ECDSA (RFC 8017 appendix A.2.4, RFC 5758 §3.2). */
const SIGNATURES = {
  rsa: { sha256: '2a864886f70d01010b', sha384: '2a864886f70d01010c', sha512: '2a864886f70d01010d' },
  ec: { sha256: '2a8648ce3d040302', sha384: '2a8648ce3d040303', sha512: '2a8648ce3d040304' },
} as const;
/** RFC 8410 §3. */
const ED25519 = '2b6570';
export type SignatureHash = keyof (typeof SIGNATURES)['rsa'];

export interface Signature {
  readonly type: 'rsa' | 'ec' | 'ed25519';
  readonly hash: SignatureHash;
  /** As PKCS#11 devices return it: for ECDSA, r and s one after the other. */
  readonly signature: Uint8Array;
  /** True if an ECDSA signature is DER instead. */
  readonly isDer?: boolean;
  /** True for RSA-PSS with SHA-256 and a salt of 32 bytes. */
  readonly isPss?: boolean | undefined;
}

/** RSASSA-PSS with SHA-256, MGF1 with SHA-256, and a salt of 32 bytes (RFC 4055 §3.1). */
function pssAlgorithm(): Uint8Array {
  const sha256 = derElement(TAG.SEQUENCE, oid('608648016503040201'), derElement(TAG.NULL));
  const mgf1 = derElement(TAG.SEQUENCE, oid('2a864886f70d010108'), sha256);
  const parameters = [sha256, mgf1, derInteger(Uint8Array.of(32))].map((value, at) => derElement(0xa0 + at, value));
  return derElement(TAG.SEQUENCE, oid('2a864886f70d01010a'), derElement(TAG.SEQUENCE, ...parameters));
}

export const isPssAlgorithm = (algorithm: Uint8Array): boolean => Buffer.compare(algorithm, pssAlgorithm()) === 0;

/** AlgorithmIdentifier (DER) of a signature. */
export function signatureAlgorithm({ type, hash, isPss }: Omit<Signature, 'signature'>): Uint8Array {
  if (isPss) return pssAlgorithm();
  return derElement(
    TAG.SEQUENCE,
    oid(type === 'ed25519' ? ED25519 : SIGNATURES[type][hash]),
    ...(type === 'rsa' ? [derElement(TAG.NULL)] : []),
  );
}

/** Returns DER of the signed content, the algorithm and the signature. Requests and certificates have this form. */
export function withSignature(toSign: Uint8Array, signed: Signature): Uint8Array {
  const { type, signature, isDer } = signed;
  const half = signature.length / 2;
  const numbers = [signature.subarray(0, half), signature.subarray(half)].map(derInteger);
  const value = type !== 'ec' || isDer ? signature : derElement(TAG.SEQUENCE, ...numbers);
  return derElement(
    TAG.SEQUENCE,
    toSign,
    signatureAlgorithm(signed),
    derElement(TAG.BIT_STRING, Uint8Array.of(0), value),
  );
}
