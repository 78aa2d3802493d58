/**
 * Reads a journal page by page. Each SQL statement has finished before its page is returned. So no statement is open
 * while the caller works, and the run's owner can commit at any time. All returned data is on disk.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { SqliteDatabase, SqliteRow, SqliteStatement, SqliteValue } from '../../../primitives/storage/sqlite.ts';
import { storedReason } from '../../plans/causes.ts';
import type { PlanItem } from '../../plans/model.ts';
import { upgradeItem } from '../../upgrade/plans.ts';
import type { Entry, ItemState } from '../entry.ts';
import type { Counts, ItemOrder, ItemRange, Journal, SkippedBy, StoredEntry, StoredItem } from '../journal.ts';
import { decodeEntry } from './entry-json.ts';
import { journalDamaged, readingJournal } from './journal-errors.ts';
import { KIND_CODES, RUN_SCOPES, SCOPE_CODES, STATE_CODES, stateOfCode } from './schema.ts';

const PAGE = 256;

export type EntryFilter = NonNullable<Parameters<Journal['entries']>[0]>;

export interface JournalFile {
  readonly database: SqliteDatabase;
  readonly run: string;
  readonly dir: string;
}

/**
 * Reports read the entries of each item with the same query. A statement for each item would fill the memory before it
 * is released.
 */
const STATEMENTS = new WeakMap<SqliteDatabase, Map<string, SqliteStatement>>();

function preparedOnce(database: SqliteDatabase, query: string): SqliteStatement {
  const statements = STATEMENTS.get(database) ?? new Map<string, SqliteStatement>();
  STATEMENTS.set(database, statements);
  const statement = statements.get(query) ?? database.prepare(query);
  statements.set(query, statement);
  return statement;
}

export function* readEntries(file: JournalFile, filter: EntryFilter = {}): Generator<StoredEntry> {
  // An empty list matches nothing, so no query is needed. SQLite would also find no query plan for it, because the
  // query names an index.
  if (filter.kinds?.length === 0 || filter.scopes?.length === 0 || filter.steps?.length === 0) return;
  const statement = readingJournal(file.run, file.dir, () => preparedOnce(file.database, entryQuery(filter)));
  const item = filter.item === undefined ? [] : [filter.item];
  // Parsing all entries of a long run takes seconds, so SQLite searches their text. A quote within a value is escaped,
  // so only a field can match.
  const steps = (filter.steps ?? []).map((step) => `"step":${JSON.stringify(step)}`);
  let after = filter.after ?? 0;
  for (;;) {
    const page = readingJournal(file.run, file.dir, () => statement.all(after, ...item, ...steps));
    for (const row of page) {
      const stored = storedEntry(file.run, row);
      after = stored.seq;
      yield stored;
    }
    if (page.length < PAGE) return;
  }
}

/** People can add entries of the other kinds when no process works on the run. */
const WORK_KINDS = (['run', 'owner', 'helper', 'phase', 'intent', 'outcome', 'leftover'] as const).map(
  (kind) => KIND_CODES[kind],
);

export function readLastWork({ database, run, dir }: JournalFile, before: number): number {
  const select = `SELECT at FROM entries WHERE seq < ? AND kind IN (${WORK_KINDS.join()}) ORDER BY seq DESC LIMIT 1`;
  return readingJournal(run, dir, () => Number(database.prepare(select).all(before)[0]?.at ?? 0));
}

export function* readOpenIntents(file: JournalFile): Generator<StoredEntry> {
  const statement = readingJournal(file.run, file.dir, () =>
    file.database.prepare(
      `SELECT e.seq, e.at, e.hash, e.payload FROM open_intents o JOIN entries e ON e.seq = o.seq WHERE o.seq > ? ORDER BY o.seq LIMIT ${PAGE}`,
    ),
  );
  let after = 0;
  for (;;) {
    const page = readingJournal(file.run, file.dir, () => statement.all(after));
    for (const row of page) {
      const stored = storedEntry(file.run, row);
      after = stored.seq;
      yield stored;
    }
    if (page.length < PAGE) return;
  }
}

export async function* readItems(
  file: JournalFile,
  states?: readonly ItemState[],
  order: ItemOrder = 'plan',
  { first, last }: ItemRange = { first: 0, last: Number.MAX_SAFE_INTEGER },
): AsyncGenerator<StoredItem> {
  const statement = readingJournal(file.run, file.dir, () => file.database.prepare(itemQuery(states, order)));
  let after = order === 'plan' ? first - 1 : last;
  for (;;) {
    const page = readingJournal(file.run, file.dir, () => statement.all(after));
    for (const row of page) {
      after = Number(row.idx);
      if (after < first || after >= last) return;
      yield storedItem(file.run, row);
    }
    if (page.length < PAGE) return;
    // The reader may never wait for anything, for example with simulated devices. Ctrl-C must still reach the process.
    await nextTurn();
  }
}

export function readCounts(file: JournalFile): Counts {
  const rows = readingJournal(file.run, file.dir, () =>
    file.database.prepare('SELECT state, count(*) AS items FROM states GROUP BY state').all(),
  );
  const byState = new Map(rows.map((row) => [Number(row.state), Number(row.items)]));
  for (const state of byState.keys()) {
    if (stateOfCode(state) === undefined)
      throw journalDamaged(file.run, `there are items in an unknown state (${state})`);
  }
  return countsOf((state) => byState.get(STATE_CODES[state]) ?? 0);
}

/**
 * Counts in SQL, because parsing 100,000 lines takes seconds. Searching the JSON text is exact: `JSON.stringify` writes
 * no spaces, and it escapes quotes within a label.
 */
export function readSkippedBy(file: JournalFile): SkippedBy {
  const rows = readingJournal(file.run, file.dir, () =>
    file.database
      .prepare(
        `SELECT instr(i.line, '"action":"duplicate"') + instr(e.payload, '"reason":"${storedReason('already-there', '')}') > 0 AS isThere,
          instr(i.line, '"exportable":false') > 0 AS isKept, count(*) AS items
        FROM states s JOIN items i ON i.idx = s.idx JOIN entries e ON e.seq = s.seq
        WHERE s.state = ${STATE_CODES.skipped} GROUP BY isThere, isKept`,
      )
      .all(),
  );
  const skippedBy = { alreadyThere: 0, cannotLeave: 0, leftOut: 0 };
  for (const { isThere, isKept, items } of rows)
    skippedBy[isThere === 1 ? 'alreadyThere' : isKept === 1 ? 'cannotLeave' : 'leftOut'] += Number(items);
  return skippedBy;
}

export function countsOf(inState: (state: ItemState) => number): Counts {
  const [pending, migrated, skipped] = [inState('pending'), inState('migrated'), inState('skipped')];
  const [failed, needsAttention] = [inState('failed'), inState('needs-attention')];
  const [rolledBack, replaced] = [inState('rolled-back'), inState('replaced')];
  return {
    total: pending + migrated + skipped + failed + needsAttention + rolledBack + replaced,
    pending,
    migrated,
    skipped,
    failed,
    needsAttention,
    ...(rolledBack === 0 ? {} : { rolledBack }),
    ...(replaced === 0 ? {} : { replaced }),
  };
}

export function storedEntry(run: string, row: SqliteRow): StoredEntry {
  const seq = Number(row.seq);
  if (!(row.hash instanceof Uint8Array)) throw journalDamaged(run, `entry ${seq} has no hash`);
  return {
    seq,
    at: Number(row.at),
    hash: Buffer.from(row.hash).toString('hex'),
    entry: entryOf(run, row),
  };
}

export function entryOf(run: string, row: SqliteRow): Entry {
  return parse(run, `entry ${Number(row.seq)}`, () => decodeEntry(String(row.payload)));
}

/**
 * Builds the query for entries. For entries that belong to no item, the query names their own index. Otherwise SQLite
 * would read a million entries of items to find a few.
 */
function entryQuery(filter: EntryFilter): string {
  const { kinds, scopes, item, steps } = filter;
  const conditions = ['seq > ?'];
  let source = 'entries';
  if (item !== undefined) {
    conditions.push('item = ?');
    if (item >= 0) conditions.push('item >= 0');
  }
  if (item === undefined ? concernsRunOnly(filter) : item < 0) {
    source = 'entries INDEXED BY entries_of_run';
    conditions.push('item < 0');
  }
  if (filter.isPending) conditions.push(`(SELECT state FROM states WHERE idx = item) = ${STATE_CODES.pending}`);
  if (kinds !== undefined) conditions.push(`kind IN (${kinds.map((kind) => KIND_CODES[kind]).join()})`);
  if (scopes !== undefined) conditions.push(`scope IN (${scopes.map((scope) => SCOPE_CODES[scope]).join()})`);
  if (steps !== undefined) conditions.push(`(${steps.map(() => 'instr(payload, ?) > 0').join(' OR ')})`);
  return `SELECT seq, at, hash, payload FROM ${source} WHERE ${conditions.join(' AND ')} ORDER BY seq LIMIT ${PAGE}`;
}

const ITEM_KINDS: ReadonlySet<Entry['kind']> = new Set(['intent', 'outcome', 'item']);

function concernsRunOnly({ kinds, scopes }: EntryFilter): boolean {
  if (scopes?.every((scope) => RUN_SCOPES.has(scope))) return true;
  return kinds?.every((kind) => !ITEM_KINDS.has(kind)) ?? false;
}

/**
 * Builds the query for items. For a single state, SQLite uses the index of states. For several states, it reads the
 * items in plan order and skips the others, because it would have to sort the index again for every page. The `+` keeps
 * SQLite from using the index.
 */
function itemQuery(states: readonly ItemState[] | undefined, order: ItemOrder): string {
  const codes: SqliteValue[] = (states ?? []).map((state) => STATE_CODES[state]);
  const condition =
    states === undefined ? '' : codes.length === 1 ? `AND s.state = ${codes[0]}` : `AND +s.state IN (${codes.join()})`;
  return `SELECT s.idx, s.state, s.seq, i.line, e.payload, e.at FROM states s
    LEFT JOIN items i ON i.idx = s.idx LEFT JOIN entries e ON e.seq = s.seq
    WHERE s.idx ${order === 'plan' ? '>' : '<'} ? ${condition} ORDER BY s.idx${order === 'plan' ? '' : ' DESC'} LIMIT ${PAGE}`;
}

function storedItem(run: string, row: SqliteRow): StoredItem {
  const name = `item ${Number(row.idx)}`;
  const state = stateOfCode(row.state);
  if (state === undefined) throw journalDamaged(run, `${name} is in an unknown state`);
  if (typeof row.line !== 'string') throw journalDamaged(run, `${name} has lost its line of the plan`);
  if (Number(row.seq) > 0 && typeof row.payload !== 'string') throw journalDamaged(run, `${name} has lost its entry`);
  const { line, payload } = row;
  const item = parse(run, name, () => upgradeItem(JSON.parse(line) as PlanItem));
  if (item.index !== row.idx) throw journalDamaged(run, `${name} has the line of another item`);
  const entry = typeof payload === 'string' ? parse(run, name, () => decodeEntry(payload)) : null;
  const hasMatchingEntry =
    entry?.kind === 'item' ? entry.item === row.idx && entry.state === state : state === 'pending';
  if (!hasMatchingEntry) throw journalDamaged(run, `the state of ${name} does not match its entries`);
  if (entry?.kind !== 'item') {
    return {
      item,
      state,
      reason: null,
      target: null,
      verification: null,
      error: null,
      at: null,
      wasMigrated: false,
      isRetried: entry?.kind === 'reset',
    };
  }
  return {
    item,
    state,
    reason: entry.reason ?? null,
    target: entry.target ?? null,
    verification: entry.verification ?? null,
    error: entry.error ?? null,
    at: Number(row.at),
    seq: Number(row.seq),
    ...(entry.position && { position: entry.position }),
    wasMigrated: entry.wasMigrated ?? false,
    isRetried: false,
  };
}

function parse<T>(run: string, name: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw journalDamaged(run, `${name} cannot be read`, error);
  }
}
