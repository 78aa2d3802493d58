/** Describes keys on devices: their attributes, how they are found again, and what an inventory says about them. */
import { createHash } from 'node:crypto';
import type { Fingerprint } from './fingerprint.ts';
import { plainLabel } from './plain-label.ts';
import type { Restrictions } from './restrictions.ts';
import type { Traits } from './traits.ts';

/**
 * All boolean key attributes. Playbooks write them as `wrap-with-trusted` and expressions as `key.wrap_with_trusted`.
 * Adapters map them to the numbers of their device.
 */
export const ATTRIBUTE_NAMES = [
  'token',
  'private',
  'sensitive',
  'extractable',
  'alwaysSensitive',
  'neverExtractable',
  'local',
  'modifiable',
  'copyable',
  'destroyable',
  'encrypt',
  'decrypt',
  'sign',
  'verify',
  'wrap',
  'unwrap',
  'derive',
  'trusted',
  'wrapWithTrusted',
] as const;
export type AttributeName = (typeof ATTRIBUTE_NAMES)[number];

/** These attributes say how a key may be used. They are copied from the source key to the new key. */
export const USAGE_ATTRIBUTES = ['encrypt', 'decrypt', 'sign', 'verify', 'wrap', 'unwrap', 'derive'] as const;

export type Usage = (typeof USAGE_ATTRIBUTES)[number];

/** The uses that protect new data, and the uses that read old data. A retirement disables them in this order. */
export const ENCRYPTING: readonly Usage[] = ['encrypt', 'wrap', 'sign'];
export const DECRYPTING: readonly Usage[] = ['decrypt', 'unwrap', 'verify', 'derive'];

export const usesIn = (attributes: KeyAttributes, uses: readonly Usage[] = USAGE_ATTRIBUTES): Usage[] =>
  uses.filter((name) => attributes[name] === true);

/** An attribute is absent if the device does not have it for this object. */
export type KeyAttributes = { readonly [name in AttributeName]?: boolean };

/** PKCS#11 shows the value of a key only if the key is extractable too. */
export const isReadable = ({ sensitive, extractable }: KeyAttributes): boolean =>
  sensitive === false && extractable === true;

type Kebab<Name extends string> = Name extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `-${Lowercase<First>}`}${Kebab<Rest>}`
  : '';
/** The name of an attribute in playbooks. */
export type KebabName = Kebab<AttributeName>;

/** Returns how a key with these attributes may be used. */
export function usageOf(attributes: KeyAttributes): KeyAttributes {
  const usage: { [name in Usage]?: boolean } = {};
  for (const name of USAGE_ATTRIBUTES) if (name in attributes) usage[name] = attributes[name];
  return usage;
}

const namesWithSeparator = <Name extends string>(separator: string): Readonly<Record<AttributeName, Name>> =>
  Object.fromEntries(
    ATTRIBUTE_NAMES.map((name) => [
      name,
      name
        .split(/(?=[A-Z])/)
        .join(separator)
        .toLowerCase(),
    ]),
  ) as Record<AttributeName, Name>;

// These names are needed for every attribute of every key, so they are computed once.
const KEBAB = namesWithSeparator<KebabName>('-');
const SNAKE = namesWithSeparator('_');

/** `wrapWithTrusted` → `wrap-with-trusted`, as in playbooks and JSON. */
export const kebabName = (name: AttributeName): KebabName => KEBAB[name];

/** `wrapWithTrusted` → `wrap_with_trusted`, as in expressions. */
export const snakeName = (name: AttributeName): string => SNAKE[name];

const BY_KEBAB: ReadonlyMap<string, AttributeName> = new Map(ATTRIBUTE_NAMES.map((name) => [kebabName(name), name]));

export function attributeFromKebab(kebab: KebabName): AttributeName;
export function attributeFromKebab(kebab: string): AttributeName | undefined;
export function attributeFromKebab(kebab: string): AttributeName | undefined {
  return BY_KEBAB.get(kebab);
}

/** The classes of keys, named as in PKCS#11. */
export const KEY_CLASSES = ['secret', 'public', 'private'] as const;

/**
 * The objects that no key takes along: certificates and public keys without a private key, and data objects. A playbook
 * that asks for them gets them in records like those of keys. A data object has its application as its id.
 */
export const OBJECT_CLASSES = ['certificate', 'public-key', 'data'] as const;
export type ObjectClass = (typeof OBJECT_CLASSES)[number];

export type KeyClass = (typeof KEY_CLASSES)[number] | ObjectClass;

export const isObjectClass = (keyClass: KeyClass): keyClass is ObjectClass =>
  OBJECT_CLASSES.some((each) => each === keyClass);

export const KEY_TYPES = ['aes', 'des3', 'generic-secret', 'rsa', 'ec', 'other'] as const;
export type KeyType = (typeof KEY_TYPES)[number];

/** The named curves (SEC 2, FIPS 186-4) on which keyferry generates keys. */
export const CURVES = ['P-256', 'P-384', 'P-521', 'secp256k1'] as const;
export type Curve = (typeof CURVES)[number];

/** All curves that keyferry can name; key-types.ts describes them. Whether a key can move depends on the devices. */
export const NAMED_CURVES = [
  ...CURVES,
  'P-192',
  'P-224',
  'brainpoolP224r1',
  'brainpoolP256r1',
  'brainpoolP320r1',
  'brainpoolP384r1',
  'brainpoolP512r1',
  'Ed25519',
  'Ed448',
  'X25519',
  'X448',
] as const;
export type NamedCurve = (typeof NAMED_CURVES)[number];

/**
 * Identifies a key on a device for any process. A PKCS#11 handle cannot do that, because it is valid in one process
 * only. If a locator matches no object or several objects, keyferry reports an error and never guesses.
 */
export interface Locator {
  /** Serial number of the token or device. */
  readonly serial: string;
  readonly class: KeyClass;
  readonly type: KeyType;
  /** CKA_ID or the device's own object id, in lower-case hex. Empty if the object has none. */
  readonly id: string;
  /** Label bytes, lower-case hex. */
  readonly label: string;
  readonly fingerprint: Fingerprint | null;
  /**
   * CKA_UNIQUE_ID in hex, from devices that have it. It tells copies with the same name and material apart. In a
   * parcel, it stands for the file of a key that shows no fingerprint. For a `certificate` or a `public-key`, it is
   * the SHA-256 of the content.
   */
  readonly uniqueId?: string;
}

/**
 * Returns a text with all fields of the locator except the fingerprint and the unique id. Two objects can have the same
 * text. Items with the same name are processed one after the other.
 */
export function locatorName({ serial, class: keyClass, type, id, label }: Locator): string {
  // `join` makes one text. V8 would keep a template with this many parts as a tree, which needs twice the memory.
  return [serial, keyClass, type, id, label].join('/');
}

/** Takes a `locatorName` apart from its end, because only the serial number can contain a slash. */
export function locatorIn(name: string): Locator {
  const parts = name.split('/');
  const [label = '', id = '', type, keyClass] = parts.toReversed();
  const serial = parts.slice(0, -4).join('/');
  return { serial, class: keyClass as KeyClass, type: type as KeyType, id, label, fingerprint: null };
}

/** True if nothing shows that these keys are different. */
export const isSameMaterial = (keys: readonly Pick<Locator, 'fingerprint'>[]): boolean =>
  new Set(keys.map(({ fingerprint }) => JSON.stringify(fingerprint))).size === 1;

/** A short, stable id for an item in plans and reports: 16 hex digits. */
export function locatorDigest(locator: Locator): string {
  const fingerprint = locator.fingerprint === null ? '' : `${locator.fingerprint.method}:${locator.fingerprint.value}`;
  // The digest is shortened before it becomes text. If the text were cut instead, all of it would stay in memory.
  return createHash('sha256')
    .update(`${locatorName(locator)}/${fingerprint}`)
    .digest()
    .toString('hex', 0, 8);
}

const STRICT_UTF8 = new TextDecoder('utf-8', { fatal: true });

/** Returns the label as text if it is UTF-8 without control characters, else undefined. */
export function labelText(labelHex: string): string | undefined {
  try {
    const text = STRICT_UTF8.decode(Buffer.from(labelHex, 'hex'));
    // biome-ignore lint/suspicious/noControlCharactersInRegex: this finds control characters, because they must not reach a terminal
    return /[\u0000-\u001f\u007f-\u009f]/.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

const PRINTABLE_ASCII = /^[\x20-\x7e]*$/;
/** Invisible characters, and characters that change the order in which other characters are displayed. */
const UNSEEN = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;

/**
 * Makes text from devices safe to read: characters that could make one name look like another are replaced by visible
 * escapes.
 */
export const readable = (text: string): string =>
  PRINTABLE_ASCII.test(text)
    ? text
    : text.replace(UNSEEN, (character) => `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`);

/**
 * The label as people know it. Labels with control characters are stored in hex, and those that are no text are shown
 * as such.
 */
export function shownLabel({ label, labelIsHex }: Pick<KeyRecord, 'label' | 'labelIsHex'>): string {
  if (!labelIsHex) return label;
  const text = Buffer.from(label, 'hex').toString('utf8');
  return text.includes('\ufffd') ? `0x${label}` : text;
}

/** A record, or anything else that has the locator of a key. */
export interface LocatedKey {
  readonly locator: Pick<Locator, 'label' | 'id'>;
  readonly certificateLabel?: string | undefined;
  readonly aliases?: readonly string[] | undefined;
}

/** Leaves out the default prefix of the shipped playbooks too. A new alias cannot have a colon. */
export const nameInAlias = (alias: string): string =>
  alias.replace(/^alias\/(keyferry\/(?=.))?/, '').replaceAll(':', '-');

/** The label of a KMS key is only a description, and its first alias is its name, unless an alias ends in the label. */
export const namingAlias = (label: string, aliases: readonly string[]): string | undefined =>
  label !== '' && aliases.some((alias) => alias.endsWith(`/${plainLabel(label)}`)) ? undefined : aliases[0];

/**
 * The name of a key for people. Java, NSS and Knot DNS create keys without a label, and such a key goes by the label of
 * its certificate, or by its id. The name is only for showing, and must never identify a key.
 */
export function shownName({ locator: { label, id }, certificateLabel, aliases }: LocatedKey): string {
  const alias = aliases && namingAlias(labelText(label) ?? '', aliases);
  if (alias !== undefined) return alias;
  if (label === '') return certificateLabel ?? (id === '' ? '(no name)' : `id ${id}`);
  return labelText(label) ?? readable(shownLabel({ label, labelIsHex: true }));
}

/** Returns the label in hex for a key service, which has only one name for a key, and no certificate to carry it. */
export const serviceLabel = ({ locator, record }: Pick<KeyRef, 'locator' | 'record'>): string =>
  locator.label || labelHex(record?.certificateLabel ?? '');

/** True if a successor in AWS KMS needs the action `inherit-settings`. */
export const hasSettingsToInherit = ({ aliases, restrictions }: KeyRecord): boolean =>
  aliases !== undefined || restrictions?.['auto-rotation'] !== undefined;

/** True if the id begins with one of these marks, or if the label contains one between spaces. */
export const carriesMark = ({ id, label }: Pick<Locator, 'id' | 'label'>, ...marks: readonly string[]): boolean =>
  marks.some((mark) => id.startsWith(mark) || `20${label}20`.includes(labelHex(` ${mark} `)));

export const labelHex = (text: string): string => Buffer.from(text, 'utf8').toString('hex');

export interface KeyRecord {
  readonly locator: Locator;
  /** For display only, valid in one process. */
  readonly handle: string;
  /** The label as text, or in hex if it cannot be shown as text. */
  readonly label: string;
  readonly labelIsHex: boolean;
  /** Only for a private key without a label: the label of its certificate, unless another certificate has it too. */
  readonly certificateLabel?: string;
  readonly id: string;
  readonly class: KeyClass;
  readonly type: KeyType;
  /** Key length in bits, or 0 if the device does not report it. */
  readonly bits: number;
  /**
   * Only for keys whose `type` is `other`: their exact type, for example `hmac-sha256`, `ed25519` or `ml-dsa`. `type`
   * itself never changes, because stored plans and playbooks compare it.
   */
  readonly algorithm?: string;
  /** Only for a generic secret whose device or file names the hash of its HMACs, for example `sha256`. */
  readonly hmacHash?: string;
  /** Only for keys on a named curve. */
  readonly curve?: NamedCurve;
  /** Six hex digits, or null if the key cannot compute a check value. */
  readonly kcv: string | null;
  readonly attributes: KeyAttributes;
  /** Absent if the key has none, and in plans of versions that did not read them. */
  readonly restrictions?: Restrictions;
  /** Absent if the key has none, and in plans of versions that did not read them. */
  readonly traits?: Traits;
  /**
   * True if the device keeps failing to report the type, the length or a use of this object, and `reason` says which. A
   * condition on keys may then have left it out by mistake.
   */
  readonly isUnclear?: true;
  /** True if its type keeps an extractable key from moving. Plans do not store this. */
  readonly hasRefusedType?: true;
  /** True for the credentials of the device itself, such as an authentication key. No migration has to move them. */
  readonly isLogin?: true;
  /** True for an object of the inventory that is a certificate. It counts with its key, or as another object. */
  readonly isCertificate?: true;
  /** True for an object of the inventory that is a certificate, if no private key takes it along. */
  readonly isLoneCertificate?: true;
  /** Set if applications know the key through PKCS#11 by another name than its own. See meta-object.ts. */
  readonly pkcs11Name?: Pkcs11Name;
  /** True for an object of the inventory that only holds such a name. It counts with its key. */
  readonly isMetaObject?: true;
  /** True for an opaque object of a YubiHSM. It holds bytes, and the device computes nothing with them. */
  readonly isOpaque?: true;
  /** For a key in AWS KMS: the names by which applications find it, sorted. Its label is only its description. */
  readonly aliases?: readonly string[];
  /** True if the key may have aliases that the caller cannot list. */
  readonly hasUnreadAliases?: true;
  /** The tags that people have given to a key in AWS KMS. */
  readonly tags?: Readonly<Record<string, string>>;
  /** True if the devices file says that the device refuses to disable the uses of its keys. */
  readonly isOnFixedDevice?: true;
  /**
   * For a key whose device has finer rights than the attributes: these rights, in a form that only its adapter reads. A
   * copy or a successor on a device of the same kind gets no others.
   */
  readonly rights?: string;
  /** Set if the key cannot be used in spite of its attributes: the state that its device reports. */
  readonly unusableState?: string;
  /** Set if the device deletes the material by itself: the time, in ISO 8601. */
  readonly expiresAt?: string;
  /** Set for a later version of a key that has several: the label of its oldest version. */
  readonly versionOf?: string;
  /** Set for a later version: when it was created, in any form. The oldest version has this in `versions`. */
  readonly versionCreatedAt?: string;
  /** Set for the oldest version of a key that can have several. */
  readonly versions?: Versions;
  /** The crypto users who own the key, and those with whom it is shared. Only if `read` was asked for it. */
  readonly sharing?: Readonly<Record<'owners' | 'users', readonly string[]>>;
  readonly exportable: boolean;
  /** Why the key is not exportable, or null if it is. */
  readonly reason: string | null;
}

/** A key that is passed between steps. Expressions cannot look into it. Devices find it by its locator. */
export interface KeyRef {
  readonly kind: 'key';
  /** Name of the device in the playbook. */
  readonly device: string;
  readonly locator: Locator;
  /**
   * The key as it was listed in the inventory. If a step has this key as `like`, the new key gets its label, id, usage
   * and length from here, even on another device.
   */
  readonly record?: KeyRecord;
  /** The salt of the locator's fingerprint, in hex. Absent: the salt of the plan. */
  readonly salt?: string;
  /** The name of the other half of the pair on the source, if it differs from that of this key. */
  readonly otherHalf?: Pick<Locator, 'id' | 'label'>;
  /** The name that a list of keys gives to the copy or successor of this key. */
  readonly newName?: NewName;
  /** The hash that a list of keys names for this HMAC key. */
  readonly listedHash?: string;
  /** The usage that a list of keys chooses for the key in AWS KMS. */
  readonly listedUsage?: string;
  /** The existing key in AWS KMS that gets the material of this key, as the column `kms-key` names it. */
  readonly preparedKey?: string;
  /** The alias in that column, if the row names the prepared key by an alias. */
  readonly listedAlias?: string;
  /** The key in AWS KMS that earlier runs have recorded for this key. It counts even without its tags. */
  readonly recordedKey?: RecordedKey;
  /** The choice of the plan for `mechanism: auto`. A device uses one of its fallbacks only if it stands here. */
  readonly plannedMechanism?: string;
  /** An import into a rotated key sets this to the id of the imported material, unless that is the current one. */
  readonly earlierMaterial?: string;
  /** Only in previews: the plan sends a throw-away key of this kind, so the device need not guess what it can wrap. */
  readonly isTried?: true;
  /** Only in the previews of a survey: the command leaves this key alone, so its successor needs no trial. */
  readonly isUnselected?: true;
  /** Only in previews: the attributes that earlier steps of the run will have changed. */
  readonly changes?: KeyAttributes;
}

/** All parts are in hex. A part that is absent is the one that the key itself has. */
export interface Pkcs11Name {
  readonly id?: string | undefined;
  readonly label?: string | undefined;
  /** Only another YubiHSM gets it. PKCS#11 devices connect both halves of a pair by the id of the private key. */
  readonly publicId?: string | undefined;
  readonly publicLabel?: string | undefined;
  /** True if the key has such a name, but keyferry cannot read it. */
  readonly isUnreadable?: true | undefined;
}

export interface RecordedKey {
  readonly id: string;
  /** Says whether the source key is the one for which the runs have recorded that key. See recognise-key.ts. */
  readonly source: 'same' | 'other' | 'perhaps';
  /** True if a run has only begun to import into a prepared key, which may therefore still be empty. */
  readonly isUnfinished?: true | undefined;
  /** True if runs have recorded that key for a key of another device, which has the same material. */
  readonly isOfTwin?: true | undefined;
  /** True if the source key is material from a rotation of that key, which keeps its aliases and its expiry. */
  readonly isGeneration?: true | undefined;
  /** The label, in hex, that the source key had then. Absent if it still has that label. */
  readonly formerLabel?: string | undefined;
}

/** A part that is absent stays as it is on the source. */
export interface NewName {
  readonly label?: string | undefined;
  /** In lower-case hex. */
  readonly id?: string | undefined;
  /** The label of the public key, if it is not that of the private key. */
  readonly publicLabel?: string | undefined;
  /** Adds the id to the file names of the CSR and the public key, so that those of an earlier successor stay. */
  readonly hasIdInFileNames?: true;
}

/** Returns the key as its copy or successor will be named. */
export function renamed(key: KeyRef): KeyRef {
  const { locator, record, newName } = key;
  if (newName === undefined) return key;
  const { label, id = locator.id } = newName;
  const name = { ...locator, id, label: label === undefined ? locator.label : labelHex(label) };
  const text = label === undefined ? {} : { label, labelIsHex: false };
  return { ...key, locator: name, ...(record && { record: { ...record, ...text, id, locator: name } }) };
}

/** Both keys of a pair have this text in common. */
export const pairOf = ({ type, id, label }: Locator): string => `${type}/${id || `label ${label}`}`;

export function isKeyRef(value: unknown): value is KeyRef {
  return hasKind(value, 'key');
}

/** Keys and artifacts that steps pass to each other say in the field `kind` what they are. */
export const hasKind = (value: unknown, kind: string): boolean =>
  typeof value === 'object' && value !== null && (value as { kind?: unknown }).kind === kind;

/**
 * For example `aes-256`, `rsa-2048`, `des3` or `hmac-sha256`. The length is omitted if the name says it, and if it is
 * 0, which means that the device does not report it.
 */
export const keyKind = ({ type, bits, algorithm }: Pick<KeyRecord, 'type' | 'bits' | 'algorithm'>): string =>
  algorithm ?? (bits === 0 || type === 'des3' ? type : `${type}-${bits}`);

export interface Versions {
  /** The numbers of the oldest and of the latest version. */
  readonly oldest: number;
  readonly latest: number;
  /** When the oldest version was created, in any form. It tells a key without a fingerprint from a later namesake. */
  readonly createdAt?: string | undefined;
}

/** False for private keys that only sign. Everybody can check their signatures with the public key. */
export const canReadData = (keyClass: KeyClass, uses: readonly Usage[]): boolean =>
  keyClass === 'secret' || uses.some((use) => use === 'decrypt' || use === 'unwrap' || use === 'derive');

/**
 * True for what may be a password or a PIN: generic secrets, HMAC keys, secrets of unknown types, and data objects.
 * Whoever has a check value of theirs, or a fingerprint with its salt, can test guesses.
 */
export const isGuessable = ({ class: keyClass, type }: Pick<Locator, 'class' | 'type'>): boolean =>
  keyClass === 'data' || (keyClass === 'secret' && type !== 'aes' && type !== 'des3');

/** True if both check values are known, and differ. */
export const isOtherKcv = (a: string | null, b: string | null): boolean => a !== null && b !== null && a !== b;

/** Returns the values of the argument `attributes` under the names that adapters use. */
export function keyAttributes(values: Readonly<Record<string, boolean | undefined>> = {}): KeyAttributes {
  const known: { [name in AttributeName]?: boolean } = {};
  for (const [kebab, value] of Object.entries(values)) {
    const name = attributeFromKebab(kebab);
    if (name !== undefined) known[name] = value;
  }
  return known;
}

/** Names a key in a message, for example `secret key "payments" (id 01)`. */
export function inWords(object: Pick<Locator, 'class' | 'id' | 'label'>): string {
  const text = labelText(object.label);
  if (text === '' && object.id !== '') return `${object.class} key with the id ${object.id}`;
  const label = text === undefined ? `label 0x${object.label}` : `"${text}"`;
  return `${object.class} key ${label}${object.id === '' ? '' : ` (id ${object.id})`}`;
}
