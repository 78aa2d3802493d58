/**
 * Writes a group of journal entries, and the new states of their items, in one transaction. At first, a run does this
 * in the engine's thread. If the run is long, it starts a separate thread for it (commit-thread.ts).
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import {
  openSqlite,
  type SqliteDatabase,
  type SqliteStatement,
  stateError,
  userVersion,
} from '../../../primitives/storage/sqlite.ts';
import type { ItemState } from '../entry.ts';
import type { JournalFile } from './journal-reader.ts';
import { JOURNAL_FILE, SCHEMA_VERSION, STATE_CODES, stateOfCode } from './schema.ts';

/** An entry as a row of the tables. It can be cloned into another thread. */
export interface EntryRow {
  readonly seq: number;
  readonly at: number;
  readonly kind: number;
  readonly scope: number;
  readonly item: number;
  readonly payload: string;
  /** True if the entry is an intent. Its call is then open until an outcome closes it. */
  readonly opens: boolean;
  /** Sequence number of the intent whose call ends with this entry, or 0. */
  readonly closes: number;
  /** The new state of the entry's item, or null. */
  readonly moves: ItemState | null;
  /** All items in these states become pending again. Null if the entry is not a reset. */
  readonly resets: readonly ItemState[] | null;
}

export interface RowGroup {
  readonly rows: readonly EntryRow[];
  /** The hashes of the rows: 32 bytes each, one after the other. */
  readonly hashes: Uint8Array;
}

/** The effect of a group on the states of the items. */
export interface GroupEffect {
  /** Maps each state to the change in the number of items that have it. */
  readonly counts: Readonly<Record<ItemState, number>>;
  /** Maps the sequence number of a reset entry to the number of items that became pending. */
  readonly resets: ReadonlyMap<number, number>;
}

const HASH_BYTES = 32;

export class GroupWriter {
  readonly #file: JournalFile;
  readonly #statements: WriterStatements;
  readonly #path: string;
  readonly #identity: string | null;

  constructor(file: JournalFile) {
    this.#file = file;
    this.#statements = prepareStatements(file);
    this.#path = join(file.dir, JOURNAL_FILE);
    this.#identity = identityOf(this.#path);
  }

  /** Begins a transaction and writes the rows. The caller must then call `commit` or `rollBack`. */
  write({ rows, hashes }: RowGroup): GroupEffect {
    const effect = {
      counts: { pending: 0, migrated: 0, skipped: 0, failed: 0, 'needs-attention': 0, 'rolled-back': 0, replaced: 0 },
      resets: new Map<number, number>(),
    };
    const statements = this.#statements;
    statements.begin.run();
    this.#raiseVersion();
    let at = 0;
    for (const row of rows) {
      const hash = hashes.subarray(at, at + HASH_BYTES);
      at += HASH_BYTES;
      statements.insertEntry.run(row.seq, row.at, row.kind, row.scope, row.item, hash, row.payload);
      if (row.opens) statements.openIntent.run(row.seq);
      if (row.closes > 0) statements.closeIntent.run(row.closes);
      if (row.moves !== null && row.item >= 0) this.#move(row.item, row.moves, row.seq, effect.counts);
      if (row.resets !== null) effect.resets.set(row.seq, this.#reset(row.resets, row.seq, effect.counts));
    }
    return effect;
  }

  #raiseVersion(): void {
    const { database } = this.#file;
    if (userVersion(database) < SCHEMA_VERSION) database.exec(`PRAGMA user_version = ${SCHEMA_VERSION}`);
  }

  /**
   * Commits the transaction. Throws `journal-damaged` if the file was deleted or moved, because SQLite writes to a
   * deleted file without an error.
   */
  commit(): void {
    this.#statements.commit.run();
    const identity = identityOf(this.#path);
    if (identity !== null && identity === this.#identity) return;
    const { run } = this.#file;
    throw new KeyferryError(
      'journal-damaged',
      `${this.#path} was deleted or moved while run ${run} was at work. No further call to a device was started.`,
      {
        outcome: 'unknown',
        hint: 'If the state directory was moved, resume the run with --home. If it was deleted, delete what is named below from the devices and run the playbook again; keys that arrived stay as they are.',
      },
    );
  }

  rollBack(): void {
    try {
      this.#statements.rollBack.run();
    } catch {
      // On a full disk or an I/O error, SQLite has already rolled back, and there is no transaction to end.
    }
  }

  #move(item: number, to: ItemState, seq: number, counts: Record<ItemState, number>): void {
    const from = stateOfCode(this.#statements.stateOf.get(item)?.state);
    if (from === undefined)
      throw new KeyferryError('journal-damaged', `The journal of run ${this.#file.run} has lost item ${item}.`);
    this.#statements.moveItem.run(STATE_CODES[to], seq, item);
    counts[from] -= 1;
    counts[to] += 1;
  }

  #reset(states: readonly ItemState[], seq: number, counts: Record<ItemState, number>): number {
    let total = 0;
    for (const state of new Set(states)) {
      const items = Number(this.#statements.countOf.get(STATE_CODES[state])?.items ?? 0);
      if (items === 0) continue;
      this.#statements.resetItems.run(STATE_CODES.pending, seq, STATE_CODES[state]);
      counts[state] -= items;
      counts.pending += items;
      total += items;
    }
    return total;
  }
}

/**
 * Number of pages in the write-ahead log at which SQLite copies them into the database. This is four times SQLite's
 * default, because a run writes thousands of entries.
 */
const CHECKPOINT_PAGES = 4_000;

/** Opens the connection that writes a journal. With synchronous = FULL, every commit is on disk when it returns. */
export function openForWriting(path: string): SqliteDatabase {
  const database = openSqlite({ path, busyTimeoutMs: 5_000 });
  try {
    database.exec(`PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = ${CHECKPOINT_PAGES};`);
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}

/** Converts the error of a failed commit into a KeyferryError. An error that is a bug is returned unchanged. */
export function writeError(cause: unknown, { run, dir }: Pick<JournalFile, 'run' | 'dir'>): unknown {
  return stateError(cause, {
    what: `The journal of run ${run} could not be written`,
    consequence:
      'Calls that were in flight may have changed the devices without an outcome in the journal; resume asks the devices.',
    outcome: 'unknown',
    dir,
  });
}

/**
 * The prepared SQL statements of the journal's writer. Each is prepared only once, because preparing a statement costs
 * more than running it.
 */
type WriterStatements = Readonly<
  Record<
    | 'begin'
    | 'commit'
    | 'rollBack'
    | 'insertEntry'
    | 'openIntent'
    | 'closeIntent'
    | 'stateOf'
    | 'moveItem'
    | 'countOf'
    | 'resetItems',
    SqliteStatement
  >
>;

function prepareStatements({ database }: Pick<JournalFile, 'database'>): WriterStatements {
  return {
    begin: database.prepare('BEGIN IMMEDIATE'),
    commit: database.prepare('COMMIT'),
    rollBack: database.prepare('ROLLBACK'),
    insertEntry: database.prepare(
      'INSERT INTO entries (seq, at, kind, scope, item, hash, payload) VALUES (?, ?, ?, ?, ?, ?, ?)',
    ),
    openIntent: database.prepare('INSERT INTO open_intents (seq) VALUES (?)'),
    closeIntent: database.prepare('DELETE FROM open_intents WHERE seq = ?'),
    stateOf: database.prepare('SELECT state FROM states WHERE idx = ?'),
    moveItem: database.prepare('UPDATE states SET state = ?, seq = ? WHERE idx = ?'),
    countOf: database.prepare('SELECT count(*) AS items FROM states WHERE state = ?'),
    resetItems: database.prepare('UPDATE states SET state = ?, seq = ? WHERE state = ?'),
  };
}

/** Returns the device and inode of a file, or null if the file cannot be reached. */
function identityOf(path: string): string | null {
  try {
    const { dev, ino } = statSync(path);
    return `${dev}:${ino}`;
  } catch {
    return null;
  }
}
