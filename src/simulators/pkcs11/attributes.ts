/**
 * The attributes of simulated keys and certificates: their types, the rules for changing them, and how their values are
 * encoded.
 */
import { CKA, CKO, LUNA_CKA } from '../../adapters/pkcs11/module/constants.ts';
import type { KeyOrigin } from './personality.ts';

/**
 * Sources: the key tables of pkcs11-base v2.40 §4, and pkcs11-curr for RSA, EC, AES and 3DES. The subjects of keys are
 * not simulated. Booleans are packed into bits because a device holds hundreds of thousands of keys.
 */
/** `ulongs`: a list of CK_ULONG. `date`: eight digits (CK_DATE), or nothing. */
export type AttributeForm = 'bool' | 'ulong' | 'ulongs' | 'date' | 'bytes' | 'template';

/**
 * The changes that C_SetAttributeValue may make.
 * free: any change.
 * raise: only from false to true.
 * lower: only from true to false.
 * officer: only the security officer may set it to true.
 * never: no change.
 */
export type ChangeRule = 'free' | 'raise' | 'lower' | 'officer' | 'never';

export interface AttributeRow {
  readonly type: number;
  readonly form: AttributeForm;
  /** The object classes that have this attribute, as bits of CLASS_BIT. */
  readonly classes: number;
  readonly given: readonly KeyOrigin[];
  readonly change: ChangeRule;
  /** Position in the flag word. -1 for attributes that are not boolean. */
  readonly bit: number;
}

export const CLASS_BIT: Readonly<Record<number, number>> = {
  [CKO.PUBLIC_KEY]: 1,
  [CKO.PRIVATE_KEY]: 2,
  [CKO.SECRET_KEY]: 4,
  [CKO.CERTIFICATE]: 8,
  [CKO.DATA]: 16,
};
const PUBLIC = 1;
const PRIVATE = 2;
const SECRET = 4;
const CERTIFICATE = 8;
const GUARDED = PRIVATE | SECRET;
const KEYS = PUBLIC | PRIVATE | SECRET;
const DATA = 16;
const EVERY = KEYS | CERTIFICATE | DATA;
const ALWAYS: readonly KeyOrigin[] = ['generate', 'create', 'unwrap'];

let nextBit = 0;
const bool = (
  type: number,
  classes: number,
  change: ChangeRule,
  given: readonly KeyOrigin[] = ALWAYS,
): AttributeRow => {
  const bit = nextBit;
  nextBit += 1;
  return { type, form: 'bool', classes, given, change, bit };
};
const other = (
  form: AttributeForm,
  type: number,
  classes: number,
  given: readonly KeyOrigin[],
  change: ChangeRule = 'never',
): AttributeRow => ({ type, form, classes, given, change, bit: -1 });

const CREATE: readonly KeyOrigin[] = ['create'];
const GENERATE: readonly KeyOrigin[] = ['generate'];
const MADE: readonly KeyOrigin[] = ['create', 'generate'];

/** State files store the booleans by their position in this list. Only append to it. */
const ATTRIBUTE_ROWS: readonly AttributeRow[] = [
  bool(CKA.TOKEN, EVERY, 'never'),
  bool(CKA.PRIVATE, EVERY, 'never'),
  bool(CKA.MODIFIABLE, EVERY, 'never'),
  bool(CKA.COPYABLE, EVERY, 'lower'),
  bool(CKA.DESTROYABLE, EVERY, 'never'),
  bool(CKA.DERIVE, KEYS, 'free'),
  bool(CKA.LOCAL, KEYS, 'never', []),
  bool(CKA.SENSITIVE, GUARDED, 'raise'),
  bool(CKA.EXTRACTABLE, GUARDED, 'lower'),
  bool(CKA.ALWAYS_SENSITIVE, GUARDED, 'never', []),
  bool(CKA.NEVER_EXTRACTABLE, GUARDED, 'never', []),
  bool(CKA.WRAP_WITH_TRUSTED, GUARDED, 'raise'),
  bool(CKA.TRUSTED, PUBLIC | SECRET, 'officer'),
  bool(CKA.ENCRYPT, PUBLIC | SECRET, 'free'),
  bool(CKA.DECRYPT, GUARDED, 'free'),
  bool(CKA.SIGN, GUARDED, 'free'),
  bool(CKA.SIGN_RECOVER, PRIVATE, 'free'),
  bool(CKA.VERIFY, PUBLIC | SECRET, 'free'),
  bool(CKA.VERIFY_RECOVER, PUBLIC, 'free'),
  bool(CKA.WRAP, PUBLIC | SECRET, 'free'),
  bool(CKA.UNWRAP, GUARDED, 'free'),
  other('ulong', CKA.CLASS, EVERY, ALWAYS),
  other('ulong', CKA.KEY_TYPE, KEYS, ALWAYS),
  other('bytes', CKA.LABEL, EVERY, ALWAYS, 'free'),
  other('bytes', CKA.ID, KEYS | CERTIFICATE, ALWAYS, 'free'),
  other('ulong', CKA.KEY_GEN_MECHANISM, KEYS, []),
  other('template', CKA.WRAP_TEMPLATE, PUBLIC | SECRET, ALWAYS),
  other('template', CKA.UNWRAP_TEMPLATE, GUARDED, ALWAYS),
  other('bytes', CKA.CHECK_VALUE, SECRET, ALWAYS),
  other('bytes', CKA.VALUE, GUARDED | CERTIFICATE | DATA, CREATE),
  other('ulong', CKA.VALUE_LEN, SECRET, ['generate', 'unwrap']),
  other('bytes', CKA.MODULUS, PUBLIC | PRIVATE, CREATE),
  other('ulong', CKA.MODULUS_BITS, PUBLIC, GENERATE),
  other('bytes', CKA.PUBLIC_EXPONENT, PUBLIC | PRIVATE, MADE),
  other('bytes', CKA.PRIVATE_EXPONENT, PRIVATE, CREATE),
  other('bytes', CKA.PRIME_1, PRIVATE, CREATE),
  other('bytes', CKA.PRIME_2, PRIVATE, CREATE),
  other('bytes', CKA.EXPONENT_1, PRIVATE, CREATE),
  other('bytes', CKA.EXPONENT_2, PRIVATE, CREATE),
  other('bytes', CKA.COEFFICIENT, PRIVATE, CREATE),
  other('bytes', CKA.EC_PARAMS, PUBLIC | PRIVATE, MADE),
  other('bytes', CKA.EC_POINT, PUBLIC, CREATE),
  other('ulong', CKA.CERTIFICATE_TYPE, CERTIFICATE, CREATE),
  other('bytes', CKA.SUBJECT, CERTIFICATE, CREATE),
  other('bytes', CKA.ISSUER, CERTIFICATE, CREATE),
  other('bytes', CKA.SERIAL_NUMBER, CERTIFICATE, CREATE),
  bool(CKA.ALWAYS_AUTHENTICATE, PRIVATE, 'never'),
  other('ulongs', CKA.ALLOWED_MECHANISMS, KEYS, ALWAYS),
  other('template', CKA.DERIVE_TEMPLATE, GUARDED, ALWAYS),
  other('date', CKA.START_DATE, KEYS, ALWAYS, 'free'),
  other('date', CKA.END_DATE, KEYS, ALWAYS, 'free'),
  other('bytes', CKA.APPLICATION, DATA, CREATE),
  other('bytes', CKA.OBJECT_ID, DATA, CREATE),
  other('ulong', LUNA_CKA.USAGE_LIMIT, KEYS, ALWAYS),
  other('ulong', LUNA_CKA.USAGE_COUNT, KEYS, ALWAYS),
];

const BY_TYPE: ReadonlyMap<number, AttributeRow> = new Map(ATTRIBUTE_ROWS.map((row) => [row.type, row]));

export const attributeRow = (type: number): AttributeRow | undefined => BY_TYPE.get(type);

/** The bit mask of a boolean attribute. */
function flagOf(type: number): number {
  const row = BY_TYPE.get(type);
  if (row === undefined || row.bit < 0) throw new Error(`attribute 0x${type.toString(16)} is not a boolean`);
  return 1 << row.bit;
}

/** For each object class, the bit mask of its boolean attributes. */
export const CLASS_FLAGS: Readonly<Record<number, number>> = Object.fromEntries(
  Object.entries(CLASS_BIT).map(([cls, bit]) => [
    cls,
    ATTRIBUTE_ROWS.reduce((mask, row) => (row.bit >= 0 && (row.classes & bit) !== 0 ? mask | (1 << row.bit) : mask), 0),
  ]),
);

export const FLAG = {
  TOKEN: flagOf(CKA.TOKEN),
  PRIVATE: flagOf(CKA.PRIVATE),
  MODIFIABLE: flagOf(CKA.MODIFIABLE),
  DESTROYABLE: flagOf(CKA.DESTROYABLE),
  LOCAL: flagOf(CKA.LOCAL),
  SENSITIVE: flagOf(CKA.SENSITIVE),
  EXTRACTABLE: flagOf(CKA.EXTRACTABLE),
  ALWAYS_SENSITIVE: flagOf(CKA.ALWAYS_SENSITIVE),
  NEVER_EXTRACTABLE: flagOf(CKA.NEVER_EXTRACTABLE),
  WRAP_WITH_TRUSTED: flagOf(CKA.WRAP_WITH_TRUSTED),
  ALWAYS_AUTHENTICATE: flagOf(CKA.ALWAYS_AUTHENTICATE),
  TRUSTED: flagOf(CKA.TRUSTED),
  ENCRYPT: flagOf(CKA.ENCRYPT),
  DECRYPT: flagOf(CKA.DECRYPT),
  SIGN: flagOf(CKA.SIGN),
  WRAP: flagOf(CKA.WRAP),
  UNWRAP: flagOf(CKA.UNWRAP),
  DERIVE: flagOf(CKA.DERIVE),
} as const;

/** Attribute values are encoded as in the module: CK_BBOOL as one byte, CK_ULONG as 8 bytes, little-endian. */
export function boolValue(value: boolean): Uint8Array {
  const bytes = new Uint8Array(1);
  if (value) bytes[0] = 1;
  return bytes;
}

export function ulongValue(value: number): Uint8Array {
  const bytes = new Uint8Array(8);
  let rest = value;
  for (let i = 0; rest > 0 && i < 8; i += 1) {
    bytes[i] = rest % 256;
    rest = Math.floor(rest / 256);
  }
  return bytes;
}

/** Null if the bytes are not a CK_ULONG, or if the number is not a safe integer. */
export function readUlong(bytes: Uint8Array): number | null {
  if (bytes.length !== 8) return null;
  let value = 0;
  for (let i = 7; i >= 0; i -= 1) value = value * 256 + (bytes[i] ?? 0);
  return Number.isSafeInteger(value) ? value : null;
}

/** Null if the bytes are not a CK_BBOOL. */
export function readBool(bytes: Uint8Array): boolean | null {
  if (bytes.length !== 1 || (bytes[0] !== 0 && bytes[0] !== 1)) return null;
  return bytes[0] === 1;
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i += 1) if (a[i] !== b[i]) return false;
  return true;
}

/**
 * The attribute values of one object. It uses arrays because a Map costs 200 bytes and half a microsecond for each key.
 */
export class ValueList {
  readonly #types: number[] = [];
  readonly #values: Uint8Array[] = [];

  get size(): number {
    return this.#types.length;
  }

  get(type: number): Uint8Array | undefined {
    return this.#values[this.#types.indexOf(type)];
  }

  has(type: number): boolean {
    return this.#types.includes(type);
  }

  set(type: number, value: Uint8Array): void {
    const at = this.#types.indexOf(type);
    if (at >= 0) {
      this.#values[at] = value;
      return;
    }
    this.#types.push(type);
    this.#values.push(value);
  }

  delete(type: number): void {
    const at = this.#types.indexOf(type);
    if (at < 0) return;
    this.#types.splice(at, 1);
    this.#values.splice(at, 1);
  }

  each(visit: (type: number, value: Uint8Array) => void): void {
    for (let i = 0; i < this.#types.length; i += 1) {
      const [type, value] = [this.#types[i], this.#values[i]];
      if (type !== undefined && value !== undefined) visit(type, value);
    }
  }

  copy(): ValueList {
    const copy = new ValueList();
    this.each((type, value) => copy.set(type, value));
    return copy;
  }
}

/** The attributes that say what a key may be used for. */
export const USES = [CKA.ENCRYPT, CKA.DECRYPT, CKA.SIGN, CKA.VERIFY, CKA.WRAP, CKA.UNWRAP, CKA.DERIVE];
