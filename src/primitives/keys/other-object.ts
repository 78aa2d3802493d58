/** Describes the objects that no key takes along, and their content, as steps pass them from one device to another. */
import { constants, createCipheriv, createHash, publicEncrypt, randomBytes } from 'node:crypto';
import { type Fingerprint, fingerprintOf } from './fingerprint.ts';
import { type KeyRecord, type Locator, labelText, type ObjectClass, shownLabel } from './key-record.ts';
import { pemFromSpki } from './public-key.ts';
import type { Traits } from './traits.ts';

export const OBJECT_NOUNS = {
  certificate: 'certificate',
  'public-key': 'public key',
  data: 'data object',
  other: 'unknown object',
  hidden: 'hidden part',
} as const;

/** Id and label are hex. */
export interface ObjectName extends Pick<Locator, 'id' | 'label'> {
  readonly class: ObjectClass;
}

export const objectInWords = ({ class: objectClass, label }: ObjectName): string =>
  `${OBJECT_NOUNS[objectClass]} "${labelText(label) ?? label}"`;

/** The label of an object as screens show it. An object without a label goes by its `name`. */
export function shownObject({ label, name }: { readonly label: string; readonly name: string }): string {
  const text = labelText(label);
  return shownLabel({ label: text ?? label, labelIsHex: text === undefined }) || name;
}

/** The DER of a certificate, the SPKI of a public key, or the value of a data object, which may be a secret. */
export interface ObjectContent {
  readonly kind: 'object-content';
  readonly bytes: Uint8Array;
}

export const isObjectContent = (value: unknown): value is ObjectContent =>
  (value as { kind?: unknown } | null)?.kind === 'object-content';

/** Larger data objects are refused, because keyferry keeps the content of many objects in memory at the same time. */
export const MAX_CONTENT_BYTES = 512 * 1024;

export const sha256Hex = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

export const contentFingerprint = (salt: Uint8Array, bytes: Uint8Array): Fingerprint =>
  fingerprintOf('digest', salt, bytes);

export interface ObjectFacts extends ObjectName {
  readonly serial: string;
  readonly traits: Traits;
  readonly fingerprint: Fingerprint | null;
  /** The SHA-256 of the content in hex, except for data objects. */
  readonly digest: string | undefined;
  /** Says why the object cannot be copied. */
  readonly problem: string | null;
}

export function objectRecord({ traits, digest, problem, ...name }: ObjectFacts): KeyRecord {
  const { serial, class: objectClass, id, label, fingerprint } = name;
  const text = labelText(label);
  const unique = digest === undefined ? {} : { uniqueId: digest };
  return {
    locator: { serial, class: objectClass, type: 'other', id, label, fingerprint, ...unique },
    handle: '',
    label: text ?? label,
    labelIsHex: text === undefined,
    id,
    class: objectClass,
    type: 'other',
    bits: 0,
    algorithm: objectClass,
    kcv: null,
    attributes: {},
    traits,
    exportable: problem === null,
    reason: problem,
  };
}

/**
 * The value of a data object in a backup. An ephemeral AES-256 key encrypts the value and its SHA-256 in CTR mode, with
 * a counter that starts at zero. Every HSM can compute this key stream with AES-ECB, and so can `openssl enc`.
 */
export interface SealedContent {
  readonly kind: 'sealed-content';
  /** The ephemeral key under RSA-OAEP with SHA-1. */
  readonly key: Uint8Array;
  readonly bytes: Uint8Array;
}

export const isSealedContent = (value: unknown): value is SealedContent =>
  (value as { kind?: unknown } | null)?.kind === 'sealed-content';

const BLOCK_BYTES = 16;
const DIGEST_BYTES = 32;

export function sealContent(content: Uint8Array, spki: Uint8Array): SealedContent {
  const key = randomBytes(32);
  const cipher = createCipheriv('aes-256-ctr', key, Buffer.alloc(BLOCK_BYTES));
  const bytes = Buffer.concat([cipher.update(content), cipher.update(Buffer.from(sha256Hex(content), 'hex'))]);
  const oaep = { key: pemFromSpki(spki), padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: 'sha1' };
  const sealed = { kind: 'sealed-content', key: new Uint8Array(publicEncrypt(oaep, key)), bytes } as const;
  key.fill(0);
  return sealed;
}

/** CloudHSM encrypts at most 16 KB in one call. */
const CHUNK_BYTES = 8192;

/** `encrypt` is AES-ECB under the ephemeral key. Returns null if the result is not the content that was sealed. */
export async function openContent(
  { bytes }: SealedContent,
  encrypt: (blocks: Uint8Array) => Promise<Uint8Array>,
): Promise<Uint8Array | null> {
  const opened = new Uint8Array(bytes);
  for (let start = 0; start < opened.length; start += CHUNK_BYTES) {
    const length = Math.min(CHUNK_BYTES, opened.length - start);
    const counters = Buffer.alloc(Math.ceil(length / BLOCK_BYTES) * BLOCK_BYTES);
    for (let at = 0; at < counters.length; at += BLOCK_BYTES)
      counters.writeUInt32BE((start + at) / BLOCK_BYTES, at + BLOCK_BYTES - 4);
    const stream = await encrypt(counters);
    for (let at = 0; at < length; at += 1) opened[start + at] = (opened[start + at] ?? 0) ^ (stream[at] ?? 0);
  }
  const content = opened.subarray(0, -DIGEST_BYTES);
  return sha256Hex(content) === Buffer.from(opened.subarray(-DIGEST_BYTES)).toString('hex') ? content : null;
}
