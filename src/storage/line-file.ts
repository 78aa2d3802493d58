/** Files in the state directory that only grow, with one fact in each line. Errors are KeyferryErrors. */
import { appendFileSync, readFileSync } from 'node:fs';
import { fileError } from './write-file.ts';

/** A file that does not exist has no lines. */
export function linesOf(path: string): readonly string[] {
  try {
    return readFileSync(path, 'utf8').split('\n');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw fileError(error, `${path} cannot be read`);
  }
}

export function appendLine(path: string, line: string): void {
  try {
    appendFileSync(path, `${line}\n`, { mode: 0o600 });
  } catch (error) {
    throw fileError(error, `${path} cannot be written`);
  }
}
