/**
 * Checks whether bytes can be a key, before a device stores them. In a file, it finds common mistakes, such as a key
 * that is still hex or base64 text, and weak keys.
 */
import { charactersOf, isPrintable, type TextForm, textFormOf } from '../encoding/text-form.ts';
import type { ClearKey, ClearKeyType } from './clear-key.ts';
import { SECRET_BYTES } from './key-types.ts';

/** All possible key lengths. The lengths of AES include the only length of triple DES. */
const KEY_BYTES: readonly number[] = SECRET_BYTES.aes;
const NAMES: Readonly<Record<ClearKeyType, string>> = { aes: 'an AES', des3: 'a triple-DES' };

export interface ClearKeyVerdict {
  /** The reason why the bytes cannot be a key of this type, or null if they can. It never contains any of the bytes. */
  readonly problem: string | null;
  /** Facts about a valid key that the operator should know. */
  readonly notes: readonly string[];
}

const refusal = (problem: string): ClearKeyVerdict => ({ problem, notes: [] });

/**
 * Checks whether the bytes of a file can be a key of this type. Finds a wrong length and common mistakes: a key as hex
 * or base64 text, a newline at the end, a constant, and triple-DES keys that are weak or only single DES (NIST SP
 * 800-67 rev. 2 §3.3).
 */
export function checkClearKey(type: ClearKeyType, bytes: Uint8Array): ClearKeyVerdict {
  const problem = fileProblem(type, bytes);
  if (problem !== null) return refusal(problem);
  const verdict = type === 'des3' ? checkTripleDes(bytes) : { problem: null, notes: [] };
  // This is only a note, because one random AES-128 key in three million is printable too.
  const password = isPrintable(bytes) ? ['all its bytes are printable characters: is it a password?'] : [];
  return { ...verdict, notes: [...verdict.notes, ...password] };
}

/**
 * Says why material from a device does not fit, or returns null if it does. Applications may use any bytes as their
 * key, even text, and nobody can decode a key inside its device. So only the length of a key counts. `name` is the type
 * with its article, and `lengths` are either the allowed numbers of bytes or their range.
 */
export function materialProblem(name: string, lengths: Lengths, material: ClearKey): string | null {
  const bytes = material.reveal();
  const isList = !('least' in lengths);
  if (isList ? !lengths.includes(bytes.length) : bytes.length < lengths.least || bytes.length > lengths.most)
    return `it holds ${bytes.length} bytes, and ${name} has ${inWords(lengths)}`;
  // Random bytes and the content of an opaque object have no uses, because they are no key yet.
  return material.usage === undefined ? constantProblem(bytes) : null;
}

/** Like `materialProblem`, for a key of this type. */
export const lengthProblem = (type: ClearKeyType, material: ClearKey): string | null =>
  materialProblem(`${NAMES[type]} key`, SECRET_BYTES[type], material);

type Lengths = readonly number[] | { readonly least: number; readonly most: number };

function inWords(lengths: Lengths): string {
  if (!('least' in lengths)) return lengths.join(', ').replace(/, (\d+)$/, ' or $1');
  return lengths.least === lengths.most ? `exactly ${lengths.least}` : `${lengths.least} to ${lengths.most}`;
}

function fileProblem(type: ClearKeyType, bytes: Uint8Array): string | null {
  const encoded = encodedAs(bytes);
  if (!SECRET_BYTES[type].includes(bytes.length)) {
    const looks = encoded ?? (isPrintable(bytes) ? 'text' : withNewline(bytes));
    const text = `it holds ${bytes.length} bytes, and ${NAMES[type]} key has ${inWords(SECRET_BYTES[type])}`;
    return looks === null ? text : `${text}; it looks like ${looks}`;
  }
  return encoded === null ? constantProblem(bytes) : `it holds ${bytes.length} bytes, but looks like ${encoded}`;
}

const constantProblem = (bytes: Uint8Array): string | null =>
  bytes.every((byte) => byte === bytes[0]) ? 'all its bytes are the same, so it cannot be a key' : null;

const isKeyLength = (length: number): boolean => KEY_BYTES.includes(length);

/**
 * Returns what the bytes are if they are a private key, PEM, or a key in hex or base64, else null. Says how to decode
 * the key, if that is possible.
 */
function encodedAs(bytes: Uint8Array): string | null {
  // Most keys return here. They must not become a string, because a string cannot be wiped.
  const characters = charactersOf(bytes);
  if (!isPrintable(characters)) return containerOf(bytes);
  const text = Buffer.from(characters).toString('latin1');
  // Parameters or certificates can come before the key.
  if (/-----BEGIN OPENSSH PRIVATE KEY|^PuTTY-User-Key-File/.test(text))
    return `a private key for SSH; convert it to PEM, and ${USE_KEYSTORE}`;
  if (/-----BEGIN [A-Z0-9 ]*PRIVATE KEY/.test(text)) return PRIVATE_KEY;
  const [, label] = /-----BEGIN ([A-Z0-9 ]+)-----/.exec(text) ?? [];
  if (label !== undefined) return `PEM text (${label})`;
  if (/^\s*\{/.test(text) && /"kty"\s*:/.test(text)) return `a JSON Web Key; ${USE_KEYSTORE}`;
  const form = textFormOf(text);
  const container = form === null ? null : containerOf(form.bytes);
  if (container !== null) return container;
  const length = form?.bytes.length ?? 0;
  if (form === null || (form.name !== 'hex' && !isKeyLength(length))) return null;
  const newline = /[\r\n]$/.test(text) ? ' with a newline at the end' : '';
  const name = form.name === 'hex' ? `${2 * length} hex digits` : form.name;
  return `${name}${newline}: the text of ${length} bytes; decode it first (${decoderOf(text, form, bytes)})`;
}

const USE_KEYSTORE = 'import it with the adapter keystore (docs/devices/key-files.md)';
const PRIVATE_KEY = `a private key; ${USE_KEYSTORE}`;

/** The beginnings of binary files with keys, in hex. */
const CONTAINERS: readonly (readonly [RegExp, string])[] = [
  // PKCS#8 (RFC 5958 §2), PKCS#1 (RFC 8017 §A.1.2) and SEC 1 (RFC 5915 §3): a SEQUENCE and the version 0 or 1.
  [/^30(?:81|82..)?..02010[01]/, PRIVATE_KEY],
  // RFC 5958 §3: a SEQUENCE, and one with an OID below pkcs-5 or pkcs-12.
  [/^30(?:81|82..)?..30(?:81)?..060[9a]2a864886f70d010[5c]/, `an encrypted form of ${PRIVATE_KEY}`],
  // RFC 7292 §4: a SEQUENCE and the version 3.
  [/^30(?:81|82..|83....)?..02010330/, `a PKCS#12 file; ${USE_KEYSTORE}`],
  [/^(?:feedfeed|cececece)0000000/, `a Java keystore; ${USE_KEYSTORE}`],
];

/** Bytes that could be an AES key never become a string. */
function containerOf(bytes: Uint8Array): string | null {
  if (bytes.length <= 32 || ![0x30, 0xce, 0xfe].includes(bytes[0] ?? 0)) return null;
  const start = Buffer.from(bytes.subarray(0, 17)).toString('hex');
  return CONTAINERS.find(([pattern]) => pattern.test(start))?.[1] ?? null;
}

/** Returns a command that reads the text from standard input and writes the key. */
function decoderOf(text: string, { name, bytes, isPadded }: TextForm, file: Uint8Array): string {
  const decoding = text.length <= file.length / 2 ? ['iconv -f UTF-16 -t UTF-8'] : [];
  if (name === 'hex') return [...decoding, 'xxd -r -p'].join(' | ');
  // base64 stops at a carriage return, a space and a byte order mark.
  if (text.length < file.length || /[\r\t ]/.test(text)) decoding.push("tr -cd 'A-Za-z0-9+/=_-'");
  if (name === 'base64url') decoding.push("tr '_-' '/+'");
  if (!isPadded) decoding.push(`sed 's/$/${'='.repeat((3 - (bytes.length % 3)) % 3)}/'`);
  return [...decoding, 'base64 -d'].join(' | ');
}

function withNewline(bytes: Uint8Array): string | null {
  const length = bytes.length - (bytes.at(-2) === 0x0d ? 2 : 1);
  return bytes.at(-1) === 0x0a && isKeyLength(length) ? `${length} bytes with a newline at the end` : null;
}

/** The weak and semi-weak DES keys, with all parity bits set to 0. */
const WEAK_DES: ReadonlySet<string> = new Set([
  '0000000000000000',
  'fefefefefefefefe',
  '1e1e1e1e0e0e0e0e',
  'e0e0e0e0f0f0f0f0',
  '001e001e000e000e',
  '1e001e000e000e00',
  '00e000e000f000f0',
  'e000e000f000f000',
  '00fe00fe00fe00fe',
  'fe00fe00fe00fe00',
  '1ee01ee00ef00ef0',
  'e01ee01ef00ef00e',
  '1efe1efe0efe0efe',
  'fe1efe1efe0efe0e',
  'e0fee0fef0fef0fe',
  'fee0fee0fef0fef0',
]);

function checkTripleDes(bytes: Uint8Array): ClearKeyVerdict {
  const halves = [0, 8, 16].map((start) =>
    Buffer.from(bytes.subarray(start, start + 8).map((byte) => byte & 0xfe)).toString('hex'),
  );
  const [first, second, third] = halves;
  if (first === second || second === third) return refusal('two neighbouring parts are equal, so it is single DES');
  if (halves.some((half) => WEAK_DES.has(half))) return refusal('one of its parts is a weak DES key');
  const notes: string[] = [];
  if (first === third) notes.push('its first and last part are equal: two-key triple DES with at most 112 bits');
  if (bytes.some((byte) => !hasOddParity(byte))) {
    notes.push('its parity bits are not those of a DES key; some devices refuse such a key, others correct the bits');
  }
  return { problem: null, notes };
}

function hasOddParity(byte: number): boolean {
  let ones = 0;
  for (let bit = 0; bit < 8; bit += 1) ones += (byte >> bit) & 1;
  return ones % 2 === 1;
}
