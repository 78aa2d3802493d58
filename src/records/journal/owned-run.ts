/** How a process gets a run to work on: with its journal, its inbox, and its lock. run-store.ts implements this. */
import type { PlanItem } from '../plans/model.ts';
import type { Entry } from './entry.ts';
import type { Journal } from './journal.ts';
import type { SharedWork } from './shared-work.ts';

/** A message from another process to the owner of a run. */
export type InboxMessage =
  | { readonly kind: 'cancel'; readonly by: string }
  /** An approver's signature for an open request. The owner verifies it again. Key and signature are in base64. */
  | {
      readonly kind: 'approve';
      readonly approver: string;
      /** SubjectPublicKeyInfo. */
      readonly publicKey: string;
      readonly signature: string;
    };

/**
 * True if a process works on the run now. Null: its journal is in a database that cannot be reached, so nobody here
 * knows.
 */
export type Ownership = boolean | null;

/** A run that this process works on. */
export interface OwnedRun {
  readonly journal: Journal;
  /** Absent if only one machine can work on the run. */
  readonly sharedWork?: SharedWork;
  /**
   * Passes the messages from other processes to `handle`, oldest first. If `handle` rejects, the message stays in the
   * inbox, and the next call or the next owner reads it again. The later messages are still handled. Then this function
   * rejects with the first error.
   */
  readInbox(handle: (message: InboxMessage) => Promise<void>): Promise<void>;
  /** Closes the journal and releases the lock. Further calls have no effect. */
  close(): Promise<void>;
}

export interface RunStore {
  /** Creates a run that this process owns. */
  create(options: {
    readonly head: Extract<Entry, { kind: 'run' }>;
    readonly items: Iterable<PlanItem>;
  }): Promise<OwnedRun>;
  /**
   * Opens a run, so that this process owns it, and checks its whole journal. Rejects with `run-held` if another process
   * owns the run, with `run-unknown`, or with a `journal-…` error.
   */
  open(run: string): Promise<OwnedRun>;
  /**
   * Like `open`, but the run keeps its owner. This process may only work on the items that `OwnedRun.sharedWork` gives
   * it.
   */
  help(run: string): Promise<OwnedRun>;
  newRunId(): string;
  /** The ids of all runs in the state directory. */
  listRuns(): Promise<readonly string[]>;
}
