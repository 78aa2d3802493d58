/**
 * The work of this process on a run whose journal is in a database (shared-journals.ts). The process holds a lease on
 * the run and renews it. Every entry is written to the database first, and then to the copy in the state directory
 * together with the entries of other machines. So the copy can only be behind.
 */
import { randomUUID } from 'node:crypto';
import { uptime } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { ItemRange } from '../journal.ts';
import { type SharedFile, writeSharedFile } from '../shared-file.ts';
import type { Machine, SharedWork } from '../shared-work.ts';
import type { GroupEffect } from '../sqlite/commit-group.ts';
import type { JournalFile } from '../sqlite/journal-reader.ts';
import type { Committer } from '../sqlite/journal-writer.ts';
import { type Holder, runTaken } from './holders.ts';
import { createFromCopy, fetchEntries, giveBackEntries, JournalCopy } from './journal-copy.ts';
import { type SharedEntry, SharedJournals } from './shared-journals.ts';

/** How long a machine waits before it asks again for items, while others still work on the last ones. */
const BUSY_MS = 1_000;

/**
 * A machine takes as many items at once as it can finish in about this time. The items of a dead machine wait until
 * another one has finished its own, so this keeps them waiting for less than a minute, however slow the devices are.
 */
const RANGE_MS = 15_000;
/**
 * Nobody knows yet how slow the devices are. With the default quotas of AWS KMS, each of two machines needs 24 seconds
 * for a key.
 */
const FIRST_RANGE = 2;

/** The work of this process on a run whose journal is in a database. */
export class SharedRun implements SharedWork {
  machines = 1;
  readonly #journals: SharedJournals;
  readonly #holder: Holder;
  readonly #renewal: NodeJS.Timeout;
  /** Nobody can set this clock, and the processes of the device hosts have the same one. */
  heldUntil: number;
  #copy: JournalCopy | null = null;
  #onEffect: (effect: GroupEffect) => void = () => undefined;
  #turn: Promise<unknown> = Promise.resolve();
  #isInCalls = false;
  #noticeShut: () => void = () => undefined;
  readonly whenShut: Promise<void> = new Promise((resolve) => {
    this.#noticeShut = resolve;
  });

  private constructor(journals: SharedJournals, holder: Holder, since: number) {
    this.#journals = journals;
    this.#holder = holder;
    this.heldUntil = since + journals.leaseMs / 1_000;
    // If the database is gone, the next renewal or the next entry finds it again.
    this.#renewal = setInterval(() => void this.#renew().catch(() => undefined), journals.leaseMs / 3);
    this.#renewal.unref();
  }

  /** Copies the new journal in `dir` into the database. */
  static async create(url: string, dir: string, run: string): Promise<SharedRun> {
    return await SharedRun.#start(url, run, async (journals, holder) => {
      await createFromCopy(journals, holder, dir);
      await writeSharedFile(dir, { url, owner: holder.id });
    });
  }

  /**
   * Takes an existing run. The caller has the lock of the run on this computer, so an earlier owner from this state
   * directory is dead. With `isHelp`, the run keeps its owner, and this process only works on ranges of its items.
   */
  static async take({ url, owner }: SharedFile, dir: string, run: string, isHelp: boolean): Promise<SharedRun> {
    return await SharedRun.#start(url, run, async (journals, holder) => {
      if (isHelp) await journals.join(holder);
      else {
        await journals.take(holder, owner).catch(async (error) => {
          if (!(error instanceof KeyferryError) || error.code !== 'run-unknown') throw error;
          // The database was restored from a backup that is older than the run.
          await createFromCopy(journals, holder, dir);
        });
        await writeSharedFile(dir, { url, owner: holder.id });
        await giveBackEntries(journals, holder, dir);
      }
      await fetchEntries(journals, dir, run);
    });
  }

  static async #start(
    url: string,
    run: string,
    begin: (journals: SharedJournals, holder: Holder) => Promise<void>,
  ): Promise<SharedRun> {
    const journals = new SharedJournals(url);
    const holder = { run, id: randomUUID() };
    const since = uptime();
    try {
      await begin(journals, holder);
    } catch (error) {
      await journals.release(holder).catch(() => undefined);
      await journals.close();
      throw error;
    }
    return new SharedRun(journals, holder, since);
  }

  /** Returns what writes groups of entries: first to the database, then to the copy in the state directory. */
  committer(file: JournalFile): Committer {
    this.#copy = new JournalCopy(file);
    return {
      listen: (onEffect) => {
        this.#onEffect = onEffect;
      },
      commit: ({ rows }) => this.#add(rows.map(({ seq, at, payload }) => ({ ticket: seq, at, payload }))),
      close: async () => undefined,
    };
  }

  onOutage(say: (text: string) => void): void {
    this.#journals.onOutage(say);
  }

  onLost(handle: (machine: Machine) => void): void {
    this.#journals.onLost = handle;
  }

  get clockAheadMs(): number {
    return this.#journals.clockAheadMs;
  }

  stopWaiting(): void {
    this.#journals.stopWaiting();
  }

  endInCalls(): void {
    this.#isInCalls = true;
  }

  isOpen(): Promise<boolean> {
    return this.#journals.isOpen(this.#holder);
  }

  claimTargets(serials: readonly string[]): Promise<void> {
    return this.#journals.claimTargets(this.#holder, serials);
  }

  hasHelpers(): Promise<boolean> {
    return this.#journals.hasOthers(this.#holder);
  }

  open(): Promise<void> {
    return this.#journals.open(this.#holder);
  }

  async shut(mayWait: () => boolean): Promise<void> {
    while ((await this.#journals.shut(this.#holder)) > 0 && mayWait()) await sleep(BUSY_MS);
    this.#onEffect(await this.#add([]));
  }

  async *ranges(mayWait: () => boolean): AsyncGenerator<ItemRange> {
    let finished: ItemRange | null = null;
    let size = FIRST_RANGE;
    for (;;) {
      const { range, machines } = await this.#journals.claim(this.#holder, finished, size);
      this.machines = machines;
      finished = null;
      // Another machine may have begun these items, and its entries say how far it came.
      this.#onEffect(await this.#add([]));
      if (range === null || (range === 'busy' && !mayWait())) return;
      if (range === 'busy') await sleep(BUSY_MS);
      else {
        const begun = performance.now();
        yield range;
        finished = range;
        const tookMs = performance.now() - begun;
        if (tookMs < RANGE_MS / 2) size *= 2;
        if (tookMs > RANGE_MS) size = Math.ceil(size / 2);
      }
    }
  }

  /** Passes the messages from other machines to `handle`, oldest first, and deletes each one afterwards. */
  async readMessages(handle: (text: string) => Promise<void>): Promise<void> {
    for (const { id, text } of await this.#journals.messages(this.#holder.run)) {
      await handle(text);
      await this.#journals.deleteMessage(id);
    }
  }

  async close(): Promise<void> {
    clearInterval(this.#renewal);
    if (!this.#isInCalls) await this.#journals.release(this.#holder).catch(() => undefined);
    await this.#journals.close();
  }

  /**
   * Writes new entries, and copies them together with those of other machines. One call at a time, because each
   * continues the chain.
   */
  #add(entries: Parameters<SharedJournals['append']>[2]): Promise<GroupEffect> {
    const added = this.#turn.then(async () => {
      const copy = this.#copy;
      if (copy === null) throw new Error('the journal is not open yet');
      const since = uptime();
      const accepts = (all: readonly SharedEntry[]): boolean => copy.accepts(all);
      const { entries: all, isOpen } = await this.#journals.append(this.#holder, copy.last, entries, accepts);
      this.heldUntil = since + this.#journals.leaseMs / 1_000;
      if (!isOpen) this.#noticeShut();
      const { counts, resets } = copy.add(all);
      const tickets = new Map(all.map(({ seq, ticket }) => [seq, ticket]));
      // After this, devices are called. If this process was stopped for a while, another one may have taken its work
      // since.
      while (uptime() >= this.heldUntil) await this.#renew();
      return { counts, resets: new Map([...resets].map(([seq, items]) => [tickets.get(seq) ?? seq, items])) };
    });
    this.#turn = added.catch(() => undefined);
    return added;
  }

  /** Rejects with `run-taken` if another process has the work. */
  async #renew(): Promise<void> {
    const since = uptime();
    if (!(await this.#journals.renew(this.#holder))) throw runTaken(this.#holder.run);
    this.heldUntil = since + this.#journals.leaseMs / 1_000;
  }
}
