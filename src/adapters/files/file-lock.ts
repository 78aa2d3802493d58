/**
 * Locks a file against other runs. They can have different state directories, so the lock lies beside the file. A run
 * deletes its lock when it has finished the file. After a crash, the next run deletes it.
 */
import { constants, rmSync } from 'node:fs';
import { access } from 'node:fs/promises';
import type { FileServices } from '../../device/built-in/connection.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { withLock } from '../../storage/lock.ts';
import { statIfThere } from '../../storage/read-file.ts';
import { createPrivateFile } from '../../storage/write-file.ts';
import { failure } from './key-file.ts';
import { resultPath } from './listed/reencrypted-file.ts';

type Run = Pick<FileServices, 'requireRunning'>;

const fileLockPath = (path: string): string => `${resultPath(path)}.keyferry-lock`;

/** A waiting run checks at this interval whether it has been interrupted. */
const WAIT_MS = 250;

/** Waits for the lock of the file. Rejects with the error of `requireRunning` if this run has to stop first. */
export async function withFileLock<T>(path: string, run: Run, work: () => Promise<T>): Promise<T> {
  const lock = fileLockPath(path);
  const inode = async (): Promise<bigint | undefined> => (await statIfThere(lock))?.ino;
  for (;;) {
    createPrivateFile(lock);
    const before = await inode();
    let isHeld = false;
    const attempt = async (): Promise<{ readonly value: T } | null> => {
      isHeld = true;
      // The last owner has deleted the file while this run waited for it, so another run may hold a lock on a new file.
      if (before === undefined || (await inode()) !== before) return null;
      try {
        return { value: await work() };
      } finally {
        rmSync(lock, { force: true });
      }
    };
    try {
      const done = await withLock({ path: lock, waitMs: WAIT_MS, purpose: path }, attempt);
      if (done !== null) return done.value;
    } catch (error) {
      if (isHeld || !(error instanceof KeyferryError)) throw error;
      if (error.code !== 'device-busy') return await workWithoutLock(path, work);
      run.requireRunning();
    }
  }
}

/** Some network drives have no locks. Rejects if the lock belongs to another user. */
async function workWithoutLock<T>(path: string, work: () => Promise<T>): Promise<T> {
  const lock = fileLockPath(path);
  const isForeign = await access(lock, constants.W_OK).then(
    () => false,
    (error: NodeJS.ErrnoException) => error.code === 'EACCES',
  );
  if (!isForeign) return await work();
  const hint = `Wait for this run. If there is none, delete ${lock}.`;
  throw failure(`a run of another user works on ${path}, or was killed there`, undefined, hint);
}

/** Like `withFileLock`, but creates no lock, so that a plan changes nothing. For work that only reads. */
export async function withoutFileLock<T>(path: string, run: Run, work: () => Promise<T>): Promise<T> {
  return (await statIfThere(fileLockPath(path))) === null ? await work() : await withFileLock(path, run, work);
}
