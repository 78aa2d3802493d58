/**
 * Describes one simulated PKCS#11 device as plain data that can be cloned into another process: tokens, mechanisms,
 * default attributes, policies and known bugs. The rules of PKCS#11 v2.40 are the same for all devices. They are code
 * in the other files of this folder.
 */
import { CKA, CKK, CKO, CKR, LUNA_CKA } from '../../adapters/pkcs11/module/constants.ts';
import { NAMED_CURVES, type NamedCurve } from '../../primitives/keys/key-record.ts';
import type { CertificateRates } from './certificate-throttle.ts';
import {
  ECDSA_MECHANISMS,
  GENERIC_MECHANISMS,
  HMAC_KEY_TYPES,
  type MechanismRow,
  MORE_MECHANISMS,
  type ValueLenOnUnwrap,
} from './mechanism-table.ts';

/** The three ways to create an object: C_GenerateKey or C_GenerateKeyPair, C_CreateObject, and C_UnwrapKey. */
export type KeyOrigin = 'generate' | 'create' | 'unwrap';

export interface TokenPersonality {
  readonly slot: bigint;
  readonly label: string;
  /** Identifies the token. Unique within the device, because the state file is named after it. */
  readonly serial: string;
  readonly manufacturer: string;
  readonly model: string;
  readonly firmware: string;
  /** The PINs of a new token. Later, the PINs in the state file apply. Null: nobody can log in with that role. */
  readonly userPin: string | null;
  readonly officerPin: string | null;
  /** Number of wrong PINs in a row that locks a role. 0: no limit. */
  readonly maxFailedLogins: number;
  /** Largest number of open sessions. 0: no limit. */
  readonly maxSessions: number;
  /** CKF_… bits that the token never shows. */
  readonly hiddenFlags?: number;
  /**
   * Makes this token an HA group: a virtual slot over the tokens with these serial numbers. Created objects are stored
   * on every member, and the objects of all members are visible. A login logs in to every member, so their PINs must be
   * equal. The group's own PINs are ignored.
   */
  readonly members?: readonly string[];
}

/**
 * Default values of boolean attributes that are missing in a template. A row applies if its class, key type and way all
 * match. Later rows override earlier ones.
 */
export interface DefaultRow {
  readonly class?: number;
  readonly keyType?: number;
  readonly way?: KeyOrigin;
  /** Maps CKA_… numbers to default values. */
  readonly attributes: Readonly<Record<number, boolean>>;
}

/**
 * Attributes that keys of one class and type do not have. Templates with them fail with CKR_TEMPLATE_INCONSISTENT, and
 * reading them returns nothing.
 */
export interface LackingRow {
  readonly class: number;
  readonly keyType: number;
  readonly attributes: readonly number[];
  /** True if the templates of a generated key pair may have them nevertheless. */
  readonly isTakenForPairs?: true;
}

/** The device refuses a template that matches all fields of the row. */
export interface RefusedTemplate {
  readonly classes?: readonly number[];
  readonly keyType?: number;
  readonly way?: KeyOrigin;
  /** The template has this attribute, with any value. */
  readonly has?: number;
  /** The template sets this attribute to false. */
  readonly switchesOff?: number;
  readonly refusal: number;
}

/**
 * The largest number of token objects in these classes together. Above it, the device refuses with CKR_DEVICE_MEMORY.
 */
export interface KeyLimit {
  readonly classes: readonly number[];
  readonly count: number;
  /** Another return value for a device that has reached the limit. */
  readonly refusal?: number;
}

/** The CKR_… return values that differ between devices. */
export interface Refusals {
  /** The device does not support the OAEP hash or MGF. */
  readonly oaepParameter: number;
  /** The payload does not fit the wrapping mechanism. */
  readonly payloadSize: number;
  /** C_SetAttributeValue names an attribute that this device never changes. */
  readonly setAttribute: number;
  /** An object with the same class and CKA_ID exists, and the device requires unique ids. */
  readonly duplicateId: number;
  /** C_CreateObject names a class that the device does not accept in plaintext. */
  readonly createObject: number;
  /** A wrapped key cannot be decrypted. */
  readonly unwrap: number;
  /** The template of C_UnwrapKey lacks CKA_VALUE_LEN. Default: CKR_TEMPLATE_INCOMPLETE. */
  readonly missingLength?: number;
}

/** Bugs and restrictions of real devices. Tests use them to check that keyferry detects them. */
export interface Defects {
  /** C_WrapKey accepts keys with CKA_EXTRACTABLE=false. */
  readonly wrapsUnextractable?: boolean;
  /** Every unwrapped key is extractable, even if the template says otherwise. Seen on Luna SA 5.1. */
  readonly unwrappedExtractable?: boolean;
  /**
   * Keys created with CKA_WRAP or CKA_UNWRAP also get those of CKA_ENCRYPT, CKA_DECRYPT and CKA_SIGN that their class
   * has, even if the template says false.
   */
  readonly widensWrappingKeys?: boolean;
  /** A request for a wrap, unwrap or derive template fails with CKR_DEVICE_ERROR. Seen on p11-kit 0.24.1. */
  readonly unreadableTemplates?: boolean;
  /** A request for CKA_CHECK_VALUE fails with -1. Seen on wolfPKCS11 2.1. */
  readonly unreadableCheckValue?: boolean;
  /**
   * C_SetAttributeValue refuses to change how a key can be used, although CKA_MODIFIABLE is true. PKCS#11 allows this.
   */
  readonly fixedUsage?: boolean;
  /** C_SetAttributeValue disables uses of a key, but never on. */
  readonly oneWayUsage?: boolean;
  /** The token has CKF_WRITE_PROTECTED: its objects can be used, but nothing can be created, changed or deleted. */
  readonly writeProtected?: boolean;
  /**
   * A search for CKO_DATA fails with CKR_ATTRIBUTE_VALUE_INVALID, which pkcs11-base v2.40 §5.7 allows for
   * C_FindObjectsInit.
   */
  readonly noDataClass?: boolean;
  /** A search for CKO_DATA fails with CKR_FUNCTION_FAILED, which says nothing about the class. */
  readonly failsDataSearch?: boolean;
  /** The same for CKO_CERTIFICATE. */
  readonly failsCertificateSearch?: boolean;
}

export interface Personality {
  readonly name: string;
  readonly tokens: readonly TokenPersonality[];
  readonly mechanisms: readonly MechanismRow[];
  readonly defaults: readonly DefaultRow[];
  /** False if the device refuses to wrap private keys with CKR_KEY_NOT_WRAPPABLE, even extractable ones. */
  readonly privateKeysWrappable: boolean;
  /** The CKK_… types of keys that the device supports in addition to RSA, EC, AES, DES3 and generic secrets. */
  readonly moreKeyTypes?: readonly number[];
  /** The CKK_… types of private keys that C_WrapKey refuses with CKR_KEY_NOT_WRAPPABLE. */
  readonly unwrappableKeyTypes?: readonly number[];
  /** Absent: the curves in CURVES. */
  readonly curves?: readonly NamedCurve[];
  /**
   * True if a generated token key cannot have CKA_EXTRACTABLE, as users report of an nShield with its default settings
   * (nShield PKCS#11 guide, CKNFAST_OVERRIDE_SECURITY_ASSURANCES). The guide names no return value.
   */
  readonly generatesNoExportableKeys?: boolean;
  /** The object classes that C_CreateObject accepts. */
  readonly createClasses: readonly number[];
  /**
   * The attributes that C_SetAttributeValue may change. `standard`: as in PKCS#11. A list: only the attributes in the
   * list. If PKCS#11 allows an attribute to change in one direction only, this rule still applies.
   */
  readonly changeable: 'standard' | readonly number[];
  /** True if only one object of each class may have a certain CKA_ID. An empty CKA_ID may repeat. */
  readonly uniqueIds: boolean;
  readonly keyLimits: readonly KeyLimit[];
  /** Absent: calls for certificates are not throttled. */
  readonly certificateRates?: CertificateRates | undefined;
  /**
   * CKA_… numbers that the device does not support. Templates with them fail with CKR_ATTRIBUTE_TYPE_INVALID, and
   * reading them returns nothing.
   */
  readonly unknownAttributes: readonly number[];
  readonly refusedTemplates?: readonly RefusedTemplate[];
  /** The lengths of RSA keys that the device takes, and its return values for others. Absent: all lengths. */
  readonly rsaBits?: Readonly<Record<'min' | 'max' | 'publicRefusal' | 'privateRefusal', number>>;
  readonly lackingAttributes?: readonly LackingRow[];
  /** True if the template of a public key fails with CKR_TEMPLATE_INCONSISTENT when it enables CKA_DERIVE. */
  readonly refusesPublicDerive?: boolean;
  /** A template with a longer label fails with CKR_ATTRIBUTE_VALUE_INVALID. Absent: no limit. */
  readonly maxLabelBytes?: number;
  /** The default for all mechanisms. A row of `mechanisms` can override it. */
  readonly valueLenOnUnwrap: ValueLenOnUnwrap;
  /** The CKA_CHECK_VALUE that unwrapped keys show. */
  readonly checkValueOnUnwrap: 'computed' | 'empty';
  /** True if CKA_PRIVATE is always true, even if the template says otherwise. */
  readonly alwaysPrivate?: boolean;
  /**
   * True if the template of a secret key must enable CKA_SENSITIVE and CKA_PRIVATE, as on Luna Cloud HSM (Luna SDK
   * guide, `design/attribute_defaults.htm`). The simulator refuses others with CKR_TEMPLATE_INCONSISTENT.
   */
  readonly needsProtectedSecrets?: boolean;
  /** True if handles stay valid when a login ends. PKCS#11 ends those of private objects. */
  readonly keepsHandles?: boolean;
  /** Limits for generated RSA key pairs. Absent: any odd exponent from 3, and any length that the mechanism allows. */
  readonly rsaPairs?: { readonly leastExponent: number; readonly bitsStep: number };
  readonly refusals: Refusals;
  readonly defects?: Defects;
}

export const lackingRow = (
  { lackingAttributes = [] }: Personality,
  key: Pick<LackingRow, 'class' | 'keyType'>,
): LackingRow | undefined => lackingAttributes.find((row) => row.class === key.class && row.keyType === key.keyType);

/** The defaults of SoftHSM 2.6.1, for attributes whose default the standard leaves to the token. */
const GENERIC_DEFAULTS: readonly DefaultRow[] = [
  {
    attributes: {
      [CKA.TOKEN]: false,
      [CKA.PRIVATE]: true,
      [CKA.MODIFIABLE]: true,
      [CKA.COPYABLE]: true,
      [CKA.DESTROYABLE]: true,
      [CKA.DERIVE]: false,
      [CKA.TRUSTED]: false,
      [CKA.WRAP_WITH_TRUSTED]: false,
      [CKA.SENSITIVE]: false,
      [CKA.EXTRACTABLE]: false,
      [CKA.ENCRYPT]: true,
      [CKA.DECRYPT]: true,
      [CKA.SIGN]: true,
      [CKA.SIGN_RECOVER]: true,
      [CKA.VERIFY]: true,
      [CKA.VERIFY_RECOVER]: true,
      [CKA.WRAP]: true,
      [CKA.UNWRAP]: true,
    },
  },
  { class: CKO.PUBLIC_KEY, attributes: { [CKA.PRIVATE]: false } },
  { class: CKO.CERTIFICATE, attributes: { [CKA.PRIVATE]: false } },
];

/** The values that all tokens of simulated devices share. */
export const SIMULATED_TOKEN = {
  slot: 0n,
  manufacturer: 'keyferry simulator',
  officerPin: null,
  maxFailedLogins: 10,
  maxSessions: 0,
} as const;

export const GENERIC_PERSONALITY: Personality = {
  name: 'generic',
  tokens: [
    {
      ...SIMULATED_TOKEN,
      label: 'generic',
      serial: 'SIM0000000000001',
      model: 'generic',
      firmware: '1.0',
      userPin: '1234',
      officerPin: '12345678',
    },
  ],
  mechanisms: [...GENERIC_MECHANISMS, ...ECDSA_MECHANISMS, ...MORE_MECHANISMS],
  defaults: GENERIC_DEFAULTS,
  privateKeysWrappable: true,
  // As SoftHSM 2.6.1, which supports neither X25519 nor the post-quantum types, and does not wrap Ed25519 keys.
  moreKeyTypes: [...HMAC_KEY_TYPES, CKK.EC_EDWARDS],
  unwrappableKeyTypes: [CKK.EC_EDWARDS],
  curves: NAMED_CURVES,
  createClasses: [CKO.PUBLIC_KEY, CKO.PRIVATE_KEY, CKO.SECRET_KEY, CKO.CERTIFICATE, CKO.DATA],
  changeable: 'standard',
  uniqueIds: false,
  keyLimits: [],
  unknownAttributes: Object.values(LUNA_CKA),
  valueLenOnUnwrap: 'rejected',
  checkValueOnUnwrap: 'computed',
  refusals: {
    oaepParameter: CKR.MECHANISM_PARAM_INVALID,
    payloadSize: CKR.KEY_SIZE_RANGE,
    setAttribute: CKR.ATTRIBUTE_READ_ONLY,
    duplicateId: CKR.ATTRIBUTE_VALUE_INVALID,
    createObject: CKR.ATTRIBUTE_VALUE_INVALID,
    unwrap: CKR.WRAPPED_KEY_INVALID,
  },
};
