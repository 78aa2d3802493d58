/**
 * Reads the files of a parcel. Lists name the files with their SHA-256, one list for each run that wrote some. A list
 * may have a signature beside it, and the devices file says whose signatures count. So a file that was changed, added
 * or lost on its way is noticed, and concerns its key alone.
 */
import { hash, type KeyObject } from 'node:crypto';
import { type Dir, opendirSync } from 'node:fs';
import { join } from 'node:path';
import { onlyCopy } from '../../primitives/keys/compact-record.ts';
import { partsOf } from '../../primitives/storage/line-file.ts';
import { blocksOfFile, readNamedFile, unreadableFile } from '../../primitives/storage/read-file.ts';
import { linesAsWritten, textAsWritten } from './carried-files.ts';
import { keyFileAsWritten } from './key-file.ts';
import { ListSignature } from './list-signature.ts';
import { OBJECT_FILE, objectFileAsWritten } from './object-file.ts';

export const KEY_FILE = '.wrap';
export const RECEIPT = '.receipt.txt';
export const ENDINGS = [KEY_FILE, OBJECT_FILE, RECEIPT] as const;
export type Ending = (typeof ENDINGS)[number];
const LIST = /^list-[0-9a-f]{12}\.txt$/;
/** A list has about a hundred bytes for each file. */
const MAX_LIST_BYTES = 64 * 1024 * 1024;

/** Hidden files belong to other programs. On a FAT stick, macOS writes a file `._NAME` beside each file. */
const hasEnding = (name: string, ending: Ending): boolean => !name.startsWith('.') && name.endsWith(ending);

const asWritten = (name: string, bytes: Buffer): string =>
  (name.endsWith(KEY_FILE) ? keyFileAsWritten : name.endsWith(OBJECT_FILE) ? objectFileAsWritten : textAsWritten)(
    bytes,
  );

/** `createHash` would leave native memory for each file until the next full garbage collection. */
export const sha256Of = (bytes: string | Uint8Array): string => hash('sha256', bytes);

/**
 * unlisted: no list names the file. changed: a list names it, with another content. listed: in a list without a
 * signature that counts.
 */
export type Standing = 'signed' | 'listed' | 'changed' | 'unlisted';

/** One character for each byte needs half the memory of hex. */
const packedDigest = (sha256: string): string => Buffer.from(sha256, 'hex').toString('latin1');

interface List {
  readonly isSigned: boolean;
  /** Maps each name to its `packedDigest`. */
  readonly files: ReadonlyMap<string, string>;
}

/** The files of one kind, with what the lists say about them. All kinds at once would need twice the memory. */
export class Contents {
  readonly folder: string;
  readonly names: readonly string[];
  readonly #names: ReadonlySet<string>;
  readonly #lists: readonly List[];

  /** Throws `file-unreadable`. `signers`: the people whose signatures count. */
  constructor(folder: string, ending: Ending, signers: readonly KeyObject[]) {
    const names = namesIn(folder, (name) => hasEnding(name, ending) || LIST.test(name));
    this.folder = folder;
    this.names = names.filter((name) => hasEnding(name, ending));
    this.#names = new Set(this.names);
    this.#lists = names.filter((name) => LIST.test(name)).map((name) => readList(join(folder, name), ending, signers));
  }

  /** The listed files that are not in the folder. */
  get missing(): readonly string[] {
    return [...new Set(this.#lists.flatMap(({ files }) => [...files.keys()].filter((name) => !this.has(name))))];
  }

  has(name: string): boolean {
    return this.#names.has(name);
  }

  /**
   * Reads a key file or a receipt. `sha256` is that of the text which keyferry wrote, unless a list names the bytes as
   * they are now, because somebody made that list with sha256sum. Throws `file-unreadable`.
   */
  read(name: string): { readonly bytes: Buffer; readonly sha256: string } {
    const bytes = readNamedFile(join(this.folder, name));
    const isListed = (sha256: string): boolean =>
      this.#lists.some(({ files }) => files.get(name) === packedDigest(sha256));
    const written = sha256Of(asWritten(name, bytes));
    const present = sha256Of(bytes);
    return { bytes, sha256: isListed(present) && !isListed(written) ? present : written };
  }

  standingOf(name: string, sha256: string): Standing {
    const naming = this.#lists.filter(({ files }) => files.has(name));
    const fitting = naming.filter(({ files }) => files.get(name) === packedDigest(sha256));
    if (fitting.some(({ isSigned }) => isSigned)) return 'signed';
    if (fitting.length > 0) return 'listed';
    return naming.length > 0 ? 'changed' : 'unlisted';
  }
}

const FILES_BETWEEN_PAUSES = 200;

/**
 * For loops over all files of a folder, which can take minutes. Without turns of the event loop, Ctrl-C would not work,
 * and a device on another host would get no heartbeat and end the connection.
 */
export async function* withPauses<Value>(values: Iterable<Value>): AsyncIterable<Value> {
  let count = 0;
  for (const value of values) {
    yield value;
    count += 1;
    if (count % FILES_BETWEEN_PAUSES === 0) await new Promise(setImmediate);
  }
}

/** Returns the wanted names, sorted. `readdir` would hold all names several times. Throws `file-unreadable`. */
export function namesIn(folder: string, isWanted: (name: string) => boolean): readonly string[] {
  const names: string[] = [];
  let entries: Dir | undefined;
  try {
    entries = opendirSync(folder);
    for (let entry = entries.readSync(); entry !== null; entry = entries.readSync())
      if (isWanted(entry.name)) names.push(onlyCopy(entry.name));
    return names.sort();
  } catch (cause) {
    throw unreadableFile(folder, 'The folder', cause);
  } finally {
    entries?.closeSync();
  }
}

function readList(path: string, ending: Ending, signers: readonly KeyObject[]): List {
  const signature = new ListSignature(path, signers);
  const files = new Map<string, string>();
  try {
    for (const part of partsOf(signature.watch(blocksOfFile(path, MAX_LIST_BYTES)))) {
      const text = linesAsWritten(part);
      signature.addLines(text);
      // A text that was cut out of the list would keep its whole part in memory.
      for (const [, sha256 = '', name = ''] of text.matchAll(/^([0-9a-f]{64}) [ *]([a-z0-9.-]+)$/gm))
        if (hasEnding(name, ending)) files.set(onlyCopy(name), packedDigest(sha256));
    }
  } catch (cause) {
    throw unreadableFile(path, 'The list', cause);
  }
  return { isSigned: files.size > 0 && signature.isValid(), files };
}

/**
 * The text is in the format of `sha256sum`. The name follows from the text, so a repeated call writes the same file.
 */
export function newList(files: ReadonlyMap<string, string>): { readonly name: string; readonly text: Buffer } {
  const names = [...files.keys()].sort();
  const lineOf = (name: string): string => `${files.get(name)}  ${name}\n`;
  // A string would be copied for its digest, for its signature and for its file.
  const text = Buffer.alloc(names.reduce((length, name) => length + Buffer.byteLength(lineOf(name)), 0));
  let filled = 0;
  for (const name of names) filled += text.write(lineOf(name), filled);
  return { name: `list-${sha256Of(text).slice(0, 12)}.txt`, text };
}
