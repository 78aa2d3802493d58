/**
 * Converts between keyferry's names and the numbers of PKCS#11: boolean attributes, key classes, key types, CK_ULONG
 * and CK_BBOOL (pkcs11-base v2.40 §4).
 */
import type { AttributeName, KeyClass, KeyType } from '../../../primitives/keys/key-record.ts';

import { CKA, CKK, CKM, CKO } from './constants.ts';
import type { Attribute } from './cryptoki.ts';

export const CKA_OF: Readonly<Record<AttributeName, number>> = {
  token: CKA.TOKEN,
  private: CKA.PRIVATE,
  sensitive: CKA.SENSITIVE,
  extractable: CKA.EXTRACTABLE,
  alwaysSensitive: CKA.ALWAYS_SENSITIVE,
  neverExtractable: CKA.NEVER_EXTRACTABLE,
  local: CKA.LOCAL,
  modifiable: CKA.MODIFIABLE,
  copyable: CKA.COPYABLE,
  destroyable: CKA.DESTROYABLE,
  encrypt: CKA.ENCRYPT,
  decrypt: CKA.DECRYPT,
  sign: CKA.SIGN,
  verify: CKA.VERIFY,
  wrap: CKA.WRAP,
  unwrap: CKA.UNWRAP,
  derive: CKA.DERIVE,
  trusted: CKA.TRUSTED,
  wrapWithTrusted: CKA.WRAP_WITH_TRUSTED,
};

export const CKO_OF: Readonly<Record<KeyClass, number>> = {
  secret: CKO.SECRET_KEY,
  public: CKO.PUBLIC_KEY,
  private: CKO.PRIVATE_KEY,
  certificate: CKO.CERTIFICATE,
  'public-key': CKO.PUBLIC_KEY,
  data: CKO.DATA,
};

const TYPES: ReadonlyMap<number, KeyType> = new Map<number, KeyType>([
  [CKK.AES, 'aes'],
  [CKK.DES3, 'des3'],
  [CKK.GENERIC_SECRET, 'generic-secret'],
  [CKK.RSA, 'rsa'],
  [CKK.EC, 'ec'],
]);
const NUMBERS: ReadonlyMap<KeyType, number> = new Map([...TYPES].map(([number, type]) => [type, number]));

export const keyTypeOf = (ckk: number): KeyType => TYPES.get(ckk) ?? 'other';

/** Returns undefined for `other`: such keys are created by their algorithm, see key-algorithms.ts. */
export const ckkOf = (type: KeyType): number | undefined => NUMBERS.get(type);

/** The mechanism (CKM_…) that generates a key of each type. */
export const KEY_GENERATION: Readonly<Partial<Record<KeyType, number>>> = {
  aes: CKM.AES_KEY_GEN,
  des3: CKM.DES3_KEY_GEN,
  'generic-secret': CKM.GENERIC_SECRET_KEY_GEN,
};

/** Encodes a CK_ULONG for the Cryptoki interface: 8 bytes, little-endian. */
export function ulongBytes(value: number): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(value), true);
  return bytes;
}

/** Reads 4 or 8 bytes. Returns NaN if all bits are set, because modules use that for "unavailable". */
export function ulongOf(bytes: Uint8Array | null): number {
  if (bytes === null || bytes.length === 0 || bytes.every((byte) => byte === 0xff)) return Number.NaN;
  let value = 0;
  for (let index = bytes.length - 1; index >= 0; index -= 1) value = value * 256 + (bytes[index] ?? 0);
  return value;
}

const TRUE = new Uint8Array([1]);
const FALSE = new Uint8Array([0]);

export const boolAttribute = (type: number, value: boolean): Attribute => ({ type, value: value ? TRUE : FALSE });
export const ulongAttribute = (type: number, value: number): Attribute => ({ type, value: ulongBytes(value) });
export const textAttribute = (type: number, value: string): Attribute => ({
  type,
  value: new Uint8Array(Buffer.from(value, 'utf8')),
});

/** Returns undefined if the object does not have this attribute. */
export function boolOf(bytes: Uint8Array | null): boolean | undefined {
  return bytes === null || bytes.length === 0 ? undefined : bytes[0] !== 0;
}

export const hexOf = (bytes: Uint8Array | null): string =>
  bytes === null || bytes.length === 0 ? '' : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('hex');

export const bytesOf = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'));

type Flags = Readonly<Partial<Record<keyof typeof CKA, boolean>>>;

/** The attributes keep their order, which matters to some modules. */
export const boolAttributes = (flags: Flags): Attribute[] =>
  Object.entries(flags).map(([name, value]) => boolAttribute(CKA[name as keyof Flags], value));

/** Returns the template of a key that the device does not store. */
export const sessionKeyTemplate = (cko: number, ckk: number, flags: Omit<Flags, 'TOKEN'> = {}): Attribute[] => [
  ulongAttribute(CKA.CLASS, cko),
  ulongAttribute(CKA.KEY_TYPE, ckk),
  ...boolAttributes({ TOKEN: false, ...flags }),
];

/** Returns the number in a Luna's CKA_USAGE_LIMIT, or undefined if it is empty or CK_UNAVAILABLE_INFORMATION. */
export function usageLimitOf(value: Uint8Array | null): string | undefined {
  if (value === null || value.every((byte) => byte === 0xff)) return undefined;
  return BigInt(`0x${hexOf(value.toReversed())}`).toString();
}
