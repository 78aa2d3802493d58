/** Completes an RSA key of which a file has only some numbers. JWK and OpenSSH may leave out what can be computed. */
import type { JsonWebKey } from 'node:crypto';
import { damaged, quoted, unsupported, wiping } from './contents.ts';

/** The time of the arithmetic grows quickly with the length. OpenSSL uses no longer keys either. */
export const MAX_BITS = 16_384;

/** Keeps the numbers that the key has, so that a wrong one still shows as damage. */
export function completeRsa(jwk: JsonWebKey, alias: string | undefined): JsonWebKey {
  if ([jwk.p, jwk.q, jwk.dp, jwk.dq, jwk.qi].every((member) => member !== undefined)) return jwk;
  const given = [jwk.n, jwk.e, jwk.d, jwk.p, jwk.q].map(numberOf);
  const [n = 0n, e = 0n, d = 0n, givenP = 0n, givenQ = 0n] = given;
  if (given.some((number) => number >> BigInt(MAX_BITS) > 0n))
    throw unsupported(`an RSA key${quoted(alias)} with more than ${MAX_BITS.toLocaleString('en')} bits`);
  if (n < 2n || e < 2n || d < 2n) throw damaged(`the RSA key${quoted(alias)} lacks "n", "e" or "d"`);
  const p = givenP || (givenQ ? n / givenQ : primeOf(n, e, d));
  const q = givenQ || (p && n / p);
  if (p < 2n || q < 2n) throw unsupported(`an RSA key${quoted(alias)} whose "n", "e" and "d" do not give two primes`);
  const computed = { p, q, dp: d % (p - 1n), dq: d % (q - 1n), qi: euclid(q, p).inverse };
  const missing = Object.entries(computed).filter(([name]) => jwk[name] === undefined);
  return { ...jwk, ...Object.fromEntries(missing.map(([name, number]) => [name, textOf(number)])) };
}

const numberOf = (base64url = ''): bigint =>
  wiping(Buffer.from(base64url, 'base64url'), (bytes) => BigInt(`0x0${bytes.toString('hex')}`));

function textOf(number: bigint): string {
  const hex = number.toString(16);
  return wiping(Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex'), (bytes) => bytes.toString('base64url'));
}

/** NIST SP 800-56B revision 2, appendix C.2. Returns the larger prime, or 0 if the numbers have none. */
function primeOf(n: bigint, e: bigint, d: bigint): bigint {
  const a = (d * e - 1n) * euclid(d * e - 1n, n - 1n).divisor;
  const sum = (n - (a % n)) / (a / n + 1n) + 1n;
  const square = sum * sum - 4n * n;
  const p = square > 0n ? (sum + squareRoot(square)) / 2n : 0n;
  return p * (sum - p) === n ? p : 0n;
}

/** Returns the greatest common divisor, and the inverse of `number` if that divisor is 1. */
function euclid(number: bigint, modulus: bigint): { readonly divisor: bigint; readonly inverse: bigint } {
  let [divisor, rest, factor, next] = [modulus, number % modulus, 0n, 1n];
  while (rest > 0n) [divisor, rest, factor, next] = [rest, divisor % rest, next, factor - (divisor / rest) * next];
  return { divisor, inverse: (factor + modulus) % modulus };
}

/** Newton's method, from above. */
function squareRoot(square: bigint): bigint {
  let root = 1n << BigInt(2 * square.toString(16).length);
  for (let next = (root + square / root) / 2n; next < root; next = (root + square / root) / 2n) root = next;
  return root;
}
