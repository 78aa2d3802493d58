/**
 * Finds the encrypted data key in a CMS message (RFC 5652 EnvelopedData, RFC 5083 AuthEnvelopedData) and replaces it.
 * Only the beginning of the file is read, because the encrypted content behind it stays as it is and may have
 * gigabytes. Messages are DER, or BER with indefinite lengths as `openssl cms -stream` writes them.
 */
import { derElement, TAG } from '../../encoding/der.ts';
import type { DataKeyAlgorithmName } from './data-key.ts';

/** A tag, its length and the place of its content. `end` is null if the length is indefinite. */
interface Element {
  readonly tag: number;
  readonly start: number;
  readonly content: number;
  readonly end: number | null;
}

export interface CmsRecipient {
  readonly algorithm: DataKeyAlgorithmName;
  readonly bytes: Uint8Array;
  /** The name of the key in a KEKRecipientInfo, or null for recipients that are named by a certificate. */
  readonly keyId: Uint8Array | null;
  /** The element that names the key or the certificate, with its tag and length. */
  readonly name: Uint8Array;
  /** The length of the data key, or 0 if the algorithm of the content is not known. */
  readonly dataKeyBits: number;
  /** True if the message also has a recipient whose algorithm keyferry does not know. */
  readonly hasUnknownPeer: boolean;
  /** All elements around the encrypted key, from the outside to the inside. The last one is the key itself. */
  readonly path: readonly Element[];
  /** For AES key wrap: the place of the byte that tells the length of the wrapping key. */
  readonly keyLengthAt: number | null;
}

const SEQUENCE = 0x30;
const SET = 0x31;
const OCTET_STRING = 0x04;
const CONSTRUCTED = 0x20;
const OID = 0x06;
/** [0] to [4], constructed. */
const CONTEXT = 0xa0;

const ENVELOPED: readonly string[] = ['2a864886f70d010703', '2a864886f70d0109100117'];

/**
 * All OIDs of AES begin like this. Those of AES key wrap end with a byte for the length of the wrapping key: RFC 3394
 * first, then RFC 5649.
 */
const AES = '6086480165030401';
const WRAP_LENGTHS = {
  'aes-kw': { 128: 5, 192: 25, 256: 45 },
  'aes-kwp': { 128: 8, 192: 28, 256: 48 },
} as const;

const RSA_ENCRYPTION = '2a864886f70d010101';
const RSA_OAEP = '2a864886f70d010107';
const MGF1 = '2a864886f70d010108';
const SHA_1 = '2b0e03021a';
const HASHES: Readonly<Record<string, DataKeyAlgorithmName>> = {
  [SHA_1]: 'rsa-oaep-sha1',
  '608648016503040201': 'rsa-oaep-sha256',
  '608648016503040202': 'rsa-oaep-sha384',
  '608648016503040203': 'rsa-oaep-sha512',
};

/** Thrown where the bytes are not what they should be. `cmsRecipients` turns it into its reason. */
class Malformed extends Error {}

/** Such a message is valid (RFC 5652 §1), but its recipients must be in DER before they can be changed. */
export const IS_BER = 'its recipients have indefinite lengths or strings in pieces (BER)';
export const ENDS_EARLY = 'it ends before its encrypted data key';

function elementAt(bytes: Uint8Array, start: number, ...tags: readonly number[]): Element {
  const [tag, first] = [bytes[start], bytes[start + 1]];
  if (tag === undefined || first === undefined) throw new Malformed(ENDS_EARLY);
  if (tags.length > 0 && !tags.includes(tag)) throw new Malformed('it does not have the structure of EnvelopedData');
  if (first === 0x80) return { tag, start, content: start + 2, end: null };
  const count = first < 0x80 ? 0 : first - 0x80;
  const length = count === 0 ? first : Buffer.from(bytes).readUIntBE(start + 2, Math.min(count, 6));
  if (count > 6) throw new Malformed('the length of an element is too large');
  const content = start + 2 + count;
  return { tag, start, content, end: content + length };
}

const endOf = ({ end }: Element): number => {
  if (end === null) throw new Malformed(IS_BER);
  return end;
};

function contentOf(bytes: Uint8Array, element: Element): Uint8Array {
  if (endOf(element) > bytes.length) throw new Malformed(ENDS_EARLY);
  return bytes.subarray(element.content, endOf(element));
}

function childrenOf(bytes: Uint8Array, parent: Element): Element[] {
  const children: Element[] = [];
  for (let at = parent.content; at < endOf(parent); at = endOf(children.at(-1) ?? parent))
    children.push(elementAt(bytes, at));
  return children;
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const oidOf = (bytes: Uint8Array, element: Element | undefined): string =>
  element?.tag === OID ? hex(contentOf(bytes, element)) : '';

/** True if the file begins like a CMS message with encrypted content. */
export function isEnvelopedData(head: Uint8Array): boolean {
  if (head[0] !== SEQUENCE) return false;
  try {
    return ENVELOPED.includes(oidOf(head, elementAt(head, elementAt(head, 0, SEQUENCE).content, OID)));
  } catch (error) {
    if (error instanceof Malformed || error instanceof RangeError) return false;
    throw error;
  }
}

/**
 * Returns the recipients whose encrypted data key a device can unwrap, or the reason why the message cannot be read.
 * `head` is the beginning of the file. Recipients with a password or a key agreement are left out.
 */
export function cmsRecipients(head: Uint8Array): readonly CmsRecipient[] | string {
  const all = allRecipients(head);
  return typeof all === 'string' ? all : all.filter((each) => 'algorithm' in each);
}

/** A recipient whose data key no device can unwrap. */
interface OtherRecipient {
  /** The way in which it gets the data key, such as "a password". */
  readonly uses: string;
  /** Empty if the recipient names no certificate. */
  readonly name: Uint8Array;
}

export function allRecipients(head: Uint8Array): readonly (CmsRecipient | OtherRecipient)[] | string {
  try {
    const message = elementAt(head, 0, SEQUENCE);
    const wrapper = elementAt(head, endOf(elementAt(head, message.content, OID)), CONTEXT);
    const enveloped = elementAt(head, wrapper.content, SEQUENCE);
    let recipients = elementAt(head, endOf(elementAt(head, enveloped.content)), SET, CONTEXT);
    // The certificates of the sender may come first.
    if (recipients.tag === CONTEXT) recipients = elementAt(head, endOf(recipients), SET);
    const around = [message, wrapper, enveloped, recipients];
    const dataKeyBits = contentKeyBits(head, endOf(recipients));
    const all = childrenOf(head, recipients).map((recipient) => recipientIn(head, recipient, around));
    const hasUnknownPeer = all.some((each) => 'uses' in each);
    return all.map((found) => ('uses' in found ? found : { ...found, dataKeyBits, hasUnknownPeer }));
  } catch (error) {
    if (error instanceof Malformed) return error.message;
    if (error instanceof RangeError) return ENDS_EARLY;
    throw error;
  }
}

/** RFC 3565 and RFC 5084: the last byte of the OID of AES-CBC and AES-GCM tells the length of the key. */
const CONTENT_BITS: Readonly<Record<string, number>> = {
  '02': 128,
  '06': 128,
  '16': 192,
  '1a': 192,
  '2a': 256,
  '2e': 256,
};

/** `start` is the place of EncryptedContentInfo: the type of the content, then its algorithm. */
function contentKeyBits(head: Uint8Array, start: number): number {
  const type = elementAt(head, elementAt(head, start, SEQUENCE).content, OID);
  const number = oidOf(head, elementAt(head, elementAt(head, endOf(type), SEQUENCE).content));
  return number.slice(0, -2) === AES ? (CONTENT_BITS[number.slice(-2)] ?? 0) : 0;
}

/** RFC 5652 §6.2. */
const OTHER_KINDS: Readonly<Record<number, string>> = { 1: 'a key agreement', 3: 'a password' };
const UNKNOWN = 'an algorithm other than RSA and AES key wrap';
const OTHER_OAEP = 'RSA-OAEP with a label, with a rare hash, or with another hash for MGF1 (the default of Java)';

function recipientIn(
  head: Uint8Array,
  recipient: Element,
  around: readonly Element[],
): Omit<CmsRecipient, 'dataKeyBits' | 'hasUnknownPeer'> | OtherRecipient {
  // SEQUENCE is KeyTransRecipientInfo, [2] is KEKRecipientInfo. Both are: version, name of the key, algorithm,
  // encrypted key.
  const isKek = recipient.tag === CONTEXT + 2;
  if (!isKek && recipient.tag !== SEQUENCE)
    return { uses: OTHER_KINDS[recipient.tag - CONTEXT] ?? UNKNOWN, name: new Uint8Array(0) };
  const [, name, algorithm, encrypted] = childrenOf(head, recipient);
  if (encrypted?.tag === OCTET_STRING + CONSTRUCTED) throw new Malformed(IS_BER);
  if (name === undefined || algorithm?.tag !== SEQUENCE || encrypted?.tag !== OCTET_STRING)
    throw new Malformed('a recipient has no encrypted data key');
  const [oid, parameters] = childrenOf(head, algorithm);
  const number = oidOf(head, oid);
  const found = isKek ? aesAlgorithm(number) : rsaAlgorithm(head, number, parameters);
  if (found === undefined)
    return { uses: number === RSA_OAEP ? OTHER_OAEP : UNKNOWN, name: head.subarray(name.start, endOf(name)) };
  const [keyId] = isKek ? childrenOf(head, name) : [];
  return {
    algorithm: found,
    bytes: contentOf(head, encrypted),
    keyId: keyId === undefined ? null : contentOf(head, keyId),
    name: head.subarray(name.start, endOf(name)),
    path: [...around, recipient, encrypted],
    keyLengthAt: isKek && oid !== undefined ? endOf(oid) - 1 : null,
  };
}

function aesAlgorithm(number: string): DataKeyAlgorithmName | undefined {
  if (number.slice(0, -2) !== AES) return undefined;
  const last = Number.parseInt(number.slice(-2), 16);
  return (['aes-kw', 'aes-kwp'] as const).find((name) => Object.values<number>(WRAP_LENGTHS[name]).includes(last));
}

/**
 * Returns undefined for OAEP with a label, or with different hashes for the label and the mask. No PKCS#11 mechanism of
 * keyferry does that.
 */
function rsaAlgorithm(
  head: Uint8Array,
  number: string,
  parameters: Element | undefined,
): DataKeyAlgorithmName | undefined {
  if (number === RSA_ENCRYPTION) return 'rsa-pkcs1';
  if (number !== RSA_OAEP) return undefined;
  const options = parameters === undefined ? [] : childrenOf(head, parameters);
  // RFC 4055 §4.1: each option has a default, which a message may also spell out.
  const optionAt = (index: number): readonly Element[] | undefined => {
    const option = options.find(({ tag }) => tag === CONTEXT + index);
    return option && childrenOf(head, elementAt(head, option.content, SEQUENCE));
  };
  const [[hash] = [], [mgf, mgfHash] = [], [, label] = []] = [optionAt(0), optionAt(1), optionAt(2)];
  if (label !== undefined && contentOf(head, label).length > 0) return undefined;
  if (mgf !== undefined && oidOf(head, mgf) !== MGF1) return undefined;
  const ofLabel = hash === undefined ? SHA_1 : oidOf(head, hash);
  const ofMask = mgfHash === undefined ? SHA_1 : oidOf(head, childrenOf(head, mgfHash)[0]);
  return ofLabel === ofMask ? HASHES[ofLabel] : undefined;
}

/** The parts of a recipient that change together with its encrypted key. */
export interface RecipientChange {
  readonly algorithm?: string | undefined;
  /** A RecipientIdentifier (RFC 5652 §6.2.1). */
  readonly name?: Uint8Array | undefined;
}

/** True if a recipient with the algorithm `old` can get the algorithm `next`, and stay the same kind of recipient. */
export const canChangeTo = (old: string, next: string): boolean =>
  old.startsWith('rsa-') ? next.startsWith('rsa-') : Object.hasOwn(WRAP_LENGTHS, next);

/**
 * Returns the new beginning of the file. The rest of the file, from `rest` on, stays as it is. `wrappingBits` is the
 * length of the key that wraps the data key now, or 0 if that is the same as before.
 */
export function replaceEncryptedKey(
  head: Uint8Array,
  recipient: CmsRecipient,
  encryptedKey: Uint8Array,
  wrappingBits: number,
  { algorithm = recipient.algorithm, name = recipient.name }: RecipientChange = {},
): { readonly head: Uint8Array; readonly rest: number } {
  const { path, keyLengthAt } = recipient;
  const source = Buffer.from(head);
  if (keyLengthAt !== null) source[keyLengthAt] = wrapNumber(source[keyLengthAt] ?? 0, algorithm, wrappingBits);
  const isSame = algorithm === recipient.algorithm && Buffer.compare(name, recipient.name) === 0;
  if (keyLengthAt !== null || isSame) return replaceContent(source, path, encryptedKey);
  // RFC 5652 §6.2.1: the version is 0 for an issuer with a serial number, and 2 for a key identifier.
  const version = derElement(TAG.INTEGER, Uint8Array.of(name[0] === SEQUENCE ? 0 : 2));
  const content = Buffer.concat([version, name, rsaIdentifier(algorithm), derElement(OCTET_STRING, encryptedKey)]);
  return replaceContent(source, path.slice(0, -1), content);
}

/** Returns the last byte of the OID of an AES key wrap. */
function wrapNumber(old: number, algorithm: string, wrappingBits: number): number {
  const lengths: Readonly<Record<string, number>> = WRAP_LENGTHS[algorithm === 'aes-kw' ? 'aes-kw' : 'aes-kwp'];
  const known = Object.values(WRAP_LENGTHS).flatMap((each) => Object.entries<number>(each));
  const [oldBits = ''] = known.find(([, number]) => number === old) ?? [];
  return lengths[wrappingBits] ?? lengths[oldBits] ?? old;
}

/** RFC 3370 §4.2.1 and RFC 3560 §3. SHA-1 is the default of OAEP, so DER leaves it out. */
function rsaIdentifier(algorithm: string): Uint8Array {
  const identifier = (number: string, ...parameters: readonly Uint8Array[]): Uint8Array =>
    derElement(SEQUENCE, derElement(OID, Buffer.from(number, 'hex')), ...parameters);
  const hashNumber = Object.keys(HASHES).find((number) => HASHES[number] === algorithm);
  if (hashNumber === undefined) return identifier(RSA_ENCRYPTION, derElement(TAG.NULL));
  const hash = identifier(hashNumber, derElement(TAG.NULL));
  const options = [derElement(CONTEXT, hash), derElement(CONTEXT + 1, identifier(MGF1, hash))];
  return identifier(RSA_OAEP, derElement(SEQUENCE, ...(algorithm === 'rsa-oaep-sha1' ? [] : options)));
}

/** Gives the last element of `path` a new content. */
function replaceContent(
  source: Buffer,
  path: readonly Element[],
  content: Uint8Array,
): ReturnType<typeof replaceEncryptedKey> {
  const inner = path.at(-1);
  if (inner === undefined) throw new Error('a recipient has no place');
  // The lengths of all elements around the key change with it. An inner length may need more bytes, which also count
  // for the outer ones.
  let growth = content.length - (endOf(inner) - inner.content);
  const headers = path.toReversed().map((element): Uint8Array => {
    const old = source.subarray(element.start, element.content);
    if (element.end === null) return old;
    const header = headerOf(element.tag, element.end - element.content + growth, old.length);
    growth += header.length - old.length;
    return header;
  });
  const parts: Uint8Array[] = [];
  let at = 0;
  for (const [index, element] of path.entries()) {
    parts.push(source.subarray(at, element.start), headers.at(-1 - index) ?? new Uint8Array());
    at = element.content;
  }
  return { head: Buffer.concat([...parts, content]), rest: endOf(inner) };
}

/**
 * Keeps the number of bytes if the length fits, so that a message that is not strict DER changes as little as possible.
 */
function headerOf(tag: number, length: number, oldBytes: number): Uint8Array {
  const shortest = length < 0x80 ? 0 : Math.ceil(length.toString(16).length / 2);
  const count = oldBytes - 2 > shortest && length >= 0x80 ? oldBytes - 2 : shortest;
  if (count === 0) return Uint8Array.of(tag, length);
  const header = Buffer.alloc(2 + count);
  header[0] = tag;
  header[1] = 0x80 + count;
  header.writeUIntBE(length, 2, count);
  return header;
}
