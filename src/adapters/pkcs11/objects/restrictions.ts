/**
 * Reads and writes the restrictions of keys as PKCS#11 attributes (pkcs11-base v2.40 §4.4 and §4.7 to §4.10). Values
 * that the standard gives to every new key are no restriction.
 */
import type { KeyClass } from '../../../primitives/keys/key-record.ts';
import {
  ATTRIBUTE_RESTRICTIONS,
  type AttributeRestriction,
  HIDDEN,
  type RestrictionName,
  type Restrictions,
} from '../../../primitives/keys/restrictions.ts';
import { boolAttribute, boolOf, bytesOf, hexOf, ulongBytes, ulongOf, usageLimitOf } from '../module/attribute-codec.ts';
import { CKA, LUNA_CKA } from '../module/constants.ts';
import type { Attribute } from '../module/cryptoki.ts';
import { decodeTemplate, encodeTemplate } from '../module/nested-template.ts';
import { type PartialReading, readingOf } from '../module/retried-reads.ts';

interface Codec {
  readonly type: number;
  readonly classes: readonly KeyClass[];
  /** Returns undefined for the default value. */
  readonly decode: (value: Uint8Array) => string | undefined;
  readonly encode: (text: string) => Uint8Array;
}

const ALL: readonly KeyClass[] = ['secret', 'public', 'private'];
const GUARDED: readonly KeyClass[] = ['secret', 'private'];
const ULONG_BYTES = 8;

const flag = (type: number, restricted: boolean, classes: readonly KeyClass[]): Codec => ({
  type,
  classes,
  decode: (value) => (boolOf(value) === restricted ? String(restricted) : undefined),
  encode: (text) => boolAttribute(type, text === 'true').value,
});

/** The attributes are sorted, because a module may return them in another order. */
const nested = (type: number, classes: readonly KeyClass[]): Codec => ({
  type,
  classes,
  decode: (value) => {
    const template = decodeTemplate(value) ?? [];
    return template.length === 0 ? undefined : hexOf(encodeTemplate(template.toSorted((a, b) => a.type - b.type)));
  },
  encode: bytesOf,
});

/** CK_DATE: eight digits. Some modules return eight other bytes for a key without a date. */
const date = (type: number): Codec => ({
  type,
  classes: ALL,
  decode: (value) => {
    const [, year, month, day] = /^(\d{4})(\d{2})(\d{2})$/.exec(Buffer.from(value).toString('latin1')) ?? [];
    return year === undefined || year === '0000' ? undefined : `${year}-${month}-${day}`;
  },
  encode: (text) => new Uint8Array(Buffer.from(text.replaceAll('-', ''), 'latin1')),
});

const mechanisms: Codec = {
  type: CKA.ALLOWED_MECHANISMS,
  classes: ALL,
  decode: (value) => {
    const count = Math.floor(value.length / ULONG_BYTES);
    const numbers = Array.from({ length: count }, (_, index) => ulongOf(value.slice(index * 8, index * 8 + 8)));
    const texts = numbers.toSorted((a, b) => a - b).map((number) => `0x${number.toString(16)}`);
    return count === 0 ? undefined : texts.join(', ');
  },
  encode: (text) => new Uint8Array(Buffer.concat(text.split(', ').map((number) => ulongBytes(Number(number))))),
};

const CODECS: Readonly<Record<AttributeRestriction, Codec>> = {
  'allowed-mechanisms': mechanisms,
  'always-authenticate': flag(CKA.ALWAYS_AUTHENTICATE, true, ['private']),
  'wrap-template': nested(CKA.WRAP_TEMPLATE, ['secret', 'public']),
  'unwrap-template': nested(CKA.UNWRAP_TEMPLATE, GUARDED),
  'derive-template': nested(CKA.DERIVE_TEMPLATE, GUARDED),
  'wrap-with-trusted': flag(CKA.WRAP_WITH_TRUSTED, true, GUARDED),
  modifiable: flag(CKA.MODIFIABLE, false, ALL),
  copyable: flag(CKA.COPYABLE, false, ALL),
  destroyable: flag(CKA.DESTROYABLE, false, ALL),
  'start-date': date(CKA.START_DATE),
  'end-date': date(CKA.END_DATE),
};

/** The attributes (CKA_…) that hold the restrictions of a class of keys. */
export const restrictionTypes = (keyClass: KeyClass): readonly number[] =>
  ATTRIBUTE_RESTRICTIONS.filter((name) => CODECS[name].classes.includes(keyClass)).map((name) => CODECS[name].type);

/** Returns undefined if the readings contain no restriction. */
export function restrictionsIn(readings: readonly PartialReading[]): Restrictions | undefined {
  const restrictions: { [name in RestrictionName]?: string } = {};
  for (const name of ATTRIBUTE_RESTRICTIONS) {
    const { type, decode } = CODECS[name];
    const { value, failure } = readingOf(readings, type);
    const shown = value === null || value.length === 0 ? undefined : decode(value);
    // SoftHSM fails to read the dates of a private object, but only if it has any.
    const text = failure === undefined ? shown : HIDDEN;
    if (text !== undefined) restrictions[name] = text;
  }
  const limit = readingOf(readings, LUNA_CKA.USAGE_LIMIT);
  const uses = limit.failure === undefined ? usageLimitOf(limit.value) : HIDDEN;
  if (uses !== undefined) restrictions['usage-limit'] = uses;
  return Object.keys(restrictions).length === 0 ? undefined : restrictions;
}

/** Returns the attributes that give these restrictions to a new key. */
export const restrictionAttributes = (restrictions: Restrictions, keyClass: KeyClass): readonly Attribute[] =>
  ATTRIBUTE_RESTRICTIONS.flatMap((name) => {
    const { type, classes, encode } = CODECS[name];
    const text = restrictions[name];
    return text === undefined || text === HIDDEN || !classes.includes(keyClass) ? [] : [{ type, value: encode(text) }];
  });
