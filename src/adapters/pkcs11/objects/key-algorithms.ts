/**
 * Keys whose `type` is `other`: which PKCS#11 type they have, and what a device needs to take them. Names and numbers
 * are those of pkcs11t.h 3.2.
 */
import type { NamedCurve } from '../../../primitives/keys/key-record.ts';
import { CURVE_BY_ALGORITHM, CURVE_PARAMETERS } from '../../../primitives/keys/key-types.ts';
import { CKK, CKM } from '../module/constants.ts';

interface Algorithm {
  readonly ckk: number;
  /** A device that takes such keys lists this mechanism. Absent: keyferry does not move these keys. */
  readonly mechanism?: number;
}

const FAMILIES = {
  ec: { ckk: CKK.EC, generator: CKM.EC_KEY_PAIR_GEN },
  edwards: { ckk: CKK.EC_EDWARDS, generator: CKM.EC_EDWARDS_KEY_PAIR_GEN, mechanism: CKM.EDDSA },
  // CKM_ECDH1_DERIVE uses these keys, but devices that know only EC keys list it too.
  montgomery: {
    ckk: CKK.EC_MONTGOMERY,
    generator: CKM.EC_MONTGOMERY_KEY_PAIR_GEN,
    mechanism: CKM.EC_MONTGOMERY_KEY_PAIR_GEN,
  },
};

export const numbersOfCurve = (curve: NamedCurve): Algorithm & { readonly generator: number } =>
  FAMILIES[CURVE_PARAMETERS[curve].family];

/** HMAC keys have one type for each hash, because some devices allow such a key only this hash. */
const ALGORITHMS: Readonly<Record<string, Algorithm>> = {
  'hmac-sha1': { ckk: CKK.SHA_1_HMAC, mechanism: CKM.SHA_1_HMAC },
  'hmac-sha224': { ckk: CKK.SHA224_HMAC, mechanism: CKM.SHA224_HMAC },
  'hmac-sha256': { ckk: CKK.SHA256_HMAC, mechanism: CKM.SHA256_HMAC },
  'hmac-sha384': { ckk: CKK.SHA384_HMAC, mechanism: CKM.SHA384_HMAC },
  'hmac-sha512': { ckk: CKK.SHA512_HMAC, mechanism: CKM.SHA512_HMAC },
  ...Object.fromEntries([...CURVE_BY_ALGORITHM].map(([name, curve]) => [name, numbersOfCurve(curve)])),
  'hmac-md5': { ckk: CKK.MD5_HMAC },
  dsa: { ckk: CKK.DSA },
  dh: { ckk: CKK.DH },
  des: { ckk: CKK.DES },
  des2: { ckk: CKK.DES2 },
  camellia: { ckk: CKK.CAMELLIA },
  aria: { ckk: CKK.ARIA },
  seed: { ckk: CKK.SEED },
  chacha20: { ckk: CKK.CHACHA20 },
  'aes-xts': { ckk: CKK.AES_XTS },
  hkdf: { ckk: CKK.HKDF },
  edwards: { ckk: CKK.EC_EDWARDS },
  montgomery: { ckk: CKK.EC_MONTGOMERY },
  // Node.js 20 cannot check the signatures of these keys, so no copy of them could be proven.
  'ml-kem': { ckk: CKK.ML_KEM },
  'ml-dsa': { ckk: CKK.ML_DSA },
  'slh-dsa': { ckk: CKK.SLH_DSA },
};

/** Keys on a curve are named after the curve, and after their family if the device does not name the curve. */
const BY_NUMBER: ReadonlyMap<number, string> = new Map(
  Object.entries(ALGORITHMS).map(([name, { ckk }]) => [ckk, name]),
);

/**
 * Returns a name for each type, for example `hmac-sha256`, or `ckk-0x80000001` for a type that keyferry does not know.
 */
export const algorithmOf = (ckk: number, curve?: NamedCurve): string =>
  curve?.toLowerCase() ?? BY_NUMBER.get(ckk) ?? `ckk-0x${ckk.toString(16)}`;

export const numberOfAlgorithm = (algorithm: string | undefined): number | undefined =>
  ALGORITHMS[algorithm ?? '']?.ckk;

/**
 * The mechanism that a device with such keys lists, or undefined if keyferry does not move them. For HMAC keys, it is
 * the one that uses the key.
 */
export const mechanismOfAlgorithm = (algorithm: string | undefined): number | undefined =>
  ALGORITHMS[algorithm ?? '']?.mechanism;

/** Says why keyferry cannot move a key whose type is `other`, or returns null. */
export function whyUnmovable(algorithm: string | undefined): string | null {
  if (mechanismOfAlgorithm(algorithm) !== undefined) return null;
  return algorithm === undefined
    ? 'has a type that keyferry does not know'
    : `has the type ${algorithm}, which keyferry cannot move`;
}

export const HMAC_ALGORITHMS: readonly string[] = Object.keys(ALGORITHMS).filter((name) => name.startsWith('hmac-sha'));
