/** Loads private keys, and checks that their parts belong together. */
import { createPrivateKey, createPublicKey, type KeyObject, sign, verify } from 'node:crypto';
import { contentOf, elementsOf } from '../../encoding/der.ts';
import { PROBE_MESSAGE } from '../../keys/fingerprint.ts';
import { quoted, unreadable, wiping } from './contents.ts';

/** A Buffer is PKCS#8, and is wiped. Any other source is the input of `createPrivateKey`. */
export function privateKeyFrom(source: Parameters<typeof createPrivateKey>[0], alias: string | undefined): KeyObject {
  try {
    return createPrivateKey(Buffer.isBuffer(source) ? { key: source, format: 'der', type: 'pkcs8' } : source);
  } catch {
    throw unreadable(
      `has a private key${quoted(alias)} that is damaged, or whose algorithm Node.js does not know`,
      'Copy the file again from its origin, or export the other keys into a file without this key.',
    );
  } finally {
    if (Buffer.isBuffer(source)) source.fill(0);
  }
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
 * Copies are compared by their public keys, and Node.js takes the public key of RSA and EC from the file without a
 * check. A damaged private key would therefore pass as a good copy.
 */
export function fitsPublicKey(key: KeyObject): boolean {
  if (key.asymmetricKeyType === 'ec')
    return verify('sha256', PROBE_MESSAGE, createPublicKey(key), sign('sha256', PROBE_MESSAGE, key));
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
