/** Compares the names in certificates, whatever their encoding, and puts them into words. */
import { contentOf, elementsOf } from '../../encoding/der.ts';
import { NAME_TAGS, NAME_TYPES } from './certificate-request.ts';
import { dottedOid, hexOf } from './extensions.ts';

export interface Comparable {
  /** Two values with the same form mean the same. */
  readonly form: string;
  readonly words: string;
}

const TELETEX_STRING = 0x14;
const UNIVERSAL_STRING = 0x1c;
const BMP_STRING = 0x1e;
const DIRECTORY_NAME = 0xa4;

function textOf(der: Uint8Array): string {
  const bytes = Buffer.from(contentOf(der));
  if (der[0] === TELETEX_STRING) return bytes.toString('latin1');
  if (der[0] === BMP_STRING) return bytes.swap16().toString('utf16le');
  if (der[0] !== UNIVERSAL_STRING) return bytes.toString('utf8');
  let text = '';
  for (let at = 0; at < bytes.length; at += 4) text += String.fromCodePoint(bytes.readUInt32BE(at));
  return text;
}

/** A file from outside must not send control characters to a terminal. */
const printable = (text: string): string => text.replaceAll(/[\p{Cc}\p{Cf}]/gu, '?');

/**
 * Reads an X.501 name. Case and repeated spaces do not count. The order of its parts counts, except among the
 * attributes of one part (RFC 5280 §7.1).
 */
export function distinguishedName(der: Uint8Array): Comparable & { readonly commonName: string | undefined } {
  const parts = elementsOf(der).map((part) => elementsOf(part).map(attributeIn));
  const attributes = parts.flat().reverse();
  return {
    form: JSON.stringify(parts.map((part) => part.map(({ form }) => form).sort())),
    words:
      parts
        .map((part) => part.map(({ words }) => words).join('+'))
        .reverse()
        .join(', ') || 'empty',
    commonName: attributes.find(({ name }) => name === 'CN')?.text,
  };
}

function attributeIn(attribute: Uint8Array): Comparable & Readonly<Record<'name' | 'text', string>> {
  const [oid = attribute, value = attribute] = elementsOf(attribute);
  const type = hexOf(contentOf(oid));
  const name = Object.keys(NAME_TYPES).find((each) => NAME_TYPES[each]?.[0] === type) ?? dottedOid(type);
  const text = textOf(value);
  const form = `${type}=${text.normalize('NFKC').toLowerCase().trim().replaceAll(/\s+/g, ' ')}`;
  return { name, text, form, words: `${name}=${printable(text)}` };
}

/** Reads a GeneralName (RFC 5280 §4.2.1.6). */
export function alternativeName(der: Uint8Array): Comparable {
  const [tag] = der;
  const content = contentOf(der);
  const text = Buffer.from(content).toString('latin1');
  switch (tag) {
    case NAME_TAGS.dns:
      return { form: `dns ${text.toLowerCase()}`, words: printable(text) };
    case NAME_TAGS.email:
      return { form: `email ${text.replace(/@[^@]*$/, (domain) => domain.toLowerCase())}`, words: printable(text) };
    case NAME_TAGS.uri:
      return { form: `uri ${text}`, words: printable(text) };
    case NAME_TAGS.ip:
      return { form: hexOf(der), words: addressInWords(content) };
    case DIRECTORY_NAME:
      return distinguishedName(content);
    default:
      return { form: hexOf(der), words: 'a name of a special type' };
  }
}

function addressInWords(bytes: Uint8Array): string {
  return bytes.length === 4 ? bytes.join('.') : hexOf(bytes).replaceAll(/(.{4})(?!$)/g, '$1:');
}
