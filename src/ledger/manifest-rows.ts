/** The rows of a manifest as it is on disk now, by the names of their keys. Each row is a need of its key. */
import type { FilesAdapter } from '../device/built-in/files-adapter.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { reasonIn } from '../errors/problems.ts';
import { sharedText } from '../keys/compact-record.ts';
import { formsOfName } from '../keys/key-name.ts';
import { addTo } from '../lists-by-key.ts';
import { FileNames, listedPath } from '../storage/file-names.ts';
import type { SeenRow } from './listed-files.ts';

export interface ManifestEntry {
  /** The path as the row has it, which begins at the folder of the manifest. */
  readonly written: string;
  readonly algorithm: string;
}

export class ManifestRows {
  /** The absolute path of the manifest. */
  readonly path: string;
  /** Says why nobody can tell which keys the manifest names. Null if every row names a key. */
  readonly problem: string | null = null;
  /** Maps each name in the column `key` to its rows. */
  readonly byName = new Map<string, ManifestEntry[]>();
  readonly #namesByForm = new Map<string, string[]>();
  readonly #fileNames = new FileNames();
  /** Maps paths as the rows have them to the real ones, because one screen asks about each row a dozen times. */
  readonly #realPaths = new Map<string, string>();

  constructor(path: string, files: FilesAdapter) {
    this.path = path;
    try {
      for (const { place, values, problem, mayHideRows } of files.readManifest(path).rows) {
        const { key, path: written, algorithm = '' } = values;
        if (key === undefined || written === undefined || mayHideRows) this.problem ??= problem ?? place;
        else addTo(this.byName, key, { written, algorithm: sharedText(algorithm) });
      }
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      this.problem = reasonIn(error);
    }
    for (const name of this.byName.keys()) for (const form of formsOfName(name)) addTo(this.#namesByForm, form, name);
  }

  /** Returns the names in the column `key` that have one of these forms of `formsOfKey`. */
  namesOf(forms: readonly string[]): ReadonlySet<string> {
    return new Set(forms.flatMap((form) => this.#namesByForm.get(form) ?? []));
  }

  /** True if one of these rows is not in the manifest, or has another key there. */
  lacksAny(rows: readonly SeenRow[]): boolean {
    const paths = new Map<string, ReadonlySet<string>>();
    return rows.some(({ key, path }) => {
      if (!paths.has(key)) paths.set(key, new Set(this.byName.get(key)?.map((row) => this.pathOf(row))));
      return paths.get(key)?.has(path) !== true;
    });
  }

  pathOf({ written }: Pick<ManifestEntry, 'written'>): string {
    const path = this.#realPaths.get(written) ?? listedPath(this.path, written, this.#fileNames);
    this.#realPaths.set(written, path);
    return path;
  }

  /** A link can lead to another file now, although the manifest has not changed. */
  forgetPaths(): void {
    this.#realPaths.clear();
  }
}
