/**
 * Converts RSA and EC keys between PKCS#11 components (big-endian integers, DER parameters) and the KeyObjects of
 * node:crypto. The conversion goes through JWK, which has the same components in base64url.
 */
import { createPrivateKey, createPublicKey, type JsonWebKey, type KeyObject, sign, verify } from 'node:crypto';
import { CKA, CKK, CKO } from '../../adapters/pkcs11/module/constants.ts';
import type { Attribute, Handle } from '../../adapters/pkcs11/module/cryptoki.ts';
import { numbersOfCurve } from '../../adapters/pkcs11/objects/key-algorithms.ts';
import { curveOfParameters, ecFromSpki, isDerPoint, parametersOf, spkiFromPoint } from '../../primitives/keys/curve.ts';
import { CURVES } from '../../primitives/keys/key-record.ts';
import { spkiFromPem } from '../../primitives/keys/public-key.ts';
import type { ValueList } from './attributes.ts';
import type { DirectCryptoki } from './direct-cryptoki.ts';

const JWK_MEMBER: Readonly<Record<number, 'n' | 'e' | 'd' | 'p' | 'q' | 'dp' | 'dq' | 'qi'>> = {
  [CKA.MODULUS]: 'n',
  [CKA.PUBLIC_EXPONENT]: 'e',
  [CKA.PRIVATE_EXPONENT]: 'd',
  [CKA.PRIME_1]: 'p',
  [CKA.PRIME_2]: 'q',
  [CKA.EXPONENT_1]: 'dp',
  [CKA.EXPONENT_2]: 'dq',
  [CKA.COEFFICIENT]: 'qi',
};

/** The components of an RSA private key that its public key does not have. */
export const RSA_SECRETS = [
  CKA.PRIVATE_EXPONENT,
  CKA.PRIME_1,
  CKA.PRIME_2,
  CKA.EXPONENT_1,
  CKA.EXPONENT_2,
  CKA.COEFFICIENT,
] as const;

export const RSA_PRIVATE_COMPONENTS = [CKA.MODULUS, CKA.PUBLIC_EXPONENT, ...RSA_SECRETS] as const;

const SAMPLE = Buffer.from('do the components belong together');

const bytesOf = (base64url: string | undefined): Uint8Array =>
  new Uint8Array(Buffer.from(base64url ?? '', 'base64url'));
const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url');

function withoutLeadingZeros(integer: Uint8Array): Uint8Array {
  let start = 0;
  while (start < integer.length - 1 && integer[start] === 0) start += 1;
  return integer.subarray(start);
}

/**
 * One component of a private key, such as CKA_MODULUS. For EC keys, CKA_VALUE is the private scalar. Null if the key
 * has no such component.
 */
export function privateComponent(key: KeyObject, type: number): Uint8Array | null {
  const jwk = key.export({ format: 'jwk' });
  if (jwk.kty !== 'RSA') return type === CKA.VALUE ? bytesOf(jwk.d) : null;
  const member = JWK_MEMBER[type];
  return member === undefined ? null : bytesOf(jwk[member]);
}

/** The components that anyone may read, from a public or a private key. */
export function publicComponents(
  key: KeyObject,
): { readonly keyType: number; readonly values: ReadonlyMap<number, Uint8Array> } | null {
  const isPublic = key.type === 'public';
  const type = key.asymmetricKeyType;
  const values = new Map<number, Uint8Array>();
  if (type === 'rsa') {
    const jwk = key.export({ format: 'jwk' });
    values.set(CKA.MODULUS, bytesOf(jwk.n));
    values.set(CKA.PUBLIC_EXPONENT, bytesOf(jwk.e));
    if (isPublic) values.set(CKA.MODULUS_BITS, modulusBitsValue(key));
    return { keyType: CKK.RSA, values };
  }
  const ec = ecFromSpki((isPublic ? key : createPublicKey(key)).export({ format: 'der', type: 'spki' }));
  if (ec === null) return null;
  values.set(CKA.EC_PARAMS, parametersOf(ec.curve));
  if (isPublic) values.set(CKA.EC_POINT, ec.point);
  return { keyType: numbersOfCurve(ec.curve).ckk, values };
}

function modulusBitsValue(key: KeyObject): Uint8Array {
  const value = Buffer.alloc(8);
  value.writeUInt32LE(key.asymmetricKeyDetails?.modulusLength ?? 0, 0);
  return value;
}

/** Null if the components do not form a key. */
function parse(jwk: JsonWebKey, kind: 'public' | 'private'): KeyObject | null {
  try {
    return kind === 'public'
      ? createPublicKey({ key: jwk, format: 'jwk' })
      : createPrivateKey({ key: jwk, format: 'jwk' });
  } catch {
    return null;
  }
}

export function rsaPublicKey(modulus: Uint8Array, exponent: Uint8Array): KeyObject | null {
  return parse(
    { kty: 'RSA', n: textOf(withoutLeadingZeros(modulus)), e: textOf(withoutLeadingZeros(exponent)) },
    'public',
  );
}

/** `values` must contain all RSA_PRIVATE_COMPONENTS. */
export function rsaPrivateKey(values: ValueList): KeyObject | null {
  const jwk: JsonWebKey = { kty: 'RSA' };
  for (const type of RSA_PRIVATE_COMPONENTS) {
    const value = values.get(type);
    const member = JWK_MEMBER[type];
    if (value === undefined || member === undefined) return null;
    jwk[member] = textOf(withoutLeadingZeros(value));
  }
  const key = parse(jwk, 'private');
  return key !== null && isConsistent(key) ? key : null;
}

/** OpenSSL accepts any numbers as an RSA key. Only a signature shows that they belong together. */
function isConsistent(key: KeyObject): boolean {
  try {
    return verify('sha256', SAMPLE, createPublicKey(key), sign('sha256', SAMPLE, key));
  } catch {
    return false;
  }
}

/** `point` must be wrapped in an OCTET STRING, as the standard requires. */
export function ecPublicKey(params: Uint8Array, point: Uint8Array): KeyObject | null {
  const curve = curveOfParameters(params);
  if (curve === undefined || !isDerPoint(curve, point)) return null;
  try {
    return createPublicKey({ key: Buffer.from(spkiFromPoint(curve, point)), format: 'der', type: 'spki' });
  } catch {
    return null;
  }
}

/**
 * Reads PKCS#8 DER, the format in which private keys are wrapped. Null if the bytes are invalid or contain a key type
 * that is not simulated.
 */
export function privateKeyFromPkcs8(der: Uint8Array): KeyObject | null {
  try {
    const key = createPrivateKey({ key: Buffer.from(der), format: 'der', type: 'pkcs8' });
    return publicComponents(key) === null ? null : key;
  } catch {
    return null;
  }
}

/**
 * Reads a public key in PEM as attributes for C_CreateObject. Null if it is invalid, a private key, or a key type that
 * is not simulated.
 */
export function publicTemplateFromPem(
  pem: Uint8Array,
): { readonly keyType: number; readonly numbers: readonly Attribute[] } | null {
  try {
    const spki = Buffer.from(spkiFromPem(Buffer.from(pem).toString('latin1')));
    const key = publicComponents(createPublicKey({ key: spki, format: 'der', type: 'spki' }));
    const parameters = key?.values.get(CKA.EC_PARAMS);
    const isSimulated = parameters === undefined || CURVES.some((curve) => curve === curveOfParameters(parameters));
    if (key === null || !isSimulated) return null;
    const numbers = [...key.values].map(([type, value]) => ({ type, value }));
    return { keyType: key.keyType, numbers: numbers.filter(({ type }) => type !== CKA.MODULUS_BITS) };
  } catch {
    return null;
  }
}

/** Reads a public key from a module. Null for other objects, and for key types that are not simulated. */
export function readPublicKey(module: DirectCryptoki, session: Handle, object: Handle): KeyObject | null {
  const types = [CKA.CLASS, CKA.MODULUS, CKA.PUBLIC_EXPONENT, CKA.EC_PARAMS, CKA.EC_POINT];
  const [keyClass, modulus, exponent, parameters, point] = module
    .C_GetAttributeValue(session, object, types)
    .map(({ value }) => value);
  if (keyClass?.[0] !== CKO.PUBLIC_KEY) return null;
  if (modulus && exponent) return rsaPublicKey(modulus, exponent);
  return parameters && point ? ecPublicKey(parameters, point) : null;
}
