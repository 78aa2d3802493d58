/**
 * Reads text files. They are UTF-8, or UTF-16 with a byte order mark, as some Windows programs save them. Lines end
 * with a line feed, a carriage return or both.
 */
import { isUtf8 } from 'node:buffer';
import type { Problems, SourcePlace } from '../errors/problems.ts';
import { readNamedFile, textFrom } from './read-file.ts';

/** Larger than any playbook. The limit is needed because the YAML parser takes quadratic time for some inputs. */
export const MAX_BYTES = 1_048_576;

/** Stops reading when the file is too large. Throws `file-unreadable`. */
export function readSource(path: string): Uint8Array {
  return readNamedFile(path, 'The file', MAX_BYTES);
}

/** Excel saves plain "CSV" in the code page of the computer, and the file does not say which one that is. */
export const SAVE_AS_CSV = 'save it as "CSV UTF-8"';

/** Returns undefined after reporting a problem if the bytes are no text. */
export function decodeText(
  bytes: Uint8Array,
  file: string,
  problems: Problems,
  { maxBytes = MAX_BYTES, remedy = 'save it as UTF-8' }: { readonly maxBytes?: number; readonly remedy?: string } = {},
): string | undefined {
  const start = { file, line: 1, column: 1 };
  if (bytes.length > maxBytes) {
    problems.add(start, `the file is larger than ${maxBytes} bytes`);
    return undefined;
  }
  const text = textFrom(bytes);
  const bad = text.search(isUtf8(bytes) ? /\0/ : /[\0\ufffd]/);
  if (bad !== -1) {
    const fault = text[bad] === '\0' ? 'contains zero bytes, as UTF-16 does' : 'is not UTF-8';
    // The remedy is part of the message, because the gate and the runs quote only that.
    problems.add(placeAfter(text.slice(0, bad), file), `the file ${fault}; ${remedy}`);
    return undefined;
  }
  if (text.startsWith('```')) {
    problems.add(start, 'the file begins with ```, which marks code in Markdown', 'remove the lines with ```');
    return undefined;
  }
  // For the YAML parser, a carriage return alone does not end a comment. So the comment would hide the lines after it.
  return text.replaceAll(/\r(?!\n)/g, '\n');
}

/** Removes a byte order mark, because it would shift the columns of the first line. */
export const stripByteOrderMark = (text: string): string => (text.startsWith('\ufeff') ? text.slice(1) : text);

const placeAfter = (before: string, file: string): SourcePlace => ({
  file,
  line: before.split(/\r\n?|\n/).length,
  column: before.length - Math.max(before.lastIndexOf('\n'), before.lastIndexOf('\r')),
});
