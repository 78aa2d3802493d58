/**
 * Computes the numbers of an RSA key that follow from the others. JWK and OpenSSH may leave them out, and some
 * libraries write them wrongly.
 */
import type { JsonWebKey } from 'node:crypto';
import { damaged, quoted, unsupported, wiping } from './contents.ts';

/** The time of the arithmetic grows quickly with the length. OpenSSL uses no longer keys either. */
export const MAX_BITS = 16_384;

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

/**
 * OpenSSL works with a key whose CRT numbers are wrong, and with one whose `d` is wrong. An HSM does not. Returns null
 * unless either `d` or both CRT exponents confirm the public key, which therefore never changes.
 */
export function repairedRsa(jwk: JsonWebKey): JsonWebKey | null {
  const numbers = [jwk.n, jwk.e, jwk.d, jwk.p, jwk.q, jwk.dp, jwk.dq].map(numberOf);
  const [n = 0n, e = 0n, givenD = 0n, givenP = 0n, givenQ = 0n, dp = 0n, dq = 0n] = numbers;
  if (n < 4n || e < 2n || numbers.some((number) => number >> BigInt(MAX_BITS) > 0n)) return null;
  const factor = [givenP, givenQ].find((each) => each > 1n && each < n && n % each === 0n);
  const p = factor ?? (givenD > 1n ? primeOf(n, e, givenD) : 0n);
  if (p < 2n || p >= n) return null;
  const q = n / p;
  const fits = (ofP: bigint, ofQ: bigint): boolean => (e * ofP) % (p - 1n) === 1n && (e * ofQ) % (q - 1n) === 1n;
  if (!fits(givenD, givenD) && !fits(dp, dq)) return null;
  const d = fits(givenD, givenD) ? givenD : euclid(e, (p - 1n) * (q - 1n)).inverse;
  return completeRsa({ kty: 'RSA', n: jwk.n, e: jwk.e, d: textOf(d), p: textOf(p) }, undefined);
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
