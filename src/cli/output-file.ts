/** Writes a report, a list or a page into a file, and makes sure that nobody's own work is lost by that. */
import { constants, copyFileSync, existsSync } from 'node:fs';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { readRegularFile } from '../primitives/storage/read-file.ts';
import { freshFolder, inBlocks, writeWholeFile } from '../primitives/storage/write-file.ts';
import { escapeControls } from './terminal/display-width.ts';
import { resultLines, type Screen } from './terminal/screen.ts';

export type Lines = AsyncIterable<string> | Iterable<string>;

/**
 * Says what happens to a file that has the name of the output. `keep-copy` is for an earlier output that somebody may
 * have edited: it is replaced after it has been copied to another name.
 */
export type ExistingFile = 'replace' | 'keep-copy' | 'refuse';

export const beginsWith = (path: string, start: string): boolean =>
  readRegularFile(path, Buffer.byteLength(start)).toString().startsWith(start);

/** `start` is the text with which the new output begins, and `otherStarts` are those of the command's other formats. */
export function judgeByStart(path: string, start: string, otherStarts: readonly string[] = []): ExistingFile {
  if (beginsWith(path, start)) return 'replace';
  return otherStarts.some((other) => beginsWith(path, other)) ? 'keep-copy' : 'refuse';
}

/**
 * Writes the whole file or nothing. `judge` is called if the file exists. Resolves to a sentence about the copy of
 * that file, which begins with a separator, or to an empty text.
 */
export async function writeOutput(
  path: string,
  content: Lines | Uint8Array,
  judge: () => ExistingFile,
): Promise<string> {
  let failure: unknown;
  async function* blocks(lines: Lines): AsyncIterable<string> {
    try {
      yield* inBlocks(lines);
    } catch (error) {
      failure = error;
      throw error;
    }
  }
  try {
    const existing = existsSync(path) ? judge() : 'replace';
    if (existing === 'refuse')
      throw new KeyferryError('file-unreadable', `${path} exists and is not an earlier report; it was left as it is.`, {
        hint: 'Choose another name with --out.',
      });
    const copy = existing === 'keep-copy' ? await copyAside(path) : null;
    await writeWholeFile(path, content instanceof Uint8Array ? content : blocks(content));
    return copy === null ? '' : `. The earlier file is kept as ${escapeControls(copy)}`;
  } catch (error) {
    // The file is not to blame if the report itself cannot be made.
    if (error === failure || error instanceof KeyferryError || !(error instanceof Error)) throw error;
    throw new KeyferryError('output-unwritable', `The report cannot be written to ${path}: ${error.message}`, {
      hint: 'Choose another file with --out, or free some space.',
      cause: error,
    });
  }
}

/** Replaces only an earlier page. */
export async function writePage(path: string, lines: Lines): Promise<void> {
  const { PAGE_START } = await import('../operations/report/page.ts');
  await writeOutput(path, lines, () => judgeByStart(path, PAGE_START));
}

/** Without a path, the page goes to stdout. */
export async function showPage(screen: Screen, lines: Lines, path: string | undefined, name = 'Page'): Promise<void> {
  if (path === undefined) return await resultLines(screen, lines);
  await writePage(path, lines);
  await screen.note(`${name} written to ${path}`);
}

async function copyAside(path: string): Promise<string> {
  const copy = await freshFolder(`${path}.earlier`);
  copyFileSync(path, copy, constants.COPYFILE_EXCL);
  return copy;
}
