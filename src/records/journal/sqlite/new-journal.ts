/**
 * Creates the journal of a run: the head, the items of the plan and a checksum over them. The file is written under a
 * temporary name, synced to disk as a whole, and then renamed. So a crash leaves no half-written journal. The file is
 * written without a write-ahead log, so that a million items are written only once.
 */
import { createHash } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { openSqlite, type SqliteDatabase, stateError } from '../../../primitives/storage/sqlite.ts';
import { createPrivateFile, fileError, pathExists, publishFile } from '../../../primitives/storage/write-file.ts';
import type { PlanItem } from '../../plans/model.ts';
import type { Entry } from '../entry.ts';
import { encodeEntry } from './entry-json.ts';
import { HashChain } from './hash-chain.ts';
import {
  APPLICATION_ID,
  CREATE_STATE_INDEX,
  CREATE_TABLES,
  columnsOf,
  JOURNAL_FILE,
  PARTIAL_FILE,
  SCHEMA_VERSION,
} from './schema.ts';

/** Name of the `check` entry with the checksum over the items. It is the second entry of every journal. */
export const ITEMS_CHECK = 'journal-items';

/**
 * The `detail` of the entry ITEMS_CHECK: the number of items, and the SHA-256 (hex) of their lines, each followed by a
 * line feed.
 */
export interface ItemsCommitment {
  readonly items: number;
  readonly sha256: string;
}

/** After this many inserted items, other work of the event loop gets a turn. */
const TURN = 2_000;

export interface NewJournal {
  /** The run's folder. It must exist and be private. */
  readonly dir: string;
  readonly head: Extract<Entry, { kind: 'run' }>;
  /**
   * In plan order. `index` counts from 0. All items start as `pending`, whatever action the plan has for them. The
   * engine records what happens to each.
   */
  readonly items: Iterable<PlanItem>;
  readonly clock: () => number;
}

/**
 * Resolves when the journal is on disk. Rejects with `journal-foreign` if the folder already has a journal, or with
 * `disk-full`, `state-unwritable`.
 */
export async function writeNewJournal({ dir, head, items, clock }: NewJournal): Promise<void> {
  if (await pathExists(join(dir, JOURNAL_FILE))) {
    throw new KeyferryError(
      'journal-foreign',
      `The folder of run ${head.run} already has a journal, which was left as it is.`,
      {
        hint: 'Start a new run.',
      },
    );
  }
  const partial = join(dir, PARTIAL_FILE);
  try {
    await rm(partial, { force: true });
    createPrivateFile(partial);
    const database = openSqlite({ path: partial });
    try {
      await fill(database, head, items, clock);
    } finally {
      database.close();
    }
    await publishFile(partial, join(dir, JOURNAL_FILE));
  } catch (error) {
    const what = `The journal of run ${head.run} could not be created`;
    const failure = fileError(stateError(error, { what, consequence: 'Nothing was started.', dir }), what);
    await rm(partial, { force: true }).catch(() => undefined);
    throw failure;
  }
}

async function fill(
  database: SqliteDatabase,
  head: NewJournal['head'],
  items: Iterable<PlanItem>,
  clock: () => number,
): Promise<void> {
  database.exec(
    `PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF; PRAGMA application_id = ${APPLICATION_ID}; PRAGMA user_version = ${SCHEMA_VERSION};`,
  );
  database.exec('BEGIN');
  database.exec(CREATE_TABLES);
  const commitment = await insertItems(database, items);
  database.exec(CREATE_STATE_INDEX);
  const check: Entry = { kind: 'check', name: ITEMS_CHECK, result: 'passed', detail: commitment };
  insertEntries(database, [head, check], clock);
  database.exec('COMMIT');
  // WAL mode is enabled last, so that the items are not written to the log first. The file stores the mode.
  database.exec('PRAGMA journal_mode = WAL');
}

async function insertItems(database: SqliteDatabase, items: Iterable<PlanItem>): Promise<ItemsCommitment> {
  const insertItem = database.prepare('INSERT INTO items (idx, line) VALUES (?, ?)');
  // One statement inserts the states of many items. A separate call for each row would cost more than the rows
  // themselves.
  const insertStates = database.prepare(`INSERT INTO states (idx, state, seq)
    WITH RECURSIVE places (idx) AS (SELECT ? UNION ALL SELECT idx + 1 FROM places WHERE idx + 1 < ?)
    SELECT idx, 0, 0 FROM places`);
  const sha256 = createHash('sha256');
  let lines: string[] = [];
  let count = 0;
  const finishTurn = () => {
    if (lines.length === 0) return;
    insertStates.run(count - lines.length, count);
    sha256.update(`${lines.join('\n')}\n`);
    lines = [];
  };
  for (const item of items) {
    if (item.index !== count) throw new Error(`item ${item.index} of the plan came in place ${count}`);
    const line = JSON.stringify(item);
    insertItem.run(count, line);
    lines.push(line);
    count += 1;
    if (lines.length < TURN) continue;
    finishTurn();
    await nextTurn();
  }
  finishTurn();
  return { items: count, sha256: sha256.digest('hex') };
}

function insertEntries(database: SqliteDatabase, entries: readonly Entry[], clock: () => number): void {
  const insert = database.prepare(
    'INSERT INTO entries (seq, at, kind, scope, item, hash, payload) VALUES (?, ?, ?, ?, ?, ?, ?)',
  );
  const chain = new HashChain();
  for (const [index, entry] of entries.entries()) {
    const [seq, at, payload, columns] = [index + 1, clock(), encodeEntry(entry), columnsOf(entry)];
    insert.run(seq, at, columns.kind, columns.scope, columns.item, chain.append(seq, at, payload), payload);
  }
}
