/** Finds the rows of a manifest by the names of their keys, and by their files. */
import type { ListedRow, ManifestEntry, ManifestRows } from '../../../device/built-in/file-states.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { reasonIn } from '../../../primitives/errors/problems.ts';
import { lacksIntegrityCheck } from '../../../primitives/formats/encrypted-data/data-key.ts';
import { sharedText } from '../../../primitives/keys/compact-record.ts';
import { formsOfName } from '../../../primitives/keys/key-name.ts';
import { addTo } from '../../../primitives/lists-by-key.ts';
import { FileNames, listedPath } from '../../../primitives/storage/file-names.ts';
import { readManifest } from '../manifest.ts';

export class ManifestIndex implements ManifestRows {
  readonly path: string;
  readonly problem: string | null = null;
  readonly isReadable: boolean = true;
  readonly byName = new Map<string, ManifestEntry[]>();
  readonly namesWithoutDigest = new Set<string>();
  readonly #namesByForm = new Map<string, string[]>();
  #fileNames: FileNames;
  /** Maps paths as the rows have them to the real ones, because one screen asks about each row a dozen times. */
  readonly #realPaths = new Map<string, string>();
  /** Most screens need no cells, which take much more memory. */
  #byPath: Map<string, ListedRow[]> | undefined;
  #sharedIvs: Set<string> | undefined;

  constructor(path: string, fileNames = new FileNames()) {
    this.path = path;
    this.#fileNames = fileNames;
    try {
      for (const { place, values, problem, mayHideRows } of readManifest(path).rows) {
        const { key, path: written, algorithm = '' } = values;
        if (key === undefined || written === undefined || mayHideRows) this.problem ??= problem ?? place;
        else addTo(this.byName, key, { written, algorithm: sharedText(algorithm) });
        if (key !== undefined && !values.sha256 && lacksIntegrityCheck(algorithm)) this.namesWithoutDigest.add(key);
      }
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      this.problem = reasonIn(error);
      this.isReadable = false;
    }
    for (const name of this.byName.keys()) for (const form of formsOfName(name)) addTo(this.#namesByForm, form, name);
  }

  namesOf(forms: readonly string[]): ReadonlySet<string> {
    return new Set(forms.flatMap((form) => this.#namesByForm.get(form) ?? []));
  }

  /** Throws if the manifest cannot be read. */
  sharedIvs(): ReadonlySet<string> {
    if (this.#sharedIvs !== undefined) return this.#sharedIvs;
    const [seen, shared] = [new Set<string>(), new Set<string>()];
    for (const { values } of readManifest(this.path).rows) {
      const iv = values.iv?.toLowerCase();
      if (iv !== undefined) (seen.has(iv) ? shared : seen).add(iv);
    }
    this.#sharedIvs = shared;
    return shared;
  }

  lacksAny(rows: readonly Readonly<Record<'key' | 'path', string>>[]): boolean {
    const paths = new Map<string, ReadonlySet<string>>();
    return rows.some(({ key, path }) => {
      if (!paths.has(key)) paths.set(key, new Set(this.byName.get(key)?.map((row) => this.pathOf(row))));
      return paths.get(key)?.has(path) !== true;
    });
  }

  /** Throws if the manifest cannot be read. */
  rowsOf(path: string): readonly ListedRow[] {
    if (this.#byPath === undefined) {
      const { rows } = readManifest(this.path);
      this.#byPath = new Map();
      for (const { values, problem } of rows)
        if (values.path !== undefined) addTo(this.#byPath, this.pathOf({ written: values.path }), { values, problem });
    }
    return this.#byPath.get(path) ?? [];
  }

  pathOf({ written }: Pick<ManifestEntry, 'written'>): string {
    const path = this.#realPaths.get(written) ?? listedPath(this.path, written, this.#fileNames);
    this.#realPaths.set(written, path);
    return path;
  }

  forgetPaths(): void {
    this.#realPaths.clear();
    this.#fileNames = new FileNames();
  }
}
