/**
 * Keeps the journals of runs in a PostgreSQL database, so that another machine can continue a run whose host died, and
 * several machines can work on one run. A process that works on a run is a holder. It has to give a sign of life, and
 * every transaction that writes entries checks that it still is a holder. So a process that lost its work writes
 * nothing more, and therefore calls no device any more.
 */
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { ItemRange } from '../journal.ts';
import type { Machine } from '../shared-work.ts';
import { HashChain } from '../sqlite/hash-chain.ts';
import { SCHEMA_VERSION } from '../sqlite/schema.ts';
import { Database, type Query } from './database.ts';
import {
  addHolder,
  becomeOwner,
  doubtHolders,
  type Holder,
  journalForeign,
  removeDead,
  renewHolder,
  requireHolder,
  runTaken,
} from './holders.ts';

/** An entry with its place in the chain. */
export interface SharedEntry {
  readonly seq: number;
  readonly at: number;
  readonly hash: Uint8Array;
  readonly payload: string;
  readonly writer: string;
  readonly ticket: number;
}

export type NewEntry = Pick<SharedEntry, 'at' | 'payload' | 'ticket'>;

const ITEMS_AT_ONCE = 5_000;
const SMALLEST_RANGE = 10;

export class SharedJournals {
  readonly #database: Database;
  /** Gets each machine that took items and is dead. */
  onLost: (machine: Machine) => void = () => undefined;

  /** Throws `usage` if `url` is no address of a PostgreSQL database, or contains a password. */
  constructor(url: string) {
    this.#database = new Database(url);
  }

  get leaseMs(): number {
    return this.#database.leaseMs;
  }

  /** How many milliseconds the clock of this machine is ahead of the clock of the database. */
  get clockAheadMs(): number {
    return this.#database.clockAheadMs;
  }

  /** Copies a new run into the database. */
  async create(
    holder: Holder,
    items: readonly string[],
    entries: readonly Omit<SharedEntry, 'writer'>[],
  ): Promise<void> {
    await this.#database.transaction(async (query) => {
      await query('INSERT INTO keyferry.runs VALUES ($1, $2, $3)', [
        holder.run,
        entries.at(-1)?.seq ?? 0,
        items.length,
      ]);
      await addHolder(query, holder, true, this.leaseMs);
      for (let start = 0; start < items.length; start += ITEMS_AT_ONCE)
        await query(
          'INSERT INTO keyferry.items SELECT $1, $2 + place - 1, line FROM unnest($3::text[]) WITH ORDINALITY AS l (line, place)',
          [holder.run, start, items.slice(start, start + ITEMS_AT_ONCE)],
        );
      await query(INSERT_ENTRIES, [holder.run, ...columnsOf(entries), holder.id]);
      // Older releases would misread the new journal, so they refuse the database from now on.
      await query('UPDATE keyferry.version SET version = $1 WHERE version < $1', [SCHEMA_VERSION]);
    });
  }

  /**
   * Oldest first. `isOpen`: several machines may work on the run now. `isHeld`: its owner is alive. With `isWorker`, an
   * owner counts as dead only after the time for two signs of life.
   */
  async runs(
    isWorker = false,
  ): Promise<readonly { readonly run: string; readonly isOpen: boolean; readonly isHeld: boolean }[]> {
    if (isWorker) await doubtHolders(this.#database.query, null);
    const { rows } = await this.#database.query(
      `SELECT run, next_item IS NOT NULL AS is_open,
        EXISTS (SELECT FROM keyferry.holders h WHERE h.run = r.run AND is_owner AND until > now()) AS is_held
        FROM keyferry.runs r ORDER BY run`,
    );
    return rows.map(({ run, is_open, is_held }) => ({
      run: String(run),
      isOpen: is_open === true,
      isHeld: is_held === true,
    }));
  }

  /**
   * Makes this process the owner. Rejects with `run-held` while another one gives signs of life. `former` is an owner
   * that is known to be dead.
   */
  async take({ run, id }: Holder, former: string): Promise<void> {
    await this.#database.transaction((query) => becomeOwner(query, { run, id }, former, this.leaseMs));
  }

  /** Lets this process work on ranges of a run that has another owner. */
  async join({ run, id }: Holder): Promise<void> {
    await addHolder(this.#database.query, { run, id }, false, this.leaseMs);
  }

  /** Returns false if this process is no holder any more. */
  async renew({ run, id }: Holder): Promise<boolean> {
    const { query } = this.#database;
    return await this.#database.withRetry(async () => {
      const isHolder = await renewHolder(query, { run, id }, this.leaseMs);
      await doubtHolders(query, run);
      return isHolder;
    });
  }

  /** The ranges of this process are free again. */
  async release({ run, id }: Holder): Promise<void> {
    await this.#database.query('DELETE FROM keyferry.holders WHERE run = $1 AND id = $2', [run, id]);
  }

  /** True if machines may take items now. */
  async isOpen({ run }: Holder): Promise<boolean> {
    const select = 'SELECT FROM keyferry.runs WHERE run = $1 AND next_item IS NOT NULL';
    return (await this.#database.withRetry(() => this.#database.query(select, [run]))).rowCount === 1;
  }

  /** Rejects with `target-held` if another run works on one of the devices with these serial numbers now. */
  async claimTargets({ run }: Holder, serials: readonly string[]): Promise<void> {
    // If two runs do this at the same time, at least one of them sees the other.
    await this.#database.query('UPDATE keyferry.runs SET targets = $2 WHERE run = $1', [run, serials]);
    const select = `SELECT run, name FROM keyferry.runs JOIN keyferry.holders USING (run)
      WHERE run <> $1 AND targets && $2::text[] AND until > now() LIMIT 1`;
    const [other] = (await this.#database.query(select, [run, serials])).rows;
    if (other === undefined) return;
    const hint = `Wait until it has ended (keyferry status ${other.run} --watch). Then: keyferry resume ${run}`;
    const why = `Run ${other.run} works on the keys of the same device (${other.name}). Nothing was changed.`;
    throw new KeyferryError('target-held', why, { hint });
  }

  /** True if another process works on the run. */
  async hasOthers({ run, id }: Holder): Promise<boolean> {
    const select = 'SELECT FROM keyferry.holders WHERE run = $1 AND id <> $2 AND until > now()';
    return ((await this.#database.query(select, [run, id])).rowCount ?? 0) > 0;
  }

  /** Lets other machines take items, beginning with the first. */
  async open(owner: Holder): Promise<void> {
    await this.#database.transactionWithRetry(async (query) => {
      await requireHolder(query, owner, this);
      await query('UPDATE keyferry.runs SET next_item = 0 WHERE run = $1', [owner.run]);
    });
  }

  /**
   * From now on, machines finish the items in flight and get no others. Returns how many other machines still have
   * items.
   */
  async shut(owner: Holder): Promise<number> {
    const { run, id } = owner;
    return await this.#withoutDead(run, async (query, removeDead) => {
      await requireHolder(query, owner, this);
      await query('UPDATE keyferry.runs SET next_item = NULL WHERE run = $1', [run]);
      await removeDead();
      await query(
        `DELETE FROM keyferry.ranges r WHERE run = $1 AND NOT EXISTS (
          SELECT FROM keyferry.holders h WHERE h.run = r.run AND h.id = r.holder AND h.id <> $2)`,
        [run, id],
      );
      return (await query('SELECT FROM keyferry.ranges WHERE run = $1', [run])).rowCount ?? 0;
    });
  }

  /**
   * Returns the next items for this process: first those of a process that is dead, then items that nobody had.
   * `finished` is the range that this process has worked off. The range is `busy` while others still work, and null if
   * nothing is left.
   */
  async claim(
    { run, id }: Holder,
    finished: ItemRange | null,
    size: number,
  ): Promise<{ readonly range: ItemRange | 'busy' | null; readonly machines: number }> {
    return await this.#withoutDead(run, async (query, removeDead) => {
      const { items, next_item: next } = await requireHolder(query, { run, id }, this);
      if (finished !== null)
        await query('DELETE FROM keyferry.ranges WHERE run = $1 AND first = $2', [run, finished.first]);
      await removeDead();
      const machines = (await query('SELECT FROM keyferry.holders WHERE run = $1', [run])).rowCount ?? 1;
      if (next === null) return { range: null, machines };
      const { rows } = await query(
        // A process has one range at a time. If it seems to have another one, the answer to an earlier attempt was
        // lost.
        `SELECT first, last, EXISTS (SELECT FROM keyferry.holders h WHERE h.run = r.run AND h.id = r.holder AND h.id <> $2) AS is_held
          FROM keyferry.ranges r WHERE run = $1 ORDER BY first`,
        [run, id],
      );
      const taken = rows.map((row) => ({
        first: Number(row.first),
        last: Number(row.last),
        isHeld: row.is_held === true,
      }));
      const left = taken.find(({ isHeld }) => !isHeld);
      if (left !== undefined) {
        await query('UPDATE keyferry.ranges SET holder = $3 WHERE run = $1 AND first = $2', [run, left.first, id]);
        return { range: left, machines };
      }
      // After a pause the items are handed out from the beginning, and some machines may still have ranges from before.
      let first = Number(next);
      for (const range of taken) if (range.first <= first && first < range.last) first = range.last;
      if (first >= Number(items)) return { range: taken.length > 0 ? 'busy' : null, machines };
      // The ranges become smaller towards the end, so that all machines finish at about the same time.
      const share = Math.max(SMALLEST_RANGE, Math.ceil((Number(items) - first) / (2 * machines)));
      const last = Math.min(
        first + Math.min(size, share),
        Number(items),
        ...taken.map((range) => range.first).filter((other) => other > first),
      );
      await query('INSERT INTO keyferry.ranges VALUES ($1, $2, $3, $4)', [run, first, last, id]);
      await query('UPDATE keyferry.runs SET next_item = $2 WHERE run = $1', [run, last]);
      return { range: { first, last }, machines };
    });
  }

  /** A transaction that can remove dead processes. They are reported when it has succeeded. */
  async #withoutDead<T>(run: string, work: (query: Query, remove: () => Promise<void>) => Promise<T>): Promise<T> {
    let lost: readonly Machine[] = [];
    const result = await this.#database.transactionWithRetry((query) =>
      work(query, async () => {
        lost = await removeDead(query, run);
      }),
    );
    for (const machine of lost) this.onLost(machine);
    return result;
  }

  /**
   * Adds entries at the end of the chain. `entries` is everything after the entry `known`: what other machines have
   * written since, and the new entries with their places. `isOpen`: machines may take items now. Rejects with
   * `run-taken` if this process is no holder any more, or if `isAccepted` refuses the entries. If the database is gone,
   * this waits for it.
   */
  async append(
    { run, id }: Holder,
    known: Pick<SharedEntry, 'seq' | 'hash'>,
    entries: readonly NewEntry[],
    isAccepted: (all: readonly SharedEntry[]) => boolean = () => true,
  ): Promise<{ readonly entries: readonly SharedEntry[]; readonly isOpen: boolean }> {
    return await this.#database.withRetry(() =>
      this.#database.transaction(async (query) => {
        const { last_seq: lastSeq, next_item: next } = await requireHolder(
          query,
          { run, id },
          { leaseMs: this.leaseMs, known },
        );
        const isOpen = next !== null;
        const others = Number(lastSeq) === known.seq ? [] : await this.#entriesAfter(query, run, known.seq);
        const first = entries[0]?.ticket ?? Number.POSITIVE_INFINITY;
        // The answer to an earlier attempt was lost. Its entries are there already.
        if (entries.length === 0 || others.some(({ writer, ticket }) => writer === id && ticket >= first))
          return { entries: others, isOpen };
        const chain = new HashChain(others.at(-1)?.hash ?? known.hash);
        const own = entries.map((entry, index): SharedEntry => {
          const seq = Number(lastSeq) + index + 1;
          return { ...entry, seq, writer: id, hash: chain.append(seq, entry.at, entry.payload) };
        });
        // Another machine is in the same call, so this one should not have these items.
        if (!isAccepted([...others, ...own])) throw runTaken(run);
        await query(`WITH new AS (UPDATE keyferry.runs SET last_seq = $8 WHERE run = $1) ${INSERT_ENTRIES}`, [
          ...[run, ...columnsOf(own), id, own.at(-1)?.seq],
        ]);
        return { entries: [...others, ...own], isOpen };
      }),
    );
  }

  /** Gives entries back that the database has lost. They follow its last entry. */
  async giveBack({ run, id }: Holder, entries: readonly Omit<SharedEntry, 'writer'>[]): Promise<void> {
    await this.#database.transaction(async (query) => {
      const { last_seq: lastSeq } = await requireHolder(query, { run, id }, this);
      if (Number(lastSeq) + 1 !== entries[0]?.seq) throw journalForeign(run);
      await query(`WITH new AS (UPDATE keyferry.runs SET last_seq = $8 WHERE run = $1) ${INSERT_ENTRIES}`, [
        ...[run, ...columnsOf(entries), id, entries.at(-1)?.seq],
      ]);
    });
  }

  /** The last entry of a run, or null if the database does not have the run. */
  async lastEntry(run: string): Promise<Pick<SharedEntry, 'seq' | 'hash'> | null> {
    const select = 'SELECT seq, hash FROM keyferry.entries WHERE run = $1 ORDER BY seq DESC LIMIT 1';
    const [row] = (await this.#database.query(select, [run])).rows;
    return row === undefined ? null : { seq: Number(row.seq), hash: row.hash as Uint8Array };
  }

  entriesAfter(run: string, seq: number, limit?: number): Promise<readonly SharedEntry[]> {
    return this.#entriesAfter(this.#database.query, run, seq, limit);
  }

  async #entriesAfter(query: Query, run: string, seq: number, limit?: number): Promise<readonly SharedEntry[]> {
    const { rows } = await query(
      'SELECT seq, at, hash, payload, writer, ticket FROM keyferry.entries WHERE run = $1 AND seq > $2 ORDER BY seq LIMIT $3',
      [run, seq, limit ?? null],
    );
    return rows.map((row) => ({
      seq: Number(row.seq),
      at: Number(row.at),
      hash: row.hash as Uint8Array,
      payload: String(row.payload),
      writer: String(row.writer),
      ticket: Number(row.ticket),
    }));
  }

  /** The lines of the plan's items, in their order. */
  async items(run: string): Promise<readonly string[]> {
    const { rows } = await this.#database.query('SELECT line FROM keyferry.items WHERE run = $1 ORDER BY idx', [run]);
    return rows.map(({ line }) => String(line));
  }

  /** Leaves a message for the process that owns the run, on whatever machine. */
  async post(run: string, text: string): Promise<void> {
    await this.#database.query('INSERT INTO keyferry.messages (run, message) VALUES ($1, $2)', [run, text]);
  }

  async messages(run: string): Promise<readonly { readonly id: number; readonly text: string }[]> {
    const { rows } = await this.#database.query(
      'SELECT id, message FROM keyferry.messages WHERE run = $1 ORDER BY id',
      [run],
    );
    return rows.map(({ id, message }) => ({ id: Number(id), text: String(message) }));
  }

  async deleteMessage(id: number): Promise<void> {
    await this.#database.query('DELETE FROM keyferry.messages WHERE id = $1', [id]);
  }

  onOutage(say: (text: string) => void): void {
    this.#database.onOutage = say;
  }

  /** From now on, errors of the database are reported at once. */
  stopWaiting(): void {
    this.#database.stopWaiting();
  }

  close(): Promise<void> {
    return this.#database.close();
  }
}

/** Connects to the database at `url` for one piece of work. */
export async function withJournals<T>(url: string, use: (journals: SharedJournals) => Promise<T>): Promise<T> {
  const journals = new SharedJournals(url);
  try {
    return await use(journals);
  } finally {
    await journals.close();
  }
}

/** Parameter 1 is the run, and the last one the writer. The others are the results of `columnsOf`. */
const INSERT_ENTRIES = `INSERT INTO keyferry.entries (run, seq, at, hash, payload, ticket, writer)
  SELECT $1, e.*, $7 FROM unnest($2::bigint[], $3::bigint[], $4::bytea[], $5::text[], $6::bigint[]) AS e`;

const columnsOf = (entries: readonly Omit<SharedEntry, 'writer'>[]): readonly unknown[][] => [
  entries.map(({ seq }) => seq),
  entries.map(({ at }) => at),
  entries.map(({ hash }) => Buffer.from(hash)),
  entries.map(({ payload }) => payload),
  entries.map(({ ticket }) => ticket),
];
