/** Creates the folder that takes the place of /run/lock in all processes that load own-lock-folder.mjs. */
import { chmodSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';

export const OWN_LOCK_FOLDER = `--import=${new URL('./own-lock-folder.mjs', import.meta.url)}`;

/** Returns the variable that these processes need. */
export function createLockFolder(parent: string): { readonly KEYFERRY_TEST_LOCKS: string } {
  const path = join(parent, 'run-lock');
  mkdirSync(path);
  // keyferry uses only a folder that is open to all accounts and has the sticky bit.
  chmodSync(path, 0o1777);
  return { KEYFERRY_TEST_LOCKS: path };
}
