/**
 * The RSA key pair of this process. A device wraps temporary keys under its public key, and this process opens the
 * result to see what a mechanism does. It protects only keys that exist for milliseconds, and never a key of a user.
 */
import { createPrivateKey, createPublicKey, generatePrime, type KeyPairKeyObjectResult } from 'node:crypto';
import { bytesOf, inverse } from '../../../keys/big-numbers.ts';

export const MODULUS_BYTES = 256;
const MODULUS_BITS = 8 * MODULUS_BYTES;
const EXPONENT = 65_537n;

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
    generatePrime(MODULUS_BITS / 2, { bigint: true }, (error, value) => (error ? reject(error) : resolve(value)));
  });

/**
 * Every command waits for this pair. `generateKeyPair` follows NIST SP 800-56B, and needs three times the work of two
 * random primes, in only one thread.
 */
async function generatePair(): Promise<KeyPairKeyObjectResult> {
  const [p, q] = await Promise.all([prime(), prime()]);
  const [n, d, qi] = [p * q, inverse(EXPONENT, (p - 1n) * (q - 1n)), inverse(q, p)];
  if (d === null || qi === null || n.toString(2).length !== MODULUS_BITS) return await generatePair();
  const numbers = Object.entries({ n, e: EXPONENT, d, p, q, dp: d % (p - 1n), dq: d % (q - 1n), qi });
  const key = { kty: 'RSA', ...Object.fromEntries(numbers.map(([name, value]) => [name, base64urlOf(value)])) };
  const privateKey = createPrivateKey({ format: 'jwk', key });
  return { privateKey, publicKey: createPublicKey(privateKey) };
}

const base64urlOf = (value: bigint): string =>
  Buffer.from(bytesOf(value, Math.ceil(value.toString(16).length / 2))).toString('base64url');
