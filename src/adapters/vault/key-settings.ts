/** Accounts for all that Vault shows about a transit key, and names Vault's own way of moving that loses nothing. */
import { HIDDEN, type Property, type PropertyTable, type Restrictions, restrictionsBy, rowOf } from '../../adapter.ts';

const TYPE = { arrives: 'It follows from the type of the key' };
const VERSIONS = { arrives: 'Each version moves, or the plan says why it cannot' };
const DERIVATION = { arrives: 'A derived key moves only to a Vault that derives in the same way' };
const HISTORY = { harmless: 'It only records what has happened to the key in the old Vault' };
const STRICTER = {
  harmless: 'It only permits something to administrators, and the copy is better protected without it',
};

/** The fields of the reply to `GET keys/NAME`. Those of a version begin with `keys.`. */
export const KEY_SETTINGS: PropertyTable = {
  name: { arrives: 'It is the label' },
  type: TYPE,
  key_size: TYPE,
  supports_encryption: TYPE,
  supports_decryption: TYPE,
  supports_signing: TYPE,
  supports_derivation: TYPE,
  keys: VERSIONS,
  latest_version: VERSIONS,
  min_available_version: VERSIONS,
  soft_deleted: VERSIONS,
  derived: DERIVATION,
  kdf: DERIVATION,
  kdf_mode: DERIVATION,
  'keys.name': TYPE,
  'keys.public_key': { arrives: 'It follows from the private key' },
  'keys.certificate_chain': { arrives: 'It moves as the certificates of its version' },
  'keys.creation_time': HISTORY,
  imported_key: HISTORY,
  backup_info: HISTORY,
  restore_info: HISTORY,
  exportable: STRICTER,
  allow_plaintext_backup: STRICTER,
  deletion_allowed: STRICTER,
  imported_key_allow_rotation: { harmless: 'A copy in Vault can always be rotated' },
  auto_rotate_period: { loss: 'auto-rotation' },
  min_decryption_version: { loss: 'min-decryption-version' },
  min_encryption_version: { loss: 'min-encryption-version' },
  convergent_encryption: { loss: 'convergent' },
  convergent_encryption_version: { harmless: 'It only describes convergent_encryption, which has its own row' },
  // Vault neither shows nor exports this part of each version.
  hmac_key: { loss: 'hmac' },
};

/** Vault reports a setting that is disabled with one of these values. */
const isSet = (value: unknown): boolean =>
  !['null', 'false', '0', '""', '[]', '{}'].includes(JSON.stringify(value ?? null));

interface Settings {
  readonly type: string;
  readonly min_decryption_version: number;
  readonly min_encryption_version: number;
  readonly keys?: Readonly<Record<string, number | object>>;
}

/** Returns what the copy of one version must have. */
export function restrictionsOf(policy: Settings, version: number): Restrictions | undefined {
  const entry = policy.keys?.[version];
  const ofVersion = Object.entries(typeof entry === 'object' ? entry : {}).map(([name, value]) => [
    `keys.${name}`,
    value,
  ]);
  const settings = {
    ...policy,
    ...Object.fromEntries(ofVersion),
    min_decryption_version: version < policy.min_decryption_version,
    min_encryption_version: version < policy.min_encryption_version,
  };
  const properties = Object.entries(settings).flatMap(([name, value]): Property[] => {
    if (!('loss' in rowOf(KEY_SETTINGS, name)) || !isSet(value)) return [];
    const text = typeof value === 'object' ? JSON.stringify(value) : String(value);
    return [[name, Object.hasOwn(KEY_SETTINGS, name) ? text : `${name}=${text}`]];
  });
  return restrictionsBy(KEY_SETTINGS, policy.type === 'hmac' ? properties : [...properties, ['hmac_key', HIDDEN]]);
}

/** Tells the plan that a copy does not rotate yet. */
export const rotationNotes = (restrictions: Restrictions = {}): readonly string[] =>
  restrictions['auto-rotation'] === undefined
    ? []
    : ['its copy gets auto_rotate_period only at the cut-over, so that the two Vaults do not both rotate it'];

/** Returns the parameter that gives a successor the automatic rotation of its old key. */
export function rotationOf(restrictions: Restrictions = {}): { readonly auto_rotate_period?: number } {
  const seconds = restrictions['auto-rotation'];
  return seconds === undefined || seconds === HIDDEN ? {} : { auto_rotate_period: Number(seconds) };
}

/** keyferry never sets these flags, because their owner cannot take them back. */
export const BACKUP_AND_RESTORE =
  "only Vault's own backup and restore keep the whole key, but such a backup is the key in plaintext, and setting allow_plaintext_backup cannot be undone";

/** For types of Vault Enterprise, such as CMAC keys, which keyferry has never seen on a server. */
export const staysInVault = ({ policy }: { readonly policy: Settings }): string =>
  `keyferry cannot compare keys of the type ${policy.type}, so it does not move them; between two Vaults, ${BACKUP_AND_RESTORE}`;
