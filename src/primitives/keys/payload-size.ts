/**
 * Computes how long a key is when it is wrapped. Plans and devices use this to refuse keys that do not fit a wrapping
 * mechanism.
 */
import { derElement, TAG } from '../encoding/der.ts';
import { EC_PUBLIC_KEY, parametersOf } from './curve.ts';
import type { KeyRecord, KeyType, NamedCurve } from './key-record.ts';
import { CURVE_PARAMETERS } from './key-types.ts';

/**
 * The length of a key in bytes when it is wrapped: the value of a secret key, or the PKCS#8 form of a private key
 * (pkcs11-curr v2.40 §2.1.21). PKCS#8 has no fixed length: integers lose leading zeros, and RFC 5915 makes the public
 * point of an EC key optional.
 */
export interface PayloadSize {
  readonly least: number;
  /** The length on most devices. */
  readonly usual: number;
  readonly most: number;
}

/** Returns null if the length is not known. */
export function payloadSize(payload: Pick<KeyRecord, 'class' | 'type' | 'bits' | 'curve'>): PayloadSize | null {
  if (payload.bits === 0 || payload.class === 'public') return null;
  if (payload.class === 'secret') return exactly(payload.bits / 8);
  if (payload.type === 'rsa') return rsaSize(Math.ceil(payload.bits / 8));
  return payload.curve === undefined ? null : curveSize(payload.type, payload.curve);
}

const exactly = (bytes: number): PayloadSize => ({ least: bytes, usual: bytes, most: bytes });

/** The modulus, the private exponent, five numbers of half their length, and about 70 bytes of DER. */
const rsaSize = (modulus: number): PayloadSize => ({
  least: modulus * 4,
  usual: Math.ceil(modulus * 4.5) + 70,
  most: modulus * 5 + 128,
});

/** The shortest form is the private number alone. The longest also has the public key, and names the curve twice. */
function curveSize(type: KeyType, curve: NamedCurve): PayloadSize {
  const { fieldBytes } = CURVE_PARAMETERS[curve];
  const usual = type === 'ec' ? ecSize(curve, fieldBytes) : fieldBytes + 16;
  return { least: fieldBytes, usual, most: usual + fieldBytes + 32 };
}

/**
 * The length of PKCS#8 as OpenSSL writes it for EC keys (RFC 5958 §2, RFC 5915 §3): with the public point, and with the
 * curve named once.
 */
function ecSize(curve: NamedCurve, fieldBytes: number): number {
  const number = derElement(TAG.INTEGER, Uint8Array.of(0));
  const point = derElement(PUBLIC_KEY, derElement(TAG.BIT_STRING, new Uint8Array(2 + 2 * fieldBytes)));
  const key = derElement(TAG.SEQUENCE, number, derElement(TAG.OCTET_STRING, new Uint8Array(fieldBytes)), point);
  const algorithm = derElement(TAG.SEQUENCE, EC_PUBLIC_KEY, parametersOf(curve));
  return derElement(TAG.SEQUENCE, number, algorithm, derElement(TAG.OCTET_STRING, key)).length;
}

/** The tag [1] of ECPrivateKey. */
const PUBLIC_KEY = 0xa1;

/** PKCS#8 has no fixed length, so the text says "about". */
export const sizeInWords = (key: Pick<KeyRecord, 'class'>, bytes: number): string =>
  key.class === 'private' ? `about ${bytes} bytes (PKCS#8)` : `${bytes} bytes`;
