/** The lock of a run. It ensures that only one process of this computer works on the run. */

import { join } from 'node:path';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { assertLocalDisk } from '../../primitives/storage/local-disk.ts';
import { type Lock, lockForRun, lockOwner } from '../../primitives/storage/lock.ts';
import { nameInRun } from '../../primitives/storage/state-records.ts';

/** The lock file in the folder of a run. */
export const lockIn = (dir: string): string => join(dir, nameInRun('run-lock'));

/**
 * Locks the run in the folder `dir`. Rejects with `run-held`, which names the owner, or with `state-network`,
 * `state-unwritable`, `disk-full`.
 */
export async function lockRun(dir: string, run: string): Promise<Lock> {
  await assertLocalDisk(dir);
  const lock = await lockForRun(lockIn(dir), run);
  if (lock !== null) return lock;
  const owner = await lockOwner(lockIn(dir));
  const who = owner === null ? 'Another process' : `Process ${owner.pid} on ${owner.host}`;
  const since = owner === null ? '' : ` since ${owner.since}`;
  throw new KeyferryError('run-held', `${who} owns the run in ${dir}${since}. Nothing was changed.`);
}
