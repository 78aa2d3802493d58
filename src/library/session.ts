/** The types of a session. All of them are a promise to other programs. */

import type {
  CheckDocument,
  MigrationDocument,
  PlanDocument,
  ReportDocument,
  RollbackDocument,
  RunDocument,
  RunStateName,
  StatusDocument,
  SurveyDocument,
  VerifyDocument,
} from '../operations/report/documents.ts';
import type { ErrorRecord } from '../primitives/errors/keyferry-error.ts';

/** Relative paths start at the working directory of the process. */
export interface SessionSettings {
  /** The path of the devices file. */
  readonly devices: string;
  /**
   * The state directory of all methods. Default: `.keyferry` in the working directory, and for `migrate` and `retire`
   * beside their file. So set it if that file is in another folder.
   */
  readonly home?: string;
  /** The address of a PostgreSQL database for the journals. */
  readonly journal?: string;
  /** The variables that the devices file and the inputs can name. Default: `process.env`. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Answers for secrets whose source is `prompt`. Without it, they fail with `secret-unavailable`. */
  readonly askSecret?: (question: string) => Promise<string>;
  /** Gets the sentences that the command line shows while it works. They can contain labels of keys. */
  readonly onNotice?: (text: string) => void;
}

/** For every call that opens devices. */
export interface CallOptions {
  /** A run pauses after its calls in flight, and can be resumed. Other work rejects with `interrupted`. */
  readonly signal?: AbortSignal;
  readonly onProgress?: (progress: Progress) => void;
  /** Tries a PIN again that the device has refused before. */
  readonly retryPin?: boolean;
}

/** `reading` counts the keys or files that were read. The other states are those of a run. */
export interface Progress {
  readonly state: 'reading' | RunStateName;
  /** Null until a run has begun. */
  readonly run: string | null;
  readonly done: number;
  readonly total: number | null;
  readonly etaSeconds: number | null;
}

/** For calls that work with a playbook. */
export interface PlaybookOptions extends CallOptions {
  /** A secret input takes `env:VAR`, `file:PATH` or `prompt`, and never the secret itself. */
  readonly inputs?: Readonly<Record<string, string | number | boolean>>;
  /** Maps roles in the playbook to names in the devices file. */
  readonly roles?: Readonly<Record<string, string>>;
  /** How many keys move at once. Default: the playbook decides. */
  readonly concurrency?: number;
}

/** Narrows a playbook to the keys of a list. */
export interface KeyListOptions {
  /** The path of the list: CSV, xlsx, or one name in each line. */
  readonly keys?: string;
  /** The sheet of a workbook. Default: the only visible one with a list. */
  readonly sheet?: string;
  /** Takes only the rows of this wave. */
  readonly wave?: string;
}

/** These options only narrow what a document shows. The empty text selects the objects without an owner or a wave. */
export interface ViewOptions {
  /** A name in the column `owner` of the list of keys. */
  readonly owner?: string;
  readonly wave?: string;
}

/** For `plan`. */
export interface PlanOptions extends PlaybookOptions, KeyListOptions {
  /** Writes the plan to this new file, which `run` takes in place of a playbook. */
  readonly out?: string;
}

/** For `resume`, `retry` and `cancel`. */
export interface ContinueOptions extends PlaybookOptions {
  /** Waits for missing approvals. Otherwise the run ends in the state `waiting`. */
  readonly wait?: boolean;
}

/** For `run`. */
export interface RunOptions extends ContinueOptions, KeyListOptions {
  /** Consent to steps that expose keys or data. */
  readonly allowPlaintext?: boolean;
  /** Consent to leave out the keys that the plan blocks. */
  readonly skipBlocked?: boolean;
  /** Refuses every plan with another digest. */
  readonly expectDigest?: string;
  /** Called after all checks, while no other run can take the keys. Only `true` lets the run begin. */
  readonly confirm?: (plan: PlanDocument) => boolean | Promise<boolean>;
}

/** For `rollback`. */
export interface RollbackOptions extends PlaybookOptions {
  /** Gets what would be deleted and what would stay. Only `true` lets the rollback begin. */
  readonly confirm?: (preview: RollbackDocument) => boolean | Promise<boolean>;
}

/** How a run stands when a call has stopped working on it. */
export interface RunOutcome extends RunDocument {
  /** Why the run is not done, or null. */
  readonly error: ErrorRecord | null;
  /** The exit code of the command line. Only 0 means that nothing has failed or is left to do. */
  readonly exitCode: number;
}

/** For `migrate` and `retire`. */
export interface MigrationOptions extends Omit<PlaybookOptions, 'roles'> {
  /** Takes only the keys of this wave of the migration's list. */
  readonly wave?: string;
  /** Only plans. */
  readonly dryRun?: boolean;
  /**
   * Gets the plan before anything changes, and a second plan before keys are shared with other users. Any answer but
   * true rejects with `confirmation-required`.
   */
  readonly confirm?: (plan: MigrationDocument) => boolean | Promise<boolean>;
}

/** For `migrate`. */
export interface MigrateOptions extends MigrationOptions {
  readonly allowPlaintext?: boolean;
  readonly cutOver?: boolean;
  /** Only writes the plan of all stages to this new file. The result has its digest. */
  readonly out?: string;
  /** The path of a file that `out` has written. The call then does only what this plan has promised. */
  readonly plan?: string;
  /** Refuses a plan file with another digest. */
  readonly expectDigest?: string;
}

/** The result of `migrate` and `retire`. */
export interface MigrationOutcome extends MigrationDocument {
  /** The exit code of the command line. Only 0 means that nothing has failed or is left to do. */
  readonly exitCode: number;
}

/** A text that one approver signs, as it is, with SHA-256. */
export interface ApprovalStatement {
  readonly approver: string;
  readonly text: string;
  /** In ISO 8601. */
  readonly expires: string;
}

/** How a request stands after a signature. */
export interface ApprovalOutcome {
  /** `handed-over`: the process that owns the run has the valid signature, but has not recorded it yet. */
  readonly state: 'waiting' | 'approved' | 'handed-over';
  readonly mayStillSign: readonly string[];
}

/** A run in the state directory. */
export interface ListedRun {
  readonly run: string;
  /** Null if its journal cannot be read. Such a run counts as unfinished. */
  readonly state: RunStateName | null;
  readonly isFinished: boolean;
  /** True if a call or a process works on the run now. */
  readonly isOwned: boolean;
  readonly playbook: string | null;
  /** The name of the migration that has started the run, or null. */
  readonly migration: string | null;
}

/** For `evidence`. */
export interface EvidenceOptions {
  /** The new folder. */
  readonly out: string;
  /** A private key, RSA or EC, in PEM without a passphrase. With a public key, the folder is left unsigned. */
  readonly key: string;
  /** Default: the whole migration. */
  readonly run?: string;
  readonly signal?: AbortSignal;
}

/** The result of `evidence`. */
export interface EvidenceOutcome {
  readonly folder: string;
  readonly isSigned: boolean;
  /** Only for the whole migration: what an auditor should know, such as a check that is missing or outdated. */
  readonly warnings: readonly string[];
}

/**
 * Each method does what the command of its name does. It opens the devices that it needs, and closes them before it
 * ends. It rejects with a `KeyferryError` if the work is refused.
 */
export interface Session {
  /** `file` is the path of a `migration.yaml`. Does all that can be done now, and is always safe to repeat. */
  migrate(file: string, options?: MigrateOptions): Promise<MigrationOutcome>;
  /** Takes this one step of the retirement, and is safe to repeat. `skipWait` works only for a simulated device. */
  retire(
    file: string,
    step: 1 | 2 | 3,
    options?: MigrationOptions & { readonly skipBlocked?: boolean; readonly skipWait?: boolean },
  ): Promise<MigrationOutcome>;
  /** `playbook` is a path, or the name of a playbook of the package. Changes no device. */
  plan(playbook: string, options?: PlanOptions): Promise<PlanDocument>;
  /** `playbook` can also be a plan file. */
  run(playbook: string, options?: RunOptions): Promise<RunOutcome>;
  resume(run: string, options?: ContinueOptions): Promise<RunOutcome>;
  retry(run: string, options?: ContinueOptions): Promise<RunOutcome>;
  /** Resolves with null if another call or process works on the run, and was asked to cancel it. */
  cancel(run: string, options?: PlaybookOptions): Promise<RunOutcome | null>;
  /** Takes the whole id of a run that has ended. Resolves with null if nothing is left to roll back. */
  rollback(run: string, options?: RollbackOptions): Promise<RunOutcome | null>;
  verify(run: string, options?: CallOptions): Promise<VerifyDocument>;
  /**
   * `leave` is the path of a list of objects that may stay behind. `explain` is the label or id of an object.
   * `withoutComputer` sets aside the objections of a computer that is gone.
   */
  check(
    old: string,
    others: readonly string[],
    options?: CallOptions &
      ViewOptions &
      Pick<PlaybookOptions, 'inputs'> & {
        readonly leave?: string;
        readonly explain?: string;
        readonly withoutComputer?: string;
      },
  ): Promise<CheckDocument>;
  survey(device: string, to?: readonly string[], options?: CallOptions): Promise<SurveyDocument>;
  /** `subject` is the plan file of a migration, or a run. `days` is for a new request to sign a plan. Default: 7. */
  approvalRequest(subject: string, options?: { readonly days?: number }): Promise<readonly ApprovalStatement[]>;
  /** Hands in the signature of a text from `approvalRequest`. Rejects with `approval-refused` if it does not count. */
  approve(subject: string, approver: string, signature: Uint8Array): Promise<ApprovalOutcome>;
  evidence(options: EvidenceOptions): Promise<EvidenceOutcome>;
  /** The newest run comes first. */
  runs(options?: { readonly unfinished?: boolean }): Promise<readonly ListedRun[]>;
  status(run: string): Promise<StatusDocument>;
  report(run: string, options?: ViewOptions): Promise<ReportDocument>;
}
