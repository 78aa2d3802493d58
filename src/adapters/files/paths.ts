/** Looks at files and folders without an error if they are missing. */
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Finding } from '../../device/adapter.ts';
import { block } from '../../device/kit/action.ts';
import { nameProblem } from '../../primitives/storage/write-file.ts';

export async function canAccess(path: string, mode: number, kind: 'file' | 'folder'): Promise<boolean> {
  try {
    accessSync(path, mode);
    const stats = statSync(path);
    return kind === 'folder' ? stats.isDirectory() : stats.isFile();
  } catch {
    return false;
  }
}

/** Blocks a call that writes a file if its name is impossible, or its folder is missing or belongs to others. */
export async function folderFindings(path: string): Promise<readonly Finding[]> {
  const problem = nameProblem(path);
  if (problem !== null) return [block(problem)];
  const folder = dirname(path);
  return (await canAccess(folder, constants.W_OK, 'folder')) ? [] : [block(cannotWriteTo(folder))];
}

export const cannotWriteTo = (folder: string): string =>
  `keyferry cannot write to the folder ${folder}${existsSync(folder) ? '' : ', which does not exist'}`;
