/** Says which paths mean the same file. */
import { type Stats, statSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { isNoSuchFile } from './write-file.ts';

/** Gives two paths the same text if they mean the same file. */
export class SamePaths {
  /**
   * Folders whose file system ignores upper and lower case. Thousands of keys share a folder, so each is asked about
   * once.
   */
  readonly #isCaseIgnored = new Map<string, boolean>();

  textOf(path: string): string {
    const file = resolve(path);
    const folder = dirname(file);
    const isCaseIgnored = this.#isCaseIgnored.get(folder) ?? ignoresCase(folder);
    this.#isCaseIgnored.set(folder, isCaseIgnored);
    return isCaseIgnored ? file.normalize('NFC').toLowerCase() : file;
  }
}

/**
 * Looks for the folder under its own name in the other case, because a plan writes nothing. If the folder is the root
 * of its file system, its name belongs to another one and proves nothing. Case then counts as ignored, so that no key
 * can replace another one.
 */
function ignoresCase(folder: string): boolean {
  const stats = statsOf(folder);
  const parent = dirname(folder);
  if (stats === undefined) return false;
  if (parent === folder || statSync(parent).dev !== stats.dev) return true;
  const name = basename(folder);
  const otherCase = name === name.toLowerCase() ? name.toUpperCase() : name.toLowerCase();
  if (otherCase === name) return ignoresCase(parent);
  const other = statsOf(resolve(parent, otherCase));
  return other !== undefined && other.ino === stats.ino && other.dev === stats.dev;
}

function statsOf(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch (error) {
    if (isNoSuchFile(error)) return undefined;
    throw error;
  }
}
