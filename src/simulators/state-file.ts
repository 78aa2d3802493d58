/**
 * Stores the state of simulated devices. Each device has one SQLite file in its state folder:
 *
 * | file | device | records |
 * |---|---|---|
 * | SERIAL.db | a PKCS#11 token | its PINs and objects (pkcs11/partition.ts) |
 * | cluster.db | a CloudHSM cluster | its HSMs with their users, and attestation keys (cluster/cluster-store.ts) |
 * | yubihsm.db | a YubiHSM | its objects, options and log (yubihsm/device-state.ts) |
 * | kms-ACCOUNT-REGION.db | an AWS KMS | its keys, aliases and grants (kms/key-store.ts) |
 *
 * Each device also has its records in memory and answers from there. It also reads the records that other processes
 * have written since the last read. The files contain keys in plaintext, so only the owner of the folder may write to
 * it.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { optional, path } from '../primitives/schema/shape.ts';
import {
  checkFormat,
  openSqlite,
  type SqliteDatabase,
  type SqliteStatement,
  sqliteCode,
  stateError,
} from '../primitives/storage/sqlite.ts';
import { createPrivateFile, fileError } from '../primitives/storage/write-file.ts';
import { isOldState, readOldState } from './old-state.ts';

/** The setting `state` of every simulated device in a devices file. */
export const STATE_SETTING = optional(
  path('the folder for the keys, which are stored in plaintext; by default, they are lost when the process ends'),
);

/**
 * keyferry refuses a file with a higher format (PRAGMA user_version). Raise it before you store records that this
 * version would misread.
 */
const FORMAT = 1;

const ADVICE = 'To start with an empty device, name a new folder in the devices file.';

const README = `State of a simulated HSM of keyferry.

The files in this folder hold the keys of the simulated devices IN CLEAR TEXT. They are for rehearsals and tests.
Never put a production key into a simulated device. ${ADVICE}
`;

/**
 * Older versions wrote this advice into the README of a state folder. Following it deletes the keys of the device, so
 * `prepareStateDir` replaces it.
 */
const OLD_ADVICE = /Delete this folder to start with empty \w+\./;

/**
 * Creates the state folder (mode 0700) and its README, and converts devices that older versions have stored there.
 * Throws `state-unsafe` if other users can write to the folder.
 */
export function prepareStateDir(stateDir: string): void {
  withStateErrors(stateDir, () => {
    mkdirSync(stateDir, { recursive: true, mode: 0o700 });
    if ((statSync(stateDir).mode & 0o022) !== 0) {
      throw new KeyferryError('state-unsafe', `others can write the state folder of a simulated device: ${stateDir}`);
    }
    if (readdirSync(stateDir).some(isOldState)) convertOldState(stateDir);
    const readme = join(stateDir, 'README');
    const text = existsSync(readme) ? readFileSync(readme, 'utf8') : '';
    // A crash can leave an empty file.
    const corrected = text === '' ? README : text.replace(OLD_ADVICE, ADVICE);
    if (corrected !== text) writeFileSync(readme, corrected, { mode: 0o600 });
  });
}

function convertOldState(stateDir: string): void {
  const lockFile = join(stateDir, 'conversion.lock');
  createPrivateFile(lockFile);
  // Other processes wait here until the devices have their new files.
  const lock = openSqlite({ path: lockFile, busyTimeoutMs: BUSY_TIMEOUT_MS });
  try {
    lock.exec('BEGIN EXCLUSIVE');
    for (const name of readdirSync(stateDir).filter(isOldState)) convertOldFile(join(stateDir, name));
  } finally {
    lock.close();
  }
}

/**
 * The new file gets its name when it is complete, and then the old file is renamed. After a crash, the next process
 * does what is missing.
 */
function convertOldFile(oldPath: string): void {
  const path = oldPath.replace(/\.\w+$/, '.db');
  const keptPath = `${oldPath}.converted`;
  if (existsSync(keptPath)) {
    throw new KeyferryError(
      'simulator-state',
      `An older version of keyferry has created ${oldPath}, although the device is now stored in ${path}.`,
      { hint: `Move ${oldPath} to another folder. It contains only what the older version has stored since then.` },
    );
  }
  if (!existsSync(path)) {
    const draft = `${path}.partial`;
    for (const suffix of ['', '-wal', '-shm', '-journal']) rmSync(draft + suffix, { force: true });
    writeRecords(draft, readOldFile(oldPath));
    renameSync(draft, path);
  }
  renameSync(oldPath, keptPath);
}

function readOldFile(path: string): ReturnType<typeof readOldState> {
  try {
    return readOldState(path);
  } catch (error) {
    // Only errors of the file system name a system call.
    throw error instanceof Error && 'syscall' in error ? error : damaged(path, error);
  }
}

function writeRecords(path: string, records: ReadonlyMap<string, StateValue>): void {
  const { database, write } = openFile(path, false);
  try {
    // Without a write-ahead log, the file itself is complete and on disk when the transaction ends.
    database.exec('PRAGMA journal_mode = DELETE; PRAGMA synchronous = FULL; BEGIN');
    for (const [index, [id, value]] of [...records].entries()) write.run(index + 1, id, value);
    database.exec('COMMIT');
  } finally {
    database.close();
  }
}

/**
 * Runs a function that uses `path`, and converts errors of the file system and of SQLite to errors with advice for the
 * operator.
 */
export function withStateErrors<T>(path: string, use: () => T): T {
  try {
    return use();
  } catch (error) {
    const what = `The state of a simulated device cannot be used: ${path}`;
    const native = sqliteCode(error);
    if (native === 'SQLITE_BUSY')
      throw new KeyferryError('device-busy', `Another process uses ${path}.`, { cause: error });
    if (native === 'SQLITE_CORRUPT' || native === 'SQLITE_NOTADB') throw damaged(path, error);
    throw fileError(stateError(error, { what, dir: path }), what);
  }
}

const damaged = (path: string, cause: unknown): KeyferryError =>
  new KeyferryError('simulator-state', `${path} is damaged.`, { cause });

const BUSY_TIMEOUT_MS = 10_000;
/** The timeout if only one process may use the file. */
const EXCLUSIVE_TIMEOUT_MS = 500;
/** In milliseconds. With refresh(true), changes by other processes may become visible this much later. */
const STALE_MS = 5;
const RETRY_MS = 2;

/**
 * Every write gets a higher `version`, also when it replaces an existing record. A process finds the changes of other
 * processes by reading the versions that it has not seen yet. Like SoftHSM, the simulator does not sync its files to
 * disk. If a process is killed, none of the changes that it has confirmed are lost. A power failure may damage the
 * file.
 */
const SCHEMA = `
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = OFF;
  PRAGMA wal_autocheckpoint = 50;
  CREATE TABLE IF NOT EXISTS records (version INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, value ANY NOT NULL) STRICT;
`;

export type StateValue = string | Buffer;

export interface StateFileOptions {
  /** Null: the device remembers its records only as long as its process runs. */
  readonly stateDir: string | null;
  /** Name of the file, without `.db`. */
  readonly name: string;
  /**
   * Receives each record when the file is opened, and later each record that this or another process writes, in the
   * order of the writes. Only the last value of a record is kept.
   */
  readonly apply: (value: StateValue, id: string) => void;
  /** True: only one process at a time can use the file. */
  readonly isExclusive?: boolean;
}

interface OpenFile {
  readonly database: SqliteDatabase;
  /** Selects the records that were written after a version. */
  readonly newer: SqliteStatement;
  /** Selects the highest version. */
  readonly newest: SqliteStatement;
  readonly write: SqliteStatement;
  readonly begin: SqliteStatement;
  readonly commit: SqliteStatement;
}

export class StateFile {
  readonly #path: string;
  readonly #apply: StateFileOptions['apply'];
  readonly #file: OpenFile | null;
  /** All records up to this version were applied. */
  #version = 0;
  #freshUntil = 0;

  /** Throws KeyferryError `simulator-state`, `state-unsafe`, `state-unwritable`, `disk-full` or `device-busy`. */
  constructor({ stateDir, name, apply, isExclusive = false }: StateFileOptions) {
    this.#path = join(stateDir ?? '', `${name}.db`);
    this.#apply = apply;
    if (stateDir !== null) prepareStateDir(stateDir);
    this.#file = stateDir === null ? null : withStateErrors(this.#path, () => openFile(this.#path, isExclusive));
    try {
      this.refresh();
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Applies the records that other processes have written. With `isLazy`, it reads the file at most once in 5 ms. */
  refresh(isLazy = false): void {
    const now = performance.now();
    if (this.#file === null || (isLazy && now < this.#freshUntil)) return;
    const { newer, newest } = this.#file;
    withStateErrors(this.#path, () => {
      // Mostly nothing is new, and an iterator takes much longer to say so.
      if (Number(newest.get()?.version) <= this.#version) return;
      for (const { version, id, value } of newer.iterate(this.#version)) {
        this.#applyRow(typeof value === 'string' ? value : Buffer.from(value as Uint8Array), String(id));
        this.#version = Number(version);
      }
    });
    this.#freshUntil = now + STALE_MS;
  }

  /**
   * Makes one atomic change. `act` sees the newest state and passes the new records to `put`. The records take effect
   * after they have been written to the file. If `act` throws, nothing changes.
   */
  change<T>(act: (put: (id: string, value: StateValue) => void) => T): T {
    const written: [string, StateValue][] = [];
    const result = this.#inTransaction(() => {
      const answer = act((id, value) => void written.push([id, value]));
      for (const [index, [id, value]] of written.entries()) this.#file?.write.run(this.#version + index + 1, id, value);
      return answer;
    });
    this.#version += written.length;
    for (const [id, value] of written) this.#apply(value, id);
    return result;
  }

  close(): void {
    this.#file?.database.close();
  }

  #inTransaction<T>(work: () => T): T {
    if (this.#file === null) return work();
    const { database, begin, commit } = this.#file;
    return withStateErrors(this.#path, () => {
      begin.run();
      try {
        this.refresh();
        const result = work();
        commit.run();
        return result;
      } catch (error) {
        rollBack(database);
        throw error;
      }
    });
  }

  #applyRow(value: StateValue, id: string): void {
    try {
      this.#apply(value, id);
    } catch (cause) {
      throw damaged(this.#path, cause);
    }
  }
}

function rollBack(database: SqliteDatabase): void {
  try {
    database.exec('ROLLBACK');
  } catch {
    // After some errors, such as a full disk, SQLite has already ended the transaction.
  }
}

function openFile(path: string, isExclusive: boolean): OpenFile {
  createPrivateFile(path);
  const busyTimeoutMs = isExclusive ? EXCLUSIVE_TIMEOUT_MS : BUSY_TIMEOUT_MS;
  const database = openSqlite({ path, busyTimeoutMs });
  try {
    if (isExclusive) database.exec('PRAGMA locking_mode = EXCLUSIVE');
    createTable(database, path, performance.now() + busyTimeoutMs);
    return {
      database,
      newer: database.prepare('SELECT version, id, value FROM records WHERE version > ? ORDER BY version'),
      newest: database.prepare('SELECT max(version) AS version FROM records'),
      write: database.prepare('INSERT OR REPLACE INTO records VALUES (?, ?, ?)'),
      begin: database.prepare('BEGIN IMMEDIATE'),
      commit: database.prepare('COMMIT'),
    };
  } catch (error) {
    database.close();
    throw error;
  }
}

/**
 * While another process creates the file, or closes it as its last user, SQLite answers SQLITE_BUSY immediately and
 * ignores the timeout.
 */
function createTable(database: SqliteDatabase, path: string, deadline: number): void {
  for (;;) {
    try {
      checkFormat(database, path, FORMAT, 'simulator-state');
      database.exec(SCHEMA);
      return;
    } catch (error) {
      if (sqliteCode(error) !== 'SQLITE_BUSY' || performance.now() > deadline) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS);
    }
  }
}
