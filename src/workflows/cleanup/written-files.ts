/** Knows which files a run has written, in this process and in earlier ones. */
import { type FileOwner, versionOf } from '../../device/built-in/connection.ts';
import type { Journal } from '../../records/journal/journal.ts';

export class WrittenFiles implements FileOwner {
  readonly run: string;
  readonly #journal: Journal;
  readonly #planned: (path: string) => string;
  readonly #versions = new Set<string>();
  #lastEntry = 0;

  /** `planned` returns the path that a file had before its project was moved. */
  constructor(journal: Journal, planned: (path: string) => string) {
    this.#planned = planned;
    this.run = journal.run;
    this.#journal = journal;
  }

  /** True if the run has written this content to this path. Reads only the entries that are new since the last call. */
  hasWritten(path: string, bytes: Uint8Array): boolean {
    for (const { seq, entry } of this.#journal.entries({ kinds: ['intent'], after: this.#lastEntry })) {
      this.#lastEntry = seq;
      if (entry.kind === 'intent' && entry.expectation?.kind === 'named') this.#versions.add(entry.expectation.name);
    }
    return [path, this.#planned(path)].some((each) => this.#versions.has(versionOf({ path: each, bytes })));
  }
}
