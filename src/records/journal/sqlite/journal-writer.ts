/**
 * Writes a journal with group commit. Each new entry gets its number and hash at once and then waits in a queue. One
 * transaction with one fsync writes all waiting entries. A short run commits in the engine's thread. For a longer run,
 * the journal starts a separate thread that commits, so that the engine need not wait for the disk.
 *
 * Measured with three entries per item of 300 to 700 bytes each, 64 items in flight, fsync on, and two busy cores: 13
 * to 16 µs of CPU per entry. SQLite takes 8 to 9 µs of that, the hash 1.3 µs and JSON 1.2 µs. The cost is the same for
 * the first entry and for the three-millionth.
 */
import { join } from 'node:path';
import type { Entry, ItemState } from '../entry.ts';
import type { Counts } from '../journal.ts';
import { type EntryRow, type GroupEffect, GroupWriter, type RowGroup, writeError } from './commit-group.ts';
import { CommitThread } from './commit-thread.ts';
import { encodeEntry } from './entry-json.ts';
import type { HashChain } from './hash-chain.ts';
import { countsOf, type JournalFile } from './journal-reader.ts';
import type { OpenIntents } from './open-intents.ts';
import { columnsOf, JOURNAL_FILE, RUN_SCOPES } from './schema.ts';

/**
 * Lets a test stop the journal before or after any write. `seq` is the last entry of the commit. An error that this
 * function throws ends the journal.
 */
export type OnWrite = (point: 'before-commit' | 'after-commit', seq: number) => void;

export interface JournalTuning {
  /** Milliseconds since the epoch. Default Date.now. */
  readonly clock?: () => number;
  readonly onWrite?: OnWrite;
  /** If false, every entry gets a commit of its own. Default true. */
  readonly groupCommit?: boolean;
  /**
   * Minimum time between two commits. A commit starts earlier if COMMIT_SIZE entries wait or `flush` is called. Without
   * this pause, two workers on a fast disk would cause one commit per entry. Default: `SPACING_MS`.
   */
  readonly commitSpacingMs?: number;
  /**
   * Number of commits in this thread before the journal starts a thread for them. The default depends on the number
   * of pending items. The thread never starts with `onWrite` or without group commit.
   */
  readonly commitsBeforeThread?: number;
  /** Writes the entries instead of this thread, for example to a database. */
  readonly committer?: (file: JournalFile) => Committer | Promise<Committer>;
}

/** Writes groups of entries outside the engine's thread. */
export interface Committer {
  /** Resolves when the group is stored. Rejects if nothing was written, or if the result is unknown. */
  commit(group: RowGroup): Promise<GroupEffect>;
  close(): Promise<void>;
  /** `onEffect` is called when others have changed the states of items. */
  listen?(onEffect: (effect: GroupEffect) => void): void;
}

/**
 * The default number of items in flight. If this many appends are waiting, no further ones will come, so the journal
 * commits at once.
 */
const COMMIT_SIZE = 64;

/** An engine that has never been idle since the last commit has other work to do, and gains from larger groups. */
const SPACING_MS = { idle: 2, busy: 16 };

const COMMITS_BEFORE_THREAD = 50;
/**
 * A run with this many pending items starts its thread with the first commit, so that the thread loads while the target
 * generates the wrapping key. In a larger run, that time matters less than the memory that the planning still occupies.
 */
const ITEMS_FOR_EARLY_THREAD = { min: 256, max: 10_000 };

interface QueuedEntry {
  readonly row: EntryRow;
  readonly hash: Uint8Array;
  readonly waiter: { resolve(): void; reject(error: unknown): void } | null;
}

export interface WriterStart {
  readonly file: JournalFile;
  readonly chain: HashChain;
  readonly lastSeq: number;
  readonly openIntents: OpenIntents;
  readonly counts: Counts;
  readonly tuning: Omit<JournalTuning, 'committer'>;
  readonly committer?: Committer | null;
}

export class JournalWriter {
  readonly #file: JournalFile;
  readonly #chain: HashChain;
  /** Null if other machines write to the same journal. The committer then knows which calls are open. */
  readonly #openIntents: OpenIntents | null;
  readonly #tuning: JournalTuning;
  readonly #group: GroupWriter;
  readonly #counts: Record<ItemState, number>;
  readonly #total: number;
  readonly #commitsBeforeThread: number;
  #lastSeq: number;
  #durableSeq: number;
  #queue: QueuedEntry[] = [];
  #scheduled: 'soon' | NodeJS.Timeout | null = null;
  #lastCommitMs = Number.NEGATIVE_INFINITY;
  /** The time for which the event loop had been idle when the last commit began. */
  #idleMs = Number.NaN;
  #commits = 0;
  #thread: Committer | null = null;
  #starting: Promise<void> | null = null;
  /** Set while the thread writes a group. Resolves when the thread has finished, whether it succeeded or failed. */
  #writing: Promise<void> | null = null;
  /**
   * Maps the sequence number of a reset entry to the number of items that became pending. `resetItems` removes its
   * entry from the map.
   */
  readonly #resets = new Map<number, number>();
  #failure: { readonly error: unknown; isReported: boolean } | null = null;

  constructor(start: WriterStart) {
    this.#file = start.file;
    this.#chain = start.chain;
    this.#lastSeq = start.lastSeq;
    this.#durableSeq = start.lastSeq;
    this.#openIntents = start.committer == null ? start.openIntents : null;
    this.#tuning = start.tuning;
    this.#total = start.counts.total;
    const { pending, migrated, skipped, failed, needsAttention, rolledBack = 0, replaced = 0 } = start.counts;
    this.#counts = {
      pending,
      migrated,
      skipped,
      failed,
      'needs-attention': needsAttention,
      'rolled-back': rolledBack,
      replaced,
    };
    const startsEarly = pending >= ITEMS_FOR_EARLY_THREAD.min && pending <= ITEMS_FOR_EARLY_THREAD.max;
    this.#commitsBeforeThread = start.tuning.commitsBeforeThread ?? (startsEarly ? 1 : COMMITS_BEFORE_THREAD);
    this.#group = new GroupWriter(start.file);
    this.#thread = start.committer ?? null;
    start.committer?.listen?.((effect) => this.#applyEffect(effect));
  }

  append(entry: Entry): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== null) reject(this.#reportFailure(this.#failure));
      else this.#enqueue(entry, { resolve, reject });
    });
  }

  /**
   * Adds an entry without waiting. After a failure this does nothing, and the next append, flush or close reports the
   * failure.
   */
  note(entry: Entry): void {
    if (this.#failure === null) this.#enqueue(entry, null);
  }

  async flush(): Promise<void> {
    const upTo = this.#lastSeq;
    for (;;) {
      this.#commitQueue();
      if (this.#failure !== null) throw this.#reportFailure(this.#failure);
      if (this.#durableSeq >= upTo) return;
      await this.#writing;
    }
  }

  counts(): Counts {
    return countsOf((state) => this.#counts[state]);
  }

  async resetItems(states: readonly ItemState[], generation: number): Promise<number> {
    const recorded = this.append({ kind: 'reset', generation, states });
    const seq = this.#lastSeq;
    this.#commitQueue();
    await recorded;
    const items = this.#resets.get(seq) ?? 0;
    this.#resets.delete(seq);
    return items;
  }

  /**
   * Writes the entries that still wait. Rejects with a failure that no caller has seen yet, for example if only notes
   * were lost.
   */
  async close(): Promise<void> {
    while (this.#failure === null && this.#durableSeq < this.#lastSeq) {
      this.#commitQueue();
      await this.#writing;
    }
    this.#unschedule();
    await this.#starting;
    await this.#thread?.close();
    if (this.#failure !== null && !this.#failure.isReported) throw this.#reportFailure(this.#failure);
  }

  #enqueue(entry: Entry, waiter: QueuedEntry['waiter']): void {
    checkEntry(entry, this.#total);
    const payload = encodeEntry(entry);
    const seq = this.#lastSeq + 1;
    const at = (this.#tuning.clock ?? Date.now)();
    const intent = this.#openIntents?.apply(seq, entry);
    this.#lastSeq = seq;
    const row = entryRow({ seq, at, payload, entry, closes: intent?.kind === 'close' ? intent.intentSeq : 0 });
    this.#queue.push({ row, hash: this.#chain.append(seq, at, payload), waiter });
    this.#schedule();
  }

  #schedule(): void {
    // While the thread writes a group, the next group collects entries. `#commitThere` schedules that group when it
    // finishes.
    if (this.#scheduled === 'soon' || this.#writing !== null) return;
    const isBusy = this.#thread !== null && performance.nodeTiming.idleTime === this.#idleMs;
    const spacing = this.#tuning.commitSpacingMs ?? SPACING_MS[isBusy ? 'busy' : 'idle'];
    const waitMs = this.#queue.length >= COMMIT_SIZE ? 0 : this.#lastCommitMs + spacing - performance.now();
    if (waitMs > 0) {
      this.#scheduled ??= setTimeout(() => this.#commitQueue(), Math.ceil(waitMs));
      return;
    }
    this.#unschedule();
    this.#scheduled = 'soon';
    setImmediate(() => this.#commitQueue());
  }

  #unschedule(): void {
    if (this.#scheduled !== 'soon' && this.#scheduled !== null) clearTimeout(this.#scheduled);
    this.#scheduled = null;
  }

  #commitQueue(): void {
    if (this.#writing !== null) return;
    this.#unschedule();
    const queue = this.#queue;
    if (queue.length === 0 || this.#failure !== null) return;
    this.#queue = [];
    if (this.#thread !== null) {
      this.#writing = this.#commitThere(this.#thread, queue);
      return;
    }
    if (this.#tuning.groupCommit !== false) {
      if (this.#commitHere(queue, queue)) this.#startThread();
      return;
    }
    for (const [index, queued] of queue.entries()) {
      if (!this.#commitHere([queued], queue.slice(index))) return;
    }
  }

  /**
   * Returns false if the commit failed. In that case, all waiting entries are rejected, and the journal accepts no
   * further entries.
   */
  #commitHere(group: readonly QueuedEntry[], waiting: readonly QueuedEntry[]): boolean {
    const seq = lastSeqOf(group);
    let isCommitted = false;
    try {
      const effect = this.#group.write(rowsOf(group));
      this.#tuning.onWrite?.('before-commit', seq);
      this.#group.commit();
      isCommitted = true;
      this.#applyEffect(effect);
      this.#tuning.onWrite?.('after-commit', seq);
    } catch (error) {
      if (!isCommitted) this.#group.rollBack();
      this.#fail(error, waiting);
      return false;
    }
    this.#lastCommitMs = performance.now();
    this.#resolveAppends(group);
    return true;
  }

  async #commitThere(thread: Committer, group: readonly QueuedEntry[]): Promise<void> {
    // The pause counts from the start of the commit, because the next group collects entries meanwhile.
    this.#lastCommitMs = performance.now();
    this.#idleMs = performance.nodeTiming.idleTime;
    try {
      this.#applyEffect(await thread.commit(rowsOf(group)));
      this.#writing = null;
      this.#resolveAppends(group);
      if (this.#queue.length > 0) this.#schedule();
    } catch (error) {
      this.#writing = null;
      this.#fail(error, group);
    }
  }

  #startThread(): void {
    this.#commits += 1;
    if (this.#commits !== this.#commitsBeforeThread) return;
    if (this.#tuning.onWrite !== undefined) return;
    const { run, dir } = this.#file;
    this.#starting = CommitThread.start({ path: join(dir, JOURNAL_FILE), run, dir }).then((thread) => {
      this.#thread = thread;
      this.#starting = null;
    });
  }

  #applyEffect({ counts, resets }: GroupEffect): void {
    let state: ItemState;
    for (state in counts) this.#counts[state] += counts[state];
    for (const [seq, items] of resets) this.#resets.set(seq, items);
  }

  #resolveAppends(group: readonly QueuedEntry[]): void {
    this.#durableSeq = lastSeqOf(group);
    for (const { waiter } of group) waiter?.resolve();
  }

  #fail(cause: unknown, waiting: readonly QueuedEntry[]): void {
    const error = writeError(cause, this.#file);
    this.#failure = { error, isReported: false };
    this.#unschedule();
    for (const { waiter } of [...waiting, ...this.#queue]) {
      if (waiter === null) continue;
      this.#failure.isReported = true;
      waiter.reject(error);
    }
    this.#queue = [];
  }

  #reportFailure(failure: { readonly error: unknown; isReported: boolean }): unknown {
    failure.isReported = true;
    return failure.error;
  }
}

export const entryRow = ({
  entry,
  ...place
}: Pick<EntryRow, 'seq' | 'at' | 'payload' | 'closes'> & { readonly entry: Entry }): EntryRow => ({
  opens: entry.kind === 'intent',
  moves: entry.kind === 'item' ? entry.state : null,
  resets: entry.kind === 'reset' ? entry.states : null,
  ...place,
  ...columnsOf(entry),
});

/**
 * Throws a plain Error for an entry that only a bug in keyferry could append. `items` is the number of items in the
 * plan.
 */
function checkEntry(entry: Entry, items: number): void {
  if (entry.kind === 'run') throw new Error('a journal has one head entry, made with it');
  if (entry.kind === 'item' && !(Number.isInteger(entry.item) && entry.item >= -1 && entry.item < items)) {
    throw new Error(`item ${entry.item} is not in the plan of ${items}`);
  }
  if (entry.kind !== 'intent' && entry.kind !== 'outcome') return;
  // The index entries_of_run does not contain entries of items. Readers rely on this index to find all calls of these
  // scopes.
  if (RUN_SCOPES.has(entry.call.scope) && (entry.call.item ?? -1) >= 0) {
    throw new Error(`a call in ${entry.call.scope} belongs to no item`);
  }
}

const lastSeqOf = (group: readonly QueuedEntry[]): number => group.at(-1)?.row.seq ?? 0;

function rowsOf(group: readonly QueuedEntry[]): RowGroup {
  const hashes = new Uint8Array(group.length * 32);
  group.forEach(({ hash }, index) => {
    hashes.set(hash, index * 32);
  });
  return { rows: group.map(({ row }) => row), hashes };
}
