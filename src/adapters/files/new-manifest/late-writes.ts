/** Tells the owner of the listed files what the kept versions of a manifest hold. */
import type { LateWrites, ListedRow } from '../../../device/built-in/file-states.ts';
import { quotedPath } from '../../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { reasonIn } from '../../../primitives/errors/problems.ts';
import { systemReason } from '../../../primitives/storage/read-file.ts';
import { versionOf } from '../listed/found-file.ts';
import { filesOfVersion, keptFolder, keptPaths } from './kept-versions.ts';
import { doubtAbout, type ManifestReading, readWithVersions } from './reading.ts';

/** Null: no version is kept. A text says why the versions cannot be read. */
type Outcome = ManifestReading | string | null;

export class KeptRows {
  readonly #readsOnce: boolean;
  readonly #known = new Map<string, { readonly version: string; readonly outcome: Outcome }>();

  constructor(readsOnce: boolean) {
    this.#readsOnce = readsOnce;
  }

  /** Returns the row of a file that only a kept version has. */
  rowOf(path: string, manifest: string): ListedRow | undefined {
    const outcome = this.#read(manifest);
    if (outcome === null || typeof outcome === 'string') return undefined;
    return outcome.disputedRows.get(path) ?? outcome.lateRows.get(path);
  }

  async lateWritesIn(manifest: string): Promise<LateWrites | null> {
    const outcome = this.#read(manifest);
    if (outcome === null) return null;
    if (typeof outcome === 'string') return { rows: 0, reason: outcome };
    const doubt = await doubtAbout(outcome);
    if (doubt !== null) return { rows: 0, reason: doubt };
    const [first] = outcome.lateRows;
    if (first === undefined) return null;
    const [file, row] = first;
    const folder = keptFolder(manifest);
    const reason =
      `the newest row of ${row.values.path} is only in a replaced version of ${manifest}, in ${folder}; ` +
      'restart the programs that have that version open, and repeat the cut-over, which merges it; ' +
      `or copy the changed rows into the manifest yourself, and then type: rm -r ${quotedPath(folder)}`;
    return { rows: outcome.lateRows.size, file, reason };
  }

  /** Thousands of files share a manifest, so even a run compares its versions again only when one has changed. */
  #read(manifest: string): Outcome {
    const known = this.#known.get(manifest);
    if (known !== undefined && this.#readsOnce) return known.outcome;
    try {
      const kept = keptPaths(manifest);
      const version = kept.length === 0 ? '' : [manifest, ...kept.flatMap(filesOfVersion)].map(versionOf).join();
      if (known?.version === version) return known.outcome;
      const outcome = kept.length === 0 ? null : readWithVersions(manifest);
      this.#known.set(manifest, { version, outcome });
      return outcome;
    } catch (error) {
      const cause = error instanceof KeyferryError ? reasonIn(error) : systemReason(error);
      return `${keptFolder(manifest)} may hold IVs, and keyferry cannot compare it with the manifest (${cause}); run keyferry as a user who may read both`;
    }
  }
}
