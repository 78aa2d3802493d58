/**
 * Everything that passes through Temporal. Apart from the names in the fleet file, these types have only fixed words,
 * numbers and times. Add no field for a message: it can quote a label, a path, or the output of a vendor's module.
 */
import type { ErrorCode, Wait } from 'keyferry';

export const WORKFLOW_TYPE = 'keyferryMigration';

/** One migration of the fleet file. */
export interface Job {
  readonly fleet: string;
  readonly site: string;
  readonly name: string;
  /** A digest of the entry in the fleet file. The worker compares it with its own entry. */
  readonly entry: string;
  readonly shouldRetire: boolean;
  readonly heartbeatTimeoutMs: number;
}

export const taskQueueOf = ({ fleet, site }: Pick<Job, 'fleet' | 'site'>): string => `keyferry/${fleet}/${site}`;
export const workflowIdOf = ({ fleet, name }: Pick<Job, 'fleet' | 'name'>): string => `keyferry/${fleet}/${name}`;

export type Step = 1 | 2 | 3;

/** `migrate` waits for these permissions. Each counts for one call. */
export type Consent = Extract<Wait['what'], 'plaintext' | 'cut-over'>;

/** One call of the library. */
export type Task =
  | { readonly call: 'migrate'; readonly consents: readonly Consent[] }
  | { readonly call: 'retire'; readonly step: Step }
  | { readonly call: 'check' }
  /** Reads how far the retirement has come, and changes nothing. */
  | { readonly call: 'look' };

export type FleetCode =
  'fleet-file' | 'other-migration' | 'other-state-directory' | 'not-proven' | 'run-failed' | 'internal';
export type Code = ErrorCode | FleetCode;

/** The result of the check that has cleared the old device. */
export interface Proof {
  readonly checkedAt: string;
  readonly objects: number;
  readonly isSimulated: boolean;
}

/** What a task has achieved. */
export type Outcome =
  | { readonly kind: 'finished'; readonly waitingTimeEnds?: string }
  | { readonly kind: 'proven'; readonly proof: Proof }
  | { readonly kind: 'waiting'; readonly waitingFor: readonly Wait['what'][]; readonly run?: string }
  | { readonly kind: 'step-due'; readonly step: Step }
  | { readonly kind: 'too-early'; readonly waitingTimeEnds: string }
  | { readonly kind: 'attention'; readonly code: Code };

/** Where a migration stands. The workflow keeps it in its memo, which the server can show without a worker. */
export type Standing =
  | { readonly state: 'working'; readonly task: Task }
  | {
      readonly state: 'waiting';
      readonly waitingFor: readonly Wait['what'][];
      readonly run?: string;
      readonly next: Task;
    }
  | { readonly state: 'attention'; readonly code: Code; readonly next: Task }
  | { readonly state: 'ready'; readonly step: Step }
  | { readonly state: 'waiting-time'; readonly until: string }
  | { readonly state: 'done'; readonly proof: Proof }
  | { readonly state: 'cancelling' | 'cancelled' };

export interface Memo {
  readonly job: Job;
  readonly standing: Standing;
}

/** The details of a heartbeat. */
export interface Counts {
  readonly done: number;
  readonly total: number | null;
}

export type Activities = Readonly<Record<Task['call'], (job: Job, task: Task) => Promise<Outcome>>>;
