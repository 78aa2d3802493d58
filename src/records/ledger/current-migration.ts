/**
 * A migration as its file and its lists say it now. Runs only tell what has happened, so the gate learns from here what
 * people have written down since. session/project/read-migration.ts finds and reads the files.
 */

import type { ManifestRows } from '../../device/built-in/file-states.ts';
import type { NewName } from '../../primitives/keys/key-record.ts';
import type { Answer } from '../decisions/answer.ts';
import type { Decisions } from '../decisions/decisions.ts';
import type { NamedObject } from '../plans/key-list.ts';

/** The inputs with which people let keys go. */
export interface Consent {
  /** The statement about all data that no list names. */
  readonly statement?: string | undefined;
  /** The statement that nobody needs signatures of the keys of this command. A migration names its keys instead. */
  readonly trust?: string | undefined;
  /** The names of the uses and restrictions that a copy may lack. */
  readonly allowedLosses?: readonly string[];
  /** True if a playbook may destroy keys that have no copy or successor. No migration gives this consent. */
  readonly withoutSuccessor?: boolean;
  /** The hash that applications use with the HMAC keys for which nothing else names one. */
  readonly hmacHash?: string | undefined;
}

export interface CurrentMigration {
  /** Null if the file cannot be read, and no record has its name. */
  readonly name: string | null;
  /** The path of the file, as messages show it. */
  readonly file: string;
  /** The name of the old device in the devices file. Null: it could be any device. */
  readonly from: string | null;
  /** True if the running command names this file. */
  readonly isOfCommand?: boolean;
  /** True if the file lies in the folder of the command, or beside its devices file. */
  readonly isOfFolder?: boolean;
  /** True if the file lies beside another devices file than that of the command. */
  readonly hasOtherDevices?: boolean;
  /** The options with which a suggested command names the file. Empty if the command finds it without them. */
  readonly fileOption?: string;
  /** Set if the file is missing or cannot be read. It is the end of a sentence about a key, with the way on. */
  readonly problem?: string;
  /** Returns a digest of the content of the file and its lists. Absent if the file cannot be read. */
  digest?(): string;
  readonly manifest?: ManifestRows | undefined;
  /** The manifest of the data keys (DEKs). */
  readonly deks?: ManifestRows | undefined;
  /** Absent if the file cannot be read, or if another file has taken its place. Its manifests still count then. */
  readonly choices?: Choices | undefined;
}

/** Everything in a migration that lets keys go. The inputs of the command line are included. */
export interface Choices extends Omit<Consent, 'trust'> {
  /** The name of the migration. */
  readonly migration: string;
  /** The answers about particular keys. They take precedence over the inputs. */
  readonly decisions: Decisions;
  /** The name of the new device. */
  readonly to: string;
  readonly inputs: Readonly<Record<string, string>>;
  /** The names of the inputs that come from the command line. */
  readonly typedInputs?: readonly string[];
  /** The statements in the file for which the command line has another text. */
  readonly overriddenAnswers?: readonly Answer[];
  /** The input `after_days`, if the migration has it. */
  readonly waitingDays: number | undefined;
  /** True if the migration has that input, even with a value that is no number of days. */
  readonly hasWaitingTime: boolean;
  /** The days that a new run of step 3 would wait. Undefined if its playbook does not say that in the usual way. */
  readonly daysOfStep3: number | undefined;
  /** False if the migration forbids `retire` to take keys that cannot be disabled, even with their statement. */
  readonly isWithoutSwitchOff: boolean;
  /** True if a public key that cannot be disabled needs no statement, although it goes on encrypting. */
  readonly acceptsFixedPublicKeys?: boolean;
  /** The statement that no application uses the keys that cannot be disabled. */
  readonly unused: string | undefined;
  /** The number of signatures that each run needs, or 0. */
  readonly quorum: number;
  /** The waves of the list of keys, in the order in which they are due. */
  readonly waves: readonly string[];
  /** Returns the empty text for an object without a wave, and undefined if the list of keys does not have it. */
  waveOf(object: NamedObject): string | undefined;
  /** The different cells in the column `owner` of the list of keys. */
  readonly owners: readonly string[];
  /** Returns the empty text for a row without an owner, and undefined unless a readable list has a row for it. */
  ownerOf(object: NamedObject): string | undefined;
  /** The name of the device that must have an exportable copy of each key that moves. */
  readonly escrow: string | undefined;
  /** The path of the list of keys. */
  readonly keys: string | undefined;
  /** Set if the list of keys cannot be read. It is the end of a sentence about a key, with the way on. */
  readonly listProblem: string | undefined;
  /** The path of the folder that gets the CSRs. */
  readonly requests: string;
  /** The path of the folder into which people put the certificates of successors. */
  readonly certificates: string;
  /** True if a playbook of the operator makes the cut-over. It need not write a new manifest. */
  readonly hasOwnCutOver: boolean;
  /** The path of the list of objects that stay behind. */
  readonly leave: string | undefined;
  /**
   * Returns null if the list of keys has this key, or if there is no list. Otherwise returns the end of a sentence
   * about the key. With `planned`, the key must still be in the wave that it had in a plan.
   */
  whyUnlisted(key: NamedObject, planned?: { readonly wave?: string | undefined }): string | null;
  newNameOf(key: NamedObject): NewName | undefined;
  /** Returns the label or id in the column `adopt-successor` of the row of this key. */
  namedSuccessorOf(key: NamedObject): string | undefined;
  /** Returns the cell in the column `kms-key` of the row of this key. */
  preparedCellOf(key: NamedObject): string | undefined;
  /** Returns null if the list of keys and the list under `leave` can both be read. */
  whyUnreadable(): string | null;
  /** Returns null unless a decision leaves this key behind, or the list under `leave` cannot be read. */
  whyLeft(key: NamedObject): string | null;
}
