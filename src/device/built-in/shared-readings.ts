/**
 * Lets plans read each manifest and each listed file once, although several steps ask about them. A reading does not
 * expire, so no run, gate or check may use it.
 */
import type { FileReading } from './file-record.ts';
import type { FilesAdapter, SourceFile } from './files-adapter.ts';

/** Limits the memory. Further files are read each time. */
const MAX_FILES = 20_000;

export class SharedReadings {
  readonly #readings = new Map<string, FileReading>();
  readonly #lists = new Map<string, readonly SourceFile[]>();

  async filesIn(manifest: string, list: () => Promise<readonly SourceFile[]>): Promise<readonly SourceFile[]> {
    const files = this.#lists.get(manifest) ?? (await list());
    if (files.length <= MAX_FILES) this.#lists.set(manifest, files);
    return files;
  }

  async of(path: string, adapter: Pick<FilesAdapter, 'readListedFile'>): Promise<FileReading> {
    const reading = this.#readings.get(path) ?? (await adapter.readListedFile(path));
    if (this.#readings.size < MAX_FILES) this.#readings.set(path, reading);
    return reading;
  }
}
