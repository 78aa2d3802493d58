/**
 * Keeps a copy in the state directory of each journal that is in a database. All commands read from this copy. If the
 * database was restored from an older backup, it gets its lost entries back from here.
 */
import { join } from 'node:path';
import { openSqlite, type SqliteDatabase } from '../../../primitives/storage/sqlite.ts';
import type { PlanItem } from '../../plans/model.ts';
import type { Entry } from '../entry.ts';
import { type SharedFile, writeSharedFile } from '../shared-file.ts';
import { type GroupEffect, GroupWriter, openForWriting } from '../sqlite/commit-group.ts';
import { decodeEntry } from '../sqlite/entry-json.ts';
import { type JournalFile, readOpenIntents } from '../sqlite/journal-reader.ts';
import { entryRow } from '../sqlite/journal-writer.ts';
import { writeNewJournal } from '../sqlite/new-journal.ts';
import { OpenIntents } from '../sqlite/open-intents.ts';
import { JOURNAL_FILE } from '../sqlite/schema.ts';
import { type Holder, isSameHash, journalForeign } from './holders.ts';
import { type SharedEntry, type SharedJournals, withJournals } from './shared-journals.ts';

/** The copy of a journal in the state directory. */
export class JournalCopy {
  readonly #writer: GroupWriter;
  readonly #openIntents = new OpenIntents();
  last: Pick<SharedEntry, 'seq' | 'hash'>;

  constructor(file: JournalFile) {
    this.#writer = new GroupWriter(file);
    const [newest] = file.database.prepare('SELECT seq, hash FROM entries ORDER BY seq DESC LIMIT 1').all();
    this.last = { seq: Number(newest?.seq), hash: newest?.hash as Uint8Array };
    for (const { seq, entry } of readOpenIntents(file)) this.#openIntents.apply(seq, entry);
  }

  /**
   * Returns false if one of the entries repeats a call that is still open. If it were stored, no machine could read the
   * journal any more.
   */
  accepts(entries: readonly SharedEntry[]): boolean {
    const openIntents = this.#openIntents.copy();
    try {
      for (const { seq, payload } of entries) openIntents.apply(seq, decodeEntry(payload));
      return true;
    } catch {
      return false;
    }
  }

  add(entries: readonly SharedEntry[]): GroupEffect {
    const rows = entries.map(({ seq, at, payload }) => {
      const entry = decodeEntry(payload);
      const change = this.#openIntents.apply(seq, entry);
      return entryRow({ seq, at, payload, entry, closes: change?.kind === 'close' ? change.intentSeq : 0 });
    });
    try {
      const effect = this.#writer.write({ rows, hashes: Buffer.concat(entries.map(({ hash }) => hash)) });
      this.#writer.commit();
      this.last = entries.at(-1) ?? this.last;
      return effect;
    } catch (error) {
      this.#writer.rollBack();
      throw error;
    }
  }
}

const ENTRIES_AT_ONCE = 2_000;

const SELECT_ENTRIES = 'SELECT seq, at, hash, payload FROM entries WHERE seq > ? ORDER BY seq LIMIT ?';

const sharedEntry = ({ seq, at, hash, payload }: Readonly<Record<string, unknown>>): Omit<SharedEntry, 'writer'> => ({
  ...{ seq: Number(seq), at: Number(at), payload: String(payload), hash: hash as Uint8Array, ticket: 0 },
});

const hasEntry = (copy: SqliteDatabase, { seq, hash }: Pick<SharedEntry, 'seq' | 'hash'>): boolean =>
  isSameHash(copy.prepare('SELECT hash FROM entries WHERE seq = ?').get(seq)?.hash, hash);

/** Copies the whole journal in `dir` into the database. */
export async function createFromCopy(journals: SharedJournals, holder: Holder, dir: string): Promise<void> {
  const database = openSqlite({ path: join(dir, JOURNAL_FILE), readOnly: true });
  try {
    const lines = database.prepare('SELECT line FROM items ORDER BY idx').all();
    await journals.create(
      holder,
      lines.map(({ line }) => String(line)),
      database.prepare(SELECT_ENTRIES).all(0, -1).map(sharedEntry),
    );
  } finally {
    database.close();
  }
}

/** If the database was restored from an older backup, it gets the entries back that only the copy in `dir` has. */
export async function giveBackEntries(journals: SharedJournals, holder: Holder, dir: string): Promise<void> {
  const database = openSqlite({ path: join(dir, JOURNAL_FILE), readOnly: true });
  try {
    for (;;) {
      const last = await journals.lastEntry(holder.run);
      if (last === null) return;
      const lost = database.prepare(SELECT_ENTRIES).all(last.seq, ENTRIES_AT_ONCE).map(sharedEntry);
      if (lost.length === 0 || !hasEntry(database, last)) return;
      await journals.giveBack(holder, lost);
    }
  } finally {
    database.close();
  }
}

/** Adds the entries to the copy in `dir` that are only in the database. */
export async function fetchEntries(journals: SharedJournals, dir: string, run: string): Promise<void> {
  const database = openForWriting(join(dir, JOURNAL_FILE));
  try {
    const copy = new JournalCopy({ database, run, dir });
    for (;;) {
      const { seq, hash } = copy.last;
      const [same, ...entries] = await journals.entriesAfter(run, seq - 1, ENTRIES_AT_ONCE);
      if (!isSameHash(same?.hash, hash)) {
        // `resume` gives entries back that the database has lost.
        const last = await journals.lastEntry(run);
        if (last === null || hasEntry(database, last)) return;
        throw journalForeign(run, `Move the folder ${dir} away. Then this machine gets the journal from the database.`);
      }
      if (entries.length === 0) return;
      copy.add(entries);
    }
  } finally {
    database.close();
  }
}

/** Creates the copy of a run that is only in the database. */
async function fetchRun(journals: SharedJournals, url: string, dir: string, run: string): Promise<void> {
  const first = await journals.entriesAfter(run, 0, 2);
  const times = first.map(({ at }) => at);
  const items = (await journals.items(run)).map((line) => JSON.parse(line) as PlanItem);
  // The copy must get the stored bytes, so the head is not converted to the newest format.
  const head = JSON.parse(first[0]?.payload ?? '{}') as Extract<Entry, { kind: 'run' }>;
  await writeSharedFile(dir, { url, owner: '' });
  await writeNewJournal({ dir, head, items, clock: () => times.shift() ?? 0 });
  await fetchEntries(journals, dir, run);
}

/**
 * Creates copies of all runs in the database that the state directory does not have. `createFolder` returns the folder
 * for a run. Returns all runs in the database.
 */
export const fetchRuns = (
  url: string,
  { known, isWorker }: { readonly known: readonly string[]; readonly isWorker: boolean },
  createFolder: (run: string) => Promise<string>,
) =>
  withJournals(url, async (journals) => {
    const runs = await journals.runs(isWorker);
    for (const { run } of runs) if (!known.includes(run)) await fetchRun(journals, url, await createFolder(run), run);
    return runs;
  });

/**
 * Completes the copy in `dir`, which no other process may use. Returns true while the run has an owner, on whatever
 * machine.
 */
export const completeCopy = ({ url }: SharedFile, dir: string, run: string): Promise<boolean> =>
  withJournals(url, async (journals) => {
    // The owner is checked first. If it ends in between, the entries already contain the end of the run.
    const runs = await journals.runs();
    await fetchEntries(journals, dir, run);
    return runs.some((each) => each.run === run && each.isHeld);
  });
