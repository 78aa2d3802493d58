/**
 * Finds the encrypted data key in a CMS message (RFC 5652 EnvelopedData, RFC 5083 AuthEnvelopedData) and replaces it.
 * Only the beginning of the file is read, because the encrypted content behind it stays as it is and may have
 * gigabytes. Messages are DER, or BER with indefinite lengths as `openssl cms -stream` writes them.
 */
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
const HASHES: Readonly<Record<string, DataKeyAlgorithmName>> = {
  '2b0e03021a': 'rsa-oaep-sha1',
  '608648016503040201': 'rsa-oaep-sha256',
  '608648016503040202': 'rsa-oaep-sha384',
  '608648016503040203': 'rsa-oaep-sha512',
};

/** Thrown where the bytes are not what they should be. `cmsRecipients` turns it into its reason. */
class Malformed extends Error {}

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
  if (end === null) throw new Malformed('a recipient has an indefinite length');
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
    const hasUnknownPeer = all.includes(null);
    return all.flatMap((found) => (found === null ? [] : [{ ...found, dataKeyBits, hasUnknownPeer }]));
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

function recipientIn(
  head: Uint8Array,
  recipient: Element,
  around: readonly Element[],
): Omit<CmsRecipient, 'dataKeyBits' | 'hasUnknownPeer'> | null {
  // SEQUENCE is KeyTransRecipientInfo, [2] is KEKRecipientInfo. Both are: version, name of the key, algorithm,
  // encrypted key.
  const isKek = recipient.tag === CONTEXT + 2;
  if (!isKek && recipient.tag !== SEQUENCE) return null;
  const [, name, algorithm, encrypted] = childrenOf(head, recipient);
  if (name === undefined || algorithm?.tag !== SEQUENCE || encrypted?.tag !== OCTET_STRING)
    throw new Malformed('a recipient has no encrypted data key');
  const [oid, parameters] = childrenOf(head, algorithm);
  const number = oidOf(head, oid);
  const found = isKek ? aesAlgorithm(number) : rsaAlgorithm(head, number, parameters);
  if (found === undefined) return null;
  const [keyId] = isKek ? childrenOf(head, name) : [];
  return {
    algorithm: found,
    bytes: contentOf(head, encrypted),
    keyId: keyId === undefined ? null : contentOf(head, keyId),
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
  if (options.length === 0) return 'rsa-oaep-sha1';
  const [hash, mask, ...others] = options;
  if (hash?.tag !== CONTEXT || mask?.tag !== CONTEXT + 1 || others.length > 0) return undefined;
  const [mgf, mgfHash] = childrenOf(head, elementAt(head, mask.content, SEQUENCE));
  const hashOf = (place: number): string => oidOf(head, elementAt(head, elementAt(head, place, SEQUENCE).content));
  const name = hashOf(hash.content);
  return oidOf(head, mgf) === MGF1 && mgfHash !== undefined && hashOf(mgfHash.start) === name
    ? HASHES[name]
    : undefined;
}

/**
 * Returns the new beginning of the file. The rest of the file, from `rest` on, stays as it is. `wrappingBits` is the
 * length of the key that wraps the data key now.
 */
export function replaceEncryptedKey(
  head: Uint8Array,
  { algorithm, path, keyLengthAt }: CmsRecipient,
  encryptedKey: Uint8Array,
  wrappingBits: number,
): { readonly head: Uint8Array; readonly rest: number } {
  const source = Buffer.from(head);
  if (keyLengthAt !== null && (algorithm === 'aes-kw' || algorithm === 'aes-kwp')) {
    const lengths: Readonly<Record<number, number>> = WRAP_LENGTHS[algorithm];
    source[keyLengthAt] = lengths[wrappingBits] ?? source[keyLengthAt] ?? 0;
  }
  const octets = path.at(-1);
  if (octets === undefined) throw new Error('a recipient has no place');
  // The lengths of all elements around the key change with it. An inner length may need more bytes, which also count
  // for the outer ones.
  let growth = encryptedKey.length - (endOf(octets) - octets.content);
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
  return { head: Buffer.concat([...parts, encryptedKey]), rest: endOf(octets) };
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
