/** Finds the files that a playbook names with a pattern or a manifest. */
import { statSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import type { ManifestRow, SourceFile } from '../../device/built-in/described-files.ts';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { FileNames, formOf } from '../../primitives/storage/file-names.ts';
import { systemReason } from '../../primitives/storage/read-file.ts';
import { readManifest, shownCell } from './manifest.ts';

/** After so many files, the progress is shown and Ctrl-C gets its turn. */
const LOOKED_UP = 64;

/** A manifest with more rows for one file is refused: a spreadsheet has probably filled the whole column. */
export const SAME_FILE_ROWS = 100;
/** PATH_MAX of Linux. */
const MAX_PATH = 4096;

/** The number of other rows that a message names. */
const NAMED_ROWS = 3;

/**
 * Returns the files of a manifest in its order. Paths are relative to the manifest. Links are followed, so `path` is
 * where the content really is. A mistake in a row, such as a missing file, becomes the `problem` of this file.
 */
export async function manifestFiles(
  path: string,
  onProgress?: (count: number) => void,
  names = new FileNames(),
): Promise<SourceFile[]> {
  const { rows } = readManifest(path);
  const files: SourceFile[] = [];
  const places = new Map<string, string[]>();
  for (let start = 0; start < rows.length; start += LOOKED_UP) {
    const batch = rows.slice(start, start + LOOKED_UP);
    for (const { file, inode } of batch.map((row) => listedFile(row, dirname(path), names))) {
      files.push(file);
      if (inode === null) continue;
      const samePlaces = places.get(inode) ?? [];
      places.set(inode, samePlaces);
      if (samePlaces.push(file.place) <= SAME_FILE_ROWS) continue;
      const first = samePlaces.slice(0, NAMED_ROWS).join(', ');
      throw new KeyferryError(
        'manifest-invalid',
        `More than ${SAME_FILE_ROWS} rows of the manifest ${path} name the same file, ${file.name}. The first are ${first}.`,
        { hint: 'Correct the column path: each file needs one row.' },
      );
    }
    onProgress?.(files.length);
    await new Promise(setImmediate);
  }
  const repeated = new Map(
    [...places.values()].filter(({ length }) => length > 1).flatMap((all) => all.map((place) => [place, all])),
  );
  return files.map((file) => {
    const others = repeated.get(file.place ?? '')?.filter((place) => place !== file.place) ?? [];
    if (others.length === 0 || file.problem !== undefined) return file;
    return { ...file, problem: `${file.place}: the same file is listed at ${namesAndMore(others, NAMED_ROWS)}` };
  });
}

function listedFile(
  { place, values: cells, problem }: ManifestRow,
  folder: string,
  names: FileNames,
): { readonly file: SourceFile & { readonly place: string }; readonly inode: string | null } {
  const listed = resolve(folder, cells.path ?? '');
  const columns = Object.entries(cells).map(([column, text]) => [column.replaceAll('-', '_'), text]);
  const file = (path: string, size: number, modified: string, why: string | null) => ({
    path,
    name:
      cells.path === undefined ? basename(place) : cells.path.length > MAX_PATH ? shownCell(cells.path) : cells.path,
    size,
    place,
    row: { modified, values: Object.fromEntries(columns) },
    ...(why === null ? {} : { problem: why }),
  });
  try {
    if (cells.path === undefined) return { file: file(place, 0, '', problem ?? place), inode: null };
    const path = names.realPath(listed);
    const stats = statSync(path, { bigint: true });
    const why = problem ?? (stats.isFile() ? null : `${place}: ${cells.path} is not a file`);
    const modified = new Date(Number(stats.mtimeMs)).toISOString();
    return { file: file(path, Number(stats.size), modified, why), inode: `${stats.dev}/${stats.ino}` };
  } catch (error) {
    const reason = systemReason(error);
    const why =
      reason === 'ENOENT'
        ? `there is no file ${cells.path}`
        : `${shownCell(cells.path ?? '')} cannot be read (${reason})`;
    return { file: file(listed, 0, '', problem ?? `${place}: ${why}`), inode: null };
  }
}

/**
 * Returns the files that match the pattern, sorted by path. Only the file name may contain `*` and `?`, and as in a
 * shell they do not match a leading dot. Node 20 has no fs.glob, so `**`, sets and braces are not supported. Rejects
 * with `argument-invalid` for a wildcard in the folder, and with `file-unreadable` if the folder cannot be read.
 */
export async function sourceFiles(pattern: string): Promise<SourceFile[]> {
  const folder = new FileNames().find(resolve(dirname(pattern)));
  if (/[*?]/.test(dirname(pattern))) {
    throw new KeyferryError('argument-invalid', `items: ${pattern} has a wildcard in its folder`, {
      hint: 'Use * and ? in the file name only.',
    });
  }
  const matches = nameMatcher(basename(pattern));
  const files: SourceFile[] = [];
  try {
    for (const name of await readdir(folder)) {
      if (matches(name)) {
        const path = join(folder, name);
        const stats = await stat(path);
        if (stats.isFile()) {
          files.push({ path, name, size: stats.size });
        }
      }
    }
  } catch (cause) {
    throw new KeyferryError('file-unreadable', `cannot read the files in ${folder}: ${systemReason(cause)}`, { cause });
  }
  return files.sort((a, b) => (a.path < b.path ? -1 : 1));
}

function nameMatcher(pattern: string): (name: string) => boolean {
  const source = formOf(pattern)
    .replace(/[.+^${}()|[\]\\]/g, '\\$&')
    .replace(/\*+/g, '.*')
    .replace(/\?/g, '.');
  const expression = new RegExp(`^${source}$`, 'su');
  return (name) => expression.test(formOf(name)) && (!name.startsWith('.') || pattern.startsWith('.'));
}
