/**
 * Converts between X.501 names and their text (RFC 4514). A text either gives exactly the name that it describes, or is
 * refused. It may also have spaces around its separators and values in double quotes, as RFC 2253 §4 allows.
 */
import { isUtf8 } from 'node:buffer';
import { contentOf, derElement, TAG } from '../../encoding/der.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { hex, oid } from './x509-parts.ts';

/** The object identifier of an attribute (contents, hex), and the string type of its values. */
type NameType = readonly [oid: string, tag: number];

/** RFC 4514 §3, RFC 4519 and RFC 5280 appendix A.1. */
export const NAME_TYPES: Readonly<Record<string, NameType>> = {
  CN: ['550403', TAG.UTF8_STRING],
  O: ['55040a', TAG.UTF8_STRING],
  OU: ['55040b', TAG.UTF8_STRING],
  C: ['550406', TAG.PRINTABLE_STRING],
  ST: ['550408', TAG.UTF8_STRING],
  L: ['550407', TAG.UTF8_STRING],
  STREET: ['550409', TAG.UTF8_STRING],
  SERIALNUMBER: ['550405', TAG.PRINTABLE_STRING],
  EMAILADDRESS: ['2a864886f70d010901', TAG.IA5_STRING],
  UID: ['0992268993f22c640101', TAG.UTF8_STRING],
  DC: ['0992268993f22c640119', TAG.IA5_STRING],
};

/**
 * OpenSSL prints these types by name. keyferry reads the names, but prints the object identifiers, because people have
 * accepted issuers under these words.
 */
const OPENSSL_TYPES: Readonly<Record<string, NameType>> = {
  SN: ['550404', TAG.UTF8_STRING],
  GN: ['55042a', TAG.UTF8_STRING],
  TITLE: ['55040c', TAG.UTF8_STRING],
  DESCRIPTION: ['55040d', TAG.UTF8_STRING],
  BUSINESSCATEGORY: ['55040f', TAG.UTF8_STRING],
  POSTALCODE: ['550411', TAG.UTF8_STRING],
  INITIALS: ['55042b', TAG.UTF8_STRING],
  GENERATIONQUALIFIER: ['55042c', TAG.UTF8_STRING],
  DNQUALIFIER: ['55042e', TAG.PRINTABLE_STRING],
  PSEUDONYM: ['550441', TAG.UTF8_STRING],
  ORGANIZATIONIDENTIFIER: ['550461', TAG.UTF8_STRING],
  JURISDICTIONL: ['2b0601040182373c020101', TAG.UTF8_STRING],
  JURISDICTIONST: ['2b0601040182373c020102', TAG.UTF8_STRING],
  JURISDICTIONC: ['2b0601040182373c020103', TAG.PRINTABLE_STRING],
};

const TYPES: ReadonlyMap<string, NameType> = new Map(Object.entries({ ...NAME_TYPES, ...OPENSSL_TYPES }));

const noName = (why: string): KeyferryError =>
  new KeyferryError(
    'argument-invalid',
    `the subject is not an X.500 name such as "CN=shop.example, O=Example, C=CH": ${why}`,
  );

const TYPE = String.raw`(?:OID\.)?\d+(?:\.\d+)+|[A-Z][A-Z0-9-]*`;
const QUOTED = String.raw`"(?:\\.|[^"\\])*"`;
const PART = new RegExp(String.raw`(?:\\.|${QUOTED}|[^,"\\])+`, 'gs');
/** A plus sign begins another attribute only in front of a type, so `O=Smith + Sons` is one value. */
const ATTRIBUTE = new RegExp(String.raw`(?:\\.|${QUOTED}|\+(?!\s*(?:${TYPE})\s*=)|[^+"\\])+`, 'gis');
const TYPE_AND_VALUE = new RegExp(String.raw`^\s*(${TYPE})\s*=\s*((?:\\.|[^\s\\])(?:\\.|[^\\])*?)\s*$`, 'is');
const IN_QUOTES = new RegExp(`^${QUOTED}$`, 's');
const UNESCAPED_SEMICOLON = new RegExp(String.raw`\\.|${QUOTED}|;\s*(${TYPE})\s*=`, 'gis');

/** Returns the name as DER. `label` replaces `{label}` in its values. Throws `argument-invalid`. */
export function nameFromText(text: string, label: string): Uint8Array {
  const parts = text.match(PART) ?? [];
  if (parts.join(',') !== text)
    throw noName(`"${text}" has an empty part, an open quotation mark or a backslash at its end`);
  for (const [, type] of text.matchAll(UNESCAPED_SEMICOLON))
    if (type !== undefined && TYPES.has(type.toUpperCase()))
      throw noName(`it has a semicolon in front of ${type}; separate parts with commas, or write \\; in a value`);

  // A name begins with its last part in text, and with its first part in DER (RFC 4514 §2.1).
  return derElement(TAG.SEQUENCE, ...parts.map((part) => partFromText(part, label)).toReversed());
}

const notAnAttribute = (text: string): KeyferryError => noName(`"${text.trim()}" is not of the form TYPE=VALUE`);

function partFromText(text: string, label: string): Uint8Array {
  const attributes = text.match(ATTRIBUTE) ?? [];
  if (attributes.join('+') !== text) throw notAnAttribute(text);
  // DER sorts the members of a set by their bytes (X.690 §11.6).
  return derElement(TAG.SET, ...attributes.map((each) => attributeFromText(each, label)).sort(Buffer.compare));
}

function attributeFromText(text: string, label: string): Uint8Array {
  const [, name, value] = TYPE_AND_VALUE.exec(text) ?? [];
  if (name === undefined || value === undefined) throw notAnAttribute(text);
  const type = typeNamed(name.toUpperCase());
  const isDer = /^#[\da-f]+$/i.test(value);
  const element = isDer ? derValue(name, value) : stringValue(name.toUpperCase(), type, unescaped(value, label));
  return derElement(TAG.SEQUENCE, oid(type[0]), element);
}

function typeNamed(name: string): NameType {
  const known = TYPES.get(name);
  if (known !== undefined) return known;
  const dotted = /^(?:OID\.)?([\d.]+)$/.exec(name)?.[1];
  if (dotted === undefined)
    throw noName(
      `it has the type ${name}, but keyferry supports only ${[...TYPES.keys()].join(', ')}; ` +
        'write another type as its object identifier, such as 2.5.4.41, and a plus sign in a value as \\+',
    );
  const digits = oidDigits(dotted);
  return [...TYPES.values()].find(([each]) => each === digits) ?? [digits, TAG.UTF8_STRING];
}

/** X.690 §8.19: the first two numbers share a value, and each value is written in groups of seven bits. */
function oidDigits(dotted: string): string {
  const [first = 0n, second = 0n, ...rest] = dotted.split('.').map(BigInt);
  if (/(^|\.)0\d/.test(dotted) || first > 2n || (first < 2n && second >= 40n))
    throw noName(`${dotted} is not an object identifier`);
  const bytes = [first * 40n + second, ...rest].flatMap((number) => {
    const groups = [Number(number & 0x7fn)];
    for (let left = number >> 7n; left > 0n; left >>= 7n) groups.unshift(Number(left & 0x7fn) | 0x80);
    return groups;
  });
  return Buffer.from(bytes).toString('hex');
}

/** The label is not read again, so its characters need no escapes. */
function unescaped(value: string, label: string): string {
  const inner = IN_QUOTES.test(value) ? value.slice(1, -1) : value;
  return inner.replaceAll(/((?:\\[\dA-Fa-f]{2})+)|\\(.)|\{label\}/gs, (written, pairs?: string, character?: string) => {
    if (pairs === undefined && character === undefined) return label;
    if (character !== undefined && !/[\p{L}\p{N}]/u.test(character)) return character;
    const bytes = Buffer.from(pairs?.replaceAll('\\', '') ?? '', 'hex');
    if (pairs !== undefined && isUtf8(bytes)) return bytes.toString('utf8');
    const problem = pairs === undefined ? 'is no escape' : 'is not UTF-8';
    throw noName(`${written} in "${value}" ${problem}; write a backslash as \\\\`);
  });
}

const PRINTABLE = /^[A-Za-z0-9 '()+,./:=?-]+$/;
const VISIBLE_ASCII = /^[ -~]+$/;

function stringValue(name: string, [type, tag]: NameType, value: string): Uint8Array {
  if (type === NAME_TYPES.C?.[0] && !/^[A-Za-z]{2}$/.test(value))
    throw noName(`C must be a country code of two letters, not "${value}"`);
  const isFit = tag === TAG.UTF8_STRING || (tag === TAG.IA5_STRING ? VISIBLE_ASCII : PRINTABLE).test(value);
  if (!isFit) throw noName(`${name} may not contain all characters of "${value}"`);
  return derElement(tag, Buffer.from(value, 'utf8'));
}

/** RFC 4514 §2.4: after `#` comes the whole value as DER, in hex. */
function derValue(name: string, value: string): Uint8Array {
  const der = hex(value.slice(1));
  const [tag = 0] = der;
  const isOneElement = value.length % 2 === 1 && Buffer.compare(derElement(tag, contentOf(der)), der) === 0;
  if (isOneElement && textOfValue(der)) return der;
  throw noName(
    `the value ${value} of ${name} is not the DER of a character string; if it is text that begins with #, write \\#`,
  );
}

const NUMERIC_STRING = 0x12;
const TELETEX_STRING = 0x14;
const UNIVERSAL_STRING = 0x1c;
const BMP_STRING = 0x1e;

/** Returns the text of an attribute's value (DER), or undefined if it is not a valid character string. */
export function textOfValue(der: Uint8Array): string | undefined {
  const bytes = Buffer.from(contentOf(der));
  switch (der[0]) {
    case TAG.UTF8_STRING:
    case TAG.PRINTABLE_STRING:
    case TAG.IA5_STRING:
    case NUMERIC_STRING:
      return isUtf8(bytes) ? bytes.toString('utf8') : undefined;
    case TELETEX_STRING:
      return bytes.toString('latin1');
    case BMP_STRING:
      return wideText(bytes, 2);
    case UNIVERSAL_STRING:
      return wideText(bytes, 4);
    default:
      return undefined;
  }
}

function wideText(bytes: Buffer, characterBytes: number): string | undefined {
  if (bytes.length % characterBytes !== 0) return undefined;
  let text = '';
  for (let at = 0; at < bytes.length; at += characterBytes) {
    const point = bytes.readUIntBE(at, characterBytes);
    const isSurrogate = point >= 0xd800 && point <= 0xdfff;
    if (isSurrogate || point > 0x10ffff) return undefined;
    text += String.fromCodePoint(point);
  }
  return text;
}

const hexPairs = (text: string): string => Buffer.from(text).toString('hex').toUpperCase().replaceAll(/../g, '\\$&');

/** Writes a value so that `nameFromText` reads it again (RFC 4514 §2.4). No control character reaches a terminal. */
export const escapedValue = (text: string): string =>
  text.replaceAll(/["+,;<>\\]|^[ #]| $/g, '\\$&').replaceAll(/[\p{Cc}\p{Cf}]/gu, hexPairs);
