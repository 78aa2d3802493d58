/**
 * ECDSA signatures over digests that the caller has computed (SEC 1 v2 §4.1). node:crypto can only sign messages,
 * because it always hashes its input. JavaScript does not run in constant time, so use this only for simulated keys.
 */
import { type ECDSA, ecdsa, weierstrass } from '@noble/curves/abstract/weierstrass.js';
import { brainpoolP256r1, brainpoolP384r1, brainpoolP512r1 } from '@noble/curves/misc.js';
import { p256, p384, p521 } from '@noble/curves/nist.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { sha224 } from '@noble/hashes/sha2.js';

/** The library does not have this curve. `openssl ecparam -name secp224r1 -param_enc explicit -text` prints it. */
const P224 = weierstrass({
  p: 0xffffffffffffffffffffffffffffffff000000000000000000000001n,
  a: 0xfffffffffffffffffffffffffffffffefffffffffffffffffffffffen,
  b: 0xb4050a850c04b3abf54132565044b0b7d7bfd8ba270b39432355ffb4n,
  Gx: 0xb70e0cbd6bb4bf7f321390b94a03c1d356c21122343280d6115c1d21n,
  Gy: 0xbd376388b5f723fb4c22dfe6cd4375a05a07476444d5819985007e34n,
  n: 0xffffffffffffffffffffffffffff16a2e0b8f03e13dd29455c5c2a3dn,
  h: 1n,
});

const CURVES: Readonly<Record<CurveName, ECDSA>> = {
  secp224r1: ecdsa(P224, sha224),
  prime256v1: p256,
  secp384r1: p384,
  secp521r1: p521,
  secp256k1,
  brainpoolP256r1,
  brainpoolP384r1,
  brainpoolP512r1,
};

/** The names are those of OpenSSL. */
export type CurveName = `secp${224 | 384 | 521}r1` | 'prime256v1' | 'secp256k1' | `brainpoolP${256 | 384 | 512}r1`;

export interface EcScalar {
  readonly curve: CurveName;
  /** The private key, big-endian. */
  readonly scalar: Uint8Array;
}

export const isCurveName = (name: string | undefined): name is CurveName =>
  name !== undefined && Object.hasOwn(CURVES, name);

/** Like OpenSSL, devices make and accept signatures with a high s. */
const FORM = { prehash: false, lowS: false, format: 'der' } as const;

/** Returns the signature in DER. It has a random nonce, as on a real device. */
export const signEcdsa = ({ curve, scalar }: EcScalar, digest: Uint8Array): Uint8Array =>
  CURVES[curve].sign(digest, scalar, { ...FORM, extraEntropy: true });

/** Verifies a signature in DER. It takes the private key, which every simulated device has. */
export const isEcdsaSignature = ({ curve, scalar }: EcScalar, digest: Uint8Array, signature: Uint8Array): boolean =>
  CURVES[curve].verify(signature, digest, CURVES[curve].getPublicKey(scalar), FORM);
