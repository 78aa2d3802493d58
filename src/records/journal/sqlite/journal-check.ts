/**
 * Checks a journal before keyferry relies on it. When a journal is opened, its beginning and its newest entries are
 * checked, which is fast even with millions of entries. `verifyJournal` checks every entry.
 *
 * All checks read through a connection that cannot write. The reason is that SQLite applies any write-ahead log that it
 * finds next to a database, even if the log belongs to another database. A connection that can write would make these
 * changes permanent. The hash chain shows whether a wrong or incomplete log has changed the journal.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { openSqlite, type SqliteRow, userVersion } from '../../../primitives/storage/sqlite.ts';
import type { Entry } from '../entry.ts';
import type { Counts } from '../journal.ts';
import { CHAIN_START, HashChain } from './hash-chain.ts';
import { journalDamaged, readError } from './journal-errors.ts';
import { entryOf, type JournalFile, readCounts, readOpenIntents, storedEntry } from './journal-reader.ts';
import { ITEMS_CHECK, type ItemsCommitment } from './new-journal.ts';
import { OpenIntents } from './open-intents.ts';
import { columnsOf, JOURNAL_FILE, SCHEMA_VERSION, STATE_CODES } from './schema.ts';

/** Number of entries at the end whose hash chain is checked at every open. */
const TAIL = 1_000;

/** The content of a valid journal when it is opened. */
export interface JournalStart {
  readonly head: Extract<Entry, { kind: 'run' }>;
  readonly commitment: ItemsCommitment;
  readonly lastSeq: number;
  readonly lastHash: Uint8Array;
  readonly openIntents: OpenIntents;
  readonly counts: Counts;
}

/** Checks the content that every open checks. Throws `journal-newer`, `journal-foreign`, `journal-damaged`. */
export function checkContent(file: JournalFile): JournalStart {
  const { database, run } = file;
  const version = userVersion(database);
  if (version > SCHEMA_VERSION) {
    throw new KeyferryError(
      'journal-newer',
      `The journal of run ${run} has format ${version}; this version of keyferry knows formats up to ${SCHEMA_VERSION}. Nothing was changed.`,
    );
  }
  if (version < 1) throw journalDamaged(run, `it has the unknown format ${version}`);
  const { head, commitment } = checkBeginning(file);
  const tail = checkTail(file);
  const openIntents = new OpenIntents();
  for (const stored of readOpenIntents(file)) {
    if (stored.entry.kind !== 'intent')
      throw journalDamaged(run, `entry ${stored.seq} is listed as an open call, but is not one`);
    replayIntents(run, openIntents, stored);
  }
  checkOpenIntents(run, tail.entries, openIntents);
  const counts = readCounts(file);
  checkItems(file, commitment, counts);
  return { head, commitment, lastSeq: tail.lastSeq, lastHash: tail.lastHash, openIntents, counts };
}

function checkBeginning({ database, run }: JournalFile): Pick<JournalStart, 'head' | 'commitment'> {
  const rows = database.prepare('SELECT * FROM entries WHERE seq <= 2 ORDER BY seq').all();
  const [head, check] = [rows[0], rows[1]].map((row) => (row === undefined ? undefined : storedEntry(run, row).entry));
  if (head?.kind !== 'run') throw journalDamaged(run, 'it has no head');
  if (head.run !== run) {
    throw new KeyferryError(
      'journal-foreign',
      `The folder of run ${run} holds the journal of run ${head.run}. Nothing was changed.`,
    );
  }
  if (check?.kind !== 'check' || check.name !== ITEMS_CHECK)
    throw journalDamaged(run, 'its commitment to the items is missing');
  const chain = new ChainCheck(run, 0, CHAIN_START);
  for (const row of rows) chain.next(row);
  return { head, commitment: check.detail as ItemsCommitment };
}

function checkTail({ database, run }: JournalFile) {
  // This reads one more entry than it checks, because the hash chain continues from the hash of that entry.
  const rows = database
    .prepare(`SELECT * FROM entries ORDER BY seq DESC LIMIT ${TAIL + 1}`)
    .all()
    .reverse();
  const isWhole = rows.length <= TAIL;
  const before = isWhole ? undefined : rows.shift();
  const chain =
    before === undefined
      ? new ChainCheck(run, 0, CHAIN_START)
      : new ChainCheck(run, Number(before.seq), hashOf(run, before));
  const entries = rows.map((row) => chain.next(row));
  return { entries, lastSeq: chain.lastSeq, lastHash: chain.lastHash };
}

/**
 * Checks that the list of open calls agrees with the newest entries. Of the calls in these entries, it must contain
 * exactly those that have begun and not ended.
 */
function checkOpenIntents(run: string, tail: readonly CheckedEntry[], listed: OpenIntents): void {
  const replayed = new OpenIntents();
  for (const stored of tail) replayIntents(run, replayed, stored);
  const first = tail[0]?.seq ?? 0;
  const recent = listed.seqs().filter((seq) => seq >= first);
  if (recent.join() !== replayed.seqs().join())
    throw journalDamaged(run, 'its list of open calls does not agree with its entries');
}

function checkItems({ database, run }: JournalFile, { items }: ItemsCommitment, counts: Counts): void {
  const last = Number(database.prepare('SELECT coalesce(max(idx), -1) AS last FROM items').get()?.last);
  if (counts.total !== items || last !== items - 1) {
    throw journalDamaged(run, `it was created for ${items} items, but has ${Math.min(counts.total, last + 1)}`);
  }
}

/** After this many rows, other work of the event loop gets a turn. */
const PAGE = 1_000;

export interface VerifiedChain {
  readonly entries: number;
  /** Hash of the last entry, hex. */
  readonly head: string;
}

/**
 * Checks every entry of a journal: its place and hash, the items of the plan against their checksum, and the item
 * states and open calls against the entries. It reads a snapshot, so the run can continue meanwhile. Rejects with
 * `journal-damaged`, which names the first error.
 */
export async function verifyJournal(dir: string, run: string): Promise<VerifiedChain> {
  try {
    const database = openSqlite({ path: join(dir, JOURNAL_FILE), readOnly: true, busyTimeoutMs: 5_000 });
    try {
      // The transaction gives all checks the same snapshot. The snapshot begins with the first read and ends when the
      // connection closes.
      database.exec('BEGIN');
      const file = { database, run, dir };
      return await walkJournal(file, checkContent(file).commitment);
    } finally {
      database.close();
    }
  } catch (error) {
    throw readError(run, dir, error);
  }
}

/**
 * Does the work of `verifyJournal` on an open connection. Call `checkContent` first, in the same transaction. For
 * 100,000 keys with three entries each, this takes 3 to 4 s of CPU to read, hash and parse 280 MB.
 */
export async function walkJournal(file: JournalFile, commitment: ItemsCommitment): Promise<VerifiedChain> {
  const { run } = file;
  const chain = new ChainCheck(run, 0, CHAIN_START);
  const openIntents = new OpenIntents();
  const states = new ReplayedStates(commitment.items);
  await eachRow(file, 'SELECT * FROM entries WHERE seq > ? ORDER BY seq LIMIT ?', 'seq', (row) => {
    const stored = chain.next(row);
    replayIntents(run, openIntents, stored);
    states.apply(stored);
  });
  await checkLines(file, commitment.sha256);
  await eachRow(file, 'SELECT * FROM states WHERE idx > ? ORDER BY idx LIMIT ?', 'idx', (row) => {
    const idx = Number(row.idx);
    if (!states.matches(idx, row)) throw journalDamaged(run, `the state of item ${idx} does not match its entries`);
  });
  const listed = file.database.prepare('SELECT seq FROM open_intents ORDER BY seq').all();
  if (listed.map((row) => row.seq).join() !== openIntents.seqs().join()) {
    throw journalDamaged(run, 'its list of open calls does not agree with its entries');
  }
  return { entries: chain.lastSeq, head: Buffer.from(chain.lastHash).toString('hex') };
}

async function checkLines(file: JournalFile, sha256: string): Promise<void> {
  const lines = createHash('sha256');
  await eachRow(file, 'SELECT idx, line FROM items WHERE idx > ? ORDER BY idx LIMIT ?', 'idx', (row) => {
    lines.update(`${row.line}\n`);
  });
  if (lines.digest('hex') !== sha256) throw journalDamaged(file.run, 'the items are not those it was made for');
}

async function eachRow(
  file: JournalFile,
  sql: string,
  place: 'seq' | 'idx',
  visit: (row: SqliteRow) => void,
): Promise<void> {
  const statement = file.database.prepare(sql);
  let after = place === 'idx' ? -1 : 0;
  for (;;) {
    const page = statement.all(after, PAGE);
    for (const row of page) visit(row);
    if (page.length < PAGE) return;
    after = Number(page.at(-1)?.[place]);
    await nextTurn();
  }
}

/**
 * The item states, computed again from the entries. They take nine bytes per item, so a million items fit into memory.
 */
class ReplayedStates {
  readonly #state: Uint8Array;
  readonly #seq: Float64Array;

  constructor(items: number) {
    this.#state = new Uint8Array(items);
    this.#seq = new Float64Array(items);
  }

  apply({ seq, entry }: CheckedEntry): void {
    if (entry.kind === 'item' && entry.item >= 0) {
      this.#state[entry.item] = STATE_CODES[entry.state];
      this.#seq[entry.item] = seq;
    } else if (entry.kind === 'reset') {
      const reset = new Set<number>(entry.states.map((state) => STATE_CODES[state]));
      for (const [item, state] of this.#state.entries()) {
        if (!reset.has(state)) continue;
        this.#state[item] = STATE_CODES.pending;
        this.#seq[item] = seq;
      }
    }
  }

  matches(item: number, row: SqliteRow): boolean {
    return this.#state[item] === row.state && this.#seq[item] === row.seq;
  }
}

interface CheckedEntry {
  readonly seq: number;
  readonly entry: Entry;
}

/**
 * Checks stored entries one after the other: the sequence numbers have no gap, the hash is right, and the columns agree
 * with the payload.
 */
class ChainCheck {
  readonly #run: string;
  readonly #chain: HashChain;
  #lastSeq: number;

  constructor(run: string, lastSeq: number, lastHash: Uint8Array) {
    this.#run = run;
    this.#lastSeq = lastSeq;
    this.#chain = new HashChain(lastHash);
  }

  get lastSeq(): number {
    return this.#lastSeq;
  }

  get lastHash(): Uint8Array {
    return this.#chain.last;
  }

  next(row: SqliteRow): CheckedEntry {
    const seq = Number(row.seq);
    if (seq !== this.#lastSeq + 1) {
      throw journalDamaged(this.#run, `entry ${this.#lastSeq + 1} is missing (${seq} follows ${this.#lastSeq})`);
    }
    const hash = hashOf(this.#run, row);
    if (Buffer.compare(this.#chain.append(seq, Number(row.at), String(row.payload)), hash) !== 0) {
      throw journalDamaged(this.#run, `entry ${seq} was altered, or an entry before it`);
    }
    this.#lastSeq = seq;
    const entry = entryOf(this.#run, row);
    const { kind, scope, item } = columnsOf(entry);
    if (kind !== row.kind || scope !== row.scope || item !== row.item) {
      throw journalDamaged(this.#run, `the columns of entry ${seq} were altered`);
    }
    return { seq, entry };
  }
}

function hashOf(run: string, row: SqliteRow): Uint8Array {
  if (row.hash instanceof Uint8Array && row.hash.length === 32) return row.hash;
  throw journalDamaged(run, `entry ${Number(row.seq)} has no hash`);
}

/**
 * Updates the open calls with a stored entry. keyferry never writes a second intent for a call that is still open, so
 * that means damage.
 */
function replayIntents(run: string, openIntents: OpenIntents, { seq, entry }: CheckedEntry): void {
  try {
    openIntents.apply(seq, entry);
  } catch (error) {
    throw journalDamaged(run, `entry ${seq} begins a call that had already begun`, error);
  }
}
