/**
 * Describes what the PKCS#11 library of AWS CloudHSM (Client SDK 5) can do: mechanisms, default attributes and key
 * limits. Where no source gives the vendor's return value, the simulator uses the closest one in the standard.
 */
import { CLOUDHSM_CKM, CLOUDHSM_PROFILE } from '../../adapters/cloudhsm/profile.ts';
import { CKA, CKF_MECHANISM, CKK, CKM, CKO, CKR } from '../../adapters/pkcs11/module/constants.ts';
import { USES } from '../pkcs11/attributes.ts';
import type { PersonalityOptions } from '../pkcs11/driver.ts';
import { ECDSA_MECHANISMS, type MechanismRow, mechanismsWithout, vendorAesWrap } from '../pkcs11/mechanism-table.ts';
import {
  type DefaultRow,
  GENERIC_PERSONALITY,
  type KeyLimit,
  type LackingRow,
  type Personality,
  SIMULATED_TOKEN,
} from '../pkcs11/personality.ts';

/** Client SDK 5 supports neither the standard's AES key wrap mechanisms nor wrapping with CBC. */
const STANDARD_MECHANISMS = mechanismsWithout(
  CKM.AES_KEY_WRAP,
  CKM.AES_KEY_WRAP_PAD,
  CKM.AES_KEY_WRAP_KWP,
  CKM.AES_CBC_PAD,
);

const RSA_BITS = { minKeySize: 2048, maxKeySize: 4096 } as const;

/** SHA-224 is allowed in addition to the usual hashes (user guide, PKCS#11 mechanisms, note on OAEP). */
const OAEP = { hashes: [CKM.SHA_1, CKM.SHA224, CKM.SHA256, CKM.SHA384, CKM.SHA512] } as const;

/** User guide, PKCS#11 mechanisms, "Maximum data size for each mechanism". */
const DATA_BYTES: Readonly<Record<number, number>> = {
  [CKM.AES_CBC]: 16_272,
  [CKM.DES3_CBC]: 16_280,
  [CKM.AES_GCM]: 16_224,
  [CLOUDHSM_CKM.AES_GCM]: 16_224,
};

const ownRow = (row: MechanismRow): MechanismRow => {
  if (row.operation === 'rsa-key-pair-gen') return { ...row, ...RSA_BITS };
  const maxDataBytes = DATA_BYTES[row.type];
  // To encrypt, the real library writes an IV of the HSM into the parameter of CKM_AES_GCM. keyferry's Cryptoki
  // interface does not return parameters.
  if (row.type === CKM.AES_GCM) return { ...row, maxDataBytes, flags: CKF_MECHANISM.DECRYPT };
  if (maxDataBytes !== undefined) return { ...row, maxDataBytes };
  return row.oaep === undefined ? row : { ...row, oaep: OAEP };
};

const MECHANISMS: readonly MechanismRow[] = [
  ...STANDARD_MECHANISMS.map(ownRow),
  {
    type: CKM.RSA_X9_31_KEY_PAIR_GEN,
    operation: 'rsa-key-pair-gen',
    ...RSA_BITS,
    flags: CKF_MECHANISM.GENERATE_KEY_PAIR,
  },
  vendorAesWrap(CLOUDHSM_CKM.AES_KEY_WRAP_NO_PAD, 'aes-kw'),
  vendorAesWrap(CLOUDHSM_CKM.AES_KEY_WRAP_PKCS5_PAD, 'aes-kw-pkcs5'),
  vendorAesWrap(CLOUDHSM_CKM.AES_KEY_WRAP_ZERO_PAD, 'aes-kwp'),
  ownRow({
    ...vendorAesWrap(CLOUDHSM_CKM.AES_GCM, 'aes-gcm'),
    flags: CKF_MECHANISM.WRAP | CKF_MECHANISM.UNWRAP | CKF_MECHANISM.ENCRYPT | CKF_MECHANISM.DECRYPT,
  }),
  ...ECDSA_MECHANISMS,
];

/**
 * User guide, `compliance-dep-notif`: in FIPS mode, triple DES only decrypts, and RSA with the padding of PKCS#1 v1.5
 * only signs. The guide names no return value. ECDH without a KDF is refused too, as in every simulated module.
 */
const FIPS_MECHANISMS: readonly MechanismRow[] = MECHANISMS.flatMap((row) => {
  if (row.type === CKM.DES3_KEY_GEN) return [];
  if (row.type === CKM.DES3_ECB || row.type === CKM.DES3_CBC) return { ...row, flags: CKF_MECHANISM.DECRYPT };
  return row.type === CKM.RSA_PKCS ? { ...row, flags: row.flags & CKF_MECHANISM.SIGN } : row;
});

/** User guide, `pkcs11-attributes-interpreting`: a new key has no use, except that a generated secret can sign. */
const DEFAULTS: readonly DefaultRow[] = [
  ...GENERIC_PERSONALITY.defaults,
  { attributes: Object.fromEntries(USES.map((type) => [type, false])) },
  { attributes: { [CKA.PRIVATE]: true, [CKA.SENSITIVE]: true, [CKA.EXTRACTABLE]: true } },
  { class: CKO.SECRET_KEY, way: 'generate', attributes: { [CKA.SIGN]: true, [CKA.VERIFY]: true } },
];

/** From the same page. `attr-errors` has the return value. */
const LACKING_ATTRIBUTES: readonly LackingRow[] = [
  {
    class: CKO.SECRET_KEY,
    keyType: CKK.GENERIC_SECRET,
    attributes: [CKA.ENCRYPT, CKA.DECRYPT, CKA.WRAP, CKA.UNWRAP, CKA.WRAP_TEMPLATE, CKA.UNWRAP_TEMPLATE],
  },
  { class: CKO.PRIVATE_KEY, keyType: CKK.EC, attributes: [CKA.DECRYPT, CKA.UNWRAP], isTakenForPairs: true },
  { class: CKO.PUBLIC_KEY, keyType: CKK.EC, attributes: [CKA.ENCRYPT, CKA.WRAP], isTakenForPairs: true },
];

/** The slot of the first cluster that Client SDK 5 knows (https://github.com/chris2511/xca/issues/496). */
const FIRST_SLOT = 0x2000_0000_0000_0001n;

/** Key limits of a cluster (user guide, quotas). */
export const HSM_TYPES = ['hsm2m.medium', 'hsm1.medium', 'unlimited'] as const;
export type HsmType = (typeof HSM_TYPES)[number];

export const KEY_LIMITS: Readonly<Record<HsmType, { readonly keys: number; readonly asymmetric: number } | null>> = {
  'hsm2m.medium': { keys: 16_666, asymmetric: 3_333 },
  'hsm1.medium': { keys: 3_300, asymmetric: 3_300 },
  unlimited: null,
};

function keyLimits(type: HsmType): KeyLimit[] {
  const limit = KEY_LIMITS[type];
  if (limit === null) return [];
  return [
    { classes: [CKO.SECRET_KEY, CKO.PUBLIC_KEY, CKO.PRIVATE_KEY], count: limit.keys },
    { classes: [CKO.PUBLIC_KEY, CKO.PRIVATE_KEY], count: limit.asymmetric },
  ];
}

/** User guide, `pkcs11-certificate-storage-limits`, for a cluster with one HSM. */
const CERTIFICATE_LIMIT: KeyLimit = { classes: [CKO.CERTIFICATE], count: 60, refusal: CKR.FUNCTION_FAILED };
const CERTIFICATE_RATES = { read: 10, write: 1 } as const;

export const CLOUDHSM_PIN = 'crypto_user:simulated-password';

export function cloudhsmPersonality(
  options: PersonalityOptions & {
    readonly hsmType: HsmType;
    readonly isFips?: boolean;
    readonly storesCertificates?: boolean;
  },
): Personality {
  const { storesCertificates = false } = options;
  return {
    ...GENERIC_PERSONALITY,
    name: 'cloudhsm',
    tokens: [
      {
        ...SIMULATED_TOKEN,
        slot: FIRST_SLOT,
        label: options.label ?? 'hsm1',
        serial: options.serial,
        model: 'CloudHSM (simulated)',
        firmware: '5.0',
        userPin: options.pin ?? CLOUDHSM_PIN,
        // The HSM locks a user after more than five wrong passwords.
        maxFailedLogins: 6,
        maxSessions: 1024,
      },
    ],
    mechanisms: options.isFips === true ? FIPS_MECHANISMS : MECHANISMS,
    defaults: DEFAULTS,
    lackingAttributes: LACKING_ATTRIBUTES,
    // User guide, `modify-attr`. The tables for new keys list the attribute, but the stricter page counts here.
    refusesPublicDerive: true,
    maxLabelBytes: CLOUDHSM_PROFILE.maxLabelBytes,
    // Certificate storage is off in a new client configuration.
    createClasses: [CKO.PUBLIC_KEY, CKO.PRIVATE_KEY, CKO.SECRET_KEY, ...(storesCertificates ? [CKO.CERTIFICATE] : [])],
    certificateRates: storesCertificates ? CERTIFICATE_RATES : undefined,
    changeable: [],
    uniqueIds: true,
    keyLimits: [...keyLimits(options.hsmType), CERTIFICATE_LIMIT],
    unknownAttributes: [
      CKA.SIGN_RECOVER,
      CKA.VERIFY_RECOVER,
      // Not in the tables of https://docs.aws.amazon.com/cloudhsm/latest/userguide/pkcs11-attributes-interpreting.html
      CKA.ALWAYS_AUTHENTICATE,
      CKA.ALLOWED_MECHANISMS,
      CKA.DERIVE_TEMPLATE,
      CKA.START_DATE,
      CKA.END_DATE,
    ],
    alwaysPrivate: true,
    // User guide, genRSAKeyPair and PKCS#11 key types: in FIPS mode the exponent is at least 65537, and key lengths are
    // multiples of 256.
    rsaPairs: { leastExponent: 65_537, bitsStep: 256 },
    refusals: { ...GENERIC_PERSONALITY.refusals, setAttribute: CKR.FUNCTION_FAILED },
    defects: options.defects,
  };
}
