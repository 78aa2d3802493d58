/**
 * Translates KMS keys into keyferry's key records: classes, types, attributes and locators. Only specs that KMS
 * documents for import are listed. ML-DSA cannot be imported, and keyferry does not know SM2 keys yet.
 * https://docs.aws.amazon.com/kms/latest/developerguide/symm-asymm-choose-key-spec.html
 */
import type { KeyMetadata, KeySpec, KeyUsageType } from '@aws-sdk/client-kms';
import { KMS_USAGES } from '../../device/services/kms-usage.ts';
import {
  type Curve,
  type KeyAttributes,
  type KeyClass,
  type KeyRecord,
  type KeyType,
  type Locator,
  labelHex,
  labelText,
  NAMED_CURVES,
  type NamedCurve,
} from '../../primitives/keys/key-record.ts';
import { isInChina } from './identity.ts';
import { LABEL_TAG, type Tags } from './key-tags.ts';

export const KEY_SPECS = [
  'SYMMETRIC_DEFAULT',
  'HMAC_224',
  'HMAC_256',
  'HMAC_384',
  'HMAC_512',
  'RSA_2048',
  'RSA_3072',
  'RSA_4096',
  'ECC_NIST_P256',
  'ECC_NIST_P384',
  'ECC_NIST_P521',
  'ECC_SECG_P256K1',
  'ECC_NIST_EDWARDS25519',
] as const satisfies readonly KeySpec[];
export type ImportableSpec = (typeof KEY_SPECS)[number];

export const KEY_USAGES = KMS_USAGES satisfies readonly KeyUsageType[];
export type KeyUsage = (typeof KEY_USAGES)[number];

export interface SpecModel {
  readonly class: KeyClass;
  readonly type: KeyType;
  readonly bits: number;
  readonly usages: readonly KeyUsage[];
  /** The length of raw material that KMS accepts. null: the material is PKCS#8. */
  readonly materialBytes: { readonly least: number; readonly most: number } | null;
}

/** The material is at least as long as the output of the hash, and has at most 1024 bits. */
const hmac = (bits: number): SpecModel => ({
  class: 'secret',
  type: 'generic-secret',
  bits,
  usages: ['GENERATE_VERIFY_MAC'],
  materialBytes: { least: bits / 8, most: 128 },
});
const rsa = (bits: number): SpecModel => ({
  class: 'private',
  type: 'rsa',
  bits,
  usages: ['ENCRYPT_DECRYPT', 'SIGN_VERIFY'],
  materialBytes: null,
});
const ec = (bits: number): SpecModel => ({
  class: 'private',
  type: 'ec',
  bits,
  usages: ['SIGN_VERIFY', 'KEY_AGREEMENT'],
  materialBytes: null,
});

/**
 * https://docs.aws.amazon.com/kms/latest/developerguide/importing-keys-conceptual.html#importing-keys-material-requirements
 */
const SPEC_MODELS: Readonly<Record<ImportableSpec, SpecModel>> = {
  SYMMETRIC_DEFAULT: {
    class: 'secret',
    type: 'aes',
    bits: 256,
    usages: ['ENCRYPT_DECRYPT'],
    materialBytes: { least: 32, most: 32 },
  },
  HMAC_224: hmac(224),
  HMAC_256: hmac(256),
  HMAC_384: hmac(384),
  HMAC_512: hmac(512),
  RSA_2048: rsa(2048),
  RSA_3072: rsa(3072),
  RSA_4096: rsa(4096),
  ECC_NIST_P256: ec(256),
  ECC_NIST_P384: ec(384),
  ECC_NIST_P521: ec(521),
  // KEY_AGREEMENT is missing, because DeriveSharedSecret supports only the NIST curves.
  ECC_SECG_P256K1: { ...ec(256), usages: ['SIGN_VERIFY'] },
  ECC_NIST_EDWARDS25519: { ...ec(256), type: 'other', usages: ['SIGN_VERIFY'] },
};

/** In the China Regions, a symmetric key is an SM4 key of 128 bits. All other specs are the same everywhere. */
export function specModel(spec: ImportableSpec, region: string): SpecModel {
  const model = SPEC_MODELS[spec];
  if (spec !== 'SYMMETRIC_DEFAULT' || !isInChina(region)) return model;
  return { ...model, bits: 128, materialBytes: { least: 16, most: 16 } };
}

export const usagesOf = (spec: ImportableSpec): readonly KeyUsage[] => SPEC_MODELS[spec].usages;

/** AWS KMS has no keys on other curves. */
export const SPEC_BY_CURVE: Readonly<Partial<Record<NamedCurve, ImportableSpec>> & Record<Curve, ImportableSpec>> = {
  'P-256': 'ECC_NIST_P256',
  'P-384': 'ECC_NIST_P384',
  'P-521': 'ECC_NIST_P521',
  secp256k1: 'ECC_SECG_P256K1',
  Ed25519: 'ECC_NIST_EDWARDS25519',
};

export const importableSpec = (spec: string | undefined): ImportableSpec | undefined =>
  KEY_SPECS.find((name) => name === spec);

const OTHER: Pick<SpecModel, 'class' | 'type' | 'bits'> = { class: 'private', type: 'other', bits: 0 };

export const modelOf = ({ KeySpec: spec, Arn: arn = '' }: KeyMetadata): Pick<SpecModel, 'class' | 'type' | 'bits'> => {
  const importable = importableSpec(spec);
  return importable === undefined ? OTHER : specModel(importable, arn.split(':')[3] ?? '');
};

export function attributesOf(metadata: KeyMetadata): KeyAttributes {
  const isSecret = modelOf(metadata).class === 'secret';
  const isLocal = metadata.Origin === 'AWS_KMS';
  const { KeyUsage: usage } = metadata;
  const isSigning = usage === 'SIGN_VERIFY' || usage === 'GENERATE_VERIFY_MAC';
  return {
    token: true,
    private: true,
    sensitive: true,
    extractable: false,
    alwaysSensitive: isLocal,
    neverExtractable: isLocal,
    local: isLocal,
    encrypt: isSecret && usage === 'ENCRYPT_DECRYPT',
    decrypt: usage === 'ENCRYPT_DECRYPT',
    sign: isSigning,
    verify: isSecret && isSigning,
    wrap: false,
    unwrap: false,
    derive: usage === 'KEY_AGREEMENT',
  };
}

/**
 * Some services return the key spec only as `CustomerMasterKeySpec`, its name before 2021. This function copies it to
 * `KeySpec`.
 */
export const withSpec = (metadata: KeyMetadata): KeyMetadata => {
  const { KeySpec: spec, CustomerMasterKeySpec: older } = metadata;
  return spec === undefined && older !== undefined ? { ...metadata, KeySpec: older } : metadata;
};

/**
 * True for a multi-Region key that was replicated from a primary key. It knows the ids of its materials before it has
 * any material.
 */
export const isReplica = ({ MultiRegionConfiguration: relations }: KeyMetadata): boolean =>
  relations?.MultiRegionKeyType === 'REPLICA';

/** A key without material is in the state PendingImport. */
export const hasMaterial = ({ KeyState: state }: KeyMetadata): boolean => state === 'Enabled' || state === 'Disabled';

/** True if the key's deletion is scheduled. A multi-Region primary key also waits until its replicas are deleted. */
export const isPendingDeletion = ({ KeyState: state }: KeyMetadata): boolean =>
  state === 'PendingDeletion' || state === 'PendingReplicaDeletion';

/** Returns the label in hex. For keys that keyferry did not create, this is the description. */
export const labelOf = (metadata: KeyMetadata, tags: Tags): string =>
  labelHex(tags[LABEL_TAG] ?? metadata.Description ?? '');

export function locatorOf(serial: string, metadata: KeyMetadata, label: string): Locator {
  const model = modelOf(metadata);
  return {
    serial,
    class: model.class,
    type: model.type,
    id: metadata.KeyId ?? '',
    label,
    fingerprint: null,
  };
}

const whyNotExportable = ({ KeyState: state, DeletionDate: on }: KeyMetadata): string => {
  const never = 'keys in AWS KMS are non-exportable';
  switch (state) {
    case 'PendingDeletion':
    case 'PendingReplicaDeletion':
      return `pending deletion${on === undefined ? '' : ` on ${on.toISOString().slice(0, 10)}`}; ${never}`;
    case 'PendingImport':
      return `pending import of its material; ${never}`;
    case 'Disabled':
      return `disabled; ${never}`;
    default:
      return never;
  }
};

/** For types that PKCS#11 names otherwise or not at all: `ML_DSA_65` becomes `ml-dsa-65`. */
const algorithmOf = (spec = 'unknown'): string =>
  spec === 'ECC_NIST_EDWARDS25519' ? 'ed25519' : spec.toLowerCase().replaceAll('_', '-');

export function recordOf(serial: string, metadata: KeyMetadata, tags: Tags): KeyRecord {
  const locator = locatorOf(serial, metadata, labelOf(metadata, tags));
  const text = labelText(locator.label);
  const curve = NAMED_CURVES.find((name) => SPEC_BY_CURVE[name] === (metadata.KeySpec ?? ''));
  return {
    locator,
    handle: locator.id,
    label: text ?? locator.label,
    labelIsHex: text === undefined,
    id: locator.id,
    class: locator.class,
    type: locator.type,
    bits: modelOf(metadata).bits,
    ...(locator.type === 'other' ? { algorithm: algorithmOf(metadata.KeySpec) } : {}),
    ...(locator.type === 'generic-secret' ? { hmacHash: `sha${modelOf(metadata).bits}` } : {}),
    curve,
    kcv: null,
    attributes: attributesOf(metadata),
    ...(metadata.KeyState === 'Enabled' ? {} : { unusableState: metadata.KeyState ?? 'unknown' }),
    ...(metadata.ValidTo === undefined || metadata.ExpirationModel === 'KEY_MATERIAL_DOES_NOT_EXPIRE'
      ? {}
      : { expiresAt: metadata.ValidTo.toISOString() }),
    exportable: false,
    reason: whyNotExportable(metadata),
  };
}
