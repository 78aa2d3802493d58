/**
 * The driver `simulated` of the adapter luna-classic: one partition, or an HA group with `ha-members` partitions.
 * Where Luna's behaviour is not known, the simulator follows the PKCS#11 standard.
 */

import { LUNA_CLASSIC_PROFILE } from '../../adapters/luna-classic/profile.ts';
import { CKA, CKF_MECHANISM, CKK, CKM, CKO, CKR, LUNA_CKM } from '../../adapters/pkcs11/module/constants.ts';
import type { DeviceSettings, Driver } from '../../device/adapter.ts';
import { optional } from '../../primitives/schema/shape.ts';
import { USES } from '../pkcs11/attributes.ts';
import { openSimulated, type PersonalityOptions, SIMULATED_SETTINGS, type SimulatedDevice } from '../pkcs11/driver.ts';
import {
  ECDSA_MECHANISMS,
  type MechanismRow,
  mechanismsWithout,
  refusing,
  vendorAesWrap,
} from '../pkcs11/mechanism-table.ts';
import {
  GENERIC_PERSONALITY,
  type Personality,
  SIMULATED_TOKEN,
  type TokenPersonality,
} from '../pkcs11/personality.ts';
import { PKCS11_TWIN } from '../pkcs11/twin.ts';

export function lunaClassicSimulator(values: DeviceSettings['values']): SimulatedDevice {
  const setting = values['ha-members'];
  const members = typeof setting === 'number' ? setting : 1;
  const isKeyExport = values['key-export'] === true;
  return {
    profile: {
      ...LUNA_CLASSIC_PROFILE,
      // Simulated members have the same keys when a call returns, so one read is enough.
      settle: { reads: 1, intervalMs: 0 },
      // A new CloudHSM cluster stores no certificates, so they would block the usual move of sample pairs.
      hasBareSamples: values['certificate-storage'] !== true,
    },
    personality: (options) =>
      lunaClassicPersonality({
        ...options,
        members,
        isKeyExport,
        isFips: values.fips === true,
        storesCertificates: values['certificate-storage'] !== false,
      }),
  };
}

export const simulatedLuna: Driver = {
  settings: {
    ...SIMULATED_SETTINGS,
    fields: {
      ...SIMULATED_SETTINGS.fields,
      'ha-members': optional({
        kind: 'integer',
        minimum: 2,
        maximum: 16,
        description: 'the number of partitions in the HA group',
      }),
      fips: optional({
        kind: 'boolean',
        description: 'true: triple-DES keys only decrypt, as in FIPS mode from firmware 7.8.4',
      }),
      'certificate-storage': optional({
        kind: 'boolean',
        description: 'false: the partition refuses certificates. true: "simulator fill" gives every pair a certificate',
      }),
      'key-export': optional({
        kind: 'boolean',
        description: 'true: the partition is in Key Export Mode, so private keys can be wrapped',
      }),
    },
  },
  open: (settings, context) => openSimulated(settings, context, lunaClassicSimulator(settings.values)),
  twin: PKCS11_TWIN,
};

/** The vendor has its own numbers for AES key wrap. Whether firmware 6 has CKM_AES_GCM is not known. */
const STANDARD_MECHANISMS = mechanismsWithout(
  CKM.AES_GCM,
  CKM.AES_KEY_WRAP,
  CKM.AES_KEY_WRAP_PAD,
  CKM.AES_KEY_WRAP_KWP,
  CKM.RSA_AES_KEY_WRAP,
);

const withoutHashes = ({ oaep: _, ...row }: MechanismRow): MechanismRow => row;

const MECHANISMS: readonly MechanismRow[] = [
  // Without a list of hashes, the simulator allows only SHA-1 with MGF1-SHA-1.
  ...STANDARD_MECHANISMS.map((row) => (row.type === CKM.RSA_PKCS_OAEP ? withoutHashes(row) : row)),
  ...ECDSA_MECHANISMS,
  { ...vendorAesWrap(LUNA_CKM.AES_KW, 'aes-kw'), valueLenOnUnwrap: 'required' },
  vendorAesWrap(LUNA_CKM.AES_KWP, 'aes-kwp'),
];

/**
 * In FIPS mode, a Luna generates no triple-DES keys, and encrypts neither with them nor with PKCS#1 v1.5
 * (ThalesGroup/luna-samples, C_Samples). No source says whether the list of mechanisms shows that.
 */
const FIPS_MECHANISMS: readonly MechanismRow[] = MECHANISMS.map((row) => {
  const isLimited = ['des3-key-gen', 'des3-ecb', 'des3-cbc', 'rsa-pkcs'].includes(row.operation);
  const { GENERATE, ENCRYPT, WRAP } = CKF_MECHANISM;
  return isLimited ? refusing(row, GENERATE | ENCRYPT | WRAP, CKR.MECHANISM_INVALID) : row;
});

export const LUNA_CLASSIC_PIN = 'classic-partition-pin';
/** PKCS#11 has no field that marks the slot of an HA group. The simulator marks it with this model name. */
export const LUNA_HA_MODEL = 'Luna HA group (simulated)';
const DEFAULT_LABEL = 'classic-partition';

interface LunaOptions extends PersonalityOptions {
  /** 2 or more: an HA group of that many partitions. The group is in the last slot. */
  readonly members: number;
  /** True for partition policy 1, "private key wrapping". */
  readonly isKeyExport?: boolean;
  readonly isFips?: boolean;
  readonly storesCertificates?: boolean;
}

export function lunaClassicPersonality(options: LunaOptions): Personality {
  const label = options.label ?? DEFAULT_LABEL;
  const partition = (slot: number, name: string, serial: string): TokenPersonality => ({
    ...SIMULATED_TOKEN,
    slot: BigInt(slot),
    label: name,
    serial,
    model: 'Luna K6 (simulated)',
    firmware: '6.2',
    userPin: options.pin ?? LUNA_CLASSIC_PIN,
  });
  return {
    ...GENERIC_PERSONALITY,
    name: 'luna-classic',
    tokens:
      options.members < 2
        ? [partition(0, label, options.serial)]
        : haGroup(options.members, label, options.serial, partition),
    mechanisms: options.isFips === true ? FIPS_MECHANISMS : MECHANISMS,
    defaults: [
      ...GENERIC_PERSONALITY.defaults,
      // Luna 7 SDK guide, `design/attribute_defaults.htm`: a new key is sensitive, and has no uses.
      { attributes: { ...Object.fromEntries(USES.map((type) => [type, false])), [CKA.SENSITIVE]: true } },
    ],
    privateKeysWrappable: options.isKeyExport === true,
    // `cmu list` shows handles for later calls, and each call of cmu logs in again.
    keepsHandles: true,
    unknownAttributes: [],
    // A Luna takes no secret or private key in plaintext (https://github.com/ThalesGroup/pycryptoki/issues/23).
    createClasses: options.storesCertificates === false ? [CKO.PUBLIC_KEY] : [CKO.PUBLIC_KEY, CKO.CERTIFICATE],
    refusedTemplates: [
      // https://github.com/PeculiarVentures/node-webcrypto-p11/issues/63
      { classes: [CKO.SECRET_KEY], way: 'generate', switchesOff: CKA.SENSITIVE, refusal: CKR.ATTRIBUTE_VALUE_INVALID },
      // https://github.com/opencryptoki/opencryptoki/issues/897 has this for DES, and the value for a missing length.
      { keyType: CKK.DES3, way: 'unwrap', has: CKA.VALUE_LEN, refusal: CKR.ATTRIBUTE_TYPE_INVALID },
    ],
    refusals: {
      ...GENERIC_PERSONALITY.refusals,
      createObject: CKR.TEMPLATE_INCONSISTENT,
      missingLength: CKR.ATTRIBUTE_TYPE_INVALID,
    },
    defects: options.defects,
  };
}

function haGroup(
  members: number,
  label: string,
  serial: string,
  partition: (slot: number, name: string, serial: string) => TokenPersonality,
): TokenPersonality[] {
  const partitions = Array.from({ length: members }, (_, index) =>
    partition(index, `${label}-${index + 1}`, `${serial}-${index + 1}`),
  );
  const group = partition(members, label, serial);
  return [...partitions, { ...group, model: LUNA_HA_MODEL, members: partitions.map((each) => each.serial) }];
}
