/**
 * Reads files that an operator or a playbook names. Only regular files are allowed. Reading a named pipe may wait
 * forever, and a device such as /dev/zero never ends. Both would block the event loop, and then not even Ctrl-C works.
 */
import {
  type BigIntStats,
  closeSync,
  constants,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  statSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';
import { PEM_LABEL, pemBlock, pemLabelOf } from '../encoding/pem.ts';
import { contentLines } from '../encoding/text-form.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { pemFromOpenSsh } from '../keys/public-key.ts';
import { nearest } from '../schema/nearest.ts';

/** An error that looks like an error of the system, so that messages can show its `code`. */
export class NotARegularFile extends Error {
  readonly code = 'not a regular file';
  readonly syscall = 'open';
}

/** Returns a file descriptor. Throws errors of the file system, and an error with the code `not a regular file`. */
export const openRegularFile = (path: string): number => openWithSize(path).fd;

function openWithSize(path: string): { readonly fd: number; readonly size: number } {
  // O_NONBLOCK prevents that opening a named pipe waits for a writer.
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const stats = fstatSync(fd);
  // Folders are allowed here, because the first read fails with the clearer error EISDIR.
  if (stats.isFile() || stats.isDirectory()) return { fd, size: stats.size };
  closeSync(fd);
  throw new NotARegularFile(`${path} is not a regular file`);
}

const BLOCK_BYTES = 65_536;
/** Default limit. No key, certificate or playbook is larger. */
const MAX_BYTES = 1_048_576;

/**
 * Returns the whole file. If it is larger than `maxBytes`, returns only the first `maxBytes + 1` bytes, so the caller
 * can see that it is too large.
 */
export function readRegularFile(path: string, maxBytes: number = MAX_BYTES): Buffer {
  const { fd, size } = openWithSize(path);
  try {
    let buffer = Buffer.alloc(Math.min(size, maxBytes) + 1);
    for (let filled = 0; ; ) {
      const length = readSync(fd, buffer, filled, buffer.length - filled, null);
      filled += length;
      if (length === 0 || filled > maxBytes) return buffer.subarray(0, filled);
      // A file can grow, and the files in /proc say that they are empty.
      if (filled === buffer.length) buffer = Buffer.concat([buffer], Math.min(2 * filled + BLOCK_BYTES, maxBytes + 1));
    }
  } finally {
    closeSync(fd);
  }
}

/** Like `readRegularFile`, for a file that the memory should not hold at once. Each block overwrites the last one. */
export function* blocksOfFile(path: string, maxBytes: number = Number.POSITIVE_INFINITY): Iterable<Buffer> {
  const { fd } = openWithSize(path);
  try {
    const block = Buffer.alloc(BLOCK_BYTES);
    for (let total = 0; total <= maxBytes; ) {
      const length = readSync(fd, block, 0, block.length, null);
      if (length === 0) return;
      total += length;
      yield block.subarray(0, length);
    }
  } finally {
    closeSync(fd);
  }
}

/** Like `readRegularFile`, for one of thousands of small files in UTF-8. Returns null if there is no such file. */
export function textIfThere(path: string): string | null {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return null;
  // Node.js reads a whole text without a buffer, which is much faster.
  return stats.isFile() && stats.size <= MAX_BYTES ? readFileSync(path, 'utf8') : readRegularFile(path).toString();
}

/**
 * Like `readRegularFile`, but throws `file-unreadable`. The message begins with `what`, for example `The signature`.
 */
export function readNamedFile(path: string, what = 'The file', maxBytes?: number): Buffer {
  try {
    return readRegularFile(path, maxBytes);
  } catch (cause) {
    throw unreadableFile(path, what, cause);
  }
}

/** Decodes text as UTF-8, or as its byte order mark says. Invalid bytes become U+FFFD. */
export const textFrom = (bytes: Uint8Array): string => legacyHookDecode(bytes);

/**
 * Returns the keys and certificates of a file as PEM that OpenSSL can read. Editors, e-mails and copies from JSON
 * change line ends, indent lines or join them, and people add comment lines. Services also give out DER and bare
 * base64, and ssh-keygen has a form of its own for public keys. Anything else is returned as text.
 */
export function pemFrom(bytes: Uint8Array): string {
  const text = textFrom(bytes).replaceAll('\\n', '\n');
  const blocks = [...text.matchAll(RegExp(`-----BEGIN (${PEM_LABEL})-----(.*?)-----END \\1-----`, 'gs'))];
  if (blocks.length > 0)
    return blocks
      .map(([block, name = '', body = '']) => cleanBlock(block, name, contentLines(body).join('\n')))
      .join('');
  const base64 = contentLines(text).join('').replaceAll(/\s/g, '');
  // DER begins with the tag of a sequence (0x30), which is an M in base64.
  if (/^M[\w+/]+=*$/.test(base64)) return fromBase64(base64, pemOf);
  return bytes[0] === 0x30 && text.includes('\ufffd') ? pemOf(bytes) : (pemFromOpenSsh(text) ?? text);
}

const pemOf = (der: Uint8Array): string => pemBlock(pemLabelOf(der), der);

/** Blocks with headers, such as `DEK-Info: …` of old encrypted keys (RFC 1421), keep their lines. */
const cleanBlock = (block: string, name: string, body: string): string =>
  body.includes(':')
    ? `${block.replaceAll(/[^\S\r\n]*(\r\n?|\n)[^\S\r\n]*/g, '\n').trim()}\n`
    : fromBase64(body, (der) => pemBlock(name, der));

/** Wipes the decoded bytes, which may be a private key. */
function fromBase64(base64: string, write: (der: Uint8Array) => string): string {
  const der = Buffer.from(base64, 'base64');
  try {
    return write(der);
  } finally {
    der.fill(0);
  }
}

/** Unlike `existsSync`, this throws `file-unreadable` if the file system gives no answer. */
export function fileExists(path: string): boolean {
  try {
    return statSync(path, { throwIfNoEntry: false }) !== undefined;
  } catch (cause) {
    throw unreadableFile(path, 'The file', cause);
  }
}

/** Returns the code of a system error for messages, such as `ENOENT`. */
export const systemReason = (error: unknown): string =>
  error instanceof Error && 'code' in error ? String(error.code) : 'unknown reason';

export function unreadableFile(path: string, what: string, cause: unknown): KeyferryError {
  const reason = systemReason(cause);
  const similar = reason === 'ENOENT' ? similarFile(path) : undefined;
  const hint = similar === undefined ? {} : { hint: `Did you mean ${similar}?` };
  return new KeyferryError('file-unreadable', `${what} ${path} cannot be read (${reason}).`, { ...hint, cause });
}

/** Finds a file in the same folder with a similar name. */
export function similarFile(path: string): string | undefined {
  try {
    const name = nearest(basename(path), readdirSync(dirname(path)));
    return name && join(dirname(path), name);
  } catch {
    return undefined;
  }
}

/**
 * Returns null if there is no such file. A plan looks for several files that are usually missing, beside each of
 * thousands of files. The asynchronous call would create an error for each missing file, and these errors would take
 * more memory than the rest of the plan.
 */
export async function statIfThere(path: string): Promise<BigIntStats | null> {
  return statSync(path, { bigint: true, throwIfNoEntry: false }) ?? null;
}
