/**
 * How several machines work on one run. The implementation for a database is `SharedRun` in
 * src/records/journal/postgres.
 */
import type { ItemRange } from './journal.ts';

/** A process that works on a run. */
export interface Machine {
  readonly pid: number;
  readonly host: string;
}

/** People are warned if the clock of a machine differs by this much from the clock of the database. */
const WRONG_CLOCK_MS = 5_000;

/** Says how wrong the clock of a machine is, or returns null if it is right. A negative number: it is behind. */
export function clockError(aheadMs: number): string | null {
  if (Math.abs(aheadMs) < WRONG_CLOCK_MS) return null;
  return `${Math.round(Math.abs(aheadMs) / 1000)} s ${aheadMs > 0 ? 'ahead of' : 'behind'} the clock of the database`;
}

/** Hands out the items of a run to several machines. */
export interface SharedWork {
  /**
   * Rejects with `target-held` if another run works on one of these devices now, on whatever machine. `serials`: their
   * serial numbers.
   */
  claimTargets(serials: readonly string[]): Promise<void>;
  /** True if other machines may take items now. This stays so if the owner dies. */
  isOpen(): Promise<boolean>;
  /** Lets other machines take items. */
  open(): Promise<void>;
  /**
   * From now on, other machines finish the items in flight, and get no others. Resolves when no machine has items any
   * more, or when `mayWait` returns false.
   */
  shut(mayWait: () => boolean): Promise<void>;
  /** Resolves when this process has learned that the owner has shut the run. */
  readonly whenShut: Promise<void>;
  /**
   * The items that this machine has to work off, in ranges. Some of them may be finished already, or were begun by a
   * machine that is dead. Ends when no machine has anything left to do. While only others have items, this waits as
   * long as `mayWait` returns true.
   */
  ranges(mayWait: () => boolean): AsyncIterable<ItemRange>;
  /** `say` gets a sentence for the operator when the run has to wait for its database. */
  onOutage(say: (text: string) => void): void;
  /** `handle` gets each machine that took items and is dead. Other machines get its items. */
  onLost(handle: (machine: Machine) => void): void;
  /** How many milliseconds the clock of this machine is ahead of the clock of the database. Negative: behind it. */
  readonly clockAheadMs: number;
  /** Called when the operator interrupts the run: it no longer waits for a database that is gone. */
  stopWaiting(): void;
  /**
   * Called if this process ends while calls to devices are still running. Other machines then get its items only after
   * the heartbeat of this process has timed out. This gives the devices time to finish these calls before another
   * machine reconciles them.
   */
  endInCalls(): void;
  /** No other machine can take the work of this one before this time, in seconds since this computer started. */
  readonly heldUntil: number;
  /** How many machines worked on the run when this one got its last range. */
  readonly machines: number;
  /** True if another machine works on the run now. */
  hasHelpers(): Promise<boolean>;
}

/** One version of a file of the ledger, as the database of the journals lists it. */
export interface RecordVersion {
  /** The name of the file in the folder `ledger/`. */
  readonly name: string;
  /** Identifies the name and the content. */
  readonly digest: string;
  /** The computer and the state directory that have written this version. */
  readonly host: string;
  readonly home: string;
  /** True if that state directory, or a copy of it, has written a later version. */
  readonly isReplaced: boolean;
}
