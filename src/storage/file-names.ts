/**
 * Finds files whose names have the same characters in another form: macOS writes an accent as a character of its own,
 * and other systems do not. The form counts for the comparison only. Names on disk stay as they are.
 */
import { existsSync, readdirSync, realpathSync } from 'node:fs';
import { dirname, join, parse, resolve, sep } from 'node:path';

export class FileNames {
  /**
   * For each folder: the names by their common form. Null: several names have the same form, so none of them is meant
   * for certain.
   */
  readonly #folders = new Map<string, ReadonlyMap<string, string | null>>();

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

/** The common form of a name. */
export const formOf = (name: string): string => name.normalize('NFC');

const isAscii = (text: string): boolean => Buffer.byteLength(text) === text.length;

/** Returns the path that a plan gives to the file of a row: links are followed, if the file exists. */
export function listedPath(manifest: string, written: string, names: FileNames): string {
  const path = resolve(dirname(manifest), written);
  try {
    return realpathSync.native(names.find(path));
  } catch {
    // The gate reports a file that is missing or cannot be read.
    return path;
  }
}
