/** Finds the rows that people have added only to the new manifest, because their files need keys too. */

import type { FileStates, LateWrites, ManifestRows } from '../../device/built-in/file-states.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { ListedFile } from '../../records/ledger/listed-files.ts';

export interface NewManifest {
  /** The path of the manifest from which the cut-over has written this one. */
  readonly source: string;
  readonly rows: ManifestRows;
  /** Maps each name in the column `key` to the files that only the new manifest has. */
  readonly added: ReadonlyMap<string, readonly ListedFile[]>;
}

export const addedUnder = ({ rows, added }: NewManifest, forms: readonly string[]): readonly ListedFile[] =>
  [...rows.namesOf(forms)].flatMap((name) => added.get(name) ?? []);

export const wayForAdded = ({ source, rows }: NewManifest): string =>
  `only ${rows.path} lists it; if an old key has encrypted it, copy its row into ${source} and convert it; otherwise keep its row elsewhere until the old keys are destroyed`;

export class AddedRows {
  readonly #ledger: Ledger;
  readonly #owner: FileStates;
  readonly #answers = new WeakMap<ManifestRows, NewManifest>();

  constructor(ledger: Ledger, owner: FileStates) {
    this.#owner = owner;
    this.#ledger = ledger;
  }

  /** Returns the new manifests that belong to a device, as they are on disk now. */
  of(serial: string): readonly NewManifest[] {
    const sources = this.#sourcesOf(serial);
    return [...sources].flatMap((source) => (sources.has(`${source}.new`) ? [] : (this.#after(source) ?? [])));
  }

  /** Returns null unless an application may have written a row only into a replaced manifest of the device. */
  async lateWritesOf(serial: string): Promise<LateWrites | null> {
    for (const source of this.#sourcesOf(serial))
      for (const manifest of [source, `${source}.new`]) {
        const late = await this.#owner.lateWritesIn(manifest);
        if (late !== null) return late;
      }
    return null;
  }

  #sourcesOf(serial: string): ReadonlySet<string> {
    const current = this.#ledger.manifestsOf(serial).map(({ path }) => path);
    return new Set(current.length > 0 ? current : this.#ledger.files.manifests);
  }

  #after(source: string): NewManifest | null {
    const rows = this.#owner.manifestAt(`${source}.new`);
    if (rows === null) return null;
    const answer = this.#answers.get(rows) ?? this.#compare(source, rows);
    this.#answers.set(rows, answer);
    return answer;
  }

  #compare(source: string, rows: ManifestRows): NewManifest {
    const [{ files }, owner] = [this.#ledger, this.#owner];
    const added = new Map<string, ListedFile[]>();
    for (const [name, entries] of rows.byName)
      for (const entry of entries) {
        const path = rows.pathOf(entry);
        // The new manifest also keeps the rows of files that a run has seen, and that were taken off the list later.
        if (files.stateOf(path) !== undefined || owner.rowsOf(path, source).length > 0 || owner.recordOf(path) !== null)
          continue;
        addTo(added, name, { path, manifest: rows.path, algorithm: entry.algorithm, place: 'old' });
      }
    return { source, rows, added };
  }
}
