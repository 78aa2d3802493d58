/**
 * Reads text files. They are UTF-8, or UTF-16 with a byte order mark, as some Windows programs save them. Lines end
 * with a line feed, a carriage return or both.
 */
import { isUtf8 } from 'node:buffer';
import type { Problems, SourcePlace } from '../errors/problems.ts';
import { declaredEncoding, readNamedFile } from './read-file.ts';

/** Larger than any playbook. The limit is needed because the YAML parser takes quadratic time for some inputs. */
export const MAX_BYTES = 1_048_576;

/** Stops reading when the file is too large. Throws `file-unreadable`. */
export function readSource(path: string): Uint8Array {
  return readNamedFile(path, 'The file', MAX_BYTES);
}

/** Returns undefined after reporting a problem if the bytes are no text. */
export function decodeText(
  bytes: Uint8Array,
  file: string,
  problems: Problems,
  maxBytes: number = MAX_BYTES,
): string | undefined {
  const start = { file, line: 1, column: 1 };
  if (bytes.length > maxBytes) {
    problems.add(start, `the file is larger than ${maxBytes} bytes`);
    return undefined;
  }
  const encoding = declaredEncoding(bytes);
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    const isPlain = encoding === 'utf-8';
    const place = isPlain ? placeOfBadByte(bytes, file) : start;
    problems.add(place, `the file is not ${isPlain ? 'UTF-8' : 'complete UTF-16'}`, 'save it as UTF-8');
    return undefined;
  }
  const zero = text.indexOf('\0');
  if (zero !== -1) {
    problems.add(
      placeAfter(text.slice(0, zero), file),
      'the file contains zero bytes, as UTF-16 does',
      'save it as UTF-8',
    );
    return undefined;
  }
  if (text.startsWith('```')) {
    problems.add(start, 'the file begins with ```, which marks code in Markdown', 'remove the lines with ```');
    return undefined;
  }
  // For the YAML parser, a carriage return alone does not end a comment. So the comment would hide the lines after it.
  return text.replaceAll(/\r(?!\n)/g, '\n');
}

export interface ListText {
  /** Without a byte order mark. */
  readonly text: string;
  /** True if the file is not Unicode. Its letters outside ASCII are then those of Windows-1252, which is a guess. */
  readonly isGuessed: boolean;
}

/** The characters 0x80 to 0x9f. The decoder of some versions of Node.js returns control characters for them. */
const WINDOWS_1252 = '€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ';

/** A letter in UTF-8, in bytes. `ß` is left out as a first byte, because German has it before a quotation mark. */
const UTF8_LETTER = /[\xc2-\xde][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}/;
/** Readers remove a no-break space at the edge of a cell. The code pages of DOS have a letter there, such as `á`. */
const SPACE_AT_EDGE = /(?:^|[,;"\s])\xa0|\xa0(?:$|[,;"\s])/;

/** False for UTF-8 with a damaged part, and if a wrong guess would leave no letter that anybody could doubt. */
const mayBeGuessed = (latin1: string): boolean => !UTF8_LETTER.test(latin1) && !SPACE_AT_EDGE.test(latin1);

/** Like `decodeText`, for lists. Excel saves CSV in the code page of the computer, and the file does not name it. */
export function decodeList(
  bytes: Uint8Array,
  file: string,
  problems: Problems,
  maxBytes: number,
): ListText | undefined {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const hasMark = declaredEncoding(bytes) !== 'utf-8' || buffer.toString('hex', 0, 3) === 'efbbbf';
  const isGuessed = !hasMark && bytes.length <= maxBytes && !isUtf8(bytes) && mayBeGuessed(buffer.toString('latin1'));
  const guess = (): Buffer =>
    Buffer.from(
      buffer.toString('latin1').replaceAll(/[\x80-\x9f]/g, (byte) => WINDOWS_1252.charAt(byte.charCodeAt(0) - 0x80)),
    );
  const text = isGuessed
    ? decodeText(guess(), file, problems, Number.POSITIVE_INFINITY)
    : decodeText(bytes, file, problems, maxBytes);
  return text === undefined ? undefined : { text: stripByteOrderMark(text), isGuessed };
}

/** Removes a byte order mark, because it would shift the columns of the first line. */
export const stripByteOrderMark = (text: string): string => (text.startsWith('\ufeff') ? text.slice(1) : text);

function placeOfBadByte(bytes: Uint8Array, file: string): SourcePlace {
  // A lenient decoder replaces invalid bytes. After encoding its text again, the first difference is the first invalid
  // byte.
  const lenient = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
  const again = new TextEncoder().encode(lenient);
  let bad = 0;
  while (bad < bytes.length && bytes[bad] === again[bad]) bad++;
  return placeAfter(new TextDecoder().decode(bytes.subarray(0, bad)), file);
}

const placeAfter = (before: string, file: string): SourcePlace => ({
  file,
  line: before.split(/\r\n?|\n/).length,
  column: before.length - Math.max(before.lastIndexOf('\n'), before.lastIndexOf('\r')),
});
