/**
 * The journal as an SQLite file on the local disk, in WAL mode with synchronous=FULL. `lockRun` ensures that only one
 * process writes. Any number of processes can read.
 *
 * If the write-ahead log (-wal) is cut off, SQLite loses the newest commits without an error, and the hash chain cannot
 * show it. This is safe, because a run that continues from an older journal lists the keys on its target before it
 * creates any.
 */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { openSqlite } from '../../../primitives/storage/sqlite.ts';
import { fileError, pathExists } from '../../../primitives/storage/write-file.ts';
import { UnworkedItems } from '../../upgrade/unworked-items.ts';
import type { Entry, ItemState } from '../entry.ts';
import type { Counts, ItemOrder, ItemRange, Journal, SkippedBy, StoredEntry, StoredItem } from '../journal.ts';
import { openForWriting } from './commit-group.ts';
import { HashChain } from './hash-chain.ts';
import { checkContent, type JournalStart, type VerifiedChain, verifyJournal, walkJournal } from './journal-check.ts';
import { journalDamaged, readError } from './journal-errors.ts';
import {
  type EntryFilter,
  type JournalFile,
  readCounts,
  readEntries,
  readItems,
  readLastWork,
  readOpenIntents,
  readSkippedBy,
} from './journal-reader.ts';
import { type Committer, type JournalTuning, JournalWriter } from './journal-writer.ts';
import { type NewJournal, writeNewJournal } from './new-journal.ts';
import { APPLICATION_ID, JOURNAL_FILE, PARTIAL_FILE } from './schema.ts';

export interface CreateJournalOptions extends JournalTuning, Omit<NewJournal, 'clock'> {
  readonly run: string;
}

export interface OpenJournalOptions extends JournalTuning {
  readonly dir: string;
  readonly run: string;
  /** Opens the journal for status and reports, even while its owner is running. Default false. */
  readonly readOnly?: boolean;
  /** Checks the whole journal first. Default false: only the beginning and the newest entries are checked. */
  readonly isWhole?: boolean;
}

/**
 * Resolves when the complete new journal is on disk. Rejects with `journal-foreign`, `disk-full`, `state-unwritable`.
 */
export async function createJournal(options: CreateJournalOptions): Promise<Journal> {
  const { dir, run, head, items, ...tuning } = options;
  if (head.run !== run) throw new Error(`the head of run ${head.run} for the journal of run ${run}`);
  await writeNewJournal({ dir, head, items, clock: tuning.clock ?? Date.now });
  return openJournal({ dir, run, ...tuning });
}

/**
 * Rejects with `journal-damaged`, `journal-foreign`, `journal-newer` or `state-unwritable`. In these cases, nothing has
 * changed.
 */
export async function openJournal(options: OpenJournalOptions): Promise<Journal> {
  const { dir, run, readOnly = false, isWhole = false, ...tuning } = options;
  await checkFile(dir, run);
  try {
    const path = join(dir, JOURNAL_FILE);
    const reading = openSqlite({ path, readOnly: true, busyTimeoutMs: 5_000 });
    const file = { database: reading, run, dir };
    let start: JournalStart;
    try {
      reading.exec('BEGIN');
      start = checkContent(file);
      if (isWhole) await walkJournal(file, start.commitment);
      reading.exec('COMMIT');
      if (readOnly) return new ReadOnlyJournal(file, start);
      reading.close();
    } catch (error) {
      reading.close();
      throw error;
    }
    const writing = { database: openForWriting(path), run, dir };
    try {
      const { committer, ...others } = tuning;
      return new WritableJournal(writing, start, others, (await committer?.(writing)) ?? null);
    } catch (error) {
      writing.database.close();
      throw error;
    }
  } catch (error) {
    throw readError(run, dir, error);
  }
}

const SQLITE_MAGIC = 'SQLite format 3\0';

/** Checks the header of the file before SQLite reads it. https://www.sqlite.org/fileformat.html#the_database_header */
async function checkFile(dir: string, run: string): Promise<void> {
  const path = join(dir, JOURNAL_FILE);
  const what = `The journal of run ${run} could not be read`;
  try {
    if (!(await pathExists(path))) throw await missingJournalError(dir, run);
    const hasLog = await pathExists(`${path}-wal`);
    const file = await open(path, 'r');
    try {
      const header = Buffer.alloc(100);
      const { bytesRead } = await file.read(header, 0, header.length, 0);
      const { size } = await file.stat();
      checkHeader(run, header.subarray(0, bytesRead), size, hasLog);
    } finally {
      await file.close();
    }
  } catch (error) {
    throw fileError(error, what);
  }
}

async function missingJournalError(dir: string, run: string): Promise<KeyferryError> {
  if (!(await pathExists(join(dir, PARTIAL_FILE))))
    return journalDamaged(
      run,
      `there is no ${JOURNAL_FILE}. If the run was stopped while it started, it never had one`,
    );
  return new KeyferryError(
    'journal-damaged',
    `The journal of run ${run} was never completed: the run had not started and nothing was changed.`,
    {
      hint: `If no run is being planned right now, delete the folder ${dir} and start a new run.`,
    },
  );
}

function checkHeader(run: string, header: Buffer, size: number, hasLog: boolean): void {
  if (header.length < 100) throw journalDamaged(run, `${JOURNAL_FILE} is cut off after ${size} bytes`);
  if (header.toString('latin1', 0, 16) !== SQLITE_MAGIC)
    throw journalDamaged(run, `${JOURNAL_FILE} is not an SQLite database`);
  if (header.readUInt32BE(68) !== APPLICATION_ID) {
    throw new KeyferryError(
      'journal-foreign',
      `${JOURNAL_FILE} of run ${run} was not created by keyferry. Nothing was changed.`,
    );
  }
  const pageBytes = header.readUInt16BE(16) === 1 ? 65_536 : header.readUInt16BE(16);
  const expected = header.readUInt32BE(28) * pageBytes;
  // While a write-ahead log exists, it may still contain pages that are missing in the database.
  if (size < expected && !hasLog) throw journalDamaged(run, `${JOURNAL_FILE} has ${size} of its ${expected} bytes`);
}

abstract class SqliteJournal implements Journal {
  readonly run: string;
  protected readonly file: JournalFile;
  readonly #head: Extract<Entry, { kind: 'run' }>;
  #unworked: UnworkedItems | undefined;

  constructor(file: JournalFile, start: JournalStart) {
    this.run = file.run;
    this.file = file;
    this.#head = start.head;
  }

  protected get unworked(): UnworkedItems {
    this.#unworked ??= new UnworkedItems(this.file, this.#head.plan);
    return this.#unworked;
  }

  abstract append(entry: Entry): Promise<void>;
  abstract note(entry: Entry): void;
  abstract flush(): Promise<void>;
  abstract resetItems(states: readonly ItemState[], generation: number): Promise<number>;
  abstract counts(): Counts;

  items(states?: readonly ItemState[], order?: ItemOrder, range?: ItemRange): AsyncIterable<StoredItem> {
    return this.unworked.items(states, (stored) => readItems(this.file, stored, order, range));
  }

  skippedBy(): SkippedBy {
    return this.unworked.skippedBy(readSkippedBy(this.file));
  }

  entries(filter?: EntryFilter): Iterable<StoredEntry> {
    return readEntries(this.file, filter);
  }

  lastWorkAt(before = Number.MAX_SAFE_INTEGER): number {
    return readLastWork(this.file, before);
  }

  openIntents(): Iterable<StoredEntry> {
    return readOpenIntents(this.file);
  }

  head(): Extract<Entry, { kind: 'run' }> {
    return this.#head;
  }

  async verifyChain(): Promise<VerifiedChain> {
    return verifyJournal(this.file.dir, this.run);
  }

  async close(): Promise<void> {
    this.file.database.close();
  }
}

class WritableJournal extends SqliteJournal {
  readonly #writer: JournalWriter;

  constructor(file: JournalFile, start: JournalStart, tuning: JournalTuning, committer: Committer | null) {
    super(file, start);
    const { lastSeq, lastHash, openIntents, counts } = start;
    this.#writer = new JournalWriter({
      file,
      chain: new HashChain(lastHash),
      lastSeq,
      openIntents,
      counts,
      tuning,
      committer,
    });
  }

  append(entry: Entry): Promise<void> {
    if (entry.kind === 'item') this.unworked.forget(entry.item);
    return this.#writer.append(entry);
  }

  note(entry: Entry): void {
    if (entry.kind === 'item') this.unworked.forget(entry.item);
    this.#writer.note(entry);
  }

  flush(): Promise<void> {
    return this.#writer.flush();
  }

  resetItems(states: readonly ItemState[], generation: number): Promise<number> {
    return this.#writer.resetItems(states, generation);
  }

  counts(): Counts {
    return this.unworked.counts(this.#writer.counts());
  }

  override async verifyChain(): Promise<VerifiedChain> {
    await this.flush();
    return super.verifyChain();
  }

  override async close(): Promise<void> {
    try {
      await this.#writer.close();
    } finally {
      await super.close();
    }
  }
}

class ReadOnlyJournal extends SqliteJournal {
  /** Reads the counts from the file each time, because the owner may be running. */
  counts(): Counts {
    return this.unworked.counts(readCounts(this.file));
  }

  async append(): Promise<never> {
    throw this.#refusal();
  }

  note(): never {
    throw this.#refusal();
  }

  async flush(): Promise<void> {}

  async resetItems(): Promise<never> {
    throw this.#refusal();
  }

  #refusal(): Error {
    return new Error(`the journal of run ${this.run} was opened for reading`);
  }
}
