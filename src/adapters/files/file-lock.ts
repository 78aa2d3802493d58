/**
 * Locks a file against other runs. They can have different state directories, so the lock lies beside the file. A run
 * deletes its lock when it has finished the file. After a crash, the next run deletes it.
 *
 * Taking a lock opens a database, which is slow. So the files of one folder that a run works on at the same time share
 * one lock: each gets a hard link to it. Another run that opens such a link finds it locked.
 */

import { constants, linkSync, rmSync, statSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { FileServices } from '../../device/built-in/connection.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { type Lock, retryLock } from '../../primitives/storage/lock.ts';
import { statIfThere } from '../../primitives/storage/read-file.ts';
import { createPrivateFile } from '../../primitives/storage/write-file.ts';
import { failure } from './key-file.ts';
import { resultPath } from './listed/reencrypted-file.ts';

type Run = Pick<FileServices, 'requireRunning'>;

const fileLockPath = (path: string): string => `${resultPath(path)}.keyferry-lock`;

/** A waiting run checks at this interval whether it has been interrupted. */
const WAIT_MS = 250;

interface HeldLock {
  readonly lock: Lock;
  /** The paths that lead to the locked file. */
  readonly names: Set<string>;
}

/** Maps a folder to a lock that this process holds there. */
const SHARED = new Map<string, HeldLock>();

/** Waits for the lock of the file. Rejects with the error of `requireRunning` if this run has to stop first. */
export async function withFileLock<T>(path: string, run: Run, work: () => Promise<T>): Promise<T> {
  const name = fileLockPath(path);
  const held = joinLock(name) ?? (await takeLock(name, run));
  if (held === null) return await workWithoutLock(path, work);
  try {
    return await work();
  } finally {
    leaveLock(name, held);
  }
}

function joinLock(name: string): HeldLock | null {
  const held = SHARED.get(dirname(name));
  const [existing] = held?.names ?? [];
  if (held === undefined || existing === undefined) return null;
  try {
    linkSync(existing, name);
  } catch {
    // Another run has this name, or the file system has no hard links.
    return null;
  }
  held.names.add(name);
  return held;
}

/** Returns null if the lock cannot be used. */
async function takeLock(name: string, run: Run): Promise<HeldLock | null> {
  const look = () => statSync(name, { bigint: true, throwIfNoEntry: false });
  for (;;) {
    createPrivateFile(name);
    const before = look();
    const lock = await retryLock(name, WAIT_MS).catch(operatorError);
    if (lock instanceof KeyferryError) return null;
    const now = look();
    // If the last owner has deleted the file while this run waited for it, another run may hold a lock on a new file.
    if (lock !== null && now !== undefined && now.ino === before?.ino) {
      const held = { lock, names: new Set([name]) };
      // A killed run can leave several links, and their files would wait as long as this lock is shared.
      if (now.nlink === 1n) SHARED.set(dirname(name), held);
      return held;
    }
    if (lock === null) run.requireRunning();
    else lock.release();
  }
}

function leaveLock(name: string, held: HeldLock): void {
  held.names.delete(name);
  try {
    rmSync(name, { force: true });
  } finally {
    if (held.names.size === 0) {
      if (SHARED.get(dirname(name)) === held) SHARED.delete(dirname(name));
      held.lock.release();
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
