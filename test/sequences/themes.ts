/** The jobs in which the search disturbs an operator: the keys of the old device, and the steps that finish the job. */
import type { StoreKind } from './stores.ts';

export interface KeySpec {
  readonly id: string;
  readonly type: 'aes' | 'generic-secret' | 'ec' | 'rsa';
  readonly isExportable: boolean;
  /** True if applications also wrap and unwrap their data keys with it. */
  readonly isKek?: true;
}

/** The shipped playbooks select labels that begin with this text. */
export const PREFIX = 'payments-';

export const KEYS = {
  aes: { id: '01', type: 'aes', isExportable: true },
  hmac: { id: '02', type: 'generic-secret', isExportable: true },
  ec: { id: '03', type: 'ec', isExportable: true },
  'fixed-aes': { id: '04', type: 'aes', isExportable: false },
  'fixed-hmac': { id: '05', type: 'generic-secret', isExportable: false },
  'fixed-ec': { id: '06', type: 'ec', isExportable: false },
  kek: { id: '07', type: 'aes', isExportable: true, isKek: true },
  // This pair has no certificate, so verifiers have stored its public key.
  'bare-ec': { id: '08', type: 'ec', isExportable: false },
  rsa: { id: '0a', type: 'rsa', isExportable: true },
  unused: { id: '09', type: 'aes', isExportable: true },
} as const satisfies Readonly<Record<string, KeySpec>>;

export type KeyName = keyof typeof KEYS;

/** A data object or a secret in a key file, and the certificate of another company. */
export type ObjectName = 'secret' | 'partner';
export type Name = KeyName | ObjectName;

export const labelOf = (name: Name): string => PREFIX + name;

/** Returns the name of the old object for which this label stands. A new name is the old one with a year. */
export const originOf = (label: string): Name => label.slice(PREFIX.length).replace(/-\d{4}$/, '') as Name;

/** Returns the playbook that gives the key a successor, or null if the key can be copied. */
export function replacementOf(label: string): string | null {
  const spec: KeySpec | undefined = KEYS[originOf(label) as KeyName];
  return spec?.isExportable !== false ? null : spec.type === 'ec' ? 'replace-signing-keys' : 'replace-keys';
}

/** A job with `migrate`, `check` and `retire`. */
interface Migration {
  readonly from: StoreKind;
  readonly to: StoreKind;
  /** The steps of papers.ts that write the lists before the job begins. */
  readonly edits: readonly string[];
  /** True if the devices file has the spare HSM, although the target is not AWS KMS. */
  readonly hasSpare?: boolean;
  /** The keys of an old PKCS#11 token that are not modifiable. The secret keys among them have no id. */
  readonly unmodifiable?: readonly KeyName[];
  /** True for an old YubiHSM whose audit log is on, and whose application has a login of its own. */
  readonly hasAuditLog?: boolean;
  /** Applies to the keys `ec` and `fixed-ec`. Absent: only `fixed-ec` has a certificate. */
  readonly certificatesPerPair?: number;
  /** True for a new CloudHSM in FIPS mode, which lacks the padding of PKCS#1 v1.5. */
  readonly isFips?: boolean;
  /** Only for a second migration, whose old device is the new device of the first. */
  readonly onward?: Onward;
}

interface Onward {
  /** The folder of the first migration, relative to that of the second. It has the devices and the listed files. */
  readonly site: '.' | '..';
  /** The labels that the keys can have after the first migration. */
  readonly labels: readonly string[];
}

export interface Theme {
  readonly keys: readonly KeyName[];
  readonly objects?: readonly ObjectName[];
  /** The key with which the application encrypts its files. Absent: there are no files. */
  readonly dataKey?: KeyName;
  /** The keys that accidents hit. A key that is named twice is chosen twice as often. */
  readonly victims: readonly KeyName[];
  /** The steps of an operator who makes no mistake. */
  readonly recipe: readonly string[];
  /** True if the target is at another site, which has its own state directory. Only the folder travels. */
  readonly hasTwoSites?: true;
  /** Absent: the operator runs playbooks on two HSMs, and has no migration.yaml. */
  readonly migration?: Migration;
}

const EXPORTABLE: readonly KeyName[] = ['aes', 'hmac', 'ec'];
const EVERY_KIND: readonly KeyName[] = [...EXPORTABLE, 'fixed-aes', 'fixed-hmac', 'fixed-ec'];
const SWITCH_OFF = ['run retire-keys-1-stop-encrypting', 'run retire-keys-2-stop-decrypting', 'wait'];
const DESTROY = 'run retire-keys-3-destroy';
const DATA = ['run reencrypt-data', 'run commit-data'];
const SIGNING = ['run replace-signing-keys', 'run store-certificates'];

export const MIGRATE_ALL = 'migrate --allow-plaintext --cut-over';
const RETIREMENT = ['retire 1', 'retire 2', 'wait', 'sign 3', 'retire 3'];
const BOTH_FILES = ['edit manifest add invoice', 'edit manifest add order'];
export const WITHOUT_SWITCH_OFF = ['edit without-switch-off add', 'edit unused add'];
const CONSENT = 'edit consent add wrap,unwrap';

const backup = (opening: string): Theme => ({
  keys: EXPORTABLE,
  victims: [...EXPORTABLE, 'hmac'],
  recipe: [opening, 'run hsm-backup', 'run hsm-backup-trial', 'run hsm-restore', ...SWITCH_OFF, DESTROY],
});

const TABLE = {
  move: { keys: EXPORTABLE, victims: EXPORTABLE, recipe: ['run hsm-to-hsm', ...SWITCH_OFF, DESTROY] },
  data: {
    keys: ['fixed-aes', 'fixed-hmac'],
    dataKey: 'fixed-aes',
    victims: ['fixed-aes', 'fixed-aes', 'fixed-hmac'],
    recipe: ['run replace-keys', ...DATA, ...SWITCH_OFF, DESTROY],
  },
  signing: { keys: ['fixed-ec'], victims: ['fixed-ec'], recipe: [...SIGNING, ...SWITCH_OFF, DESTROY] },
  handover: {
    keys: EXPORTABLE,
    victims: [...EXPORTABLE, 'hmac'],
    hasTwoSites: true,
    recipe: [
      'run handover-1-open',
      'run handover-2-pack',
      'run handover-3-unpack',
      'run handover-4-close',
      'run handover-5-accept',
      ...SWITCH_OFF,
      'run handover-6-ask',
      'run handover-7-answer',
      DESTROY,
    ],
  },
  backup: backup('run handover-1-open -i purpose=backup'),
  // Earlier releases did not mark the key pair of a backup on its device.
  'unmarked-backup': backup('run handover-1-open'),
  everything: {
    keys: EVERY_KIND,
    dataKey: 'fixed-aes',
    victims: EVERY_KIND,
    recipe: ['run hsm-to-hsm', 'run replace-keys', ...SIGNING, ...DATA, ...SWITCH_OFF, DESTROY],
  },
  files: {
    keys: ['fixed-aes', 'aes'],
    dataKey: 'fixed-aes',
    victims: ['fixed-aes', 'fixed-aes', 'aes'],
    migration: { from: 'pkcs11', to: 'pkcs11', edits: ['edit manifest add invoice', 'edit statement add'] },
    recipe: ['migrate', 'migrate --allow-plaintext', MIGRATE_ALL, ...RETIREMENT],
  },
  lists: {
    keys: ['fixed-aes', 'fixed-ec', 'aes'],
    objects: ['secret'],
    dataKey: 'fixed-aes',
    victims: ['fixed-aes', 'fixed-ec', 'aes'],
    migration: {
      from: 'pkcs11',
      to: 'pkcs11',
      edits: [
        ...BOTH_FILES,
        'edit keys wave aes',
        'edit keys rename fixed-aes',
        'edit keys rename fixed-ec',
        'edit leave add secret',
        'edit statement add',
      ],
    },
    recipe: ['migrate --wave pilot', 'migrate', 'certify', MIGRATE_ALL, ...RETIREMENT],
  },
  // No statement speaks for all keys, so each key goes only by its own decisions.
  teams: {
    keys: ['fixed-aes', 'aes', 'kek'],
    dataKey: 'fixed-aes',
    victims: ['fixed-aes', 'aes', 'kek'],
    migration: {
      from: 'pkcs11',
      to: 'pkcs11',
      edits: ['edit keys wave fixed-aes', 'edit decision elsewhere rest', 'edit decision destroy kek'],
    },
    recipe: ['migrate', ...RETIREMENT],
  },
  'moved-files': {
    keys: ['kek'],
    objects: ['secret'],
    dataKey: 'kek',
    victims: ['kek'],
    migration: { from: 'pkcs11', to: 'pkcs11', edits: ['edit statement add'] },
    recipe: ['migrate --allow-plaintext', ...RETIREMENT],
  },
  'to-fips': {
    keys: ['rsa'],
    dataKey: 'rsa',
    victims: ['rsa'],
    migration: { from: 'pkcs11', to: 'cloudhsm', isFips: true, edits: ['edit deks add rsa-dek', 'edit statement add'] },
    recipe: ['migrate', 'edit algorithm add', MIGRATE_ALL, ...RETIREMENT],
  },
  adoption: {
    keys: ['fixed-aes', 'aes'],
    dataKey: 'fixed-aes',
    victims: ['fixed-aes'],
    migration: {
      from: 'pkcs11',
      to: 'pkcs11',
      edits: [...BOTH_FILES, 'edit keys adopt fixed-aes', 'edit statement add'],
    },
    recipe: ['rollover fixed-aes', MIGRATE_ALL, ...RETIREMENT],
  },
  'to-vault': {
    keys: ['kek', 'aes'],
    dataKey: 'aes',
    victims: ['kek', 'aes'],
    migration: { from: 'pkcs11', to: 'vault', edits: ['edit statement add'] },
    recipe: ['migrate', CONSENT, ...RETIREMENT],
  },
  'to-yubihsm': {
    keys: ['kek', 'ec'],
    dataKey: 'kek',
    victims: ['kek', 'ec'],
    migration: { from: 'pkcs11', to: 'yubihsm', edits: ['edit statement add'] },
    recipe: ['migrate', CONSENT, ...RETIREMENT],
  },
  // No key goes without `escrow`, because AWS KMS may need its material again. The spare HSM must be named there.
  'to-kms': {
    keys: ['kek', 'ec'],
    dataKey: 'kek',
    victims: ['kek', 'ec'],
    migration: { from: 'pkcs11', to: 'kms', edits: ['edit statement add'] },
    recipe: ['migrate', 'spare true', 'check', 'edit escrow add', CONSENT, 'retire 1'],
  },
  escrow: {
    keys: ['kek', 'ec'],
    dataKey: 'kek',
    victims: ['kek', 'ec'],
    migration: { from: 'pkcs11', to: 'kms', edits: ['edit statement add', 'edit escrow add'] },
    recipe: ['migrate', CONSENT, ...RETIREMENT],
  },
  'replace-in-vault': {
    keys: ['fixed-aes', 'fixed-ec'],
    victims: ['fixed-aes', 'fixed-ec'],
    migration: { from: 'pkcs11', to: 'vault', edits: ['edit statement add'] },
    recipe: ['migrate', 'certify', 'migrate', ...RETIREMENT],
  },
  // Step 1 has nothing to do for keys that cannot be disabled.
  'from-yubihsm': {
    keys: ['aes', 'ec'],
    victims: ['aes', 'ec'],
    migration: {
      from: 'yubihsm',
      to: 'pkcs11',
      edits: ['edit statement add', ...WITHOUT_SWITCH_OFF],
      hasAuditLog: true,
    },
    recipe: ['migrate', ...RETIREMENT.slice(1)],
  },
  // keyferry retires only the keys of an HSM, so these jobs end with the check.
  'replace-in-kms': {
    keys: ['fixed-aes', 'fixed-ec'],
    victims: ['fixed-aes', 'fixed-ec'],
    migration: { from: 'vault', to: 'kms', edits: ['edit statement add'] },
    recipe: ['migrate', 'certify', MIGRATE_ALL, 'check'],
  },
  'from-vault': {
    keys: ['aes', 'ec'],
    victims: ['aes', 'ec'],
    migration: { from: 'vault', to: 'pkcs11', edits: [] },
    recipe: ['migrate', 'check'],
  },
  'vault-to-vault': {
    keys: ['aes', 'ec'],
    victims: ['aes', 'ec'],
    migration: { from: 'vault', to: 'vault', edits: [] },
    recipe: ['migrate', 'change aes', 'migrate', 'check'],
  },
  // A simulated HSM proves nothing for the key of a real file, so a decision must cover that key too.
  'from-file': {
    keys: ['ec'],
    objects: ['secret', 'partner'],
    victims: ['ec'],
    migration: { from: 'keystore', to: 'pkcs11', edits: [] },
    recipe: [
      'migrate --allow-plaintext',
      ...['ec', 'secret', 'partner'].map((name) => `edit leave add ${name}`),
      'check',
    ],
  },
} as const satisfies Readonly<Record<string, Theme>>;

export type ThemeName = keyof typeof TABLE;
export const THEMES: Readonly<Record<ThemeName, Theme>> = TABLE;

export interface Sequence {
  readonly theme: ThemeName;
  readonly victim: KeyName;
  /** The number of steps of the recipe that are already done when the sequence begins. */
  readonly start: number;
  /** player.ts says what the steps mean. */
  readonly steps: readonly string[];
}
