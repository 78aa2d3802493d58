/**
 * The documents that commands print with `--json`, and that the library returns. Fields may be added but never renamed,
 * because other programs read them. docs/reference/command-line.md says what they mean.
 */

import type { Trial } from '../../device/trial.ts';
import type { MigrationEdit } from '../../playbook/migration-edit.ts';
import type { ErrorRecord } from '../../primitives/errors/keyferry-error.ts';

/** The output of `keyferry plan --json`. */
export interface PlanDocument {
  readonly format: number;
  readonly playbook: string;
  readonly playbookFile: {
    readonly path: string;
    readonly isShipped: boolean;
    readonly unused: readonly string[];
  } | null;
  readonly title: string;
  /** Covers everything that decides what a run will do. */
  readonly digest: string;
  /** `plugIn` names the package and version of an adapter from outside. */
  readonly devices: readonly Readonly<
    Record<'name' | 'adapter' | 'driver' | 'trust' | 'role' | 'serial' | 'label', string> & {
      plugIn?: string | undefined;
    }
  >[];
  readonly summary: Readonly<Record<'total' | 'move' | 'skip' | 'block' | 'duplicate', number>>;
  readonly items: readonly PlannedItem[];
  /** Only with `mechanism: auto`: how many keys move with each mechanism. */
  readonly mechanisms?: Readonly<Record<string, number>> | undefined;
  /** The results of the throw-away keys that the plan has sent, for each kind of key and each mechanism. */
  readonly trials?: readonly Trial[] | undefined;
  readonly prepare: readonly PlannedStep[];
  readonly canary: PlannedStep | null;
  readonly moreCanaries: readonly string[];
  readonly each: readonly PlannedStep[];
  readonly afterEach: readonly PlannedStep[];
  readonly finally: readonly PlannedStep[];
  readonly exposesPlaintext: boolean;
  readonly estimateSeconds: number;
  readonly fingerprinted: boolean;
  readonly inputs: Readonly<Record<string, unknown>>;
  /** The reasons why the plan as a whole cannot run. */
  readonly blocks: readonly string[];
  readonly warnings: readonly string[];
  readonly differences: readonly PlannedDifference[];
  /** Each kind of effect once, with the name of its first object. Absent in plans of releases before 0.4.1. */
  readonly effects?: readonly (PlannedEffect & { readonly count: number; readonly isOfItems: boolean })[] | undefined;
  /** The sentences that the screen shows under "Cannot be undone". They name all that a rollback will keep. */
  readonly cannotBeUndone?: readonly string[] | undefined;
  readonly version: string;
  readonly createdAt: string;
}

/** A property in which copies or successors will differ from their old objects. */
export interface PlannedDifference {
  readonly object: 'key' | 'public key' | 'certificate' | 'data object';
  readonly attribute: string;
  /** The value on the source: `true`, `false`, `set`, `none` or `unknown`. */
  readonly from: string;
  /** The value on the new object, in the same words, or `other`. Absent in plans of releases up to 0.8.0. */
  readonly to?: string | undefined;
  readonly effect: 'can-do-less' | 'can-do-more' | 'none';
  /** True if the playbook, an input or a decision asks for the new value. */
  readonly isRequested?: true | undefined;
  /** The names of the first objects, unless the difference has no effect. */
  readonly names?: readonly string[] | undefined;
  readonly reason: string;
  /** The number of objects with this difference. */
  readonly count: number;
}

/** Says that a document has only the objects of one owner or wave. */
export interface FilterDocument {
  /** As the list of keys spells it. The empty text stands for the objects without an owner. */
  readonly owner?: string | undefined;
  readonly wave?: string | undefined;
  readonly sentence: string;
}

/** The fields that a key gets from its row in a list of keys. */
export interface ListedFields {
  readonly newName?: { readonly label?: string | undefined; readonly id?: string | undefined } | undefined;
  readonly wave?: string | undefined;
  /** The other columns of the list, by their titles. */
  readonly columns?: Readonly<Record<string, string>> | undefined;
}

/** A key or file of a plan. */
export interface PlannedItem extends ListedFields {
  readonly key: string;
  readonly label: string;
  /** Set if the label is not valid UTF-8. `label` then contains the same hex digits. */
  readonly labelHex?: string | undefined;
  readonly action: 'move' | 'skip' | 'block' | 'duplicate';
  readonly reason: string | null;
  readonly notes: readonly string[];
  /** The choice for `mechanism: auto`. */
  readonly mechanism?: string | undefined;
  /** Everything that the run does for an item that moves. */
  readonly effects?: readonly PlannedEffect[] | undefined;
}

/** One thing that a run will do to a device or to a file. */
export interface PlannedEffect {
  /** temporary: the object exists only during the run. unknown: the action predicts nothing. */
  readonly fate: 'created' | 'changed' | 'destroyed' | 'temporary' | 'unknown';
  /** The name of the device, or null for files. */
  readonly device: string | null;
  /** A noun such as `secret key`, `alias` or `file`. */
  readonly what: string;
  /** The label or path, or null if only the run can know it. */
  readonly name: string | null;
  /** Set if the playbook or a list of keys chooses the id. Null if only the run can know it. */
  readonly id?: string | null | undefined;
  /** Says who gets the use of the key, and which tags it gets. */
  readonly rights?: string | undefined;
  /** Describes a change. For an attribute, it has the name and the new value. */
  readonly how?: string | undefined;
  /** The name of the attribute that a step changes. */
  readonly attribute?: string | undefined;
  /** Only if nothing can take the effect back: the reason. */
  readonly whyFinal?: string | undefined;
  /** True for a new or changed object that a rollback leaves as it is. */
  readonly outlastsRollback?: true | undefined;
  /** True if a condition decides about the effect, and only the run can evaluate it. */
  readonly isUncertain?: true | undefined;
}

/** A step of a plan. */
export interface PlannedStep {
  readonly id: string;
  readonly do: string;
  readonly device: string;
  readonly summary: string;
}

/** The states of a run. A later release may add others, so the type takes any text. */
export type RunStateName =
  | 'planned'
  | 'preparing'
  | 'proving'
  | 'moving'
  | 'finishing'
  | 'done'
  | 'failed'
  | 'paused'
  | 'waiting'
  | 'cancelled'
  | 'rolling-back'
  | 'rolled-back'
  | (string & {});

/** The last line of `run`, `resume` and `status` with `--json`. */
export interface RunDocument {
  readonly run: string;
  /** A run that is `done` can still have keys that failed. */
  readonly state: RunStateName;
  /** `total` is the sum of the other counts. Duplicates count as skipped, and `skippedBy` splits `skipped`. */
  readonly summary: Readonly<
    Record<'total' | 'migrated' | 'skipped' | 'failed' | 'pending' | 'needsAttention', number>
  > & {
    /** Only after a rollback. */
    readonly rolledBack?: number | undefined;
    /** Only if keys got a successor. */
    readonly replaced?: number | undefined;
    readonly skippedBy: Readonly<Record<'alreadyThere' | 'cannotLeave' | 'leftOut', number>>;
  };
  readonly seconds: number;
  readonly leftovers: readonly Readonly<Record<'device' | 'object' | 'reason', string>>[];
  /**
   * Only if the run left out keys that its playbook asks for, has `shortfalls`, or has just dropped items of a
   * migration.
   */
  readonly complete?: false | undefined;
  /**
   * Only at the end of a run: sentences about what it was meant to do and has not done, although no item has failed.
   */
  readonly shortfalls?: readonly string[] | undefined;
  /** Only at the end of a run and in its report: the keys that it has destroyed beside its other work, if any. */
  readonly destroyed?: readonly string[] | undefined;
  /** Only at the end of a run and in its report: the keys whose copies it has not compared, if any. */
  readonly uncompared?: readonly string[] | undefined;
}

/** The output of `keyferry status --json`. */
export interface StatusDocument extends RunDocument {
  readonly reason: string | null;
  /** True if a process works on the run. */
  readonly owned: boolean;
  readonly playbook: string;
  readonly digest: string;
  readonly approvals: readonly Readonly<Record<string, unknown>>[];
  /** The newest result of `verify`. */
  readonly verified: (VerifyDocument['summary'] & { readonly at: string }) | null;
}

/** The output of `keyferry report --json`. */
export interface ReportDocument extends RunDocument {
  /** Only with `owner` or `wave`. They narrow `items`, and the summary still concerns the whole run. */
  readonly filter?: FilterDocument;
  readonly items: readonly ReportedItem[];
  readonly [field: string]: unknown;
}

/** A key or file in a report, and a line of `status --items --json`. */
export interface ReportedItem extends ListedFields {
  readonly key: string;
  readonly label: string;
  readonly labelHex?: string;
  readonly state: 'pending' | 'migrated' | 'skipped' | 'failed' | 'needs-attention' | 'rolled-back' | 'replaced';
  readonly reason: string | null;
  readonly source: Readonly<Record<string, unknown>>;
  readonly target: { readonly locator: unknown; readonly kcv: unknown } | null;
  /** Only in reports, for a key that has arrived on a PKCS#11 device: its URI there (RFC 7512). */
  readonly targetUri?: string;
  readonly verification: ComparedItem['verification'];
  readonly error: ErrorRecord | null;
}

/** The output of `keyferry verify --json`. */
export interface VerifyDocument {
  readonly run: string;
  readonly items: readonly ComparedItem[];
  readonly summary: Readonly<Record<'same' | 'different' | 'notCompared', number>> & {
    readonly byRecord?: number;
    readonly replaced?: number;
  };
  /** Other runs that have moved keys, which this comparison does not cover. */
  readonly otherRuns?: readonly string[] | undefined;
}

/** A key or file that `verify` has compared. */
export interface ComparedItem {
  readonly key: string;
  readonly label: string;
  readonly verification: {
    readonly method: string;
    readonly strength: 'strong' | 'weak' | 'none';
    readonly result: 'same' | 'different' | 'not-compared';
  } | null;
  readonly error: ErrorRecord | null;
  readonly isReplaced?: true | undefined;
  readonly isByRecord?: true | undefined;
}

/** The output of `keyferry rollback --dry-run --json`. */
export interface RollbackDocument {
  readonly run: string;
  readonly items: readonly {
    readonly key: string;
    readonly label: string;
    /** disable: the deletion waits, because a use of the copy may still be reported. `summary` counts it as one. */
    readonly action: 'delete' | 'disable' | 'restore' | 'stay';
    readonly reason: string | null;
    readonly objects: readonly Readonly<Record<'device' | 'object', string>>[];
    readonly overridden?: string | undefined;
    /** True if the device only schedules the deletion. */
    readonly isScheduled?: true | undefined;
    /** True if the copy stays, and an earlier rollback has disabled it. */
    readonly isEnabledAgain?: true | undefined;
  }[];
  readonly summary: Readonly<Record<'delete' | 'stay', number>>;
}

/** The output of `keyferry check --items --json`. */
export interface CheckDocument {
  readonly old: string;
  readonly new: readonly string[];
  readonly simulated: readonly string[];
  readonly checkedAt: string;
  /** True only if nothing needs the old device any more. */
  readonly canGo: boolean;
  /** Only if the device can go: the counts of what that verdict rests on, and the same in words. */
  readonly grounds?: {
    readonly comparedKeys: number;
    readonly uncomparedKeys: number;
    readonly successors: number;
    readonly confirmedFiles: number;
    readonly unconfirmedFiles: number;
    readonly statements: number;
    /** The uses that playbooks have taken from copies: the number of keys, and the names of the first ones. */
    readonly takenUses?: readonly {
      readonly uses: readonly string[];
      readonly keys: number;
      readonly names: readonly string[];
    }[];
    readonly sentences: readonly string[];
  };
  readonly sentence: string;
  readonly total: number;
  readonly open: number;
  readonly problems: readonly string[];
  /** False if the old device may hold more than the check has seen. */
  readonly complete: boolean;
  /** Sentences about the limits of the check, about what stays behind, and about decisions. They block nothing. */
  readonly notes: readonly string[];
  /** Only while the device cannot go: those of the notes that matter once it can. */
  readonly laterNotes?: readonly string[];
  /** Only if copies lack uses: the value of `allow_lost` that consents to all these losses, and a sentence about it. */
  readonly lostUses?: { readonly allowLost: string; readonly text: string } | undefined;
  readonly counts: Readonly<Record<string, number>>;
  /**
   * Only with `owner` or `wave`. They narrow `counts`, `items` and `explained`, and the numbers here are those of the
   * shown objects. The verdict and the other numbers concern all objects.
   */
  readonly filter?: FilterDocument & Readonly<Record<'total' | 'open', number>>;
  readonly unusedRows: readonly string[];
  readonly items: readonly (Readonly<Record<'label' | 'id' | 'kind' | 'finding' | 'reason', string>> & {
    /** Only for a key without a label: the label of its certificate, or its id. It identifies no key. */
    readonly name?: string;
    /** Only for a key whose successor or copy cannot read its data: the statement that no other data needs it. */
    readonly statement?: string;
    /** Only for a replaced signing key: the statement that nobody needs its signatures. */
    readonly trustStatement?: string;
    readonly mayGo: boolean;
  })[];
  /** Only with `explain`: the needs of each object that has this label or id. */
  readonly explained?: readonly ExplainedObject[] | undefined;
}

export interface ExplainedObject extends Readonly<Record<'label' | 'id' | 'kind' | 'finding' | 'reason', string>> {
  /** Only for a key without a label: the label of its certificate, or its id. It identifies no key. */
  readonly name?: string;
  readonly mayGo: boolean;
  /** Set if a decision leaves the object behind. It may then go although needs are open. */
  readonly decision: Readonly<Record<'by' | 'reason', string>> | null;
  /** The decisions that count for the object. */
  readonly decisions: readonly Decision[];
  readonly needs: readonly ExplainedNeed[];
}

/** The answer of a person about particular keys. docs/reference/decisions.md explains the kinds. */
export interface Decision {
  readonly kind:
    | 'disposition'
    | 'elsewhere'
    | 'trust-statement'
    | 'unused'
    | 'allow-lost'
    | 'extractable'
    | 'hmac-hash'
    | 'kms-usage'
    | 'subject';
  readonly value: string;
  /** Only for the dispositions `leave` and `destroy`: who has decided that. */
  readonly by?: string | undefined;
  readonly reason?: string | undefined;
  /** Where it is written, for example `keys.csv:12`. Absent if it comes from the record of a run or a check. */
  readonly place?: string | undefined;
}

/** `text` is the proof, the reason why the need is open, or the cause, in words. src/AUDIT.md lists the names. */
export type ExplainedNeed = Readonly<Record<'need' | 'title' | 'text', string>> &
  (
    | { readonly state: 'met'; readonly proof: string }
    /** `advice` is absent if the text has the way on. */
    | { readonly state: 'open'; readonly finding: string; readonly advice?: string | undefined }
    | { readonly state: 'not-concerned'; readonly cause: string }
  );

/** The output of `keyferry survey --json`. */
export interface SurveyDocument {
  readonly device: string;
  readonly serial: string;
  readonly to: readonly string[];
  /** Sentences about signing keys that need a successor, and about keys that cannot be disabled. May be absent. */
  readonly notes?: readonly string[];
  /** The number of keys for each route. */
  readonly summary: Readonly<Record<string, number>>;
  readonly keys: readonly (Readonly<Record<'label' | 'id' | 'route' | 'reason', string>> & {
    readonly [field: string]: unknown;
  })[];
}

/** Something that is left to do in a migration. */
export interface OpenTask {
  /** Only for a task that can wait: a few words, which a screen shows in place of `text`. */
  readonly brief?: string | undefined;
  /** The kind of the task, such as `certificates` or `trust`. A later release may add others. */
  readonly what: string;
  /** `keyferry` means that the next command does the task. */
  readonly who: 'keyferry' | 'operator' | 'owners' | 'certificate-authority' | 'approvers';
  /** False if earlier tasks or runs must come first. */
  readonly isDue: boolean;
  /** The number of objects. */
  readonly count: number;
  /** The labels of the first 20 objects. */
  readonly objects: readonly string[];
  readonly text: string;
  /** The command that settles the task, or that follows the edit. Null if there is none now. */
  readonly command: string | null;
}

/** The fields that say what is left to do in a migration. */
export interface OpenWorkDocument {
  /** In the order in which people can do the tasks. */
  readonly openWork?: readonly OpenTask[] | undefined;
  /** The lines for `migration.yaml` that these tasks need. Absent if they need none. */
  readonly edit?: MigrationEdit | undefined;
}

/** The output of `keyferry migrate --json` and `keyferry retire --json`. */
export interface MigrationDocument extends OpenWorkDocument {
  readonly migration: string;
  readonly from: string;
  readonly to: string;
  readonly wave: string | null;
  /** The names of the devices that are simulated. */
  readonly simulated: readonly string[];
  /** `done` is about this command and the keys of its list or wave. `check` is about the whole old device. */
  readonly state: 'planned' | 'done' | 'waiting' | 'blocked' | 'paused' | 'failed';
  readonly stages: readonly StageDocument[];
  /**
   * Only in a plan of `migrate`: the sentences of all stages about what cannot be undone, with their counts added up.
   */
  readonly cannotBeUndone?: readonly string[] | undefined;
  /** Only in a plan of `migrate`: the keys that no stage can move or replace, by reason. Absent if there are none. */
  readonly withoutStage?: StageDocument['blocked'] | undefined;
  /** Only for `migrate`: the objects that a decision keeps from the new device. Absent if there are none. */
  readonly withoutCopy?: readonly WithoutCopy[] | undefined;
  /** Only if the command has written or run a plan file: its digest. */
  readonly digest?: string | undefined;
  /** Only with a plan file: the keys and files that are new since it was made. They are not touched. */
  readonly appeared?: StageDocument['blocked'] | undefined;
  /** The runs that the command has started or continued. */
  readonly runs: readonly RunDocument[];
  /** The paths of the CSRs that these runs have written. Absent if there are none. */
  readonly requests?: readonly string[];
  /** The paths of the public keys of the new pairs, in PEM. Absent if there are none. */
  readonly publicKeyFiles?: readonly string[];
  /** The number of replaced keys for which `--cut-over` has recorded that no application uses them. Absent if none. */
  readonly cutOverKeys?: number | undefined;
  /** After step 2 of the retirement: sentences that say how to test the applications during the waiting time. */
  readonly advice?: readonly string[] | undefined;
  readonly waitingFor: readonly Wait[];
  /** Only after the check of `migrate`: the objects that need the old device, and that no list names. */
  readonly unlisted?: { readonly count: number; readonly text: string } | undefined;
  /** Null if the command has ended before its check, or if only blocked work still needs the old device. */
  readonly check: Omit<CheckDocument, 'items' | 'unusedRows'> | null;
  /** Only for `retire`, if it has started no new run: the number of keys at each point of their retirement. */
  readonly standing?:
    | (Readonly<Record<'inUse' | 'decryptOnly' | 'switchedOff' | 'destroyed' | 'stillNeeded', number>> & {
        /** Only with `without-switch-off`: the keys that cannot be disabled, before and after step 2. */
        readonly working?: number;
        readonly statedUnused?: number;
      })
    | undefined;
  /**
   * Only with `standing`: when the waiting time of the last key ends, in ISO 8601. Absent if no
   * key has passed step 2, or if the playbook of step 3 has no input `after_days`.
   */
  readonly waitingTimeEnds?: string | undefined;
  /** The command that comes next, or null if nothing is left. Absent in a plan that waits for its confirmation. */
  readonly next?: string | null | undefined;
  /** Only in the states `paused` and `failed`: why the run has stopped, if one error has stopped it. */
  readonly error?: ErrorRecord | undefined;
}

/** Objects that get no copy for the same reason. */
export interface WithoutCopy {
  /** Null if their disposition has no effect. */
  readonly disposition: 'leave' | 'destroy' | null;
  /** For example `key` or `certificate`. */
  readonly noun: string;
  readonly count: number;
  /** The names of the first 200 objects. */
  readonly names: readonly string[];
  /** Says why the disposition has no effect, or why `retire` cannot destroy the objects. */
  readonly obstacle?: string | undefined;
  /** True if `retire` destroys them only after the statement `unused`. */
  readonly needsStatement?: true | undefined;
  /** The name of the file, if the list under `leave` leaves them behind. */
  readonly list?: string | undefined;
}

/** The plan of one run of a migration. */
export interface StageDocument {
  readonly stage: string;
  readonly playbook: string;
  /** The device to which the stage writes, if that is not the new device of the migration. */
  readonly device?: string;
  /** `key`, `object` or `file`. */
  readonly noun: string;
  /** The verb for the items, such as `move` or `be replaced`. */
  readonly will: string;
  readonly summary: PlanDocument['summary'];
  /** The names of the first items that the stage will process. */
  readonly examples: readonly string[];
  /** Only if the list of keys has waves: the keys and objects of each. Those without a wave have the empty name. */
  readonly waves?: readonly { readonly wave: string; readonly owners: readonly string[]; readonly count: number }[];
  /** The number of keys that get a new name. */
  readonly renamed: number;
  readonly mechanisms: Readonly<Record<string, number>>;
  readonly trials: readonly Trial[];
  /** The `differences` as data. */
  readonly diff: readonly PlannedDifference[];
  readonly differences: readonly string[];
  /** Sentences about the objects and files that the stage creates, changes or destroys for good. */
  readonly effects?: readonly string[];
  /** True if the stage changes no listed file, and runs because the new manifest or the ledger is behind. */
  readonly onlyUpdatesList?: true;
  /** True if the playbook of the stage does not come with keyferry. */
  readonly isOwnPlaybook?: true;
  /** True if only the keys that an earlier stage creates can show whether this stage needs plaintext. */
  readonly mayExposePlaintext?: true;
  /** The notes of the plan about the keys that move, such as a part of a key that stays behind. */
  readonly notes: readonly string[];
  /** Sentences about what cannot be undone, such as copies that become non-exportable. */
  readonly cannotBeUndone: readonly string[];
  /** The `differences` and `notes` that a screen shows without `--verbose`. */
  readonly notable: { readonly differences: readonly string[]; readonly notes: readonly string[] };
  /** The parts of those `notable.notes` that sum up one note about several items. */
  readonly keyNotes: readonly {
    readonly sentence: string;
    readonly note: string;
    readonly count: number;
    readonly names: readonly string[];
  }[];
  /** The other `notable.notes`. */
  readonly stageNotes: readonly string[];
  /** The number of public keys in `summary.move`. */
  readonly publicKeys: number;
  /** The number of keys in `summary.move` that cannot be disabled. Absent if there are none. */
  readonly workingKeys?: number;
  /** The number of data objects among `workingKeys`. Absent if there are none. */
  readonly dataObjects?: number | undefined;
  /** Sentences about the objects that no key takes along. */
  readonly leftBehind: readonly string[];
  readonly exposesPlaintext: boolean;
  /** The number of signatures that the run needs, or 0. */
  readonly quorum: number;
  /** Only if the devices file has too few approvers for the stage. */
  readonly approverShortage?: { readonly present: number; readonly needed: number } | undefined;
  /** The reasons why the plan as a whole cannot run. */
  readonly blocks: readonly string[];
  /** The most frequent reasons, each with some labels. */
  readonly blocked: readonly {
    readonly reason: string;
    readonly count: number;
    readonly examples: readonly string[];
    /** Codes for programs, such as `lacks-usage`. Absent if the reason has none. */
    readonly causes?: readonly string[] | undefined;
  }[];
  readonly skipped: StageDocument['blocked'];
  /** Only with `--items`: every item of the plan. The stage processes the items whose `action` is `move`. */
  readonly keys?: readonly (Pick<PlannedItem, 'label' | 'action' | 'reason'> &
    Readonly<Record<'id' | 'type', string>> & {
      /** Only for a key without a label: the label of its certificate, or its id. It identifies no key. */
      readonly name?: string;
      /** Only for a key that cannot be disabled: the statement that no application uses it. */
      readonly unused?: string;
    })[];
  /** True if the stage needs the result of an earlier one. Only its total is known then. */
  readonly isLater?: boolean;
  /** With `isLater`: the number of items that the stage will probably process. */
  readonly expected?: number;
  /** The id of its run, if this command has started one. */
  readonly run?: string;
}

/** A request to sign the plan of a migration. */
export interface PlanApprovalDocument {
  readonly digest: string;
  /** `ended`: a run of the plan was cancelled, retried or rolled back. */
  readonly state: 'waiting' | 'approved' | 'expired' | 'ended';
  readonly quorum: number;
  readonly nonce: string;
  /** In ISO 8601. */
  readonly expires: string;
  /** The names of the approvers who have signed. */
  readonly approved: readonly string[];
  readonly mayStillSign: readonly string[];
}

/** Something that people must do. */
export interface Wait {
  readonly what:
    | 'signatures'
    | 'plaintext'
    | 'certificates'
    | 'data'
    | 'cut-over'
    | 'decision'
    | 'uses'
    | 'trust'
    | 'escrow'
    | 'migration'
    | 'step';
  readonly text: string;
}
