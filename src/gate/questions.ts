/** Every question to the gate is the same: what is lost if this goes? "This" is a use, a key, a copy or a file. */

import type { KeyRecord, KeyRef, Locator, Usage } from '../primitives/keys/key-record.ts';
import type { Consent } from '../records/ledger/current-migration.ts';
import type { Justification } from '../records/ledger/entry.ts';
import type { FreshArrival } from './substitutes/find-substitute.ts';

export interface KeyQuestion extends Consent {
  /** `use`: a use is disabled. `key`: the key is destroyed. `device`: the key and its certificates are lost. */
  readonly loss: 'use' | 'key' | 'device';
  /** The role of its device. */
  readonly device: string;
  /** The key as it was read a moment ago. A fingerprint must have the salt of the gate. */
  readonly record: KeyRecord;
  /** True if somebody relies on a copy or successor, so that the key must have one. */
  readonly isClaimed: boolean;
  /** True if an earlier step demands a key that applications can use in its place. */
  readonly isSuccessorRequired?: boolean;
  /** True for the keys of `retire`, which disables only what it could also destroy. */
  readonly isRetired?: boolean;
  /** True for the plans and runs of `retire`. Only they destroy a key because of its disposition. */
  readonly isOfMigration?: boolean;
  /** Set by a check, which has just found that the disposition `destroy` covers the key. */
  readonly discard?: Justification | undefined;
  /** Set by a check, which has just found that a decision leaves the key behind. */
  readonly isLeft?: boolean;
  /** True if the step disables decryption, and its playbook has no step that disables public keys. */
  readonly endsDecryption?: boolean;
  /** Set if the key keeps its uses, and the step records this statement that no application needs them. */
  readonly unused?: string | undefined;
  /** The roles of the devices on which later steps destroy a key for the same item. */
  readonly laterLosses?: readonly string[];
  readonly fresh?: FreshArrival | undefined;
  /** Set by a plan whose run will first bring the key to the device with the role `to`, without the uses `taken`. */
  readonly expected?: { readonly kind: FreshArrival['kind']; readonly to: string; readonly taken?: readonly Usage[] };
  /** Only a plan shows warnings, and finding them can compare every key of a folder. */
  readonly wantsWarnings?: true;
}

export interface CopyQuestion {
  readonly loss: 'copy';
  /** False for the clean-up of an item that its journal calls unfinished. That journal may be a restored one. */
  readonly isRollback: boolean;
  /** The role of the device of the source key. */
  readonly device: string;
  /** The source key as the plan of the copy has seen it. */
  readonly planned: KeyRecord;
  /** True if the same rollback enables the uses of the source again. */
  readonly switchesOn: boolean;
  /** The single uses that the same rollback gives back to the source. */
  readonly restoredUses?: readonly string[] | undefined;
  readonly copies: readonly Locator[];
  /** When the run has finished its own work with the copies, in milliseconds since the epoch. Absent if they stay. */
  readonly finishedAt?: number | undefined;
  /** The key that has unwrapped the copy, if it may still exist. */
  readonly opener?: KeyRef | undefined;
}

/** A rollback deletes the re-encrypted version of a file, or replaces it by the old one. */
export interface FileQuestion {
  readonly loss: 'file';
  readonly path: string;
  /** The SHA-256 of the result that the run has written or put in place. Earlier releases recorded none. */
  readonly digest: string | undefined;
}

export type Question = KeyQuestion | CopyQuestion | FileQuestion;

export type KeyKind =
  /** `check` asks whether the whole device can go. */
  | 'check'
  /** `retire` disables a use. */
  | 'retire'
  /** A playbook that looks for a copy or successor disables a use. */
  | 'switch-off'
  /** A playbook that looks for neither disables a use. */
  | 'bare-switch-off'
  /** Any playbook destroys a key. */
  | 'destroy'
  /** A plan asks ahead, because its run has yet to create the copy or successor. */
  | 'planned-switch-off'
  | 'planned-destroy'
  /** A playbook destroys a public key. */
  | 'public-key';

export type CopyKind = 'rollback' | 'clean-up';
export type FileKind = 'file-rollback';
export type QuestionKind = KeyKind | CopyKind | FileKind;

export function kindOfKeyQuestion({ loss, record, isClaimed, isRetired, expected }: KeyQuestion): KeyKind {
  if (expected !== undefined) return loss === 'use' ? 'planned-switch-off' : 'planned-destroy';
  if (record.class === 'public') return 'public-key';
  if (loss === 'device') return 'check';
  if (loss === 'key') return 'destroy';
  if (isRetired) return 'retire';
  return isClaimed ? 'switch-off' : 'bare-switch-off';
}
