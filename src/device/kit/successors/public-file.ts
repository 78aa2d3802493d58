/** Reads and writes a file that people get for a new key pair, such as its CSR. No file is ever overwritten. */
import { lstat } from 'node:fs/promises';
import { KeyferryError } from '../../../errors/keyferry-error.ts';
import { readRegularFile } from '../../../storage/read-file.ts';
import { removeFile, unfinishedName, writeWholeFile } from '../../../storage/write-file.ts';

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

  async write(file: string, text: string): Promise<void> {
    const unfinished = unfinishedName(file);
    try {
      await removeFile(unfinished);
      // The file is public: people send it to an authority, or to verifiers.
      await writeWholeFile(file, text, { temporary: unfinished, replace: false, mode: 0o644 });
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
