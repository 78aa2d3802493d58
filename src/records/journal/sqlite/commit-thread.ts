/** A thread that writes the journal of a long run, so that the engine need not wait for the disk. */
import { type MessagePort, parentPort, Worker, workerData } from 'node:worker_threads';
import { type ErrorRecord, KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { type GroupEffect, GroupWriter, openForWriting, type RowGroup, writeError } from './commit-group.ts';

interface ThreadData {
  readonly path: string;
  readonly run: string;
  readonly dir: string;
}

type ToThread = { readonly kind: 'commit'; readonly group: RowGroup } | { readonly kind: 'close' };

type FromThread =
  | { readonly kind: 'ready' }
  | { readonly kind: 'committed'; readonly effect: GroupEffect }
  /** Nothing of the group was written. `record` is null if the error is a bug. */
  | { readonly kind: 'failed'; readonly record: ErrorRecord | null; readonly message: string };

/**
 * The key of `workerData` that makes a thread run `serve`. Other threads, such as those of a test runner, only import
 * this file.
 */
const PROGRAM = 'keyferry-commit-thread';

/** The interval of a timer that only keeps the process alive. The value does not matter. */
const HOLD_MS = 1_000;

interface PendingCommit {
  resolve(effect: GroupEffect): void;
  reject(error: unknown): void;
}

function startThread(data: ThreadData): Worker {
  // The thread keeps nothing from one group to the next, so it needs little room for new objects.
  const options = { workerData: { [PROGRAM]: data }, resourceLimits: { maxYoungGenerationSizeMb: 3 } };
  if (!import.meta.url.endsWith('.ts')) return new Worker(new URL(import.meta.url), options);
  // Tests run from the TypeScript source. Node 20 cannot load it, and its worker threads do not accept `--import tsx`.
  const source = JSON.stringify(import.meta.url);
  const program = `import('tsx/esm/api').then(({ register }) => { register(); return import(${source}); });`;
  return new Worker(program, { eval: true, ...options });
}

export class CommitThread {
  readonly #thread: Worker;
  readonly #run: string;
  readonly #ended: Promise<void>;
  #pendingCommit: PendingCommit | null = null;
  #death: KeyferryError | null = null;

  private constructor(thread: Worker, run: string) {
    this.#thread = thread;
    this.#run = run;
    this.#ended = new Promise((resolve) => {
      thread.once('exit', () => {
        this.#die(undefined);
        resolve();
      });
    });
    thread.on('error', (error) => this.#die(error));
    thread.on('message', (message: FromThread) => this.#receive(message));
  }

  /** Resolves with null if the thread cannot start. The journal is then written in the engine's thread as before. */
  static start(data: ThreadData): Promise<CommitThread | null> {
    const thread = startThread(data);
    const handle = new CommitThread(thread, data.run);
    return new Promise((resolve) => {
      thread.once('message', () => {
        // While the thread starts, it keeps the process alive, because closing the journal waits for it. From now on it
        // no longer does.
        thread.unref();
        resolve(handle);
      });
      thread.once('exit', () => resolve(null));
    });
  }

  /**
   * Resolves when the group is on disk. Rejects if nothing was written, or if the thread died and the result is
   * unknown.
   */
  commit(group: RowGroup): Promise<GroupEffect> {
    return new Promise((resolve, reject) => {
      if (this.#death !== null) {
        reject(this.#death);
        return;
      }
      this.#pendingCommit = { resolve, reject };
      this.#thread.ref();
      const message: ToThread = { kind: 'commit', group };
      this.#thread.postMessage(message);
    });
  }

  async close(): Promise<void> {
    if (this.#death !== null) return;
    const message: ToThread = { kind: 'close' };
    this.#thread.postMessage(message);
    // A timer keeps the process alive here. With ref(), Node 20 under load sometimes exits (code 13) before the thread
    // has ended.
    const hold = setInterval(() => undefined, HOLD_MS);
    try {
      await this.#ended;
    } finally {
      clearInterval(hold);
    }
  }

  #receive(message: FromThread): void {
    const pendingCommit = this.#pendingCommit;
    if (message.kind === 'ready' || pendingCommit === null) return;
    this.#pendingCommit = null;
    this.#thread.unref();
    if (message.kind === 'committed') pendingCommit.resolve(message.effect);
    else if (message.record !== null) pendingCommit.reject(KeyferryError.fromRecord(message.record));
    else pendingCommit.reject(new Error(`in the journal's thread: ${message.message}`));
  }

  #die(cause: unknown): void {
    this.#death ??= new KeyferryError(
      'state-unwritable',
      `The journal of run ${this.#run} lost the thread that writes it.`,
      {
        hint: 'Resume the run. keyferry asks the devices about calls that are not in the journal.',
        cause,
      },
    );
    const pendingCommit = this.#pendingCommit;
    this.#pendingCommit = null;
    pendingCommit?.reject(this.#death);
  }
}

/** The program of the thread. */
function serve(port: MessagePort, { path, run, dir }: ThreadData): void {
  const answer = (message: FromThread): void => port.postMessage(message);
  const database = openForWriting(path);
  const writer = new GroupWriter({ database, run, dir });
  const commit = (group: RowGroup): FromThread => {
    try {
      const effect = writer.write(group);
      writer.commit();
      return { kind: 'committed', effect };
    } catch (cause) {
      writer.rollBack();
      const error = writeError(cause, { run, dir });
      const message = error instanceof Error ? (error.stack ?? error.message) : String(error);
      return { kind: 'failed', record: error instanceof KeyferryError ? error.toRecord() : null, message };
    }
  };
  port.on('message', (message: ToThread) => {
    if (message.kind === 'commit') {
      answer(commit(message.group));
      return;
    }
    database.close();
    port.close();
  });
  answer({ kind: 'ready' });
}

const threadData: ThreadData | undefined = workerData?.[PROGRAM];
if (parentPort !== null && threadData !== undefined) serve(parentPort, threadData);
