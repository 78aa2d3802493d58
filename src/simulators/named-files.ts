/** Reads and writes the files that an operator names in the command line of a simulated tool. */
import { closeSync, fchmodSync, fstatSync, openSync, writeFileSync } from 'node:fs';
import { readRegularFile, systemReason } from '../primitives/storage/read-file.ts';

/** A file cannot be used. Every simulated tool prints the message, which has keyferry's words, and ends the command. */
export class FileProblem extends Error {}

/**
 * Creates the error for a bad file that a command reads before it changes anything. `what` continues the sentence, such
 * as `is not JSON`.
 */
export const unusable = (path: string, what: string): FileProblem =>
  new FileProblem(`The file ${path} ${what}; nothing was done.`);

/** In bytes. Keys and tokens are smaller. A wrong path to something huge must not fill the memory. */
const MAX_BYTES = 1_048_576;

/** Throws FileProblem. */
export function readNamedFile(path: string): Buffer {
  let bytes: Buffer;
  try {
    bytes = readRegularFile(path, MAX_BYTES);
  } catch (error) {
    throw unusable(path, `could not be read (${systemReason(error)})`);
  }
  if (bytes.length <= MAX_BYTES) return bytes;
  throw unusable(path, 'is too large to be what this command reads');
}

/**
 * Writes a file that only its owner can read, because most of these files contain keys. With `wx`, an existing file is
 * not replaced: it may be the only copy of another wrapped key. Throws FileProblem.
 */
export function writeNamedFile(path: string, bytes: Uint8Array | string, mode: 'w' | 'wx' = 'w'): void {
  try {
    const file = openSync(path, mode, 0o600);
    try {
      // An existing file would otherwise keep its permissions.
      if (fstatSync(file).isFile()) fchmodSync(file, 0o600);
      writeFileSync(file, bytes);
    } finally {
      closeSync(file);
    }
  } catch (error) {
    throw new FileProblem(`The file ${path} could not be written (${systemReason(error)}).`);
  }
}
