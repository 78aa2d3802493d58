/** The table of the features of a migration, and the combinations that cannot exist. */
import { holdsCertificates } from '../stores.ts';
import { coveringArray, type RowOf } from './covering-array.ts';

const NO_OR_YES = [false, true] as const;

/**
 * AWS KMS is an old device only in the third law, because it must get its keys first. A key file is missing because no
 * simulated device can take the place of a real file, so its migration cannot end.
 */
export const FEATURES = {
  source: ['pkcs11', 'cloudhsm', 'yubihsm', 'vault'],
  target: ['pkcs11', 'cloudhsm', 'yubihsm', 'vault', 'kms'],
  kinds: ['exportable', 'non-exportable', 'mixed', 'secret'],
  /** Old keys that cannot be disabled: some keys of a token, or all keys of a YubiHSM whose audit log is on. */
  working: ['none', 'unmodifiable', 'logged'],
  copies: ['usual', 'exportable', 'expiring'],
  /** The old pairs have no certificate, one that the target stores, one that goes into the folder, or two each. */
  certificates: ['none', 'stored', 'folder', 'two'],
  list: NO_OR_YES,
  waves: NO_OR_YES,
  newNames: NO_OR_YES,
  leave: NO_OR_YES,
  data: NO_OR_YES,
  deks: NO_OR_YES,
  escrow: NO_OR_YES,
  /** True: statements and `without-switch-off` are there from the beginning. False: they come when a screen asks. */
  statements: NO_OR_YES,
  approval: NO_OR_YES,
  plan: ['none', 'saved', 'signed'],
  library: NO_OR_YES,
  kill: NO_OR_YES,
} as const;

export type Row = RowOf<typeof FEATURES>;

/** Maps the fields of migration.yaml to the features that vary them. */
export const FEATURE_OF_FIELD: Readonly<Record<string, keyof Row>> = {
  from: 'source',
  to: 'target',
  escrow: 'escrow',
  keys: 'list',
  data: 'data',
  deks: 'deks',
  leave: 'leave',
  decisions: 'statements',
  trust: 'statements',
  'without-switch-off': 'working',
  inputs: 'copies',
  certificates: 'certificates',
  approval: 'approval',
};

/** Maps the other fields to the reason why they are no feature. */
export const EXCUSED_FIELDS: Readonly<Record<string, string>> = {
  keyferry: 'It has only one value.',
  migration: 'It is only a name. The third law has two names in one state directory.',
  sheet: 'It only says where the list is. A workbook gives the same rows as a CSV file.',
  requests: 'It only moves a folder that every migration with a replaced pair uses.',
  playbooks: 'A playbook of the operator can do anything, so no law says how its migration ends.',
};

/** Each function is true for a combination that cannot exist. A feature that has no value yet excludes nothing. */
const CONSTRAINTS: Readonly<Record<string, (row: Partial<Row>) => boolean>> = {
  'Waves and new names are columns of the list.': ({ list, waves, newNames }) =>
    list === false && (waves === true || newNames === true),
  'A plan file is signed if, and only if, the migration has a quorum.': ({ plan, approval }) =>
    (plan === 'signed' && approval === false) || (plan === 'saved' && approval === true),
  'Only imported keys in AWS KMS expire.': ({ copies, target = 'kms', kinds }) =>
    copies === 'expiring' && (target !== 'kms' || kinds === 'non-exportable'),
  'AWS KMS exports no key.': ({ copies, target }) => copies === 'exportable' && target === 'kms',
  'No route takes an AES key from a YubiHSM or Vault to AWS KMS.': ({ source, target, kinds }) =>
    (source === 'yubihsm' || source === 'vault') && target === 'kms' && (kinds === 'exportable' || kinds === 'secret'),
  'Only the plain token gets keys that are not modifiable.': ({ working, source = 'pkcs11' }) =>
    working === 'unmodifiable' && source !== 'pkcs11',
  'keyferry reads only the audit log of a YubiHSM.': ({ working, source = 'yubihsm' }) =>
    working === 'logged' && source !== 'yubihsm',
  'Secret keys have no certificates, and the cluster stores none.': ({ certificates = 'none', kinds, source }) =>
    certificates !== 'none' && (kinds === 'secret' || source === 'cloudhsm'),
  'A certificate goes into the folder if, and only if, the target cannot store it.': ({ certificates, target }) =>
    target !== undefined && certificates === (holdsCertificates(target) ? 'folder' : 'stored'),
  'keyferry stores a second certificate for a key only on the plain token.': ({ certificates, source = 'pkcs11' }) =>
    certificates === 'two' && source !== 'pkcs11',
  'Vault has none of the ciphers of whole files.': ({ source, data }) => source === 'vault' && data === true,
};

export const isPossible = (row: Partial<Row>): boolean => !Object.values(CONSTRAINTS).some((excludes) => excludes(row));

export const SEED = Number(process.env.KEYFERRY_LAWS_SEED ?? 1);
export const ROWS: readonly Row[] = coveringArray(FEATURES, isPossible, SEED);

/** The laws vary their choices with this number. */
export const turnOf = (row: Row): number => ROWS.indexOf(row) + SEED;

/** Returns a text such as "row 3 (source vault, target kms, kinds mixed, list, kill)". */
export function nameOf(row: Row): string {
  const features = Object.entries(row)
    .filter(([, value]) => value !== false && value !== 'none' && value !== 'usual')
    .map(([name, value]) => (value === true ? name : `${name} ${value}`));
  return `row ${ROWS.indexOf(row)} (${features.join(', ')})`;
}
