/** Loads private keys, and checks that their parts belong together. */
import { createPrivateKey, createPublicKey, type JsonWebKey, type KeyObject, sign, verify } from 'node:crypto';
import { contentOf, elementsOf, TAG } from '../../primitives/encoding/der.ts';
import { PROBE_MESSAGE } from '../../primitives/keys/fingerprint.ts';
import { damaged, type Entry, quoted, unreadable, wiping } from './contents.ts';
import { repairedRsa } from './rsa-numbers.ts';

/** The identifiers of RSA, RSA-PSS, DSA, P-256, secp256k1, P-384, P-521 and the curves of RFC 8410, in hex. */
const KNOWN = /^(2a864886f70d01010[1a]|2a8648ce380401|2a8648ce3d030107|2b810400(0a|22|23)|2b65(6e|6f|70|71))$/;
const JWK_KINDS = /^(RSA |EC (P-256|P-384|P-521|secp256k1)$|OKP (Ed|X)(25519|448)$)/;

const unknownKey = (alias: string | undefined): Error =>
  unreadable(
    `has a private key${quoted(alias)} whose algorithm or curve Node.js does not know`,
    'Export the other keys into a file without this key.',
  );

/** A Buffer is PKCS#8, and is wiped. A text is PEM. */
export function privateKeyFrom(source: Buffer | string, alias: string | undefined): KeyObject {
  try {
    return createPrivateKey(Buffer.isBuffer(source) ? { key: source, format: 'der', type: 'pkcs8' } : source);
  } catch {
    const der = Buffer.isBuffer(source) ? source : Buffer.from(source.replaceAll(/-----.*-----/g, ''), 'base64');
    throw wiping(der, isOfUnknownKind) ? unknownKey(alias) : damaged(`the private key${quoted(alias)} is not valid`);
  } finally {
    if (Buffer.isBuffer(source)) source.fill(0);
  }
}

/** True if PKCS#8 or SEC 1 names another algorithm, or a curve other than the usual ones. */
function isOfUnknownKind(der: Buffer): boolean {
  const [, second, third] = elementsOf(der);
  const named = second?.[0] === TAG.SEQUENCE ? second : third?.[0] === 0xa0 ? third : undefined;
  const identifier = named === undefined ? undefined : elementsOf(named).findLast(([tag]) => tag === TAG.OID);
  return identifier !== undefined && !KNOWN.test(Buffer.from(contentOf(identifier)).toString('hex'));
}

export function privateKeyFromJwk(jwk: JsonWebKey, alias: string | undefined): KeyObject {
  if (!JWK_KINDS.test(`${jwk.kty} ${jwk.crv}`)) throw unknownKey(alias);
  let material: KeyObject;
  try {
    material = createPrivateKey({ key: jwk, format: 'jwk' });
  } catch {
    throw damaged(`the private key${quoted(alias)} is not valid`);
  }
  // For these curves, Node.js computes the public key and ignores the one in the file.
  const x = (key: JsonWebKey): Buffer => Buffer.from(key.x ?? '', 'base64url');
  if (jwk.kty === 'OKP' && !x(jwk).equals(x(material.export({ format: 'jwk' }))))
    throw damaged(`the private key${quoted(alias)} does not belong to its public key`);
  return material;
}

export const spkiOf = (key: KeyObject): Buffer => createPublicKey(key).export({ type: 'spki', format: 'der' });

/** Uses the fields of RSAPrivateKey (RFC 8017 §A.1.2), and wipes them. */
const withRsaFields = <Result>(key: KeyObject, use: (fields: Uint8Array[]) => Result): Result =>
  wiping(key.export({ type: 'pkcs1', format: 'der' }), (der) => use(elementsOf(der)));

const numberIn = (field: Uint8Array): bigint =>
  wiping(Buffer.from(contentOf(field)), (bytes) => BigInt(`0x0${bytes.toString('hex')}`));

export const isMultiPrime = (key: KeyObject): boolean =>
  key.asymmetricKeyType === 'rsa' && withRsaFields(key, ({ length }) => length > 9);

/**
 * Devices know no RSA-PSS keys (RFC 4055 §3.1). So such a key becomes an ordinary RSA key that may only sign with that
 * padding. The restriction has the name of the capability that says the same on a YubiHSM.
 */
export function withoutPssType(entry: Entry): Entry {
  if (entry.material.asymmetricKeyType !== 'rsa-pss') return entry;
  const material = wiping(entry.material.export({ type: 'pkcs8', format: 'der' }), (der) => {
    const [, , numbers = der] = elementsOf(der);
    return wiping(Buffer.from(contentOf(numbers)), (key) => createPrivateKey({ key, format: 'der', type: 'pkcs1' }));
  });
  return { ...entry, material, uses: ['sign'], restrictions: { capabilities: 'sign-pss' } };
}

/** Returns the key, with those RSA numbers corrected that follow from the others. Throws if it is damaged. */
export function soundKey({ material, alias }: Entry): KeyObject {
  if (fitsPublicKey(material)) return material;
  const jwk = material.asymmetricKeyType === 'rsa' ? repairedRsa(material.export({ format: 'jwk' })) : null;
  const repaired = jwk && createPrivateKey({ key: jwk, format: 'jwk' });
  if (repaired !== null && fitsPublicKey(repaired) && signsForPublicKey(repaired)) return repaired;
  throw damaged(`the private key${quoted(alias)} does not belong to its public key`);
}

const signsForPublicKey = (key: KeyObject): boolean =>
  verify('sha256', PROBE_MESSAGE, createPublicKey(key), sign('sha256', PROBE_MESSAGE, key));

/**
 * Copies are compared by their public keys, and Node.js takes the public key of RSA and EC from the file without a
 * check. A damaged private key would therefore pass as a good copy.
 */
function fitsPublicKey(key: KeyObject): boolean {
  if (key.asymmetricKeyType === 'ec') return signsForPublicKey(key);
  if (key.asymmetricKeyType !== 'rsa' || isMultiPrime(key)) return true;
  // A signature would not show wrong CRT values, because OpenSSL then signs again without them. An HSM does not.
  const [, n = 0n, e = 0n, d = 0n, p = 0n, q = 0n, dp = 0n, dq = 0n, qi = 0n] = withRsaFields(key, (fields) =>
    fields.map(numberIn),
  );
  const isInverse = (one: bigint, other: bigint, modulus: bigint): boolean =>
    modulus > 1n && (one * other) % modulus === 1n;
  return (
    n === p * q &&
    isInverse(qi, q, p) &&
    [d, dp].every((exponent) => isInverse(e, exponent, p - 1n)) &&
    [d, dq].every((exponent) => isInverse(e, exponent, q - 1n))
  );
}
