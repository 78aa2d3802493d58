/**
 * Bytes that people and programs save as text, in hex or base64. Reads them, and writes other bytes in the same form.
 * Random bytes, such as keys, signatures and ciphertext, look like such text with a probability below 10^-9.
 */
import { hexDigits } from './hex.ts';

/** Eight bytes in hex are the shortest text that counts. */
const LEAST_CHARACTERS = 16;

export interface TextForm {
  readonly name: 'hex' | 'base64' | 'base64url';
  readonly bytes: Uint8Array;
  /** False for base64 whose padding is left out. */
  readonly isPadded: boolean;
  /** Returns other bytes with the same line length, separators, capitals and padding. */
  write(bytes: Uint8Array): string;
}

/** Returns null if the text is neither hex nor base64. With `only`, no other form counts. */
export function textFormOf(text: string, only?: TextForm['name']): TextForm | null {
  const body = text.trim();
  if (body.length < LEAST_CHARACTERS) return null;
  const digits = only === undefined || only === 'hex' ? hexDigits(body) : null;
  if (digits !== null) {
    const isUpper = /[A-F]/.test(digits);
    const write = (bytes: Uint8Array): string => {
      const hex = Buffer.from(bytes).toString('hex');
      return inLayoutOf(text, /[0-9a-f]{2}/i, (isUpper ? hex.toUpperCase() : hex).match(/../g) ?? []);
    };
    return { name: 'hex', bytes: Buffer.from(digits, 'hex'), isPadded: true, write };
  }
  const characters = body.replaceAll(/\s*[\r\n]\s*/g, '');
  for (const name of ['base64', 'base64url'] as const) {
    if (only !== undefined && only !== name) continue;
    const bytes = Buffer.from(characters, name);
    // Some programs write base64url with padding.
    const padding = '='.repeat((3 - (bytes.length % 3)) % 3);
    const unpadded = bytes.toString(name).replace(/=+$/, '');
    const isPadded = characters === unpadded + padding;
    if (!isPadded && characters !== unpadded) continue;
    const write = (other: Uint8Array): string => {
      const encoded = Buffer.from(other).toString(name).replace(/=+$/, '');
      const end = isPadded && (padding !== '' || name === 'base64') ? '='.repeat((3 - (other.length % 3)) % 3) : '';
      return inLayoutOf(text, /[\w+/=-]/, [...encoded, ...end]);
    };
    return { name, bytes, isPadded, write };
  }
  return null;
}

/**
 * Writes new units, such as pairs of hex digits, with the text that is between the units of `old`. Further lines are
 * like the first one.
 */
function inLayoutOf(old: string, unit: RegExp, units: readonly string[]): string {
  const gaps = old.split(unit);
  const end = gaps.pop() ?? '';
  const perLine = gaps.findIndex((gap, index) => index > 0 && /[\r\n]/.test(gap));
  const gapBefore = (index: number): string => {
    if (perLine > 0 && index >= perLine) return gaps[index % perLine === 0 ? perLine : index % perLine] ?? '';
    return gaps[index] ?? gaps[1] ?? '';
  };
  return `${units.map((each, index) => gapBefore(index) + each).join('')}${end}`;
}

/** Tab to carriage return (0x09 to 0x0d), and space to tilde (0x20 to 0x7e). */
export const isPrintable = (bytes: Uint8Array): boolean =>
  bytes.length > 0 && bytes.every((byte) => (byte >= 0x09 && byte <= 0x0d) || (byte >= 0x20 && byte <= 0x7e));

/**
 * Returns the characters of a text without the byte order mark that Windows programs put before it. Of UTF-16, which
 * some of them save, every second byte is left. Other bytes are returned without a copy.
 */
export function charactersOf(bytes: Uint8Array): Uint8Array {
  const [first, second, third] = bytes;
  if (first === 0xef && second === 0xbb && third === 0xbf) return bytes.subarray(3);
  const high = first === 0xff && second === 0xfe ? 1 : first === 0xfe && second === 0xff ? 0 : null;
  if (high === null || bytes.some((byte, index) => index > 1 && index % 2 === high && byte !== 0)) return bytes;
  return bytes.subarray(2).filter((_, index) => index % 2 !== high);
}

/** Shorter ciphertext can consist of printable characters by chance. */
export const LEAST_TEXT_BYTES = 24;

/** Returns the lines of a text without the spaces around them. Blank lines and comments behind `#` are left out. */
export const contentLines = (text: string): readonly string[] =>
  text
    .split(/[\r\n]+/)
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'));

/**
 * Returns the bytes that a file stands for: decoded if it is hex or base64, with or without comment lines, otherwise
 * the content itself. Returns null for other text.
 */
export function bytesInFile(content: Uint8Array): Uint8Array | null {
  const characters = charactersOf(content);
  const text = contentLines(Buffer.from(characters).toString('latin1')).join('\n');
  const form = isPrintable(Buffer.from(text, 'latin1')) ? textFormOf(text) : null;
  return form?.bytes ?? (content.length < LEAST_TEXT_BYTES || !isPrintable(characters) ? content : null);
}

/**
 * A conversion of a whole folder also treats binary files as text: it changes their line feeds to CR LF, ends their
 * last line, or puts a byte order mark or comments before them. Returns the bytes themselves, and then all that they
 * may have been before. Use this only for bytes that authenticate themselves, such as a signature.
 */
export function formsBeforeConversion(bytes: Uint8Array): readonly Uint8Array[] {
  const forms = [Buffer.from(bytes).toString('latin1')]
    .flatMap((form) => [form, form.replace(/^\xef\xbb\xbf/, '')])
    .flatMap((form) => [form, form.replace(/^(?:#[^\n]*\n)+/, '')])
    .flatMap((form) => [form, form.replaceAll('\r\n', '\n')])
    .flatMap((form) => [form, form.replace(/[\r\n]$/, ''), form.replace(/\r\n$/, '')]);
  return [...new Set(forms)].map((form) => Buffer.from(form, 'latin1'));
}
