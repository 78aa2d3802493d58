/**
 * Locks between processes on one machine. To take a lock, a process opens an empty SQLite database and starts BEGIN
 * EXCLUSIVE. SQLite then locks the file in the operating system. A stopped process (SIGSTOP) keeps its locks. A killed
 * process loses them, so nobody has to clean up. Two processes that each created a new lock file would both get the
 * lock, so a caller that deletes its file must compare inodes.
 * Locks do not work on network file systems (see `assertLocalDisk`).
 *
 * POSIX drops all locks that a process has on a file when the process closes any descriptor of that file
 * (https://www.sqlite.org/howtocorrupt.html §2.2). So only SQLite may open a lock file.
 */
import { readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { isAlive, type ProcessMark, processIdentityOf } from './process-mark.ts';
import { fileExists } from './read-file.ts';
import { openSqlite, type SqliteDatabase, sqliteCode, stateError } from './sqlite.ts';
import { createPrivateFile, createSharedFile, fileError } from './write-file.ts';

export interface Lock {
  /** Further calls have no effect. */
  release(): void;
}

/** The process that holds a lock. */
export interface LockOwner extends ProcessMark {
  readonly host: string;
  /** ISO 8601, UTC. */
  readonly since: string;
  /** The run that the process works on. */
  readonly run: string;
}

export interface LockRequest {
  /** The lock file. Its folder must exist. */
  readonly path: string;
  /** How long to try if another process has the lock. */
  readonly waitMs: number;
  /** Names what the lock protects, for the error message: "the login of device cluster". */
  readonly purpose: string;
  /** True if all accounts of this computer use the lock. Default: only this account can open the file. */
  readonly isShared?: boolean;
}

const POLL_MS = 10;
/**
 * A new owner tries for this long to get the lock. This is necessary because `isLocked` and other processes that try to
 * get the lock hold it for some microseconds.
 */
const PATIENCE_MS = 100;

/**
 * Runs `work` while holding the lock. Rejects with `device-busy` if another process keeps the lock for longer than
 * `waitMs`.
 */
export async function withLock<T>(request: LockRequest, work: () => Promise<T>): Promise<T> {
  const { path, waitMs, purpose, isShared } = request;
  const lock = await retryLock(path, waitMs, isShared);
  if (lock === null)
    throw new KeyferryError(
      'device-busy',
      `keyferry has waited more than ${waitMs / 1000} s for ${purpose}, because this computer is very busy or another keyferry process is stuck`,
    );
  try {
    return await work();
  } finally {
    lock.release();
  }
}

/**
 * Takes the lock for a run, and stores the run and this process as the owner, which `lockOwner` reads. Resolves with
 * null if another process has the lock.
 */
export async function lockForRun(path: string, run: string): Promise<Lock | null> {
  const lock = await retryLock(path, PATIENCE_MS);
  if (lock === null) return null;
  let isHeld = true;
  const release = (): void => {
    if (!isHeld) return;
    isHeld = false;
    // The file with the owner's name must be deleted before the lock is released. After the release, it may already
    // belong to the next owner.
    rmSync(ownerFile(path), { force: true });
    lock.release();
  };
  const owner: LockOwner = {
    ...processIdentityOf(process.pid),
    host: hostname(),
    since: new Date().toISOString(),
    run,
  };
  try {
    writeFileSync(ownerFile(path), `${JSON.stringify(owner)}\n`, { mode: 0o600 });
  } catch (error) {
    release();
    throw lockError(error, path);
  }
  return { release };
}

/** Returns true if a process has the lock now. */
export function isLocked(path: string): boolean {
  let database: SqliteDatabase | undefined;
  try {
    database = openSqlite({ path, readOnly: true });
    // SQLite takes a shared lock to read. That fails while an owner has the exclusive lock.
    database.prepare('SELECT count(*) FROM sqlite_schema').get();
    return false;
  } catch (error) {
    if (sqliteCode(error) === 'SQLITE_BUSY') return true;
    // In a copy of a folder, the lock file may be missing. Claims delete theirs, perhaps at this moment.
    if (isDamaged(error) || !fileExists(path)) return false;
    throw lockError(error, path);
  } finally {
    database?.close();
  }
}

const OWNER_READS = 20;
const OWNER_READ_MS = 25;

/**
 * Resolves with the owner of a lock from `lockForRun`, or with null if the owner is unknown. An owner writes its name
 * right after it gets the lock. Until then, the file may name an earlier owner that was killed, so it is read again.
 */
export async function lockOwner(path: string): Promise<LockOwner | null> {
  for (let reads = 0; reads < OWNER_READS; reads += 1) {
    const owner = readOwner(path);
    // Processes of another container are not visible here.
    if (owner !== null && (owner.host !== hostname() || isAlive(owner))) return owner;
    await sleep(OWNER_READ_MS);
  }
  return null;
}

/** The lock does not depend on this file. It only names the owner in error messages. */
export const ownerFile = (path: string): string => `${path}.owner`;

function readOwner(path: string): LockOwner | null {
  try {
    const owner = JSON.parse(readFileSync(ownerFile(path), 'utf8')) as LockOwner;
    const texts = [owner.started, owner.host, owner.since, owner.run];
    return Number.isInteger(owner.pid) && texts.every((text) => typeof text === 'string') ? owner : null;
  } catch {
    return null;
  }
}

/** Resolves with null if another process keeps the lock for longer than `waitMs`. */
export async function retryLock(path: string, waitMs: number, isShared = false): Promise<Lock | null> {
  const deadline = performance.now() + waitMs;
  for (;;) {
    const lock = tryLock(path, isShared);
    if (lock !== null || performance.now() > deadline) return lock;
    await sleep(POLL_MS);
  }
}

/**
 * The databases of the locks that this process holds. Node closes a database that is garbage-collected, and the lock
 * would be lost.
 */
const databasesOfLocks = new Set<SqliteDatabase>();

/**
 * Returns null if the lock is held. SQLite could also wait for the lock, but this would block the thread, and this
 * process itself may hold the lock.
 */
export function tryLock(path: string, isShared = false): Lock | null {
  try {
    if (isShared) createSharedFile(path);
    else createPrivateFile(path);
    const database = lockFile(path, isShared);
    if (database === null) return null;
    databasesOfLocks.add(database);
    return {
      release: () => {
        if (databasesOfLocks.delete(database)) database.close();
      },
    };
  } catch (error) {
    throw lockError(error, path);
  }
}

function lockFile(path: string, isShared: boolean): SqliteDatabase | null {
  const database = openSqlite({ path, mayCreate: !isShared });
  try {
    // With its journal in memory, SQLite creates no second file.
    database.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE');
    return database;
  } catch (error) {
    database.close();
    if (sqliteCode(error) === 'SQLITE_BUSY') return null;
    // Another account could replace its own file with a link to one of ours, so a shared file is never written.
    if (isShared || !isDamaged(error)) throw error;
    truncateSync(path);
    return lockFile(path, isShared);
  }
}

/**
 * SQLite locks a file before it reads the content. So if SQLite calls a lock file damaged, no process holds the lock.
 */
function isDamaged(error: unknown): boolean {
  const code = sqliteCode(error);
  return code === 'SQLITE_NOTADB' || code === 'SQLITE_CORRUPT';
}

function lockError(error: unknown, path: string): unknown {
  const what = `The lock ${path} cannot be used`;
  return fileError(stateError(error, { what, dir: dirname(path) }), what);
}
