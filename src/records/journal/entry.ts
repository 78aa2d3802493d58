/**
 * Defines what a journal can record: one kind of entry for each thing that happens in a run. Journals of all versions
 * have to stay readable, so a field that is missing in older ones is optional.
 */

import type { Expectation, Outputs } from '../../device/adapter.ts';
import type { ErrorRecord } from '../../primitives/errors/keyferry-error.ts';
import type { AttributeChange, AttributeValue } from '../../primitives/keys/attribute-change.ts';
import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import type { Position } from '../order/moment.ts';
import type { LeftoverCause } from '../plans/causes.ts';

export type EntryScope = 'prepare' | 'canary' | 'each' | 'after-each' | 'undo' | 'finally';

/** The item index of the canary. */
export const CANARY_ITEM = -1;

/**
 * Identifies one call of one step. `item` is the index in the plan, null for steps that belong to no item, or
 * `CANARY_ITEM`.
 */
export interface CallId {
  readonly generation: number;
  readonly scope: EntryScope;
  readonly item: number | null;
  readonly step: string;
  readonly attempt: number;
}

export type Entry =
  | {
      readonly kind: 'run';
      readonly run: string;
      /** The complete head of the plan: the pinned playbook document, the devices and the digest. */
      readonly plan: unknown;
      readonly version: string;
    }
  | {
      readonly kind: 'owner';
      readonly event: 'started';
      readonly pid: number;
      /** Empty in journals of older versions. */
      readonly host: string;
      /** These three fields are absent in journals of older versions. */
      readonly operator?: string;
      readonly version?: string;
      readonly devices?: readonly DeviceModel[];
      /** The devices file, as a path from the state directory. So the path stays right if both are moved together. */
      readonly devicesFile?: string;
      /**
       * Only if the journal is in a database: how many milliseconds the clock of this machine is ahead of the clock of
       * the database.
       */
      readonly clockAheadMs?: number;
      /** The position of this session. Absent in journals of releases up to 0.7.0. */
      readonly position?: Position;
    }
  | {
      readonly kind: 'owner';
      readonly event: 'stopped';
      readonly pid: number;
      readonly host: string;
      /** Set if the run is not over, and this machine leaves it to others: why. */
      readonly handover?: string;
    }
  /** A machine works on some keys of a run that another one owns. */
  | {
      readonly kind: 'helper';
      readonly event: 'started';
      readonly pid: number;
      readonly host: string;
      readonly operator: string;
      readonly version: string;
      readonly clockAheadMs?: number;
    }
  /**
   * `lost` comes from another machine, which has noticed that this one is dead. `reason`: why the machine takes no more
   * keys, although some are left.
   */
  | {
      readonly kind: 'helper';
      readonly event: 'stopped' | 'lost';
      readonly pid: number;
      readonly host: string;
      readonly reason: string | null;
    }
  | {
      readonly kind: 'phase';
      readonly generation: number;
      readonly from: string;
      readonly to: string;
      readonly reason: string | null;
      /**
       * Set if `to` is `finishing` or `rolling-back`: the state that the run will have afterwards. A crash in between
       * does not change it.
       */
      readonly ending?: RunEnding;
    }
  | {
      readonly kind: 'intent';
      readonly call: CallId;
      readonly action: string;
      readonly device: string;
      readonly expectation: Expectation | null;
      /**
       * Before a use of a key is disabled: the fingerprint that the key and its copy had in common. Afterwards, the
       * key may not be able to compute it.
       */
      readonly compared?: Fingerprint;
      /**
       * Before the statement that a key is unused: the fingerprint of that key. If its device has an audit log, also
       * the position of the last reading (see ledger/usage-record.ts), and the number of the newest entry.
       */
      readonly stated?: {
        readonly fingerprint: Fingerprint | null;
        readonly logPosition?: number | undefined;
        readonly logStart?: number | undefined;
        /** Set if the statement came from the file of the migration, so that removing it there ends it. */
        readonly isFromFile?: true | undefined;
        readonly logEntry?: number | undefined;
      };
      /** Before an attribute is changed: its value so far. Absent in the journals of release 0.6.0 and earlier. */
      readonly changed?: ChangedAttribute;
      /** Before a secret or private key is destroyed that the run has not created for its own work: its name. */
      readonly destroys?: string;
      /** Before a key is changed or destroyed: the comparison of the item, which may be impossible afterwards. */
      readonly verified?: Verification;
      /** Set if the gate refused the call, and the operator overrode it: the reason of the gate. */
      readonly overridden?: string;
    }
  | {
      readonly kind: 'outcome';
      readonly call: CallId;
      readonly result: 'applied' | 'not-applied' | 'unknown';
      /** False while the call still has to be reconciled. */
      readonly settled: boolean;
      readonly outputs: Outputs | null;
      readonly error: ErrorRecord | null;
    }
  | {
      readonly kind: 'item';
      readonly item: number;
      readonly state: ItemState;
      readonly reason: string | null;
      readonly target: unknown;
      readonly verification: Verification | null;
      readonly error: ErrorRecord | null;
      /** Set if the key had arrived on the target, and `keyferry verify` later found it missing or different. */
      readonly wasMigrated?: true;
      /** Set by `keyferry verify`, which writes outside the sessions of the run. */
      readonly position?: Position | undefined;
    }
  | {
      readonly kind: 'check';
      readonly name: string;
      readonly result: 'passed' | 'failed';
      readonly detail: unknown;
      /** Set by `keyferry verify`. */
      readonly position?: Position | undefined;
    }
  /** `reason` is null if a later attempt deleted the object. */
  | {
      readonly kind: 'leftover';
      readonly device: string;
      readonly object: string;
      readonly reason: string | null;
      /** Null if something has failed. Absent if the object was deleted. */
      readonly cause?: LeftoverCause | null;
      readonly wrappingKey?: LeftWrappingKey;
    }
  | { readonly kind: 'cancel'; readonly by: string }
  | ({ readonly kind: 'approval'; readonly generation: number; readonly step: string } & ApprovalEvent)
  /** `keyferry retry` made the items in these states pending again, in a new generation. */
  | { readonly kind: 'reset'; readonly generation: number; readonly states: readonly ItemState[] };

/** A wrapping key that the playbook has created and not deleted. */
export interface LeftWrappingKey {
  readonly locator: Locator;
  /** The arguments of `keyferry` that delete the key, or null if no playbook of keyferry can. */
  readonly command: string | null;
  /** Without `command`: the arguments that look for the key after the vendor's tool has deleted it. */
  readonly search?: string;
}

/** The model and firmware that a device reported when a process began to work on the run. */
export interface DeviceModel {
  /** Role in the playbook. */
  readonly role: string;
  readonly manufacturer: string;
  readonly model: string;
  readonly firmware: string;
}

/** Name of the `check` entry that `keyferry verify` writes at its end. Its `detail` is a `VerifiedCounts`. */
export const VERIFY_CHECK = 'verify';

export interface VerifiedCounts {
  readonly same: number;
  /** The keys among `same` that were compared with a record instead of their source. Absent if there are none. */
  readonly byRecord?: number;
  /** Keys that differ from their source, have lost a use, or no longer exist. */
  readonly different: number;
  /**
   * Keys that keyferry cannot compare: the playbook says `verify: weak`, or the device itself compared the key during
   * the run.
   */
  readonly notCompared: number;
  /** Successors, which have nothing to compare, because their material is new. Absent if there are none. */
  readonly replaced?: number;
}

/** Name of the `check` entry with the keys that the operator agreed to roll back. Its `detail` is a `RollbackScope`. */
export const ROLLBACK_CHECK = 'rollback';

export interface RollbackScope {
  /** Ranges of `RollbackItem.index`. Each range has its first and its last index. */
  readonly items: readonly (readonly [number, number])[];
  /** The reason that the operator gave with `--override`. */
  readonly override?: string | undefined;
}

export interface ChangedAttribute extends AttributeChange {
  /** The key under the name that it had before the call. */
  readonly key: Locator;
  /** The role of the device that can read the key. */
  readonly holder: string;
  /** Absent if the device does not report the attribute. */
  readonly before?: AttributeValue | undefined;
}

export interface RunEnding {
  readonly state: 'done' | 'failed' | 'cancelled' | 'rolled-back';
  readonly error: ErrorRecord | null;
}

/** Each field is one line of ASCII text. */
export interface ApprovalSubject {
  readonly action: string;
  readonly playbook: string;
  readonly devices: string;
  readonly keys: string;
  /** Names the first keys, and the list that has selected them. Absent in requests of earlier releases. */
  readonly labels?: string;
  /** The sentence from the playbook that the approvers sign. */
  readonly statement?: string;
  /** The fields above, as the approvers sign them. Up to release 0.4.0, each field is one line instead. */
  readonly lines?: readonly string[];
}

/**
 * In each generation, a step has at most one open request. A new request replaces the old one, and signatures of the
 * old one no longer count.
 */
export type ApprovalEvent =
  | {
      readonly event: 'requested';
      readonly quorum: number;
      /** Hex. */
      readonly nonce: string;
      /** Milliseconds since the epoch. */
      readonly expiresAt: number;
      /**
       * Describes the plan for the approver, as a part of the text to sign. Journals of older versions do not have it.
       */
      readonly about?: ApprovalSubject;
    }
  | {
      readonly event: 'signed';
      readonly nonce: string;
      readonly approver: string;
      /**
       * SubjectPublicKeyInfo in base64. The entry includes the key so that the journal alone proves the signature. The
       * plan pins the key's SHA-256.
       */
      readonly publicKey: string;
      readonly keySha256: string;
      /** Base64. */
      readonly signature: string;
      /** SHA-256 of the signed statement, hex. */
      readonly statementSha256: string;
    }
  /** Enough approvers signed in time, and the step begins. It needs no further approval in this generation. */
  | { readonly event: 'granted'; readonly nonce: string; readonly approvers: readonly string[] };

/**
 * rolled-back: `keyferry rollback` deleted what the run had created for the item.
 * replaced: the key stays where it is, and the target has a new key, its successor.
 */
export type ItemState = 'pending' | 'migrated' | 'skipped' | 'failed' | 'needs-attention' | 'rolled-back' | 'replaced';

export interface Verification {
  readonly method: string;
  readonly strength: 'strong' | 'weak' | 'none';
  readonly result: 'same' | 'different' | 'not-compared';
}
