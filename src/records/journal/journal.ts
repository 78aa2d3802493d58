/**
 * The interface through which a run uses its journal. Entries are never changed or deleted, and the hash of each entry
 * covers the entry before it. The journal also stores the current state of every item, and updates it in the same
 * commit as the entry that changes it. The implementations are in the folders sqlite and postgres.
 */

import type { ErrorRecord } from '../../primitives/errors/keyferry-error.ts';
import { isKeyRef, type KeyRef } from '../../primitives/keys/key-record.ts';
import type { Position } from '../order/moment.ts';
import { readReason } from '../plans/causes.ts';
import type { PlanItem } from '../plans/model.ts';
import type { Entry, EntryScope, ItemState, Verification } from './entry.ts';

export interface StoredEntry {
  readonly seq: number;
  /** Milliseconds since the epoch. */
  readonly at: number;
  readonly hash: string;
  readonly entry: Entry;
}

/** An item of the plan with its current state. */
export interface StoredItem {
  readonly item: PlanItem;
  readonly state: ItemState;
  readonly reason: string | null;
  readonly target: unknown;
  readonly verification: Verification | null;
  readonly error: ErrorRecord | null;
  /** When the item got its state, in milliseconds since the epoch. Null if the state is still the one from the plan. */
  readonly at: number | null;
  /** The number of the entry that has set the state. */
  readonly seq?: number;
  /** See the entry `item`. */
  readonly position?: Position;
  /** True if the key had arrived on the target, and `keyferry verify` later found it missing or different. */
  readonly wasMigrated: boolean;
  /** True if `keyferry retry` made the item pending again. */
  readonly isRetried: boolean;
}

/** Returns the key that an item has on its target, or null if there is none, for example because the item failed. */
export function targetKeyOf({ target }: Pick<StoredItem, 'target'>): KeyRef | null {
  const key = { kind: 'key', ...(target as object | null) };
  return isKeyRef(key) && key.locator !== undefined ? { kind: 'key', device: key.device, locator: key.locator } : null;
}

/** Says why an item was skipped: the target had it before, or the run left it out. */
export const isAlreadyThere = ({ item, reason }: Pick<StoredItem, 'item' | 'reason'>): boolean =>
  item.action === 'duplicate' || readReason(reason).cause === 'already-there';

/** Why items were skipped. The sum is `Counts.skipped`. */
export interface SkippedBy {
  /** The target had the key before the run. */
  readonly alreadyThere: number;
  /** The key is non-exportable. */
  readonly cannotLeave: number;
  /** The key is exportable, but the playbook or `--skip-blocked` left it out. */
  readonly leftOut: number;
}

export interface Counts {
  readonly total: number;
  readonly pending: number;
  readonly migrated: number;
  readonly skipped: number;
  readonly failed: number;
  readonly needsAttention: number;
  /** Absent if no item was rolled back. */
  readonly rolledBack?: number;
  /** Absent if no key was replaced. */
  readonly replaced?: number;
}

export type ItemOrder = 'plan' | 'reverse';

export interface Journal {
  readonly run: string;
  /**
   * Resolves when the entry is on disk. Entries reach the disk in the order of the calls. Rejects with `disk-full`,
   * `state-unwritable`.
   */
  append(entry: Entry): Promise<void>;
  /**
   * Adds an entry without waiting for the disk. It is on disk before any entry that is appended after it, or together
   * with it.
   */
  note(entry: Entry): void;
  /** Resolves when all entries added so far are on disk. It commits at once instead of waiting for more entries. */
  flush(): Promise<void>;
  /**
   * Makes the items in these states pending again and records this in one commit. Resolves with the number of these
   * items.
   */
  resetItems(states: readonly ItemState[], generation: number): Promise<number>;
  /**
   * Streams the items in plan order or from the last to the first, one page at a time. With `states` and `range`, only
   * these items.
   */
  items(states?: readonly ItemState[], order?: ItemOrder, range?: ItemRange): AsyncIterable<StoredItem>;
  counts(): Counts;
  skippedBy(): SkippedBy;
  entries(filter?: {
    readonly kinds?: readonly Entry['kind'][];
    readonly scopes?: readonly EntryScope[];
    readonly item?: number;
    /** Only intents and outcomes of these steps. */
    readonly steps?: readonly string[];
    /** Only entries of the items that are still pending. */
    readonly isPending?: true;
    /** Only entries behind the one with this number. */
    readonly after?: number;
  }): Iterable<StoredEntry>;
  /**
   * When a process last worked on the run, in milliseconds since the epoch. With `before`, only entries with a smaller
   * number count.
   */
  lastWorkAt(before?: number): number;
  /**
   * Returns the intents of calls whose result is not known: they have no outcome, or only an outcome that is `unknown`
   * and not reconciled.
   */
  openIntents(): Iterable<StoredEntry>;
  /** The first entry. */
  head(): Extract<Entry, { kind: 'run' }>;
  /** Checks the whole hash chain. Rejects with `journal-damaged`, which names the first bad entry. */
  verifyChain(): Promise<{ readonly entries: number; readonly head: string }>;
  close(): Promise<void>;
}

/** The items from `first` to `last`, without `last`. */
export interface ItemRange {
  readonly first: number;
  readonly last: number;
}
