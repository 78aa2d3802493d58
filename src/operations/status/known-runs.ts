/** Everything that a state directory knows. All other files of this folder derive their answers from it. */
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { MigrationPlanHead } from '../../records/plans/migration-plan.ts';
import type { RunRecord } from './run-record.ts';

export interface PlanFile {
  readonly path: string;
  readonly head: MigrationPlanHead;
  /** False if nobody has been asked to sign it, for example because a question was open. */
  readonly isRequested: boolean;
  /** True if enough approvers have signed a request that has not expired. */
  readonly isSigned: boolean;
}

export interface KnownRuns {
  readonly ledger: Ledger;
  /** Oldest first. */
  readonly records: readonly RunRecord[];
  /** Messages about runs and records that cannot be read. */
  readonly unreadable: readonly string[];
  /** A list of files that lies in the operator's folder, and that no run has read yet. */
  readonly manifest?: string | undefined;
  /** Maps the unfinished runs of migrations to their wave, if all their keys have the same one. */
  readonly wavesOfRuns?: ReadonlyMap<string, string>;
  /** The saved plans beside the migrations that need signatures, oldest first. */
  readonly planFiles?: readonly PlanFile[];
}
