/** Remembers in the folder of a run which database has its journal. */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { nameInRun } from '../../primitives/storage/state-records.ts';
import { writeWholeFile } from '../../primitives/storage/write-file.ts';

/**
 * In the folder of a run whose journal is in a database: the address of the database, and the last process of this
 * computer that owned the run.
 */
const SHARED_FILE = nameInRun('run-database');

export interface SharedFile {
  readonly url: string;
  readonly owner: string;
}

/** Returns null if the run has its journal only in the state directory. */
export function sharedFile(dir: string): SharedFile | null {
  const path = join(dir, SHARED_FILE);
  return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as SharedFile) : null;
}

export const writeSharedFile = (dir: string, file: SharedFile): Promise<void> =>
  writeWholeFile(join(dir, SHARED_FILE), `${JSON.stringify(file)}\n`);
