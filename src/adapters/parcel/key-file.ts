/**
 * The file of one wrapped key, which people carry from one HSM to another. It has the form of p11wrap, so p11unwrap
 * opens it without keyferry. What p11wrap has no word for is in notes behind `#keyferry`. Nothing here touches a device
 * or a disk.
 */
import { createHash } from 'node:crypto';
import { pemBlock } from '../../primitives/encoding/pem.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Certificate } from '../../primitives/formats/certificates/certificates.ts';
import { FINGERPRINT_METHODS, type Fingerprint } from '../../primitives/keys/fingerprint.ts';
import {
  ATTRIBUTE_NAMES,
  attributeFromKebab,
  isGuessable,
  KEY_TYPES,
  type KeyAttributes,
  type KeyRecord,
  kebabName,
  type Locator,
  labelText,
  locatorName,
  NAMED_CURVES,
} from '../../primitives/keys/key-record.ts';
import { type HalfName, type PublicKey, pemFromSpki, spkiFromPem } from '../../primitives/keys/public-key.ts';
import { isInheritable, namesOf, RESTRICTION_NAMES, type Restrictions } from '../../primitives/keys/restrictions.ts';
import type { SealedFingerprint } from '../../primitives/keys/sealed-fingerprint.ts';
import { traitsFrom, traitsText } from '../../primitives/keys/traits.ts';
import { WRAP_MECHANISMS } from '../../primitives/keys/wrap-mechanism.ts';
import { textFrom } from '../../primitives/storage/read-file.ts';
import { stripByteOrderMark } from '../../primitives/storage/text.ts';
import { asFingerprint, asHex, asText, KeyFileFields, oneOf } from './key-file-fields.ts';
import { asNotes, CONTENT_TYPE, endNote, type Fail, linesOf, NOTE, partsOf, traitLines } from './key-file-lines.ts';
import {
  ALGORITHMS,
  bytesOfValue,
  bytesValue,
  CLASSES,
  ckaName,
  keyTypeName,
  mechanismOf,
  type PackingMechanism,
  restrictionOfValue,
  restrictionValue,
} from './p11wrap-form.ts';

export interface PackedKey {
  readonly class: 'secret' | 'private';
  /** Label and id are bytes in lower-case hex, as in a locator. */
  readonly key: Pick<KeyRecord, 'type' | 'bits' | 'algorithm' | 'curve' | 'attributes' | 'restrictions' | 'traits'> &
    Pick<Locator, 'label' | 'id'>;
  readonly mechanism: PackingMechanism;
  /** As the device returned it. For rsa-aes-kwp, this is the wrapped AES key, followed by the key that it wraps. */
  readonly wrapped: Uint8Array;
  /** Length of the modulus of the wrapping key. It says where the wrapped AES key ends. */
  readonly wrappingBytes: number;
  /** SHA-256 of the public key that wrapped it (SPKI), in hex. */
  readonly address: string;
  /** Only for private keys. */
  readonly publicKey: PublicKey | null;
  readonly certificates: readonly Certificate[];
  readonly issuers: readonly Certificate[];
  readonly fingerprint: Fingerprint | null;
  /** The salt of the fingerprint, in hex. */
  readonly salt: string | null;
  readonly kcv: string | null;
  /** In place of `fingerprint` for secrets that people can guess. */
  readonly sealed: SealedFingerprint | null;
}

/** No key with its certificates is larger. */
const MAX_BYTES = 1_048_576;
/**
 * A later version that changes the meaning of a line increases this number, so that older versions refuse its files.
 */
const FORMAT = '1';

const NEWER = 'a newer version of keyferry wrote it';
const USE_NEWER = 'Read it with that version of keyferry, or a newer one.';
const COPY_AGAIN = 'Copy the file again from where it was written. If it is damaged there too, pack the key again.';

/**
 * Lists have the SHA-256 of files that begin with this text, and `keyFileAsWritten` restores it. It must never change.
 */
const FOR_PEOPLE = `\
# This file holds a key of an HSM. It is encrypted, and only the owner of one RSA key can open it.
# To put it into an HSM, use keyferry, or pkcs11-tools 3: p11unwrap -l PKCS11_LIBRARY -f FILE -w LABEL_OF_RSA_KEY
# p11unwrap makes the key unextractable. If you want to export it again, add CKA_EXTRACTABLE=true to the command.
# You can add lines that begin with "# ". keyferry refuses the file if another line changes.
`;

/** Throws `argument-invalid` if the fields do not fit together, or if the file would be too large for `readKeyFile`. */
export function writeKeyFile(packed: PackedKey): string {
  const { key, publicKey } = packed;
  const restrictions = namesOf(key.restrictions ?? {}).map((name) => {
    const text = key.restrictions?.[name] ?? '';
    return { name, text, value: restrictionValue(name, text) };
  });
  const unstated = restrictions.filter(({ value }) => value === undefined);
  const keyLines = [
    CONTENT_TYPE,
    'Grammar-Version: 2.2',
    `Wrapping-Algorithm: ${ALGORITHMS[packed.mechanism]}`,
    ...nameLines(packed, CLASSES[packed.class].cko),
    ...statedAttributes(packed.class).flatMap((name) => line(ckaName(kebabName(name)), key.attributes[name])),
    'CKA_EXTRACTABLE: false',
    ...restrictions.flatMap(({ name, value }) => line(ckaName(name), value)),
  ];
  const notes = asNotes([
    `format: ${FORMAT}`,
    `type: ${key.type}`,
    ...line('algorithm', key.algorithm),
    `bits: ${key.bits}`,
    ...line('curve', key.curve),
    ...line('attributes', unstatedAttributes(packed)),
    ...unstated.flatMap(({ name, text }) => line(name, text)),
    `wrapped-for: ${packed.address}`,
    ...line('salt', packed.salt),
    ...(isGuessable({ class: packed.class, type: key.type })
      ? []
      : [
          ...line('fingerprint', packed.fingerprint && `${packed.fingerprint.method} ${packed.fingerprint.value}`),
          ...line('kcv', packed.kcv),
        ]),
    ...line('sealed-fingerprint', packed.sealed?.method),
    ...line(
      'certificates',
      [...packed.certificates.map(named('own')), ...packed.issuers.map(named('issuer'))].join(' '),
    ),
    ...[...packed.certificates, ...packed.issuers].flatMap(({ der }) => blockLines('CERTIFICATE', der)),
    ...(packed.sealed === null ? [] : blockLines('SEALED FINGERPRINT', packed.sealed.bytes)),
  ]);
  const content = [
    ...keyLines,
    ...notes,
    ...wrappedBlocks(packed),
    ...(publicKey === null ? [] : [...publicLines(packed), ...blockLines('PUBLIC KEY', spkiFromPem(publicKey.pem))]),
  ];
  if (content.some((each) => !/^[\x20-\x7e]+$/.test(each))) refuse('a value has a line break or a special character');
  const traits = traitLines(objectsIn(packed).map((object) => traitsText(object?.traits)));
  const text = withComments([...content, ...traits, endNote(content)]);
  return text.length > MAX_BYTES ? refuse(`its file would be larger than ${MAX_BYTES} bytes`) : text;
}

/** The objects of a file, in the order of their words in the line with the traits. */
const objectsIn = ({ key, publicKey, certificates, issuers }: PackedKey) => [
  key,
  publicKey,
  ...certificates,
  ...issuers,
];

/** Returns undefined if a word is not valid. */
function withTraits(packed: PackedKey, words: readonly string[]): PackedKey | undefined {
  const all = words.map(traitsFrom);
  if (all.includes(undefined)) return undefined;
  const at = <Each extends object>(object: Each, index: number): Each =>
    words[index] ? { ...object, traits: all[index] } : object;
  const { key, publicKey, certificates, issuers } = packed;
  return {
    ...packed,
    key: at(key, 0),
    publicKey: publicKey && at(publicKey, 1),
    certificates: certificates.map((each, index) => at(each, 2 + index)),
    issuers: issuers.map((each, index) => at(each, 2 + certificates.length + index)),
  };
}

/** The comments for people follow from the other lines. */
function withComments(lines: readonly string[]): string {
  const isInNotes = (name: string): boolean => lines.some((each) => each.startsWith(`${NOTE}${name}: `));
  const names = RESTRICTION_NAMES.filter((name) => isInheritable(name) && isInNotes(name)).join(', ');
  const warning =
    names && `# If p11unwrap opens this file, the key loses these restrictions: ${names}. keyferry keeps them.\n`;
  const quorum = isInNotes('quorum') ? '# The original key needs a quorum of users. No copy gets that quorum.\n' : '';
  return `${FOR_PEOPLE}${warning}${quorum}${lines.join('\n')}\n`;
}

/** Returns the text that `writeKeyFile` gave, whatever has happened since to its encoding, line ends and comments. */
export const keyFileAsWritten = (content: Uint8Array): string =>
  withComments(linesOf(textFrom(content)).map(({ text }) => text));

function refuse(reason: string): never {
  throw new KeyferryError('argument-invalid', `The key cannot be written to a file: ${reason}. Nothing was changed.`);
}

const line = (name: string, value: string | boolean | null | undefined): readonly string[] =>
  value === undefined || value === null || value === '' ? [] : [`${name}: ${value}`];

const blockLines = (label: string, bytes: Uint8Array): readonly string[] =>
  pemBlock(label, bytes).trimEnd().split('\n');

type CertificateRole = 'own' | 'issuer';

/** For example `own:746c73:0102`: the label and the id in hex. The id is absent if it is that of the key. */
const named =
  (role: CertificateRole) =>
  ({ label, id }: Certificate): string =>
    [role, label, ...(id === undefined ? [] : [id])].join(':');

/** p11unwrap needs these lines for both halves of a pair. The public key may have a name of its own. */
const nameLines = ({ key }: PackedKey, cko: string, { label, id }: HalfName = key): readonly string[] => [
  ...line('CKA_LABEL', label && bytesValue(label)),
  ...line('CKA_ID', id && bytesValue(id)),
  `CKA_CLASS: ${cko}`,
  'CKA_TOKEN: true',
  ...line('CKA_KEY_TYPE', keyTypeName(key)),
];

/** The public key can do the opposite of the private one. */
const publicLines = (packed: PackedKey): readonly string[] => [
  ...nameLines(packed, 'CKO_PUBLIC_KEY', packed.publicKey?.name),
  ...line('CKA_ENCRYPT', packed.key.attributes.decrypt),
  ...line('CKA_WRAP', packed.key.attributes.unwrap),
  ...line('CKA_VERIFY', packed.key.attributes.sign),
];

const statedAttributes = (keyClass: PackedKey['class']) =>
  ['private', 'sensitive', ...CLASSES[keyClass].usage] as const;

const unstatedAttributes = ({ class: keyClass, key }: PackedKey): string => {
  const stated: readonly string[] = statedAttributes(keyClass);
  return ATTRIBUTE_NAMES.filter((name) => key.attributes[name] !== undefined && !stated.includes(name))
    .map((name) => `${kebabName(name)}=${key.attributes[name]}`)
    .join(' ');
};

const isHybrid = (mechanism: PackingMechanism): boolean => WRAP_MECHANISMS[mechanism].kind === 'rsa-aes-kwp';

function wrappedBlocks({ mechanism, wrapped, wrappingBytes }: PackedKey): readonly string[] {
  const rest = wrapped.length - wrappingBytes;
  // The shortest output of RFC 5649 has 16 bytes, and all have a multiple of 8.
  const fits = isHybrid(mechanism) ? rest >= 16 && rest % 8 === 0 : rest === 0;
  if (!fits) refuse(`${wrapped.length} bytes are no result of ${mechanism} under a key of ${wrappingBytes} bytes`);
  return isHybrid(mechanism)
    ? [
        ...blockLines('OUTER WRAPPED KEY', wrapped.subarray(0, wrappingBytes)),
        ...blockLines('INNER WRAPPED KEY', wrapped.subarray(wrappingBytes)),
      ]
    : blockLines('WRAPPED KEY', wrapped);
}

/**
 * Reads a file also if an editor or a mail program has changed its line ends or its encoding. `name` is the beginning
 * of error messages. Throws `data-invalid`, which concerns this key alone.
 */
export function readKeyFile(content: string | Uint8Array, name = 'The key file'): PackedKey {
  const fail: Fail = (number, problem, hint = COPY_AGAIN) => {
    const place = number === null ? name : `${name}, line ${number}`;
    return new KeyferryError('data-invalid', `${place}: ${problem}. Nothing was changed.`, { hint });
  };
  if (content.length > MAX_BYTES) throw fail(null, `it is larger than ${MAX_BYTES} bytes, so it is no key file`);
  const text = stripByteOrderMark(typeof content === 'string' ? content : textFrom(content));
  if (text.includes('\0')) throw fail(null, 'it contains zero bytes, as UTF-16 does', 'Save it as UTF-8.');
  const { lines, notes, traits, isUnchanged } = partsOf(text, fail);
  const [keyPart, publicPart] = lines;
  if (lines.length > 2 || notes.length > 1) throw fail(null, 'it holds more than one key');
  const noteFields = new KeyFileFields(notes[0], fail);
  if (noteFields.need('format', asText) !== FORMAT) throw fail(null, NEWER, USE_NEWER);
  const half = publicPart && new KeyFileFields(publicPart, fail);
  const packed = packedKeyOf(new KeyFileFields(keyPart, fail), noteFields, half);
  // This comes last, because the other mistakes name their line.
  if (!isUnchanged)
    throw fail(null, 'its checksum does not fit, so a line was changed or lost after keyferry wrote it');
  const whole = withTraits(packed, traits);
  if (whole === undefined) throw fail(null, NEWER, USE_NEWER);
  return whole;
}

function packedKeyOf(lines: KeyFileFields, notes: KeyFileFields, half: KeyFileFields | undefined): PackedKey {
  lines.need('Content-Type', oneOf(['application/pkcs11-tools']));
  lines.need('Grammar-Version', oneOf(['2.2']));
  const mechanism = lines.need('Wrapping-Algorithm', mechanismOf, 'keyferry does not know this way of wrapping a key');
  const keyClass = lines.need('CKA_CLASS', (text) =>
    (['secret', 'private'] as const).find((each) => CLASSES[each].cko === text),
  );
  const key = {
    type: notes.need('type', oneOf(KEY_TYPES)),
    algorithm: notes.find('algorithm', asText),
    bits: notes.need('bits', (text) => (/^\d{1,6}$/.test(text) ? Number(text) : undefined)),
    curve: notes.find('curve', oneOf(NAMED_CURVES)),
    label: lines.find('CKA_LABEL', bytesOfValue) ?? '',
    id: lines.find('CKA_ID', bytesOfValue) ?? '',
    attributes: attributesIn(lines, notes, keyClass),
    restrictions: restrictionsIn(lines, notes),
  };
  lines.find('CKA_KEY_TYPE', oneOf([keyTypeName(key)]), 'this type is not the one in the notes');
  lines.need('CKA_TOKEN', oneOf(['true']));
  lines.need('CKA_EXTRACTABLE', oneOf(['false']));
  const outer = isHybrid(mechanism) ? lines.block('OUTER WRAPPED KEY') : lines.block('WRAPPED KEY');
  const inner = isHybrid(mechanism) ? [lines.block('INNER WRAPPED KEY')] : [];
  const packed = {
    class: keyClass,
    key,
    mechanism,
    wrapped: new Uint8Array(Buffer.concat([outer, ...inner])),
    wrappingBytes: outer.length,
    address: notes.need('wrapped-for', asHex),
    publicKey: half === undefined ? null : publicKeyIn(half, key),
    ...certificatesIn(notes),
    sealed: sealedIn(notes),
    fingerprint: notes.find('fingerprint', asFingerprint) ?? null,
    salt: notes.find('salt', asHex) ?? null,
    kcv: notes.find('kcv', asHex) ?? null,
  };
  lines.finish();
  notes.finish();
  return packed;
}

function publicKeyIn(half: KeyFileFields, key: HalfName): PublicKey {
  const name = { label: half.find('CKA_LABEL', bytesOfValue) ?? '', id: half.find('CKA_ID', bytesOfValue) ?? '' };
  const pem = pemFromSpki(half.block('PUBLIC KEY'));
  return { kind: 'public-key', pem, ...(name.label === key.label && name.id === key.id ? {} : { name }) };
}

function certificatesIn(notes: KeyFileFields): Pick<PackedKey, 'certificates' | 'issuers'> {
  const names = notes.find('certificates', (text) => {
    const entries = text
      .split(' ')
      .map((entry) => /^(own|issuer):((?:[0-9a-f]{2})*)(?::((?:[0-9a-f]{2})*))?$/.exec(entry));
    return entries.every((entry) => entry !== null) ? entries : undefined;
  });
  const blocks = notes.blocks('CERTIFICATE');
  const of = (role: CertificateRole): readonly Certificate[] =>
    blocks.flatMap(({ bytes: der }, at) => {
      const [, found, label = '', id] = names?.[at] ?? [];
      return found === role ? [{ der, label, ...(id === undefined ? {} : { id }) }] : [];
    });
  return { certificates: of('own'), issuers: of('issuer') };
}

function sealedIn(notes: KeyFileFields): SealedFingerprint | null {
  const method = notes.find('sealed-fingerprint', oneOf(FINGERPRINT_METHODS));
  return method === undefined ? null : { kind: 'sealed-fingerprint', method, bytes: notes.block('SEALED FINGERPRINT') };
}

function attributesIn(lines: KeyFileFields, notes: KeyFileFields, keyClass: PackedKey['class']): KeyAttributes {
  const stated = statedAttributes(keyClass).flatMap((name) => {
    const value = lines.find(ckaName(kebabName(name)), oneOf(['true', 'false']));
    return value === undefined ? [] : [[name, value === 'true']];
  });
  const unstated = notes.find('attributes', (text) => {
    const entries = text.split(' ').map((each) => {
      const [, name = '', value] = /^([a-z-]+)=(true|false)$/.exec(each) ?? [];
      return [attributeFromKebab(name), value === 'true'];
    });
    return entries.every(([name]) => name !== undefined) ? entries : undefined;
  });
  return Object.fromEntries([...stated, ...(unstated ?? [])]);
}

function restrictionsIn(lines: KeyFileFields, notes: KeyFileFields): Restrictions | undefined {
  const entries = RESTRICTION_NAMES.flatMap((name) => {
    const text = lines.find(ckaName(name), (value) => restrictionOfValue(name, value)) ?? notes.find(name, asText);
    return text === undefined ? [] : [[name, text]];
  });
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

/**
 * Returns the name for the file of the key that `locator` names on its HSM. FAT can store the name, and no system
 * reserves it. Different locators have different names. If two secrets that people can guess differ in their value
 * alone, `copy` must be a different number for each. A key that is packed again gets the same name, as long as the salt
 * of its fingerprint is the same.
 */
export function keyFileName(locator: Locator, copy = 1): string {
  const readable = (labelText(locator.label) ?? '')
    .normalize('NFKD')
    .replaceAll(/\p{M}/gu, '')
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .slice(0, 40)
    .replaceAll(/^-|-$/g, '');
  const fingerprint = isGuessable(locator) ? null : locator.fingerprint;
  const digest = createHash('sha256')
    .update(JSON.stringify([locatorName(locator), fingerprint?.method, fingerprint?.value, copy]))
    .digest('hex');
  return `${readable || 'key'}-${digest.slice(0, 12)}.wrap`;
}
