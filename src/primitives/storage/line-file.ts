/** Files in the state directory that only grow, with one fact in each line. Errors are KeyferryErrors. */
import { appendFileSync, mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { blocksOfFile } from './read-file.ts';
import { createPrivateFile, fileError } from './write-file.ts';

/** Decodes the blocks of a long text, and yields it in parts of whole lines. */
export function* partsOf(blocks: Iterable<Uint8Array>): Iterable<string> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  let rest = '';
  for (const block of blocks) {
    decoder ??= new TextDecoder(getBOMEncoding(block) ?? undefined);
    const text = decoder.decode(block, { stream: true });
    const end = text.lastIndexOf('\n') + 1;
    if (end > 0) yield rest + text.slice(0, end);
    rest = end > 0 ? text.slice(end) : rest + text;
  }
  yield rest + (decoder?.decode() ?? '');
}

/** Reads the file in parts. `pattern` needs the flags `g` and `m`. A file that does not exist has no lines. */
export function* matchingLines(path: string, pattern: RegExp): Iterable<RegExpExecArray> {
  try {
    for (const part of partsOf(blocksOfFile(path))) yield* part.matchAll(pattern);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw fileError(error, `${path} cannot be read`);
  }
}

/** Returns the lines that are not empty. */
export const linesOf = (path: string): readonly string[] =>
  Array.from(matchingLines(path, /[^\n]+/gm), ([line]) => line);

/** Creates the file and its folder if necessary, also if there are no lines. */
export function appendLines(path: string, lines: readonly string[]): void {
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    createPrivateFile(path);
    // A killed process can leave a part of the last line, so each entry begins with a line end.
    appendFileSync(path, `\n${lines.join('\n')}\n`);
  } catch (error) {
    throw fileError(error, `${path} cannot be written`);
  }
}
