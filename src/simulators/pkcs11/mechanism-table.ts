/** The mechanisms that simulated devices can have, with their key sizes and the operation that each performs. */
import { CKK, CKM, CKF_MECHANISM as F } from '../../adapters/pkcs11/module/constants.ts';

/**
 * The operation that a mechanism performs. It cannot be derived from the CKM_… number, because two vendors may use the
 * same number for different operations.
 */
export type MechanismOperation =
  | 'aes-key-gen'
  | 'des3-key-gen'
  | 'generic-key-gen'
  | 'rsa-key-pair-gen'
  | 'ec-key-pair-gen'
  | 'aes-ecb'
  | 'aes-cbc'
  /** With PKCS#7 padding. As a wrapping mechanism, it accepts payloads of any length. */
  | 'aes-cbc-pad'
  | 'des3-ecb'
  | 'des3-cbc'
  | 'aes-cmac'
  | 'des3-cmac'
  | 'hmac'
  | 'rsa-pkcs'
  | 'rsa-oaep'
  /** Hashes the data with SHA-256, and signs it. Parameter: `pss`. */
  | 'rsa-pss'
  /** RFC 3394. */
  | 'aes-kw'
  /** RFC 5649. */
  | 'aes-kwp'
  /** RFC 3394 after PKCS#5 padding to a multiple of 8 bytes (a CloudHSM vendor mechanism). */
  | 'aes-kw-pkcs5'
  /** Returns IV, ciphertext and tag (a CloudHSM vendor mechanism). Parameter: `gcm`. */
  | 'aes-gcm'
  /** CKM_AES_GCM of the standard: the parameter `gcm` contains the IV. */
  | 'aes-gcm-with-iv'
  /** Hashes the data with the row's `hash` and signs it. The signature is r ‖ s. */
  | 'ecdsa'
  | 'ecdh'
  | 'edwards-key-pair-gen'
  | 'eddsa'
  /**
   * CKM_RSA_AES_KEY_WRAP: wraps the payload with RFC 5649 under a one-time AES-256 key, and that key with OAEP.
   * Parameter: `oaep`.
   */
  | 'rsa-aes-kwp';

/**
 * Whether templates for C_UnwrapKey contain CKA_VALUE_LEN.
 * required: the device refuses with CKR_TEMPLATE_INCOMPLETE if it is missing.
 * rejected: the device refuses with CKR_ATTRIBUTE_READ_ONLY if it is present.
 * optional: if it is present, it is compared with the length of the unwrapped key.
 */
export type ValueLenOnUnwrap = 'required' | 'rejected' | 'optional';

export interface MechanismRow {
  /** CKM_… number. */
  readonly type: number;
  readonly operation: MechanismOperation;
  /** In bits for RSA and EC keys, in bytes for all other keys. */
  readonly minKeySize: number;
  readonly maxKeySize: number;
  /** CKF_… bits: the functions that accept this mechanism. */
  readonly flags: number;
  /** Functions (CKF_… bits) that the device lists and yet refuses, each with its return value. */
  readonly refused?: readonly { readonly flags: number; readonly refusal: number }[];
  /** True if the mechanism works, although C_GetMechanismList does not show it. */
  readonly isUnlisted?: true;
  /** For ECDSA: the return value if the hash is weaker than the curve. Absent: every hash works. */
  readonly weakHashRefusal?: number;
  /** For OAEP: `hashes` lists CKM_… numbers, and the MGF must use the same hash. Absent: only SHA-1. */
  readonly oaep?: { readonly hashes: readonly number[] };
  /** For signature mechanisms that hash the data themselves. */
  readonly hash?: 'sha1' | 'sha224' | 'sha256' | 'sha384' | 'sha512';
  /** The largest number of bytes that C_Encrypt and C_Decrypt accept. Absent: no limit. */
  readonly maxDataBytes?: number;
  /** Overrides the personality's `valueLenOnUnwrap` for this mechanism. */
  readonly valueLenOnUnwrap?: ValueLenOnUnwrap;
}

/** HMAC keys that only one hash may use. */
export const HMAC_KEY_TYPES = [
  CKK.SHA_1_HMAC,
  CKK.SHA224_HMAC,
  CKK.SHA256_HMAC,
  CKK.SHA384_HMAC,
  CKK.SHA512_HMAC,
] as const;

/** The CKK_… types of the keys that an operation works with. */
export const OPERATION_KEY_TYPE: Readonly<Record<MechanismOperation, readonly number[]>> = {
  'aes-key-gen': [CKK.AES],
  'des3-key-gen': [CKK.DES3],
  'generic-key-gen': [CKK.GENERIC_SECRET],
  'rsa-key-pair-gen': [CKK.RSA],
  'ec-key-pair-gen': [CKK.EC],
  'aes-ecb': [CKK.AES],
  'aes-cbc': [CKK.AES],
  'aes-cbc-pad': [CKK.AES],
  'des3-ecb': [CKK.DES3],
  'des3-cbc': [CKK.DES3],
  'aes-cmac': [CKK.AES],
  'des3-cmac': [CKK.DES3],
  hmac: [CKK.GENERIC_SECRET, ...HMAC_KEY_TYPES],
  'rsa-pkcs': [CKK.RSA],
  'rsa-oaep': [CKK.RSA],
  'rsa-pss': [CKK.RSA],
  'aes-kw': [CKK.AES],
  'aes-kwp': [CKK.AES],
  'aes-kw-pkcs5': [CKK.AES],
  'aes-gcm': [CKK.AES],
  'aes-gcm-with-iv': [CKK.AES],
  ecdsa: [CKK.EC],
  ecdh: [CKK.EC],
  'edwards-key-pair-gen': [CKK.EC_EDWARDS],
  eddsa: [CKK.EC_EDWARDS],
  'rsa-aes-kwp': [CKK.RSA],
};

const row = (
  type: number,
  operation: MechanismOperation,
  sizes: readonly [number, number],
  flags: number,
): MechanismRow => ({ type, operation, minKeySize: sizes[0], maxKeySize: sizes[1], flags });

const CIPHER = F.ENCRYPT | F.DECRYPT;
const MAC = F.SIGN | F.VERIFY;
const KEY_WRAP = F.WRAP | F.UNWRAP;
const AES = [16, 32] as const;
const DES3 = [24, 24] as const;
const RSA = [2048, 8192] as const;

/**
 * Every mechanism that the simulator supports, with the standard's numbers. The table of a device usually has only some
 * of them, and adds the vendor's own mechanisms.
 */
export const GENERIC_MECHANISMS: readonly MechanismRow[] = [
  row(CKM.RSA_PKCS_KEY_PAIR_GEN, 'rsa-key-pair-gen', RSA, F.GENERATE_KEY_PAIR),
  row(CKM.RSA_PKCS, 'rsa-pkcs', RSA, CIPHER | MAC | KEY_WRAP),
  {
    ...row(CKM.RSA_PKCS_OAEP, 'rsa-oaep', RSA, CIPHER | KEY_WRAP),
    oaep: { hashes: [CKM.SHA_1, CKM.SHA256, CKM.SHA384, CKM.SHA512] },
  },
  row(CKM.SHA256_RSA_PKCS_PSS, 'rsa-pss', RSA, MAC),
  row(CKM.EC_KEY_PAIR_GEN, 'ec-key-pair-gen', [256, 521], F.GENERATE_KEY_PAIR),
  row(CKM.GENERIC_SECRET_KEY_GEN, 'generic-key-gen', [1, 1024], F.GENERATE),
  row(CKM.AES_KEY_GEN, 'aes-key-gen', AES, F.GENERATE),
  row(CKM.AES_ECB, 'aes-ecb', AES, CIPHER),
  row(CKM.AES_CBC, 'aes-cbc', AES, CIPHER),
  row(CKM.AES_CBC_PAD, 'aes-cbc-pad', AES, CIPHER | KEY_WRAP),
  row(CKM.AES_GCM, 'aes-gcm-with-iv', AES, CIPHER),
  row(CKM.AES_CMAC, 'aes-cmac', AES, MAC),
  row(CKM.AES_KEY_WRAP, 'aes-kw', AES, KEY_WRAP),
  row(CKM.AES_KEY_WRAP_PAD, 'aes-kwp', AES, KEY_WRAP),
  row(CKM.AES_KEY_WRAP_KWP, 'aes-kwp', AES, KEY_WRAP),
  row(CKM.DES3_KEY_GEN, 'des3-key-gen', DES3, F.GENERATE),
  row(CKM.DES3_ECB, 'des3-ecb', DES3, CIPHER),
  row(CKM.DES3_CBC, 'des3-cbc', DES3, CIPHER),
  row(CKM.DES3_CMAC, 'des3-cmac', DES3, MAC),
  { ...row(CKM.SHA256_HMAC, 'hmac', [1, 1024], MAC), hash: 'sha256' },
  {
    ...row(CKM.RSA_AES_KEY_WRAP, 'rsa-aes-kwp', RSA, KEY_WRAP),
    oaep: { hashes: [CKM.SHA_1, CKM.SHA256, CKM.SHA384, CKM.SHA512] },
  },
];

/** ECDSA over data that the device hashes itself. */
export const ECDSA_MECHANISMS: readonly MechanismRow[] = [
  { ...row(CKM.ECDSA_SHA1, 'ecdsa', [256, 521], F.SIGN), hash: 'sha1' },
  { ...row(CKM.ECDSA_SHA224, 'ecdsa', [256, 521], F.SIGN), hash: 'sha224' },
  { ...row(CKM.ECDSA_SHA256, 'ecdsa', [256, 521], F.SIGN), hash: 'sha256' },
  { ...row(CKM.ECDSA_SHA384, 'ecdsa', [256, 521], F.SIGN), hash: 'sha384' },
  { ...row(CKM.ECDSA_SHA512, 'ecdsa', [256, 521], F.SIGN), hash: 'sha512' },
];

/** HMAC with hashes other than SHA-256, ECDH and Ed25519. Numbers and sizes as SoftHSM 2.6.1 lists them. */
export const MORE_MECHANISMS: readonly MechanismRow[] = [
  { ...row(CKM.SHA_1_HMAC, 'hmac', [1, 1024], MAC), hash: 'sha1' },
  { ...row(CKM.SHA224_HMAC, 'hmac', [1, 1024], MAC), hash: 'sha224' },
  { ...row(CKM.SHA384_HMAC, 'hmac', [1, 1024], MAC), hash: 'sha384' },
  { ...row(CKM.SHA512_HMAC, 'hmac', [1, 1024], MAC), hash: 'sha512' },
  row(CKM.ECDH1_DERIVE, 'ecdh', [112, 521], F.DERIVE),
  row(CKM.EC_EDWARDS_KEY_PAIR_GEN, 'edwards-key-pair-gen', [256, 456], F.GENERATE_KEY_PAIR),
  row(CKM.EDDSA, 'eddsa', [256, 456], MAC),
];

/**
 * The generic mechanisms except those with these CKM_… numbers. Vendors replace some mechanisms by their own or leave
 * them out.
 */
export const mechanismsWithout = (...absent: readonly number[]): readonly MechanismRow[] =>
  GENERIC_MECHANISMS.filter(({ type }) => !absent.includes(type));

/** A vendor's own mechanism that wraps keys under an AES key. */
export const vendorAesWrap = (type: number, operation: MechanismOperation): MechanismRow =>
  row(type, operation, AES, KEY_WRAP);

/** The device lists these functions (CKF_… bits) of the mechanism, and refuses them with this return value. */
export const refusing = (mechanism: MechanismRow, flags: number, refusal: number): MechanismRow => ({
  ...mechanism,
  refused: [...(mechanism.refused ?? []), { flags, refusal }],
});
