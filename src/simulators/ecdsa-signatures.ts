/**
 * ECDSA signatures over digests that the caller has computed (SEC 1 v2 §4.1). node:crypto can only sign messages,
 * because it always hashes its input. OpenSSL multiplies the points. The rest does not run in constant time, so use it
 * only for simulated keys.
 */
import { createECDH } from 'node:crypto';
import { contentOf, derElement, derInteger, elementsOf, TAG } from '../primitives/encoding/der.ts';
import { bigintOf, bytesOf, inverse } from '../primitives/keys/big-numbers.ts';

/** The order of the base point of each curve, by OpenSSL's name (SEC 2 v2, RFC 5639 §3). */
const ORDERS = {
  secp224r1: 0xffffffffffffffffffffffffffff16a2e0b8f03e13dd29455c5c2a3dn,
  prime256v1: 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n,
  secp384r1: 0xffffffffffffffffffffffffffffffffffffffffffffffffc7634d81f4372ddf581a0db248b0a77aecec196accc52973n,
  secp521r1:
    0x01fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffa51868783bf2f966b7fcc0148f709a5d03bb5c9b8899c47aebb6fb71e91386409n,
  secp256k1: 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n,
  brainpoolP256r1: 0xa9fb57dba1eea9bc3e660a909d838d718c397aa3b561a6f7901e0e82974856a7n,
  brainpoolP384r1: 0x8cb91e82a3386d280f5d6f7e50e641df152f7109ed5456b31f166e6cac0425a7cf3ab6af6b7fc3103b883202e9046565n,
  brainpoolP512r1:
    0xaadd9db8dbe9c48b3fd4e6ae33c9fc07cb308db3b3c9d20ed6639cca70330870553e5c414ca92619418661197fac10471db1d381085ddaddb58796829ca90069n,
} as const;

export type CurveName = keyof typeof ORDERS;

export interface EcScalar {
  readonly curve: CurveName;
  /** The private key, big-endian. */
  readonly scalar: Uint8Array;
}

export const isCurveName = (name: string | undefined): name is CurveName =>
  name !== undefined && Object.hasOwn(ORDERS, name);

/** Returns the x coordinate of a point that createECDH has written as 04|X|Y. */
const xOf = (point: Uint8Array): bigint => bigintOf(point.subarray(1, (point.length + 1) / 2));

/** If the digest is longer than the order, only its leftmost bits count. */
function numberToSign(digest: Uint8Array, order: bigint): bigint {
  const excessBits = Math.max(0, digest.length * 8 - order.toString(2).length);
  return bigintOf(digest) >> BigInt(excessBits);
}

/** A SEQUENCE of r and s in DER (RFC 3279 §2.2.3). */
const encodeSignature = (r: Uint8Array, s: Uint8Array): Uint8Array =>
  derElement(TAG.SEQUENCE, derInteger(r), derInteger(s));

/** Returns the signature in DER. */
export function signEcdsa({ curve, scalar }: EcScalar, digest: Uint8Array): Uint8Array {
  const order = ORDERS[curve];
  const size = Math.ceil(order.toString(2).length / 8);
  for (;;) {
    const ephemeral = createECDH(curve);
    const r = xOf(ephemeral.generateKeys()) % order;
    const k = inverse(bigintOf(ephemeral.getPrivateKey()), order) ?? 0n;
    const s = (k * (numberToSign(digest, order) + r * bigintOf(scalar))) % order;
    if (r !== 0n && s !== 0n) return encodeSignature(bytesOf(r, size), bytesOf(s, size));
  }
}

/**
 * Verifies a signature in DER with the private key, which every simulated device has. This takes one multiplication of
 * the base point instead of a sum of two points.
 */
export function isEcdsaSignature({ curve, scalar }: EcScalar, digest: Uint8Array, signature: Uint8Array): boolean {
  const order = ORDERS[curve];
  const [first, second] = elementsOf(signature).map(contentOf);
  if (first === undefined || second === undefined) return false;
  // Other encodings of the same two numbers are not DER.
  if (Buffer.compare(encodeSignature(first, second), signature) !== 0) return false;
  const [r, s] = [bigintOf(first), bigintOf(second)];
  if (r === 0n || s === 0n || r >= order || s >= order) return false;
  const factor = ((inverse(s, order) ?? 0n) * (numberToSign(digest, order) + r * bigintOf(scalar))) % order;
  if (factor === 0n) return false;
  const point = createECDH(curve);
  point.setPrivateKey(bytesOf(factor, Math.ceil(order.toString(2).length / 8)));
  return xOf(point.getPublicKey()) % order === r;
}
