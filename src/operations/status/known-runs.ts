/** Everything that a state directory knows. All other files of this folder derive their answers from it. */
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { RunRecord } from './run-record.ts';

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
}
