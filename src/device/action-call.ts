/** The call of an action on a device, and its result. */
import type { Locator } from '../primitives/keys/key-record.ts';

export interface ActionCall<Args = Readonly<Record<string, unknown>>> {
  readonly action: string;
  readonly args: Args;
  /**
   * For create actions: the result of `expect`, written to the journal before the call. The new object gets its marker
   * as id.
   */
  readonly expectation?: Expectation;
  /** The plan's salt. Fingerprints with this salt distinguish keys that share a name. */
  readonly salt?: Uint8Array;
  /**
   * For create actions: the mark that the new object will carry, so that `KeyDevice.marked` finds the object without
   * the journal.
   */
  readonly mark?: Mark;
  /** For a step with the argument `delegated`: the `rights` of the keys that the run will move. */
  readonly plannedRights?: readonly string[];
  /**
   * The device refuses the call after this time, in seconds since the computer started. Another machine may then do
   * this work. Set only if several machines can work on the run.
   */
  readonly until?: number | undefined;
  /** How long the engine waits for the answer. Absent: DEFAULT_TIMEOUT_MS. */
  readonly timeoutMs?: number;
  /**
   * For `reconcile`: the call was answered long ago, so its object cannot still be on its way. The device may look for
   * it in a list that it has read a moment ago. A search for each of many thousand objects would never end.
   */
  readonly wasAnswered?: true;
  /** With `wasAnswered`: the outputs of that answer, as the journal has them. */
  readonly answer?: Outputs;
}

/**
 * Identifies an object that a run creates for itself, such as a wrapping key. Its id begins with the mark where
 * keyferry chooses the id.
 */
export interface Mark {
  /** Hex digits, derived from the run. */
  readonly text: string;
  /** True if the run deletes the object later. Then its label may carry the mark if the id cannot. */
  readonly isTemporary: boolean;
}

export type Outputs = Readonly<Record<string, unknown>>;

export interface ActionResult {
  readonly outputs: Outputs;
  /**
   * Differences between what was asked and what the device did. The action counts as applied; the key or the run then
   * fails.
   */
  readonly violations: readonly Violation[];
}

export interface Violation {
  readonly code:
    | 'attribute-mismatch'
    | 'wrapping-key-widened'
    | 'wrapping-key-not-local'
    | 'wrapping-key-swapped'
    | 'verification-failed';
  readonly message: string;
}

/**
 * Written to the journal before an object is created, so that the object can be recognised after a crash.
 * marker: the unique id that the new object will have. Used if the playbook sets no id.
 * count: how many objects with this name existed before, and how many of them had the same fingerprint.
 * named: the same count for objects that are not keys, such as users.
 */
export type Expectation =
  | { readonly kind: 'marker'; readonly id: string }
  | { readonly kind: 'count'; readonly locator: Locator; readonly named: number; readonly same: number }
  | { readonly kind: 'named'; readonly name: string; readonly count: number };

/** A call that has created something, as the journal knows it. */
export type CreationRecord = Pick<ActionCall, 'expectation'> & Pick<ActionResult, 'outputs'>;
