/**
 * Opens SQLite databases and converts SQLite's errors to KeyferryErrors. Before Node.js 22.15, a package takes the
 * place of the SQLite of Node.js. It has the same API and includes its binaries, so nothing is compiled.
 */
import { existsSync, statfsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ErrorCode } from '../errors/codes.ts';
import { type CallOutcome, KeyferryError } from '../errors/keyferry-error.ts';
import { isWritable } from './write-file.ts';

export type SqliteValue = null | number | bigint | string | Uint8Array;
export type SqliteRow = Readonly<Record<string, SqliteValue>>;

export interface SqliteStatement {
  run(...values: SqliteValue[]): void;
  get(...values: SqliteValue[]): SqliteRow | undefined;
  all(...values: SqliteValue[]): SqliteRow[];
  iterate(...values: SqliteValue[]): Iterable<SqliteRow>;
}

export interface SqliteDatabase {
  exec(sql: string): void;
  prepare(sql: string): SqliteStatement;
  close(): void;
}

export interface SqliteOpenOptions {
  readonly path: string;
  /** Default: false. The file must exist in both cases, because the caller creates it with the right permissions. */
  readonly readOnly?: boolean;
  /**
   * False for a file of another account in a folder with the sticky bit. There, Linux refuses every attempt to open it
   * that could also create it (fs.protected_regular, https://docs.kernel.org/admin-guide/sysctl/fs.html). Default:
   * true.
   */
  readonly mayCreate?: boolean;
  /** How long a statement waits for the lock of another process. Default: 0. */
  readonly busyTimeoutMs?: number;
  /** Tests replace this function, because root may write everywhere. */
  readonly canWrite?: (folder: string) => boolean;
}

/**
 * Even to read a database in WAL mode, SQLite creates files next to it. It does not need them for a database that
 * nobody changes, such as a copy on a read-only disk. Without a -wal file, no process has the database open.
 * https://www.sqlite.org/wal.html#read_only_databases
 */
function locationOf({ path, readOnly, mayCreate = true, canWrite = isWritable }: SqliteOpenOptions): string {
  if (!mayCreate) return `${pathToFileURL(path).href}?mode=rw`;
  if (readOnly !== true || existsSync(`${path}-wal`) || canWrite(dirname(path))) return path;
  return `${pathToFileURL(path).href}?immutable=1`;
}

/** Throws `state-unwritable` if this computer has no SQLite, and otherwise SQLite's own errors (see `stateError`). */
export function openSqlite(options: SqliteOpenOptions): SqliteDatabase {
  const { readOnly = false, busyTimeoutMs = 0 } = options;
  const { DatabaseSync } = loadSqlite();
  const database = new DatabaseSync(locationOf(options), { readOnly });
  // Node.js ignores its own option `timeout` before 22.16.
  if (busyTimeoutMs > 0) database.exec(`PRAGMA busy_timeout = ${busyTimeoutMs}`);
  // On macOS, a plain fsync leaves the data in the drive's cache (https://sqlite.org/pragma.html#pragma_fullfsync).
  database.exec('PRAGMA fullfsync = ON');
  return {
    exec: (sql) => database.exec(sql),
    prepare(sql) {
      const statement = database.prepare(sql);
      return {
        run: (...values) => void statement.run(...values),
        get: (...values) => statement.get(...values),
        all: (...values) => statement.all(...values),
        iterate: (...values) => statement.iterate(...values),
      };
    },
    close: () => database.close(),
  };
}

type SqliteModule = Pick<typeof import('node:sqlite'), 'DatabaseSync'>;

/** `locationOf` needs `file:` addresses, which Node.js opens from 22.15 and 23.10 on (nodejs/node#56991). */
export function opensFileAddresses(nodeVersion: string): boolean {
  const [major = 0, minor = 0] = nodeVersion.split('.').map(Number);
  return major > 23 || (major === 23 && minor >= 10) || (major === 22 && minor >= 15);
}

/** Loads the SQLite of Node.js if that can do everything, and otherwise the package. */
function loadSqlite(): SqliteModule {
  const builtIn = withoutExperimentalWarning(() => process.getBuiltinModule('node:sqlite'));
  if (builtIn !== undefined && opensFileAddresses(process.versions.node)) return builtIn;
  try {
    const require = createRequire(import.meta.url);
    return require('@photostructure/sqlite') as SqliteModule;
  } catch (cause) {
    // The package needs a newer glibc than Node.js does.
    if (builtIn !== undefined) return builtIn;
    throw new KeyferryError(
      'state-unwritable',
      `This Node.js (${process.version}) has no SQLite, so keyferry cannot store anything.`,
      {
        hint: 'Use Node.js 22.15 or later.',
        cause,
      },
    );
  }
}

/**
 * Node warns on every command that its SQLite is experimental. Only this warning is left out, and only while the module
 * loads.
 */
export function withoutExperimentalWarning<T>(load: () => T): T {
  const emitWarning = process.emitWarning;
  process.emitWarning = ((...args: Parameters<typeof emitWarning>) => {
    const [warning, type] = args;
    const name = typeof type === 'string' ? type : warning instanceof Error ? warning.name : undefined;
    if (name === 'ExperimentalWarning' && /sqlite/i.test(String(warning))) return;
    Reflect.apply(emitWarning, process, args);
  }) as typeof emitWarning;
  try {
    return load();
  } finally {
    process.emitWarning = emitWarning;
  }
}

/** Returns the number of the file's format. 0: the version of keyferry that created the file gave it none. */
export const userVersion = (database: SqliteDatabase): number =>
  Number(database.prepare('PRAGMA user_version').get()?.user_version);

/**
 * Throws an error with this code if the file has a newer format than `newest`. A file without a number has format 1,
 * and gets the number here.
 */
export function checkFormat(database: SqliteDatabase, path: string, newest: number, code: ErrorCode): void {
  const format = userVersion(database);
  if (format > newest) {
    const what = `${path} has format ${format}, but this version of keyferry reads only formats up to ${newest}.`;
    const hint = 'Use the version of keyferry that wrote the file, or a newer one.';
    throw new KeyferryError(code, `${what} Nothing was changed.`, { hint });
  }
  if (format === 0) database.exec('PRAGMA user_version = 1');
}

/** SQLite's primary result codes (https://www.sqlite.org/rescode.html), which node:sqlite puts into `errcode`. */
const PRIMARY_CODES: Readonly<Record<number, string>> = {
  3: 'SQLITE_PERM',
  5: 'SQLITE_BUSY',
  6: 'SQLITE_LOCKED',
  8: 'SQLITE_READONLY',
  10: 'SQLITE_IOERR',
  11: 'SQLITE_CORRUPT',
  13: 'SQLITE_FULL',
  14: 'SQLITE_CANTOPEN',
  19: 'SQLITE_CONSTRAINT',
  26: 'SQLITE_NOTADB',
};

/** Returns the name of the primary result code, or undefined if the error does not come from SQLite. */
export function sqliteCode(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  const { code, errcode } = error as { code?: unknown; errcode?: unknown };
  return code === 'ERR_SQLITE_ERROR' ? (PRIMARY_CODES[Number(errcode) & 0xff] ?? 'SQLITE_ERROR') : undefined;
}

export interface StateFailure {
  /** Says what failed, as the start of a sentence: "The journal of run 2026… could not be written". */
  readonly what: string;
  /** Says in one sentence what may have changed. */
  readonly consequence?: string;
  /** Default: not-applied. */
  readonly outcome?: CallOutcome;
  /** A folder on the file system that may be full. */
  readonly dir: string;
}

/**
 * Converts errors that come from SQLite. Other errors are returned unchanged, because they are KeyferryErrors already,
 * or bugs.
 */
export function stateError(error: unknown, failure: StateFailure): unknown {
  const native = sqliteCode(error);
  if (native === undefined || error instanceof KeyferryError) return error;
  const code = errorCodeOf(native, failure.dir);
  if (code === null) return error;
  const reason = (error as Error).message;
  const consequence = failure.consequence === undefined ? '' : ` ${failure.consequence}`;
  return new KeyferryError(code, `${failure.what}: ${reason}.${consequence}`, {
    native: { name: native },
    outcome: failure.outcome,
    cause: error,
  });
}

function errorCodeOf(native: string, dir: string): ErrorCode | null {
  switch (native) {
    case 'SQLITE_FULL':
      return 'disk-full';
    case 'SQLITE_IOERR':
      // Growing the shared-memory file on a full disk is an I/O error, not SQLITE_FULL.
      return isDiskFull(dir) ? 'disk-full' : 'state-unwritable';
    case 'SQLITE_PERM':
    case 'SQLITE_BUSY':
    case 'SQLITE_LOCKED':
    case 'SQLITE_READONLY':
    case 'SQLITE_CANTOPEN':
      return 'state-unwritable';
    case 'SQLITE_CORRUPT':
    case 'SQLITE_NOTADB':
      return 'journal-damaged';
    default:
      return null;
  }
}

function isDiskFull(dir: string): boolean {
  try {
    return statfsSync(dir).bavail === 0;
  } catch {
    return false;
  }
}
