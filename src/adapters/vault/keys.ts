/** Translates between the keys of the transit engine and the keys of keyferry. */
import type { StoredKey } from '../../adapter.ts';
import { restrictionsOf } from './key-settings.ts';
import { identityOf, WRAPPING_KEY_LABEL } from './names.ts';

/** The reply to `GET keys/NAME`. Vault calls a key with all its versions a policy. */
export interface Policy {
  readonly name: string;
  readonly type: string;
  readonly exportable: boolean;
  readonly derived: boolean;
  /** Only for derived keys: `hkdf_sha256` or `hmac-sha256-counter`. */
  readonly kdf?: string | undefined;
  /** False once the key is rotated. Vault then refuses `import_version`. */
  readonly imported_key?: boolean;
  /** Only OpenBao has this state. It lists such a key, and neither uses nor exports it. */
  readonly soft_deleted?: boolean;
  readonly auto_rotate_period?: number;
  readonly supports_encryption: boolean;
  readonly latest_version: number;
  /** 0 until the key is trimmed. */
  readonly min_available_version: number;
  readonly min_decryption_version: number;
  readonly min_encryption_version: number;
  /** Only for the type `hmac`, in bytes. */
  readonly key_size?: number;
  /** By version. A secret key has only its time of creation here. */
  readonly keys?: Readonly<Record<string, number | KeyVersion>>;
}

interface KeyVersion {
  readonly public_key: string;
  readonly creation_time?: string;
  /** PEM, with the certificate of the version first. Empty if there is none. */
  readonly certificate_chain?: string;
}

/** One version of a key. */
export interface TransitKey extends StoredKey {
  readonly policy: Policy;
  readonly version: number;
}

type Kind = Pick<StoredKey, 'class' | 'type' | 'bits' | 'curve' | 'algorithm' | 'attributes'>;

const NO_SECRET_USE = {
  encrypt: false,
  decrypt: false,
  sign: false,
  verify: false,
  wrap: false,
  unwrap: false,
  derive: false,
};
const SIGNING = { sign: true, decrypt: false, unwrap: false, derive: false };

const aes = (bits: number): Kind => ({
  class: 'secret',
  type: 'aes',
  bits,
  attributes: { ...NO_SECRET_USE, encrypt: true, decrypt: true },
});
const rsa = (bits: number): Kind => ({
  class: 'private',
  type: 'rsa',
  bits,
  attributes: { ...SIGNING, decrypt: true },
});
const ec = (bits: 256 | 384 | 521): Kind => ({
  class: 'private',
  type: 'ec',
  bits,
  curve: `P-${bits}`,
  attributes: SIGNING,
});

/** The types that other devices have too. */
const KINDS: Readonly<Record<string, Kind>> = {
  'aes128-gcm96': aes(128),
  'aes256-gcm96': aes(256),
  hmac: {
    class: 'secret',
    type: 'generic-secret',
    bits: 0,
    attributes: { ...NO_SECRET_USE, sign: true, verify: true },
  },
  'rsa-2048': rsa(2048),
  'rsa-3072': rsa(3072),
  'rsa-4096': rsa(4096),
  'ecdsa-p256': ec(256),
  'ecdsa-p384': ec(384),
  'ecdsa-p521': ec(521),
  ed25519: { class: 'private', type: 'other', bits: 256, curve: 'Ed25519', algorithm: 'ed25519', attributes: SIGNING },
};

export const TYPES_IN_WORDS =
  'AES-128, AES-256, HMAC keys of 32 to 512 bytes, RSA-2048, RSA-3072, RSA-4096, P-256, P-384, P-521 and Ed25519';

/** Returns Vault's name for the type of this key, or undefined if Vault has no such keys. */
export function typeOf({ class: keyClass, type, bits, curve }: StoredKey): string | undefined {
  if (type === 'generic-secret') return bits >= 256 && bits <= 4096 ? 'hmac' : undefined;
  const fits = (kind: Kind): boolean =>
    kind.type === type &&
    (kind.class === 'secret') === (keyClass === 'secret') &&
    kind.curve === curve &&
    (curve !== undefined || kind.bits === bits);
  return Object.entries(KINDS).find(([, kind]) => fits(kind))?.[0];
}

export const usesOf = (key: StoredKey): StoredKey['attributes'] => KINDS[typeOf(key) ?? '']?.attributes ?? {};

function kindOf({ type, derived, key_size: bytes, supports_encryption: encrypts }: Policy): Kind {
  const known = derived ? undefined : KINDS[type];
  if (known !== undefined) return type === 'hmac' ? { ...known, bits: 8 * (bytes ?? 0) } : known;
  const attributes = encrypts ? { encrypt: true, decrypt: true } : { sign: true };
  return { class: 'secret', type: 'other', bits: 0, algorithm: derived ? `derived-${type}` : type, attributes };
}

/** Undefined for the type `hmac`, whose versions Vault does not list. */
export function createdAt({ keys }: Policy, version: number): string | undefined {
  const entry = keys?.[version];
  return typeof entry === 'object' ? entry.creation_time : entry?.toString();
}

/** False for the types of which keyferry knows no operation that proves the material. */
export const isComparable = ({ type, supports_encryption: encrypts }: Policy): boolean => encrypts || type in KINDS;

/** Returns all versions that Vault still has, oldest first. */
export function versionsOf(policy: Policy): TransitKey[] {
  const oldest = Math.max(1, policy.min_available_version);
  const kind = kindOf(policy);
  const first = identityOf(policy.name, oldest, true).label;
  return Array.from({ length: policy.latest_version - oldest + 1 }, (_, index): TransitKey => {
    const version = oldest + index;
    const { isPublic, ...name } = identityOf(policy.name, version, index === 0);
    const family =
      index > 0
        ? { versionOf: first, versionCreatedAt: createdAt(policy, version) }
        : { versions: { oldest, latest: policy.latest_version, createdAt: createdAt(policy, oldest) } };
    const named = { ...kind, ...name, policy, version };
    if (isPublic) return { ...named, declared: family, class: 'public', attributes: { wrap: true } };
    const key = { ...named, declared: { ...family, restrictions: restrictionsOf(policy, version) } };
    // Vault shows an exportable key in plaintext to everybody with the right on `export/`.
    const attributes = { ...kind.attributes, extractable: policy.exportable, sensitive: !policy.exportable };
    if (policy.soft_deleted === true)
      return { ...key, attributes, unusableState: 'soft-deleted', reason: 'it is soft-deleted; restore it first' };
    if (version >= policy.min_decryption_version)
      return { ...key, attributes, reason: policy.exportable ? undefined : NOT_EXPORTABLE };
    const unusableState = `below min_decryption_version ${policy.min_decryption_version}`;
    return { ...key, attributes, unusableState, reason: `version ${version} is ${unusableState}; lower that first` };
  });
}

const NOT_EXPORTABLE = 'not exportable; only its owner may set exportable, because that cannot be undone';

/** The RSA key pair that Vault generates for each mount. It is not among the keys, and has no other use. */
export const WRAPPING_KEY: TransitKey = {
  ...{ class: 'private', type: 'rsa', bits: 4096, label: WRAPPING_KEY_LABEL, id: '', version: 1 },
  attributes: { unwrap: true, extractable: false, local: true },
  policy: {
    ...{ name: '', type: 'rsa-4096', exportable: false, derived: false, supports_encryption: false },
    ...{ latest_version: 1, min_available_version: 0, min_decryption_version: 1, min_encryption_version: 0 },
  },
};
