/**
 * Finds files whose names have the same characters in another form: macOS writes an accent as a character of its own,
 * and other systems do not. The form counts for the comparison only. Names on disk stay as they are.
 */
import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join, parse, resolve, sep } from 'node:path';

/** After so many files of one folder, a listing of that folder is quicker than following each path. */
const MANY_FILES = 100;

interface ListedFolder {
  readonly realPath: string;
  /** The names of its regular files. */
  readonly files: ReadonlySet<string>;
}

export class FileNames {
  /**
   * For each folder: the names by their common form. Null: several names have the same form, so none of them is meant
   * for certain.
   */
  readonly #folders = new Map<string, ReadonlyMap<string, string | null>>();
  readonly #visits = new Map<string, number>();
  readonly #listed = new Map<string, ListedFolder>();

  /** Like `find`, but follows links. Throws if there is no such file. */
  realPath(path: string): string {
    const [folder, name] = [dirname(path), basename(path)];
    const listed = this.#listed.get(folder);
    if (listed?.files.has(name)) return listed.realPath === folder ? path : join(listed.realPath, name);
    const visits = (this.#visits.get(folder) ?? 0) + 1;
    this.#visits.set(folder, visits);
    if (visits === MANY_FILES) this.#listed.set(folder, listFolder(folder));
    return realpathSync.native(this.find(path));
  }

  /** Returns the path as it is on disk, or `path` itself if there is no such file. `path` must be absolute. */
  find(path: string): string {
    if (isAscii(path) || existsSync(path)) return path;
    const { root } = parse(path);
    const parts = path.slice(root.length).split(sep);
    return parts.reduce((folder, name) => {
      const exact = join(folder, name);
      return isAscii(name) || existsSync(exact) ? exact : join(folder, this.#namesIn(folder).get(formOf(name)) ?? name);
    }, root);
  }

  #namesIn(folder: string): ReadonlyMap<string, string | null> {
    const known = this.#folders.get(folder);
    if (known !== undefined) return known;
    const names = new Map<string, string | null>();
    for (const name of existsSync(folder) ? readdirSync(folder) : [])
      names.set(formOf(name), names.has(formOf(name)) ? null : name);
    this.#folders.set(folder, names);
    return names;
  }
}

/** Limits the memory of a listing. Most file systems need more than 20 bytes for each name. */
const MAX_FOLDER_BYTES = 1024 * 1024;

function listFolder(folder: string): ListedFolder {
  try {
    const entries = statSync(folder).size > MAX_FOLDER_BYTES ? [] : readdirSync(folder, { withFileTypes: true });
    const files = new Set(entries.filter((entry) => entry.isFile()).map(({ name }) => name));
    return { realPath: realpathSync.native(folder), files };
  } catch {
    // A folder may allow access to its files, but no listing. Each path is then followed by itself.
    return { realPath: folder, files: new Set() };
  }
}

/** The common form of a name. */
export const formOf = (name: string): string => name.normalize('NFC');

const isAscii = (text: string): boolean => Buffer.byteLength(text) === text.length;

/** Returns the path that a plan gives to the file of a row: links are followed, if the file exists. */
export function listedPath(manifest: string, written: string, names: FileNames): string {
  const path = resolve(dirname(manifest), written);
  try {
    return names.realPath(path);
  } catch {
    // The gate reports a file that is missing or cannot be read.
    return path;
  }
}
