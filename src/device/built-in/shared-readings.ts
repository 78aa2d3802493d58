/**
 * Lets plans read each listed file once, although several of their steps ask about it. A reading does not expire, so
 * no run, gate or check may use it.
 */
import type { FileReading } from './file-record.ts';
import type { FilesAdapter } from './files-adapter.ts';

/** Limits the memory. Further files are read each time. */
const MAX_FILES = 20_000;

export class SharedReadings {
  readonly #readings = new Map<string, FileReading>();

  async of(path: string, adapter: Pick<FilesAdapter, 'readListedFile'>): Promise<FileReading> {
    const reading = this.#readings.get(path) ?? (await adapter.readListedFile(path));
    if (this.#readings.size < MAX_FILES) this.#readings.set(path, reading);
    return reading;
  }
}
