/** Reads and writes a file that people get for a new key pair, such as its CSR. No content is ever lost. */
import { hash } from 'node:crypto';
import { lstat, mkdir } from 'node:fs/promises';
import { dirname, join, parse } from 'node:path';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { syncFolder } from '../../../primitives/storage/disk-sync.ts';
import { readRegularFile } from '../../../primitives/storage/read-file.ts';
import { pathExists, removeFile, unfinishedName, writeWholeFile } from '../../../primitives/storage/write-file.ts';

/** The public key in a file (SPKI, DER), `other` if the file is something else, or null if there is no file. */
export type FileContent = Uint8Array | 'other' | null;

export const isSame = (content: FileContent, spki: Uint8Array): boolean =>
  content instanceof Uint8Array && Buffer.compare(content, spki) === 0;

/** One kind of such files. All methods reject with `file-unreadable`. */
export class PublicFiles {
  readonly #noun: string;
  readonly #spkiIn: (text: string) => Uint8Array | null;

  /** `spkiIn` returns null for a text of another kind. */
  constructor(noun: string, spkiIn: (text: string) => Uint8Array | null) {
    this.#noun = noun;
    this.#spkiIn = spkiIn;
  }

  async read(file: string): Promise<FileContent> {
    try {
      if (!(await lstat(file)).isFile()) return 'other';
      return this.#spkiIn(readRegularFile(file).toString('latin1')) ?? 'other';
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOENT') return null;
      throw this.#unwritable(file, error);
    }
  }

  write(file: string, text: string): Promise<void> {
    return this.#write(file, text, false);
  }

  /** The copy of the present content is on disk before the file changes. A repeated call finds that copy again. */
  async replace(file: string, text: string): Promise<void> {
    try {
      const earlier = readRegularFile(file);
      const { name, ext } = parse(file);
      const kept = join(dirname(file), 'replaced', `${name}-${hash('sha256', earlier).slice(0, 12)}${ext}`);
      await mkdir(dirname(kept), { recursive: true, mode: 0o755 });
      await syncFolder(dirname(file));
      const isKept = (await pathExists(kept)) && readRegularFile(kept).equals(earlier);
      if (isKept) await this.removeUnfinished(kept);
      else await this.#write(kept, earlier, false);
    } catch (error) {
      throw error instanceof KeyferryError ? error : this.#unwritable(file, error);
    }
    await this.#write(file, text, true);
  }

  async #write(file: string, text: string | Uint8Array, replace: boolean): Promise<void> {
    const unfinished = unfinishedName(file);
    try {
      await removeFile(unfinished);
      // The file is public: people send it to an authority, or to verifiers.
      await writeWholeFile(file, text, { temporary: unfinished, replace, mode: 0o644 });
    } catch (error) {
      await removeFile(unfinished).catch(() => undefined);
      throw this.#unwritable(file, error);
    }
  }

  /** An interrupted call can leave a temporary file, even if the file itself is complete. */
  async removeUnfinished(file: string): Promise<void> {
    await removeFile(unfinishedName(file)).catch((error) => {
      throw this.#unwritable(file, error);
    });
  }

  #unwritable(file: string, cause: unknown): KeyferryError {
    const why = cause instanceof Error ? cause.message : String(cause);
    return new KeyferryError('file-unreadable', `the ${this.#noun} cannot be written to ${file}: ${why}`, {
      cause,
      scope: 'item',
    });
  }
}
