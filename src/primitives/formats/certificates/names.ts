/** Compares the names in certificates, whatever their encoding, and puts them into words. */
import { contentOf, elementsOf } from '../../encoding/der.ts';
import { NAME_TAGS } from './certificate-request.ts';
import { dottedOid, hexOf } from './extensions.ts';
import { escapedValue, NAME_TYPES, textOfValue } from './name-text.ts';

export interface Comparable {
  /** Two values with the same form mean the same. */
  readonly form: string;
  readonly words: string;
}

const DIRECTORY_NAME = 0xa4;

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

function attributeIn(
  attribute: Uint8Array,
): Comparable & { readonly name: string; readonly text?: string | undefined } {
  const [oid = attribute, value = attribute] = elementsOf(attribute);
  const type = hexOf(contentOf(oid));
  const name = Object.keys(NAME_TYPES).find((each) => NAME_TYPES[each]?.[0] === type) ?? dottedOid(type);
  const text = textOfValue(value);
  if (text === undefined) return { name, text, form: `${type}#${hexOf(value)}`, words: `${name}=#${hexOf(value)}` };
  const form = `${type}=${text.normalize('NFKC').toLowerCase().trim().replaceAll(/\s+/g, ' ')}`;
  return { name, text, form, words: `${name}=${escapedValue(text)}` };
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
