/**
 * Code that the simulated tools for a cluster share: opening the cluster (a device from the devices file, or a
 * temporary one in memory), and the tables and names with which the tools show users, certificates and key attributes.
 */
import { CKA } from '../../adapters/pkcs11/module/constants.ts';
import { decodeTemplate } from '../../adapters/pkcs11/module/nested-template.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { HSM_TYPES } from '../cluster/cloudhsm-personality.ts';
import type { HsmCertificates, HsmUser, SimulatedCluster } from '../cluster/cluster.ts';
import { clusterOptions, isCluster } from '../cluster/cluster-settings.ts';
import { HsmRefusal } from '../cluster/hsm-refusal.ts';
import { openCluster } from '../cluster/open-cluster.ts';
import type { ConsoleDevice, ConsoleGround } from './console.ts';

/** The header of the user table that listUsers of both tools prints. The columns are as wide as the vendor's. */
const HEADER = `    ${'User Id'.padEnd(20)}${'User Type'.padEnd(16)}${'User Name'.padEnd(35)}MofnPubKey    LoginFailureCnt         2FA`;

export const CMU_USER_HEADER = HEADER;
export const KMU_USER_HEADER = `    ${'Index'.padEnd(12)}${'User ID'.padEnd(16)}${'User Type'.padEnd(16)}${'User Name'.padEnd(35)}MofnPubKey    LoginFailureCnt         2FA`;

function afterId(user: HsmUser): string {
  return [
    user.type.padEnd(16),
    user.name.padEnd(30),
    (user.hasQuorumKey ? 'YES' : 'NO').padStart(13),
    String(user.loginFailures).padStart(16),
    (user.hasSecondFactor ? 'YES' : 'NO').padStart(17),
  ].join('');
}

export const cmuUserRow = (user: HsmUser): string => `${String(user.id).padStart(10)}${' '.repeat(14)}${afterId(user)}`;

export const kmuUserRow = (user: HsmUser, index: number): string =>
  `${String(index).padStart(10)}${String(user.id).padStart(14)}${' '.repeat(8)}${afterId(user)}`;

/**
 * The certificates of an HSM, by their numbers in getCert of both tools (user guide, getCert). They come from the
 * simulator's own root and prove nothing about real hardware.
 */
export interface CertificateKind {
  readonly name: string;
  /** Null if the simulated cluster has no such certificate. */
  pem(certificates: HsmCertificates): string | null;
}

export const CERTIFICATE_KINDS: Readonly<Record<string, CertificateKind>> = {
  '1': { name: 'manufacturer root certificate', pem: ({ root }) => root },
  '2': { name: 'manufacturer hardware certificate', pem: ({ chain }) => chain[1] ?? null },
  '4': { name: 'customer root certificate', pem: () => null },
  '8': { name: 'cluster certificate, signed by the customer root', pem: () => null },
  '16': { name: 'cluster certificate, chained to the manufacturer root', pem: ({ chain }) => chain[0] ?? null },
};

/**
 * A key attribute with its number in key_mgmt_util and cloudhsm_mgmt_util (AWS CloudHSM user guide, key attribute
 * table). Except for KCV and ALL, the numbers are those of PKCS#11.
 */
export interface ObjectAttribute {
  readonly name: string;
  readonly number: number;
  /** The PKCS#11 number. */
  readonly cka: number;
  readonly kind: 'boolean' | 'number' | 'text' | 'bytes' | 'template';
  /** False if key_mgmt_util's listAttributes leaves the attribute out. */
  readonly isInShortList: boolean;
  /** True if setAttribute of cloudhsm_mgmt_util can change it. */
  readonly isChangeable: boolean;
}

type Mark = 'full-list-only' | 'changeable';

function row(name: string, cka: number, kind: ObjectAttribute['kind'], ...marks: readonly Mark[]): ObjectAttribute {
  return {
    name: `OBJ_ATTR_${name}`,
    number: cka,
    cka,
    kind,
    isInShortList: !marks.includes('full-list-only'),
    isChangeable: marks.includes('changeable'),
  };
}

export const KCV = 371;
/**
 * getAttribute accepts this number in place of an attribute number, and then shows all attributes. It cannot be used to
 * change attributes.
 */
export const ALL_ATTRIBUTES = 512;

/** In the order in which listAttributes prints them. */
export const OBJECT_ATTRIBUTES: readonly ObjectAttribute[] = [
  row('CLASS', CKA.CLASS, 'number'),
  row('TOKEN', CKA.TOKEN, 'boolean'),
  row('PRIVATE', CKA.PRIVATE, 'boolean'),
  row('LABEL', CKA.LABEL, 'text', 'changeable'),
  row('TRUSTED', CKA.TRUSTED, 'boolean', 'full-list-only', 'changeable'),
  row('KEY_TYPE', CKA.KEY_TYPE, 'number'),
  row('ID', CKA.ID, 'text'),
  row('SENSITIVE', CKA.SENSITIVE, 'boolean'),
  row('ENCRYPT', CKA.ENCRYPT, 'boolean', 'changeable'),
  row('DECRYPT', CKA.DECRYPT, 'boolean', 'changeable'),
  row('WRAP', CKA.WRAP, 'boolean', 'changeable'),
  row('UNWRAP', CKA.UNWRAP, 'boolean', 'changeable'),
  row('SIGN', CKA.SIGN, 'boolean', 'changeable'),
  row('VERIFY', CKA.VERIFY, 'boolean', 'changeable'),
  row('DERIVE', CKA.DERIVE, 'boolean', 'full-list-only', 'changeable'),
  row('LOCAL', CKA.LOCAL, 'boolean'),
  row('MODULUS', CKA.MODULUS, 'bytes'),
  row('MODULUS_BITS', CKA.MODULUS_BITS, 'number'),
  row('PUBLIC_EXPONENT', CKA.PUBLIC_EXPONENT, 'bytes'),
  row('VALUE_LEN', CKA.VALUE_LEN, 'number'),
  row('EXTRACTABLE', CKA.EXTRACTABLE, 'boolean'),
  row('NEVER_EXTRACTABLE', CKA.NEVER_EXTRACTABLE, 'boolean', 'full-list-only'),
  row('ALWAYS_SENSITIVE', CKA.ALWAYS_SENSITIVE, 'boolean', 'full-list-only'),
  row('DESTROYABLE', CKA.DESTROYABLE, 'boolean', 'full-list-only', 'changeable'),
  { ...row('KCV', CKA.CHECK_VALUE, 'bytes'), number: KCV },
  row('WRAP_WITH_TRUSTED', CKA.WRAP_WITH_TRUSTED, 'boolean', 'full-list-only', 'changeable'),
  row('WRAP_TEMPLATE', CKA.WRAP_TEMPLATE, 'template', 'full-list-only', 'changeable'),
  row('UNWRAP_TEMPLATE', CKA.UNWRAP_TEMPLATE, 'template', 'full-list-only', 'changeable'),
];

export const attributeOf = (number: number): ObjectAttribute | undefined =>
  OBJECT_ATTRIBUTES.find((attribute) => attribute.number === number);

/** The output of listAttributes in both tools. */
export function attributeList(isShort: boolean): string[] {
  const rows = OBJECT_ATTRIBUTES.filter(({ isInShortList }) => isInShortList || !isShort);
  return [
    'Description',
    '===========',
    ...rows.map(({ name, number }) => `      ${name.padEnd(31)} = ${number}`),
    `      ${'OBJ_ATTR_ALL'.padEnd(31)} = ${ALL_ATTRIBUTES}`,
  ];
}

const hex = (value: number, digits: number): string => `0x${value.toString(16).padStart(digits, '0')}`;

function numberOf(bytes: Uint8Array): number {
  let value = 0;
  for (let at = bytes.length - 1; at >= 0; at -= 1) value = value * 256 + (bytes[at] ?? 0);
  return value;
}

/**
 * Formats a raw PKCS#11 value as the tools show it. Templates have keyferry's own form, such as `354=0,260=1`. `digits`
 * is the number of hex digits for booleans, classes and key types.
 */
export function attributeText(attribute: ObjectAttribute, bytes: Uint8Array, digits = 8): string {
  switch (attribute.kind) {
    case 'boolean':
      return hex(numberOf(bytes), digits);
    case 'number':
      return hex(numberOf(bytes), attribute.cka === CKA.CLASS || attribute.cka === CKA.KEY_TYPE ? digits : 8);
    case 'text':
      return Buffer.from(bytes).toString('utf8');
    case 'template':
      return (decodeTemplate(bytes) ?? []).map(({ type, value }) => `${type}=${numberOf(value)}`).join(',');
    case 'bytes':
      return `0x${Buffer.from(bytes).toString('hex')}`;
  }
}

export const CLUSTER_GROUND: ConsoleGround = {
  one: 'a simulated cluster',
  several: 'simulated clusters',
  hint: 'Give a device of adapter cloudhsm and driver simulated nodes: 2 in the devices file.',
  fits: ({ adapter, driver, values }) => adapter === 'cloudhsm' && driver === 'simulated' && isCluster(values),
};

/**
 * Opens the simulated cluster of a device. Null: opens a temporary cluster of two HSMs in memory. Rejects with
 * KeyferryError, for example `simulator-state`.
 */
export async function openClusterOf(device: ConsoleDevice | null): Promise<SimulatedCluster> {
  const values = device?.settings.values ?? { nodes: 2 };
  const hsmType = HSM_TYPES.find((type) => type === values['hsm-type']) ?? 'hsm2m.medium';
  try {
    return await openCluster(clusterOptions(values, { hsmType, pin: device?.pin?.reveal() }));
  } catch (cause) {
    if (!(cause instanceof HsmRefusal)) throw cause;
    throw new KeyferryError('devices-invalid', `The simulated cluster cannot be opened: ${cause.message}.`, { cause });
  }
}
