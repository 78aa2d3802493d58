/** The jobs in which the search disturbs an operator: the keys of the old device, and the steps that finish the job. */

export interface KeySpec {
  readonly id: string;
  readonly type: 'aes' | 'generic-secret' | 'ec';
  readonly isExportable: boolean;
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
} as const satisfies Readonly<Record<string, KeySpec>>;

export type KeyName = keyof typeof KEYS;

/** The listed files are encrypted with this key. */
export const DATA_KEY: KeyName = 'fixed-aes';

export const labelOf = (key: KeyName): string => PREFIX + key;

/** Returns the playbook that gives the key a successor, or null if the key can be copied. */
export function replacementOf(label: string): string | null {
  const { type, isExportable } = KEYS[label.slice(PREFIX.length) as KeyName];
  return isExportable ? null : type === 'ec' ? 'replace-signing-keys' : 'replace-keys';
}

export interface Theme {
  readonly keys: readonly KeyName[];
  /** The keys that accidents hit. A key that is named twice is chosen twice as often. */
  readonly victims: readonly KeyName[];
  /** The steps of an operator who makes no mistake. */
  readonly recipe: readonly string[];
  /** True if the target is at another site, which has its own state directory. Only the folder travels. */
  readonly hasTwoSites?: true;
}

const EXPORTABLE: readonly KeyName[] = ['aes', 'hmac', 'ec'];
const SWITCH_OFF = ['run retire-keys-1-stop-encrypting', 'run retire-keys-2-stop-decrypting', 'wait'];
const DESTROY = 'run retire-keys-3-destroy';
const DATA = ['run reencrypt-data', 'run commit-data'];
const SIGNING = ['run replace-signing-keys', 'run store-certificates'];

const backup = (opening: string): Theme => ({
  keys: EXPORTABLE,
  victims: [...EXPORTABLE, 'hmac'],
  recipe: [opening, 'run hsm-backup', 'run hsm-backup-trial', 'run hsm-restore', ...SWITCH_OFF, DESTROY],
});

const TABLE = {
  move: { keys: EXPORTABLE, victims: EXPORTABLE, recipe: ['run hsm-to-hsm', ...SWITCH_OFF, DESTROY] },
  data: {
    keys: ['fixed-aes', 'fixed-hmac'],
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
    keys: Object.keys(KEYS) as KeyName[],
    victims: Object.keys(KEYS) as KeyName[],
    recipe: ['run hsm-to-hsm', 'run replace-keys', ...SIGNING, ...DATA, ...SWITCH_OFF, DESTROY],
  },
} as const satisfies Readonly<Record<string, Theme>>;

export type ThemeName = keyof typeof TABLE;
export const THEMES: Readonly<Record<ThemeName, Theme>> = TABLE;

export interface Sequence {
  readonly theme: ThemeName;
  readonly victim: KeyName;
  /** The number of steps of the recipe that are already done when the sequence begins. */
  readonly start: number;
  /** operator.ts and accidents.ts say what the steps mean. */
  readonly steps: readonly string[];
}
