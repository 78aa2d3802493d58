/**
 * Describes what the PKCS#11 library of AWS CloudHSM (Client SDK 5) can do: mechanisms, default attributes and key
 * limits. Where no source gives the vendor's return value, the simulator uses the closest one in the standard.
 * "Cakeys" is a third party's measurement of hsm2m.medium clusters with SDK 5.18 (github.com/Princemachiavelli/cakeys,
 * profiles/modules/aws-cloudhsm at 6d4beab9).
 */
import { CLOUDHSM_CKM, CLOUDHSM_PROFILE } from '../../adapters/cloudhsm/profile.ts';
import { CKA, CKF, CKF_MECHANISM, CKK, CKM, CKO, CKR } from '../../adapters/pkcs11/module/constants.ts';
import { USES } from '../pkcs11/attributes.ts';
import type { PersonalityOptions } from '../pkcs11/driver.ts';
import {
  ECDSA_MECHANISMS,
  type MechanismRow,
  MORE_MECHANISMS,
  mechanismsWithout,
  refusing,
  vendorAesWrap,
} from '../pkcs11/mechanism-table.ts';
import {
  type DefaultRow,
  GENERIC_PERSONALITY,
  type KeyLimit,
  type LackingRow,
  type Personality,
  type RefusedTemplate,
  SIMULATED_TOKEN,
} from '../pkcs11/personality.ts';

const { ENCRYPT, DECRYPT, SIGN, GENERATE, WRAP, UNWRAP } = CKF_MECHANISM;

const STANDARD_MECHANISMS = [
  ...mechanismsWithout(CKM.AES_KEY_WRAP_KWP),
  ...MORE_MECHANISMS.filter(({ operation }) => operation === 'hmac'),
];

/** The list of Cakeys lacks these mechanisms, which the user guide has in `pkcs11-mechanisms`. */
const UNLISTED: readonly number[] = [CKM.DES3_CBC, CKM.RSA_X9_31_KEY_PAIR_GEN];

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
  // Cakeys: an ordinary encryption with CKM_AES_GCM is refused, because the HSM chooses the IV.
  if (row.type === CKM.AES_GCM) return refusing({ ...row, maxDataBytes }, ENCRYPT, CKR.MECHANISM_PARAM_INVALID);
  // Cakeys: the standard's AES key wraps are listed and refused, CBC wraps nothing, and HMACs lack CKF_VERIFY.
  if (row.type === CKM.AES_KEY_WRAP || row.type === CKM.AES_KEY_WRAP_PAD)
    return refusing(row, WRAP | UNWRAP, CKR.MECHANISM_INVALID);
  if (row.type === CKM.AES_CBC_PAD) return { ...row, flags: ENCRYPT | DECRYPT };
  if (row.operation === 'hmac') return { ...row, flags: SIGN };
  if (maxDataBytes !== undefined) return { ...row, maxDataBytes };
  return row.oaep === undefined ? row : { ...row, oaep: OAEP };
};

const WORKING_MECHANISMS: readonly MechanismRow[] = [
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

const MECHANISMS = WORKING_MECHANISMS.map(
  (row): MechanismRow => (UNLISTED.includes(row.type) ? { ...row, isUnlisted: true } : row),
);

/**
 * User guide, `compliance-dep-notif`: in FIPS mode, triple DES only decrypts, and RSA with the padding of PKCS#1 v1.5
 * only signs. Cakeys found the same list of mechanisms in both modes, and has the return values other than
 * CKR_MECHANISM_INVALID. ECDH without a KDF is refused in both modes, as with the client's default configuration.
 */
const FIPS_MECHANISMS = MECHANISMS.map((row): MechanismRow => {
  switch (row.operation) {
    case 'des3-key-gen':
      return refusing(row, GENERATE, CKR.FUNCTION_FAILED);
    case 'des3-ecb':
    case 'des3-cbc':
      return refusing(row, ENCRYPT, CKR.MECHANISM_INVALID);
    case 'rsa-pkcs':
      return refusing(
        refusing(row, DECRYPT, CKR.ENCRYPTED_DATA_INVALID),
        ENCRYPT | WRAP | UNWRAP,
        CKR.MECHANISM_INVALID,
      );
    case 'ecdsa':
      // User guide, `ki-all`, since SDK 5.16.
      return { ...row, weakHashRefusal: CKR.FUNCTION_FAILED };
    default:
      return row;
  }
});

/** Cakeys, for all rows. */
const REFUSED_TEMPLATES: readonly RefusedTemplate[] = [
  { classes: [CKO.DATA], refusal: CKR.TEMPLATE_INCOMPLETE },
  { classes: [CKO.PUBLIC_KEY], switchesOff: CKA.PRIVATE, refusal: CKR.ATTRIBUTE_VALUE_INVALID },
  { way: 'unwrap', has: CKA.VALUE_LEN, refusal: CKR.ATTRIBUTE_TYPE_INVALID },
];

/** Cakeys, with the client's default configuration. */
const NO_CERTIFICATES: RefusedTemplate = { classes: [CKO.CERTIFICATE], refusal: CKR.FUNCTION_FAILED };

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
        // Cakeys, for the sessions and the flag.
        maxSessions: 1024,
        hiddenFlags: CKF.USER_PIN_INITIALIZED,
      },
    ],
    mechanisms: options.isFips === true ? FIPS_MECHANISMS : MECHANISMS,
    defaults: DEFAULTS,
    lackingAttributes: LACKING_ATTRIBUTES,
    refusedTemplates: storesCertificates ? REFUSED_TEMPLATES : [...REFUSED_TEMPLATES, NO_CERTIFICATES],
    // Cakeys: no types for HMAC or Edwards keys, no brainpool curves, and these lengths.
    moreKeyTypes: [],
    curves: GENERIC_PERSONALITY.curves?.filter((curve) => !curve.startsWith('brainpool')),
    rsaBits: {
      min: RSA_BITS.minKeySize,
      max: RSA_BITS.maxKeySize,
      publicRefusal: CKR.ATTRIBUTE_VALUE_INVALID,
      privateRefusal: CKR.FUNCTION_FAILED,
    },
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
      ...GENERIC_PERSONALITY.unknownAttributes,
      CKA.SIGN_RECOVER,
      CKA.VERIFY_RECOVER,
      // Not in the tables of https://docs.aws.amazon.com/cloudhsm/latest/userguide/pkcs11-attributes-interpreting.html
      CKA.ALWAYS_AUTHENTICATE,
      CKA.ALLOWED_MECHANISMS,
      CKA.DERIVE_TEMPLATE,
      CKA.START_DATE,
      CKA.END_DATE,
      CKA.COPYABLE,
      // Cakeys could not read it.
      CKA.KEY_GEN_MECHANISM,
    ],
    alwaysPrivate: true,
    // User guide, genRSAKeyPair and PKCS#11 key types: in FIPS mode the exponent is at least 65537, and key lengths are
    // multiples of 256.
    rsaPairs: { leastExponent: 65_537, bitsStep: 256 },
    refusals: { ...GENERIC_PERSONALITY.refusals, setAttribute: CKR.FUNCTION_FAILED },
    defects: options.defects,
  };
}
