/**
 * Keys on named curves, as PKCS#11 and SubjectPublicKeyInfo (SPKI) write them: the parameters that name the curve, and
 * the public key as a point. Node.js has no JWK for most curves, so these keys are read and written as DER.
 *
 * CKA_EC_PARAMS is the DER of the curve's object identifier. CKA_EC_POINT is a DER OCTET STRING with the uncompressed
 * point (SEC 1 §2.3.3), or with the bytes of RFC 8032 and RFC 7748. Explicit parameters and compressed points are not
 * supported.
 */
import { createPublicKey, ECDH, generateKeyPair, type KeyPairKeyObjectResult } from 'node:crypto';
import { promisify } from 'node:util';
import { contentOf, derElement, elementsOf, TAG } from '../encoding/der.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { NAMED_CURVES, type NamedCurve } from './key-record.ts';
import { CURVE_PARAMETERS, kindOnCurve } from './key-types.ts';

const BY_OID: ReadonlyMap<string, NamedCurve> = new Map(NAMED_CURVES.map((name) => [CURVE_PARAMETERS[name].oid, name]));

/** Returns undefined for other curves and for explicit parameters. */
export const curveOfParameters = (der: Uint8Array): NamedCurve | undefined =>
  der[0] === TAG.PRINTABLE_STRING
    ? NAMED_CURVES.find((name) => CURVE_PARAMETERS[name].rfcName === Buffer.from(contentOf(der)).toString('latin1'))
    : BY_OID.get(Buffer.from(der).toString('hex'));

export const parametersOf = (name: NamedCurve): Uint8Array =>
  new Uint8Array(Buffer.from(CURVE_PARAMETERS[name].oid, 'hex'));

const UNCOMPRESSED = 0x04;

/** True for curves whose public keys are a point with two coordinates. */
const hasPoint = (name: NamedCurve): boolean => CURVE_PARAMETERS[name].family === 'ec';

const pointBytes = (name: NamedCurve): number => {
  const { fieldBytes } = CURVE_PARAMETERS[name];
  return hasPoint(name) ? 1 + 2 * fieldBytes : fieldBytes;
};

/** True if the point is a DER OCTET STRING with the length of a public key on this curve. */
export function isDerPoint(name: NamedCurve, point: Uint8Array): boolean {
  const expected = derElement(TAG.OCTET_STRING, new Uint8Array(pointBytes(name)));
  const header = expected.subarray(0, expected.length - pointBytes(name));
  return point.length === expected.length && header.every((byte, index) => point[index] === byte);
}

/**
 * Returns the public key alone: 0x04 ‖ X ‖ Y for EC keys. Some PKCS#11 modules omit the OCTET STRING; the length shows
 * whether it is there.
 */
export function barePoint(name: NamedCurve, point: Uint8Array): Uint8Array | null {
  const bare = isDerPoint(name, point) ? point.subarray(point.length - pointBytes(name)) : point;
  const isKey = bare.length === pointBytes(name) && (!hasPoint(name) || bare[0] === UNCOMPRESSED);
  return isKey ? bare : null;
}

/** DER of the object identifier id-ecPublicKey (RFC 5480 §2.1.1). */
export const EC_PUBLIC_KEY: Uint8Array = Buffer.from('06072a8648ce3d0201', 'hex');

const OPENSSL_NAMES: Readonly<Partial<Record<NamedCurve, string>>> = {
  'P-192': 'prime192v1',
  'P-224': 'secp224r1',
  'P-256': 'prime256v1',
  'P-384': 'secp384r1',
  'P-521': 'secp521r1',
};

/** Returns SubjectPublicKeyInfo (DER). Throws `argument-invalid` if `point` is not a point on the curve. */
export function spkiFromPoint(name: NamedCurve, point: Uint8Array): Uint8Array {
  const bare = barePoint(name, point);
  if (bare === null) throw noPoint(name);
  const algorithm = derElement(TAG.SEQUENCE, ...(hasPoint(name) ? [EC_PUBLIC_KEY] : []), parametersOf(name));
  const spki = derElement(TAG.SEQUENCE, algorithm, derElement(TAG.BIT_STRING, Uint8Array.of(0), bare));
  try {
    // Both calls let OpenSSL check the key, but the first one is fifteen times faster.
    if (hasPoint(name)) ECDH.convertKey(bare, OPENSSL_NAMES[name] ?? name);
    else createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' });
    return spki;
  } catch (cause) {
    throw noPoint(name, cause);
  }
}

/**
 * Returns the curve, and the public key as CKA_EC_POINT. Returns null if the key is not on a curve that keyferry knows.
 */
export function ecFromSpki(spki: Uint8Array): { readonly curve: NamedCurve; readonly point: Uint8Array } | null {
  const [algorithm, bits] = elementsOf(spki);
  const name = curveOfParameters((algorithm && elementsOf(algorithm).at(-1)) ?? spki);
  const bare = name === undefined || bits === undefined ? null : barePoint(name, contentOf(bits).subarray(1));
  return name === undefined || bare === null ? null : { curve: name, point: derElement(TAG.OCTET_STRING, bare) };
}

const noPoint = (name: NamedCurve, cause?: unknown): KeyferryError =>
  new KeyferryError('argument-invalid', `The EC point is not an uncompressed point of ${name}.`, { cause });

/** Generates a key pair in the memory of this process. */
export function generateOnCurve(name: NamedCurve): Promise<KeyPairKeyObjectResult> {
  const generate = promisify(generateKeyPair);
  const { algorithm } = kindOnCurve(name);
  // The types of Node.js have one overload for each algorithm, and all of them have the same form.
  return algorithm === undefined ? generate('ec', { namedCurve: name }) : generate(algorithm as 'x448');
}
