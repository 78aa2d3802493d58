/** The data of a plan: a playbook with its devices, its inputs and the keys that were found. */

import { basename } from 'node:path';
import type { Fact } from '../../device/action-spec.ts';
import type { BoundDevice, Trust } from '../../device/adapter.ts';
import type { FileRow } from '../../device/built-in/described-files.ts';
import type { Difference } from '../../device/properties/differences.ts';
import type { KmsUsage } from '../../device/services/kms-usage.ts';
import type { Trial } from '../../device/trial.ts';
import type { CanaryKind } from '../../playbook/canary-kinds.ts';
import type { Json, PlaybookFile } from '../../playbook/model.ts';
import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import { type KeyRecord, type KeyRef, type RecordedKey, shownName } from '../../primitives/keys/key-record.ts';
import type { Position } from '../order/moment.ts';
import type { ItemCause, StoredWarnings } from './causes.ts';
import { type CountedEffect, type ItemEffect, newKeysOf } from './effects.ts';
import type { Listing } from './key-list.ts';
import { releaseField } from './release-field.ts';
import { trialSentences } from './trial-sentences.ts';

/** The format of new plans. records/upgrade converts the earlier ones. */
export const PLAN_FORMAT = 5;

export type ItemAction = 'move' | 'skip' | 'block' | 'duplicate';

export interface PlanItem {
  /** Position in the plan, starting at 0. */
  readonly index: number;
  /**
   * A short id that is unique in the plan: 16 hex digits, with `-2`, `-3`, … if several keys cannot be distinguished.
   */
  readonly key: string;
  readonly label: string;
  readonly action: ItemAction;
  readonly reason: string | null;
  /** For a blocked or skipped item: the causes behind `reason` to which code reacts. */
  readonly causes?: readonly ItemCause[];
  /** Information that does not change the action. */
  readonly notes: readonly string[];
  /** The positions of the notes that only repeat what the plan is for. Absent if the item has no notes. */
  readonly routineNotes?: readonly number[] | undefined;
  /**
   * The answer of the gate for a key that the run disables or destroys. proven: it has another way. only-here: it
   * has none, and the playbook claims none. overridden: the gate refused, and the operator overrode it.
   */
  readonly gate?: 'proven' | 'only-here' | 'overridden';
  /** True if a key with the disposition `destroy` has a copy or a successor in spite of it. */
  readonly hasSubstitute?: true;
  /** For a replaced signing key: the statement that nobody needs its signatures. */
  readonly trust?: string;
  /** True if the run disables a replaced signing key that lacks this statement. */
  readonly isTrustOpen?: true;
  /** For a key that cannot be disabled: the statement that no application uses it. */
  readonly unused?: string;
  /**
   * Names of `allow_lost`. For a key that the run destroys: all that its copy or successor lacks. For a key that the
   * run brings: the uses that it gives up.
   */
  readonly lacks?: readonly string[];
  /** True if the copy or successor will be exportable. Plans of releases up to 0.8.0 do not say. */
  readonly isExportable?: true | undefined;
  /** True if the plan saw that the copy or successor which earlier runs recorded is lost. */
  readonly refutes?: true;
  /** True if a key service has the copy already, and the run must still prove its material. */
  readonly isUnproven?: true;
  /** The fingerprint of a successor that the plan has found on the target. */
  readonly successor?: Fingerprint;
  /** The type of that successor, if it differs from that of the old key. */
  readonly successorType?: KeyRecord['type'];
  /** The id and the label (hex) of that successor, if its device has not named it as the plan would. */
  readonly successorName?: Pick<KeyRecord['locator'], 'id' | 'label'>;
  /** For an item that a condition leaves out: the ids of the steps that still run, because they write files. */
  readonly fileSteps?: readonly string[];
  /** Lists the effects for an item that moves. Absent in plans of earlier releases. */
  readonly effects?: readonly ItemEffect[];
  readonly source:
    | (Listing & {
        readonly kind: 'key';
        readonly record: KeyRecord;
        /** See `KeyRef`. A public key has it in a retirement, and a private key if the plan generates successors. */
        readonly otherHalf?: KeyRef['otherHalf'];
        /** For a private key in step 1 of a retirement: its public keys that encrypt, and that the plan leaves out. */
        readonly missedPublicKeys?: readonly Pick<KeyRecord['locator'], 'id' | 'label'>[];
        /** The choice for `mechanism: auto`. Absent if the playbook has none, or if the key does not move. */
        readonly mechanism?: string;
        /** The cell under `kms-usage`. Absent if the plan creates no keys in AWS KMS. */
        readonly listedUsage?: KmsUsage;
        /** The id of the prepared key in AWS KMS. An alias in the list may point elsewhere when the plan runs. */
        readonly preparedKey?: string;
        /** See `KeyRef`. Only items that move have it. */
        readonly recordedKey?: RecordedKey;
      })
    | {
        readonly kind: 'file';
        readonly path: string;
        readonly size: number;
        /** Only for files that a manifest lists. */
        readonly row?: FileRow;
        /** Only for the certificate of a successor in a migration: the value of `item.like`. */
        readonly like?: string;
      };
}

export interface PlanDevice {
  /** Role in the playbook. */
  readonly role: string;
  /** Name in the devices file. */
  readonly name: string;
  readonly adapter: string;
  readonly driver: string;
  readonly trust: Trust;
  readonly serial: string;
  readonly label: string;
  /** Only for an adapter from outside: its package and version, or its file and SHA-256. Nothing is loaded by it. */
  readonly plugIn?: string;
}

/** A device that a run changes. */
export interface DeviceUse {
  readonly device: BoundDevice;
  /** True if no other run may change the device at the same time. */
  readonly isExclusive: boolean;
}

/**
 * An object that a run creates on a device, or the source key from which it does so. Two runs must not use the same one
 * at the same time.
 */
export interface UsedObject {
  readonly device: BoundDevice;
  /** For comparison only. */
  readonly name: string;
  /** The label of the item, or null for an object that is created once. */
  readonly label: string | null;
}

export interface PlanSummary {
  readonly total: number;
  readonly move: number;
  readonly skip: number;
  readonly block: number;
  readonly duplicate: number;
}

export interface PlanStepLine {
  readonly id: string;
  readonly do: string;
  readonly summary: string;
  readonly device: string;
  readonly effect: string;
  readonly pointOfNoReturn: boolean;
  /** For steps that delete something: what they delete, in words. */
  readonly object?: string;
  /**
   * For steps that delete something. `temporary`: only objects that the run creates for itself, such as wrapping keys.
   * `source`: the key or file that is moved.
   */
  readonly deletes?: 'temporary' | 'source' | 'other';
  /**
   * Set if the step does something else with the items than to move them, for example if it generates successors for
   * keys.
   */
  readonly work?:
    | 'replace'
    | 'certify'
    | 'retire'
    | 'destroy'
    | 'reencrypt'
    | 'pack'
    | 'try'
    | 'confirm'
    | 'commit'
    | 'rotate';
  /** True if some items arrive on a device without this `work`. The plan then calls all its items "processed". */
  readonly isPartial?: true;
  /** The fact that the step establishes, or null. */
  readonly establishes: Fact | null;
  /** For steps that create a copy: the uses and restrictions that the playbook changes or may lose on purpose. */
  readonly differs?: readonly string[];
  /** True if people who have a private key can read the keys. Other steps expose them to this computer. */
  readonly isForPeople?: true;
  /** How many approvers must sign before the step starts. Absent: no approval is needed. */
  readonly quorum?: number;
}

/** Plans of releases up to 0.8.0 have no `to` and no `effect`. */
export interface CountedDifference
  extends Omit<Difference, 'shared' | 'to' | 'effect'>,
    Partial<Pick<Difference, 'to' | 'effect'>> {
  /** The number of objects with this difference. */
  readonly count: number;
  /** All attributes in which each of these keys differs for this reason, with commas between them. */
  readonly allLost?: string;
  /** Only for a difference with an effect: the names of the first of these items. */
  readonly names?: readonly string[];
}

/** A request to approve the plan of a migration, with its signatures. */
export interface PlanApproval {
  /** The step of the run for which the signatures count. */
  readonly step: string;
  readonly quorum: number;
  readonly nonce: string;
  /** Milliseconds since the epoch. */
  readonly expiresAt: number;
  readonly about: Readonly<Record<'action' | 'playbook' | 'devices' | 'keys', string>> & {
    /** The text that the approvers sign. Requests before 0.5.0 have one line for each field instead. */
    readonly lines?: readonly string[];
  };
  /** The fields are those of a signature in the journal. */
  readonly signatures: readonly (Readonly<
    Record<'approver' | 'publicKey' | 'keySha256' | 'signature' | 'statementSha256', string>
  > & { readonly at: number })[];
}

/** Everything in a plan except its items. */
export interface PlanHead extends StoredWarnings {
  /** The format in which the plan was stored. The digest covers it. */
  readonly format: 1 | 2 | 3 | 4 | typeof PLAN_FORMAT;
  readonly playbook: string;
  readonly title: string;
  readonly digest: string;
  /** The data that the digest covers. Its `items` field is the hash of all items. */
  readonly document: Json;
  readonly inputs: Readonly<Record<string, Json>>;
  readonly devices: readonly PlanDevice[];
  readonly approvers: Readonly<Record<string, string>>;
  readonly summary: PlanSummary;
  readonly prepare: readonly PlanStepLine[];
  readonly finally: readonly PlanStepLine[];
  readonly each: readonly PlanStepLine[];
  readonly canary?: PlanStepLine | null;
  /** The canaries that follow the one of the playbook. Absent: there are none. */
  readonly moreCanaries?: readonly CanaryKind[];
  /**
   * Only with `mechanism: auto`: the mechanism of each canary, by the name of its kind. A canary without an entry is
   * not sent, because no real key goes its way.
   */
  readonly canaryMechanisms?: Readonly<Record<string, string>>;
  /** Only with `mechanism: auto`: how many keys move with each mechanism. */
  readonly mechanisms?: Readonly<Record<string, number>>;
  /** The results of the throw-away keys that the plan has sent. The digest does not cover them. */
  readonly trials?: readonly Trial[];
  readonly afterEach?: readonly PlanStepLine[];
  readonly exposesPlaintext: boolean;
  readonly estimateSeconds: number;
  /** The salt of all fingerprints in this plan, in hex. */
  readonly salt: string;
  /** Set if people could guess the secret of an item. The digest and the plan file then have this, and no `salt`. */
  readonly saltDigest?: string | undefined;
  readonly fingerprinted: boolean;
  readonly itemsHash: string;
  /** Problems of the whole plan that prevent a run. */
  readonly blocks: readonly string[];
  /** The warnings that the short plan of a migration shows too. Absent if there are none. */
  readonly notable?: readonly string[];
  /** The statements of the items about trust, as sentences for the approvers. Absent if there are none. */
  readonly trustStatements?: readonly string[];
  /** Set if the plan retires keys that cannot be disabled: their number, and sentences for the approvers. */
  readonly workingKeys?: {
    readonly count: number;
    /** The number of data objects among them. Absent if there are none. */
    readonly dataObjects?: number;
    readonly sentences: readonly string[];
  };
  /** For a plan that destroys keys: sentences that count what the gate has relied on. Approvers sign them. */
  readonly grounds?: readonly string[];
  /** The attributes that will differ on the copies. Absent if there are none, and in plans of earlier releases. */
  readonly differences?: readonly CountedDifference[];
  /** Counts the objects that the run will create, change and destroy. Absent in plans of earlier releases. */
  readonly effects?: readonly CountedEffect[];
  readonly version: string;
  readonly createdAt: string;
  /** The digest does not cover it. Absent in plans of releases up to 0.7.0. */
  readonly position?: Position;
  /**
   * How many keys the source device had, without public keys. Absent for plans over files, and in plans of earlier
   * releases.
   */
  readonly inventory?: {
    readonly serial: string;
    readonly keys: number;
    /** True if the playbook has the inputs `label` and `id`, and the device has listed no key with both. */
    readonly lacksNamedKey?: true | undefined;
  };
  /**
   * Where the playbook was read. The digest covers the playbook itself and not this field. Absent in plans of earlier
   * releases.
   */
  readonly playbookFile?: PlaybookFile;
  /** The list that has narrowed the playbook, in words. */
  readonly keyList?: string;
  /** The migration whose command has made the plan, as `NAME/STAGE`. The digest does not cover it. */
  readonly migration?: string;
  /**
   * Only in the journal of a stage: the inputs that were given with `-i`. The others came from the file of the
   * migration. Absent in runs of earlier releases.
   */
  readonly typedInputs?: readonly string[];
  /** Only in a journal: true if the run leaves out what is blocked, and so also a kind of key whose canary fails. */
  readonly skipsBlocked?: true;
  /** Only in a journal: the saved plan of a migration to which the run was held, and the position of its stage. */
  readonly migrationPlan?: {
    readonly digest: string;
    readonly stage: number;
    readonly approval?: PlanApproval;
    /** The inputs of the stage that the file of the migration had, as text. Absent in runs of earlier releases. */
    readonly fileInputs?: Readonly<Record<string, string>>;
  };
  /** Only in a journal: the names of the migrations that the gate has read when the run started. */
  readonly gatedBy?: readonly string[];
  /** Only in a journal: the absolute path of the state directory at the start. Absent in runs of earlier releases. */
  readonly stateDirectory?: string;
  /**
   * The absolute paths of the project and of its state directory when the plan was made. The digest does not cover
   * them. Absent in plans of releases up to 0.5.0.
   */
  readonly project?: { readonly folder: string; readonly home: string };
  /** The reason that the operator gave with `--override`. */
  readonly override?: string;
  /** How many keys the run destroys that keyferry has not seen on another device. Absent if there are none. */
  readonly onlyHere?: number;
}

/** Returns undefined if the devices file has enough approvers. Two names with the same key count as one. */
export function approverShortage(head: PlanHead): { readonly present: number; readonly needed: number } | undefined {
  const steps = [...head.prepare, ...head.each, ...(head.afterEach ?? []), ...head.finally];
  const needed = Math.max(0, ...steps.map(({ quorum = 0 }) => quorum));
  const present = new Set(Object.values(head.approvers)).size;
  return head.blocks.length > 0 && present < needed ? { present, needed } : undefined;
}

export const playbookFileText = ({ path, isShipped }: PlaybookFile): string =>
  isShipped ? `${basename(path)}, which comes with keyferry` : path;

/** The name of a shipped playbook says what it does. For any other playbook, only the effects say that. */
export const hasOwnPlaybook = ({ playbookFile }: PlanHead): boolean => playbookFile?.isShipped === false;

/** Returns the label and the id that the key of an item gets, from a list of keys or from the steps of the playbook. */
export function newNameOf(item: PlanItem, head: PlanHead): Listing['newName'] {
  const { source, label } = item;
  if (source.kind !== 'key') return undefined;
  const [key] = hasOwnPlaybook(head) ? newKeysOf(item, head.effects) : [];
  const ownLabel = typeof key?.name === 'string' && key.name !== label && { label: key.name };
  const ownId = typeof key?.id === 'string' && key.id !== source.record.id && { id: key.id };
  return ownLabel || ownId ? { ...source.newName, ...ownLabel, ...ownId } : source.newName;
}

export const unusedFileNotes = (file: PlaybookFile | undefined): readonly string[] =>
  (file?.unused ?? []).map(
    (name) =>
      `${name} in this folder is not used, and differs from the playbook that comes with keyferry; to use it, write its name with the extension`,
  );

export interface Plan {
  readonly head: PlanHead;
  readonly items: readonly PlanItem[];
}

/** Frees the memory of the items. The head stays readable, and reading `items` afterwards throws. */
export function releaseItems(plan: Plan): void {
  releaseField(plan, 'items');
}

export function summaryOf(items: readonly PlanItem[]): PlanSummary {
  const counts = { move: 0, skip: 0, block: 0, duplicate: 0 };
  for (const { action } of items) counts[action] += 1;
  return { total: items.length, ...counts };
}

/** Says which mechanisms the plan has chosen with `mechanism: auto`, and what its trials have shown. */
export function mechanismSentences({ mechanisms = {}, trials = [] }: PlanHead): readonly string[] {
  const parts = Object.entries(mechanisms).map(
    ([name, count]) => `${name} for ${count.toLocaleString('en-US')} ${count === 1 ? 'key' : 'keys'}`,
  );
  return [...(parts.length === 0 ? [] : [`Wrapping: ${parts.join(', ')}.`]), ...trialSentences(trials)];
}

/** True for the stage `escrow` of a migration. No application uses its copies. */
export const isEscrow = (plan: Pick<PlanHead, 'migration'>): boolean => stageOf(plan) === 'escrow';

/** Returns the stage for which a migration has made the plan. It is empty for the plan of a single playbook. */
export const stageOf = ({ migration }: Pick<PlanHead, 'migration'>): string => migration?.split('/')[1] ?? '';

/** Returns the name of the migration whose command has made the plan. */
export const migrationOf = ({ migration }: Pick<PlanHead, 'migration'>): string | undefined => migration?.split('/')[0];

/** The name of an item for people. `label` is empty for a key without a label. */
export const itemName = ({ label, source }: Pick<PlanItem, 'label' | 'source'>): string =>
  source.kind === 'key' && (label === '' || source.record.aliases !== undefined) ? shownName(source.record) : label;
