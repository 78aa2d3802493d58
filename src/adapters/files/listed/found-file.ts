/** Compares a file with the marks in a record. Content decides, and a time only says whether to read the file again. */
import { createHash, hash } from 'node:crypto';
import { type BigIntStats, closeSync, constants, createReadStream, openSync, readSync, statSync } from 'node:fs';
import type { FileMark } from '../../../device/built-in/file-record.ts';
import { failure } from '../key-file.ts';

type FileStamp = Omit<FileMark, 'sha256'>;

export const fileStampOf = (stats: BigIntStats): FileStamp => ({
  size: Number(stats.size),
  modified: String(stats.mtimeNs),
  inode: `${stats.dev}/${stats.ino}`,
});

export const isSameMark = (a: FileStamp, b: FileStamp): boolean =>
  a.size === b.size && a.modified === b.modified && a.inode === b.inode;

/** Returns a text that changes whenever the file is written or replaced. Undefined: there is no such file. */
export function versionOf(path: string): string | undefined {
  try {
    const stats = statSync(path, { bigint: true, throwIfNoEntry: false });
    return stats && `${stats.ino} ${stats.size} ${stats.ctimeNs}`;
  } catch {
    // Whoever reads the file names the cause.
    return 'unreadable';
  }
}

export interface Comparison {
  /**
   * If true, size and time are enough for a large file. Programs such as rsync set the time, so use this only if no
   * file is replaced or deleted because of the answer.
   */
  readonly isQuick?: boolean;
}

/** A file up to this size is read without leaving the event loop. */
const SMALL_BYTES = 256 * 1024;

/** One look at a path. The content is read at most once, and only if its size fits a mark. */
export class FoundFile {
  readonly #path: string;
  readonly #stats: BigIntStats | undefined;
  readonly #isQuick: boolean;
  #sha256: string | null | undefined;

  constructor(path: string, { isQuick = false }: Comparison = {}) {
    this.#path = path;
    this.#stats = statSync(path, { bigint: true, throwIfNoEntry: false });
    this.#isQuick = isQuick;
  }

  get isThere(): boolean {
    return this.#stats !== undefined;
  }

  /** True if no other file has taken the place of the marked one, and its size and time are the same. */
  isUntouched(mark: FileStamp): boolean {
    return this.#stats !== undefined && isSameMark(fileStampOf(this.#stats), mark);
  }

  /** True if the file exists and has the content that the mark describes. Rejects with `file-unreadable`. */
  async has(mark: FileMark): Promise<boolean> {
    const stats = this.#stats;
    if (stats === undefined || Number(stats.size) !== mark.size || !stats.isFile()) return false;
    if (mark.size > SMALL_BYTES && this.#isQuick && this.isUntouched(mark)) return true;
    return (await this.digest()) === mark.sha256;
  }

  /** Returns the SHA-256 in hex, or null if there is no such file or if it is being written. Rejects like `has`. */
  async digest(): Promise<string | null> {
    const stats = this.#stats;
    if (stats === undefined || !stats.isFile()) return null;
    const isSmall = stats.size <= SMALL_BYTES;
    try {
      this.#sha256 ??= isSmall ? digestOfSmall(this.#path) : await digestOfLarge(this.#path, stats);
      return this.#sha256;
    } catch (cause) {
      const { code } = cause as NodeJS.ErrnoException;
      if (code === 'ENOENT') return null;
      throw failure(`${this.#path} cannot be read (${code})`, cause);
    }
  }
}

export const isFile = async (path: string, mark: FileMark, how?: Comparison): Promise<boolean> =>
  await new FoundFile(path, how).has(mark);

/** All small files share this buffer. Its spare byte gives a file that has grown another digest. */
const CONTENT = Buffer.alloc(SMALL_BYTES + 1);

function digestOfSmall(path: string): string {
  const descriptor = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    for (let filled = 0; ; ) {
      const length = readSync(descriptor, CONTENT, filled, CONTENT.length - filled, filled);
      if (length === 0) return hash('sha256', CONTENT.subarray(0, filled));
      filled += length;
    }
  } finally {
    closeSync(descriptor);
  }
}

/** Some file systems store times in steps of two seconds. A later write within the same step changes no time. */
const TIME_STEP_MS = 2000;

/**
 * The digests of large files by their inode, because a command asks about each file several times. Programs can set the
 * time of the last write, but not the time of the last change (ctime), which is part of `version`.
 */
const DIGESTS = new Map<string, { readonly version: string; readonly sha256: string }>();

/** Returns null if the file was written while it was read. */
async function digestOfLarge(path: string, stats: BigIntStats): Promise<string | null> {
  const before = fileStampOf(stats);
  const version = `${before.size} ${before.modified} ${stats.ctimeNs}`;
  const known = DIGESTS.get(before.inode);
  if (known?.version === version) return known.sha256;
  const isSettled = Date.now() - Number(stats.ctimeMs) > TIME_STEP_MS;
  const digest = createHash('sha256');
  for await (const piece of createReadStream(path)) digest.update(piece as Buffer);
  if (!new FoundFile(path).isUntouched(before)) return null;
  const sha256 = digest.digest('hex');
  if (isSettled) DIGESTS.set(before.inode, { version, sha256 });
  return sha256;
}
