/**
 * Every key spec that the simulator supports: its usages, its algorithms and the form of its material. The API also has
 * ML-DSA, ML-KEM and SM2. They are not simulated.
 */
import { isInChina } from '../../adapters/kms/identity.ts';
import type { AccountRegion } from './arn.ts';

export const KEY_USAGES = [
  'SIGN_VERIFY',
  'ENCRYPT_DECRYPT',
  'GENERATE_VERIFY_MAC',
  'KEY_AGREEMENT',
  'ENCAPSULATE_DECAPSULATE',
] as const;
export type KeyUsage = (typeof KEY_USAGES)[number];

/** The values of the deprecated parameter CustomerMasterKeySpec. Newer key specs are missing there. */
export const CUSTOMER_MASTER_KEY_SPECS = [
  'RSA_2048',
  'RSA_3072',
  'RSA_4096',
  'ECC_NIST_P256',
  'ECC_NIST_P384',
  'ECC_NIST_P521',
  'ECC_SECG_P256K1',
  'SYMMETRIC_DEFAULT',
  'HMAC_224',
  'HMAC_256',
  'HMAC_384',
  'HMAC_512',
  'SM2',
] as const;
export const KEY_SPECS = [
  ...CUSTOMER_MASTER_KEY_SPECS,
  'ML_DSA_44',
  'ML_DSA_65',
  'ML_DSA_87',
  'ECC_NIST_EDWARDS25519',
  'ML_KEM_512',
  'ML_KEM_768',
  'ML_KEM_1024',
] as const;
export type KeySpec = (typeof KEY_SPECS)[number];

export interface KeySpecRules {
  readonly kind: 'symmetric' | 'hmac' | 'rsa' | 'ecc';
  readonly usages: readonly KeyUsage[];
  readonly signing: readonly string[];
  /** Smallest and largest length of raw material, in bytes. */
  readonly bytes?: readonly [number, number];
  /** Length of the RSA modulus in bits. */
  readonly bits?: number;
  /** OpenSSL's name of the curve. For Edwards curves, it is the type of the key. */
  readonly curve?: string;
  /** OpenSSL's name of the hash for HMAC. */
  readonly hash?: string;
}

const RSA_SIGNING = ['RSASSA_PSS', 'RSASSA_PKCS1_V1_5'].flatMap((scheme) =>
  ['SHA_256', 'SHA_384', 'SHA_512'].map((hash) => `${scheme}_${hash}`),
);

const rsa = (bits: number): KeySpecRules => ({
  kind: 'rsa',
  usages: ['ENCRYPT_DECRYPT', 'SIGN_VERIFY'],
  signing: RSA_SIGNING,
  bits,
});
const ecc = (curve: string, hash: string, usages: readonly KeyUsage[]): KeySpecRules => ({
  kind: 'ecc',
  usages,
  signing: [`ECDSA_${hash}`],
  curve,
});
const ED25519: KeySpecRules = {
  kind: 'ecc',
  usages: ['SIGN_VERIFY'],
  signing: ['ED25519_SHA_512', 'ED25519_PH_SHA_512'],
  curve: 'ed25519',
};
/**
 * https://docs.aws.amazon.com/kms/latest/developerguide/importing-keys-conceptual.html#importing-keys-material-requirements
 */
const hmac = (bits: number): KeySpecRules => ({
  kind: 'hmac',
  usages: ['GENERATE_VERIFY_MAC'],
  signing: [],
  bytes: [bits / 8, 128],
  hash: `sha${bits}`,
});

const RULES: Readonly<Partial<Record<KeySpec, KeySpecRules>>> = {
  SYMMETRIC_DEFAULT: { kind: 'symmetric', usages: ['ENCRYPT_DECRYPT'], signing: [], bytes: [32, 32] },
  RSA_2048: rsa(2048),
  RSA_3072: rsa(3072),
  RSA_4096: rsa(4096),
  ECC_NIST_P256: ecc('prime256v1', 'SHA_256', ['SIGN_VERIFY', 'KEY_AGREEMENT']),
  ECC_NIST_P384: ecc('secp384r1', 'SHA_384', ['SIGN_VERIFY', 'KEY_AGREEMENT']),
  ECC_NIST_P521: ecc('secp521r1', 'SHA_512', ['SIGN_VERIFY', 'KEY_AGREEMENT']),
  ECC_SECG_P256K1: ecc('secp256k1', 'SHA_256', ['SIGN_VERIFY']),
  ECC_NIST_EDWARDS25519: ED25519,
  HMAC_224: hmac(224),
  HMAC_256: hmac(256),
  HMAC_384: hmac(384),
  HMAC_512: hmac(512),
};

/** The two members of answers that name the key spec. The older one is missing for newer specs. */
export const specMembers = (spec: KeySpec): Readonly<Record<string, KeySpec>> => ({
  ...(CUSTOMER_MASTER_KEY_SPECS.some((older) => older === spec) ? { CustomerMasterKeySpec: spec } : {}),
  KeySpec: spec,
});

/** Undefined if the simulator does not support the key spec. */
export const rulesOf = (spec: KeySpec): KeySpecRules | undefined => RULES[spec];

/**
 * The length of the material of symmetric and HMAC keys. In the China Regions, symmetric keys are SM4 keys of 128 bits.
 */
export const materialBytesOf = (spec: KeySpec, { region }: AccountRegion): KeySpecRules['bytes'] =>
  spec === 'SYMMETRIC_DEFAULT' && isInChina(region) ? [16, 16] : rulesOf(spec)?.bytes;

const OAEP = ['RSAES_OAEP_SHA_1', 'RSAES_OAEP_SHA_256'];

/** The algorithms that DescribeKey and GetPublicKey return, under the names of their fields. */
export function algorithmsOf(spec: KeySpec, usage: KeyUsage): Readonly<Record<string, readonly string[]>> {
  const rules = rulesOf(spec);
  if (rules === undefined) return {};
  switch (usage) {
    case 'ENCRYPT_DECRYPT':
      return { EncryptionAlgorithms: rules.kind === 'rsa' ? OAEP : ['SYMMETRIC_DEFAULT'] };
    case 'SIGN_VERIFY':
      return { SigningAlgorithms: rules.signing };
    case 'GENERATE_VERIFY_MAC':
      return { MacAlgorithms: [`HMAC_SHA_${spec.slice('HMAC_'.length)}`] };
    case 'KEY_AGREEMENT':
      return { KeyAgreementAlgorithms: ['ECDH'] };
    case 'ENCAPSULATE_DECAPSULATE':
      return { EncapsulationAlgorithms: ['ML_KEM'] };
  }
}
