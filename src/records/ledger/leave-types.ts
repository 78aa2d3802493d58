/**
 * The column `type` of the list `leave`. A key and its certificate often share a label and an id, so a type that
 * `--write-leave` writes limits a row to the objects of that type. People also have columns of their own with this
 * title, and any other text limits nothing.
 */
import { KEY_TYPES } from '../../primitives/keys/key-record.ts';
import { CURVE_BY_ALGORITHM } from '../../primitives/keys/key-types.ts';
import { OBJECT_NOUNS } from '../../primitives/keys/other-object.ts';

/** A key has a class and a type, and usually a kind such as `aes-256`. Another object has a kind or a class. */
export interface Typed {
  readonly class?: string;
  readonly type?: string;
  readonly kind?: string;
}

const WITH_LENGTH = /^(aes|generic-secret|rsa|ec|other)-\d+$/;

/** The names that the adapters give to keys of the type `other`. */
const ALGORITHMS = [
  /^(?:dsa|dh|des|des2|camellia|aria|seed|chacha20|aes-xts|hkdf|edwards|montgomery|rsa-pss|sm2)$/,
  /^hmac-(?:md5|sha\d+)$/,
  /^(?:ml-kem|ml-dsa|slh-dsa)(?:-[a-z\d-]+)?$/,
  /^ckk-0x[\da-f]+$/,
  // Vault has these types.
  /^(?:x?chacha20-poly1305|aes\d+-cmac|managed_key|derived-(?:aes\d+-gcm96|x?chacha20-poly1305|ed25519))$/,
  // A PKCS#12 file names a type by its object identifier.
  /^\d(?:\.\d+){3,}$/,
];

const isObjectKind = (text: string): boolean => text !== 'other' && Object.hasOwn(OBJECT_NOUNS, text);
const isAlgorithm = (text: string): boolean =>
  CURVE_BY_ALGORITHM.has(text) || ALGORITHMS.some((form) => form.test(text));
const withoutLength = (text: string): string => WITH_LENGTH.exec(text)?.[1] ?? text;

/** Returns the type to which this cell limits its row. Words such as AES or Data may come from people's own columns. */
export function typeIn(cell: string): string | undefined {
  const lower = cell.toLowerCase();
  if (lower === 'certificate' || lower === 'public-key' || WITH_LENGTH.test(lower)) return lower;
  return isWrittenType(cell) ? cell : undefined;
}

function isWrittenType(text: string): boolean {
  return isObjectKind(text) || isAlgorithm(text) || KEY_TYPES.some((type) => type === withoutLength(text));
}

/** Returns the types with which a row names this object, if its kind is known. */
export function typesOf({ kind, class: objectClass = '' }: Typed): readonly string[] {
  const own = isObjectKind(objectClass) ? objectClass : kind;
  if (own === undefined) return [];
  // Up to version 0.5.0, the certificates of a YubiHSM were written with the type `other`.
  if (own === 'certificate') return [own, 'other'];
  return [...new Set([own, withoutLength(own)]), ...(objectClass === 'public' ? ['public-key'] : [])];
}

export function hasType(object: Typed, written: string): boolean {
  const types = typesOf(object);
  // A device may not show the length of a key.
  if (types.length > 0) return types.includes(written) || object.kind === withoutLength(written);

  // A locator has neither the length nor the algorithm.
  if (written === 'public-key') return object.class === 'public';
  if (written === 'other') return object.type === 'other' && object.class === 'secret';
  return object.type === (isAlgorithm(written) ? 'other' : withoutLength(written));
}
