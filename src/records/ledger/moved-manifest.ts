/**
 * Journals have absolute paths, but a file belongs to its manifest. This file finds the manifest of a run after its
 * project was moved or copied, and the files that stand for those of the run there.
 */

import { existsSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import type { FileRow } from '../../device/built-in/described-files.ts';
import { NO_RENAMES } from '../../device/built-in/file-record.ts';
import type { FilesAdapter } from '../../device/built-in/files-adapter.ts';
import { orNull } from '../../primitives/errors/or-error.ts';
import { FileNames, listedPath } from '../../primitives/storage/file-names.ts';
import type { PlanHead } from '../plans/model.ts';
import type { CurrentMigration } from './current-migration.ts';
import { manifestsIn } from './ledger.ts';

export interface Project {
  /** The absolute path of the state directory. */
  readonly home: string;
  /** The folders of the state directory and of its migrations. */
  readonly folders: readonly string[];
  /** The absolute paths of the manifests that its migrations name. */
  readonly manifests: readonly string[];
  readonly files: FilesAdapter;
}

export const projectOf = (home: string, migrations: readonly CurrentMigration[], files: FilesAdapter): Project => ({
  home: resolve(home),
  folders: [...new Set([home, ...migrations.map(({ file }) => file)].map((path) => dirname(resolve(path))))],
  manifests: migrations.flatMap(manifestsIn).map(({ path }) => path),
  files,
});

export const isInside = (folder: string, path: string): boolean => relative(folder, path).split(sep)[0] !== '..';

/** Returns where a path of a run is if it has moved with the state directory. Undefined for earlier releases. */
export const placeToday = (
  { stateDirectory }: Pick<PlanHead, 'stateDirectory'>,
  home: string,
  path: string,
): string | undefined => (stateDirectory === undefined ? undefined : resolve(home, relative(stateDirectory, path)));

export class MovedManifest {
  /** Where the manifest is today. */
  readonly path: string;
  /** True if the run has recorded this place, or if one of its rows was found there. */
  isProven: boolean;
  readonly #isRecorded: boolean;
  readonly #files: FilesAdapter;
  readonly #names = new FileNames();
  /** Maps the path in each row to its IV. */
  readonly #rows: ReadonlyMap<string | undefined, string | undefined>;

  constructor(path: string, isRecorded: boolean, files: FilesAdapter) {
    this.#files = files;
    this.path = path;
    this.isProven = isRecorded;
    this.#isRecorded = isRecorded;
    // The gate reports a manifest or a record that cannot be read.
    const rows = orNull(() => files.readManifest(path).rows) ?? [];
    this.#rows = new Map(rows.map(({ values }) => [values.path, values.iv?.toLowerCase()]));
  }

  /** Returns the file of today's manifest that stands for the row of a run, or null if there is none. */
  fileOf({ values }: FileRow): string | null {
    if (values.path === undefined) return null;
    const path = listedPath(this.path, values.path, this.#names);
    // A file that has moved with its manifest still belongs to it after its row was removed.
    if (!this.#rows.has(values.path))
      return this.#isRecorded && !isAbsolute(values.path) && existsSync(path) ? path : null;
    const iv = values.iv?.toLowerCase();
    // Another manifest can have the same paths, so without a recorded place the IV has to agree too.
    const isSame =
      this.#isRecorded ||
      this.#rows.get(values.path) === iv ||
      orNull(() => this.#files.readRecord(path, NO_RENAMES))?.original.iv === iv;
    this.isProven ||= isSame;
    return isSame ? path : null;
  }
}

/**
 * Returns null if the run has no manifest, or if nothing suggests that it has another place now. `mayBeCopied`: a
 * manifest in the project can stand for one outside it that still exists.
 */
export function movedManifest(
  plan: Pick<PlanHead, 'inputs' | 'stateDirectory' | 'migration'>,
  { home, folders, manifests, files }: Project,
  mayBeCopied = plan.migration !== undefined,
): MovedManifest | null {
  const { manifest } = plan.inputs;
  if (typeof manifest !== 'string' || (manifests.includes(manifest) && existsSync(manifest))) return null;
  const recorded = placeToday(plan, home, manifest);
  if (recorded !== undefined && existsSync(recorded))
    return recorded === manifest ? null : new MovedManifest(recorded, true, files);
  // Earlier releases recorded no place, a state directory can stay behind, and data can move within its project.
  if (existsSync(manifest) && (!mayBeCopied || folders.some((folder) => isInside(folder, manifest)))) return null;
  const parts = manifest.split(sep);
  const places = parts.flatMap((_, at) => folders.map((folder) => join(folder, ...parts.slice(at))));
  // A migration can have two manifests.
  const namesakes = manifests.filter((path) => basename(path) === basename(manifest));
  const found = [...namesakes, ...manifests, ...places].find((place) => place !== manifest && existsSync(place));
  return found === undefined ? null : new MovedManifest(found, false, files);
}
