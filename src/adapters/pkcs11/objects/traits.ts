/**
 * Reads and writes the traits of objects as attributes (pkcs11-base v2.40 §4.4 to §4.10). With key-facts.ts and
 * restrictions.ts, this covers every attribute of each class that holds no secret material.
 */
import type { KeyClass } from '../../../primitives/keys/key-record.ts';
import { TRAIT_NAMES, type TraitName, type Traits, UNKNOWN } from '../../../primitives/keys/traits.ts';
import { boolAttribute, boolOf, bytesOf, hexOf, ulongOf } from '../module/attribute-codec.ts';
import { CKA, CKM } from '../module/constants.ts';
import type { Attribute } from '../module/cryptoki.ts';
import { type PartialReading, readingOf } from '../module/retried-reads.ts';

interface Codec {
  readonly type: number;
  /** Secret and private keys have their uses and restrictions in fields of their own, and not here. */
  readonly classes: readonly KeyClass[];
  /** Returns undefined for a value that is no trait. */
  readonly decode: (value: Uint8Array) => string | undefined;
}

const flag = (type: number, classes: readonly KeyClass[], usual?: boolean): Codec => ({
  type,
  classes,
  decode: (value) => (boolOf(value) === usual ? undefined : String(boolOf(value))),
});
const bytes = (type: number, classes: readonly KeyClass[]): Codec => ({ type, classes, decode: hexOf });
const number = (type: number, classes: readonly KeyClass[], ...usual: readonly number[]): Codec => ({
  type,
  classes,
  decode: (value) => ([...usual, Number.NaN].includes(ulongOf(value)) ? undefined : hexOf(value)),
});
/** CK_DATE has eight digits. Some modules return eight other bytes for an object without a date. */
const date = (type: number): Codec => ({
  type,
  classes: ['public', 'certificate'],
  decode: (value) => (/^(?!0000)\d{8}$/.test(Buffer.from(value).toString('latin1')) ? hexOf(value) : undefined),
});

const UNWRAPPED: readonly KeyClass[] = ['public', 'certificate', 'data'];
const NAMED: readonly KeyClass[] = ['private', 'public', 'certificate'];

const CODECS: Readonly<Record<TraitName, Codec>> = {
  private: flag(CKA.PRIVATE, UNWRAPPED),
  trusted: flag(CKA.TRUSTED, ['public', 'certificate'], false),
  local: flag(CKA.LOCAL, ['public'], false),
  'key-gen-mechanism': number(CKA.KEY_GEN_MECHANISM, ['secret', 'private', 'public']),
  encrypt: flag(CKA.ENCRYPT, ['public']),
  verify: flag(CKA.VERIFY, ['public']),
  wrap: flag(CKA.WRAP, ['public']),
  derive: flag(CKA.DERIVE, ['public']),
  'sign-recover': flag(CKA.SIGN_RECOVER, ['private'], false),
  'verify-recover': flag(CKA.VERIFY_RECOVER, ['public'], false),
  subject: bytes(CKA.SUBJECT, NAMED),
  issuer: bytes(CKA.ISSUER, ['certificate']),
  'serial-number': bytes(CKA.SERIAL_NUMBER, ['certificate']),
  'public-key-info': bytes(CKA.PUBLIC_KEY_INFO, NAMED),
  'certificate-category': number(CKA.CERTIFICATE_CATEGORY, ['certificate'], 0),
  url: bytes(CKA.URL, ['certificate']),
  'hash-of-subject-public-key': bytes(CKA.HASH_OF_SUBJECT_PUBLIC_KEY, ['certificate']),
  'hash-of-issuer-public-key': bytes(CKA.HASH_OF_ISSUER_PUBLIC_KEY, ['certificate']),
  'name-hash-algorithm': number(CKA.NAME_HASH_ALGORITHM, ['certificate'], 0, CKM.SHA_1),
  'java-midp-security-domain': number(CKA.JAVA_MIDP_SECURITY_DOMAIN, ['certificate'], 0),
  'object-id': bytes(CKA.OBJECT_ID, ['data']),
  'allowed-mechanisms': bytes(CKA.ALLOWED_MECHANISMS, ['public']),
  'wrap-template': bytes(CKA.WRAP_TEMPLATE, ['public']),
  'start-date': date(CKA.START_DATE),
  'end-date': date(CKA.END_DATE),
  copyable: flag(CKA.COPYABLE, UNWRAPPED, true),
  destroyable: flag(CKA.DESTROYABLE, UNWRAPPED, true),
  modifiable: flag(CKA.MODIFIABLE, UNWRAPPED, true),
};

const namesFor = (objectClass: KeyClass): readonly TraitName[] =>
  TRAIT_NAMES.filter((name) => CODECS[name].classes.includes(objectClass));
const NAMES: Readonly<Record<KeyClass, readonly TraitName[]>> = {
  secret: namesFor('secret'),
  private: namesFor('private'),
  public: namesFor('public'),
  'public-key': namesFor('public'),
  certificate: namesFor('certificate'),
  data: namesFor('data'),
};

/** The attributes (CKA_…) that hold the traits of a class. */
export const traitTypes = (objectClass: KeyClass): readonly number[] =>
  NAMES[objectClass].map((name) => CODECS[name].type);

export function traitsIn(readings: readonly PartialReading[], objectClass: KeyClass): Traits {
  const traits: { [name in TraitName]?: string } = {};
  for (const name of NAMES[objectClass]) {
    const { type, decode } = CODECS[name];
    const { value, failure } = readingOf(readings, type);
    const shown = value === null || value.length === 0 ? undefined : decode(value);
    const text = failure === undefined ? shown : UNKNOWN;
    if (text !== undefined) traits[name] = text;
  }
  return traits;
}

export function traitAttribute(name: TraitName, value: string): Attribute {
  const { type } = CODECS[name];
  return value === 'true' || value === 'false'
    ? boolAttribute(type, value === 'true')
    : { type, value: bytesOf(value) };
}
