/**
 * The RSA key pair of this process. A device wraps temporary keys under its public key, and this process opens the
 * result to see what a mechanism does. It protects only keys that exist for milliseconds, and never a key of a user.
 */
import { createPrivateKey, createPublicKey, generatePrime, type KeyPairKeyObjectResult } from 'node:crypto';
import { derElement, derInteger, TAG } from '../../../primitives/encoding/der.ts';
import { bytesOf, inverse } from '../../../primitives/keys/big-numbers.ts';

export const MODULUS_BYTES = 256;
const MODULUS_BITS = 8 * MODULUS_BYTES;
const EXPONENT = 65_537n;
const PRIMES = 4;
/** The version of an RSAPrivateKey with more than two primes. */
const MULTI_PRIME = 1n;

let pair: Promise<KeyPairKeyObjectResult> | undefined;

/** All tests of a process share the pair. */
export function probePair(): Promise<KeyPairKeyObjectResult> {
  pair ??= generatePair();
  return pair;
}

/** Begins to generate the pair, which takes as long as dozens of calls. A failure shows when the pair is needed. */
export const prepareProbePair = (): void => void probePair().catch(() => undefined);

const prime = (): Promise<bigint> =>
  new Promise((resolve, reject) => {
    generatePrime(MODULUS_BITS / PRIMES, { bigint: true }, (error, value) => (error ? reject(error) : resolve(value)));
  });

const product = (numbers: readonly bigint[]): bigint => numbers.reduce((result, number) => result * number, 1n);

/**
 * Every command waits for this pair, and four short primes are found much faster than two long ones. The device sees
 * only the modulus.
 */
async function generatePair(): Promise<KeyPairKeyObjectResult> {
  const primes = await Promise.all(Array.from({ length: PRIMES }, prime));
  // The product can be a bit too short, and another prime is cheaper than four.
  while (product(primes).toString(2).length !== MODULUS_BITS) {
    primes.sort((one, other) => (one < other ? -1 : 1));
    primes[0] = await prime();
  }
  const der = privateKeyOf(primes);
  if (der === null) return await generatePair();
  const privateKey = createPrivateKey({ format: 'der', type: 'pkcs1', key: Buffer.from(der) });
  return { privateKey, publicKey: createPublicKey(privateKey) };
}

/** Returns an RSAPrivateKey with several primes (RFC 8017, A.1.2), or null if the primes do not fit the exponent. */
function privateKeyOf(primes: readonly bigint[]): Uint8Array | null {
  const [p = 0n, q = 0n, ...others] = primes;
  const d = inverse(EXPONENT, product(primes.map((each) => each - 1n)));
  if (d === null || new Set(primes).size < primes.length) return null;
  const coefficient = (factors: readonly bigint[], modulus: bigint): bigint =>
    inverse(product(factors) % modulus, modulus) ?? 0n;
  const otherPrimes = others.map((r, index) =>
    derElement(TAG.SEQUENCE, ...integers(r, d % (r - 1n), coefficient(primes.slice(0, index + 2), r))),
  );
  const numbers = [product(primes), EXPONENT, d, p, q, d % (p - 1n), d % (q - 1n), coefficient([q], p)];
  return derElement(TAG.SEQUENCE, ...integers(MULTI_PRIME, ...numbers), derElement(TAG.SEQUENCE, ...otherPrimes));
}

const integers = (...numbers: readonly bigint[]): Uint8Array[] =>
  numbers.map((number) => derInteger(bytesOf(number, Math.ceil(number.toString(16).length / 2))));
