/** Reads a file that holds a key in plaintext, and checks what is in it. */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { KeyferryError } from '../../../../primitives/errors/keyferry-error.ts';
import { checkClearKey, lengthProblem } from '../../../../primitives/keys/check-clear-key.ts';
import { ClearKey, type ClearKeyType } from '../../../../primitives/keys/clear-key.ts';
import { systemReason } from '../../../../primitives/storage/read-file.ts';

/** A larger file cannot hold a key, in whatever text format. */
const LARGEST_BYTES = 4096;
const GROUP_OR_OTHERS_WRITE = 0o022;
const GROUP_OR_OTHERS_READ = 0o044;

export interface KeyFile {
  /** The caller wipes this key. */
  readonly key: ClearKey;
  readonly notes: readonly string[];
}

/**
 * Reads a file that holds a key in plaintext. Rejects with `file-unreadable`, with `file-unsafe` if other users could
 * have replaced the key, or with `argument-invalid` if the bytes are not a key of this type. No message contains a byte
 * of the file.
 */
export async function readKeyFile(path: string, type: ClearKeyType): Promise<KeyFile> {
  const { bytes, mode } = await readBytes(path);
  const { problem, notes } = checkClearKey(type, bytes);
  const unsafe = (mode & GROUP_OR_OTHERS_WRITE) !== 0;
  if (problem !== null || unsafe) {
    bytes.fill(0);
    if (problem !== null) throw failure('argument-invalid', `${path} cannot be imported: ${problem}.`);
    throw failure('file-unsafe', `${path} can be written by others, who may have replaced the key.`);
  }
  const open = (mode & GROUP_OR_OTHERS_READ) === 0 ? [] : [`others on this computer can read ${path}`];
  return { key: new ClearKey(type, bytes), notes: [...notes, ...open] };
}

async function readBytes(path: string): Promise<{ readonly bytes: Uint8Array; readonly mode: number }> {
  try {
    // Without O_NONBLOCK, opening a named pipe could wait forever.
    const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
    try {
      const stats = await file.stat();
      const { size, mode } = stats;
      if (!stats.isFile()) throw failure('file-unreadable', `${path} is not a file.`);
      if (size === 0 || size > LARGEST_BYTES) {
        throw failure('argument-invalid', `${path} cannot be imported: it has ${size} bytes, so it cannot be a key.`);
      }
      const bytes = new Uint8Array(size);
      const { bytesRead } = await file.read(bytes, 0, size, 0);
      if (bytesRead === size) return { bytes, mode };
      bytes.fill(0);
      throw failure('file-unreadable', `${path} changed while it was read.`);
    } finally {
      await file.close();
    }
  } catch (cause) {
    if (cause instanceof KeyferryError) throw cause;
    throw failure('file-unreadable', `${path} cannot be read (${systemReason(cause)}).`, cause);
  }
}

const failure = (
  code: 'file-unreadable' | 'file-unsafe' | 'argument-invalid',
  message: string,
  cause?: unknown,
): KeyferryError =>
  new KeyferryError(code, message, {
    scope: 'item',
    ...(code === 'argument-invalid' ? { hint: 'Replace the file by the right one, or leave it out.' } : {}),
    cause,
  });

/** Throws `argument-invalid` if the key does not have this type or this length. `what` names the key in messages. */
export function requireFit(key: ClearKey, type: ClearKeyType, bits: number | undefined, what: string): void {
  if (key.type !== type) throw invalid(`${what} is of type ${key.type} and cannot become a key of type ${type}.`);
  const problem = lengthProblem(type, key);
  if (problem !== null) throw invalid(`${what} cannot be imported: ${problem}.`);
  const actualBits = key.reveal().length * 8;
  if (bits !== undefined && bits !== actualBits) {
    throw invalid(`${what} cannot be imported: it holds ${actualBits} bits, and the step wants ${bits}.`);
  }
}

const invalid = (message: string): KeyferryError => new KeyferryError('argument-invalid', message);
