/** Holds what every part of one command knows about its migration. */
import type { Migration } from '../../playbook/migration-file.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import type { Follow } from '../runs/start-run.ts';
import type { EscrowGaps } from './stages/escrow-gaps.ts';

export interface MigrationOptions extends SessionOptions {
  /** The path of the migration's file. */
  readonly migration: string;
  readonly wave?: string | undefined;
  /** The path of a plan file. The command then does only what that file has promised. */
  readonly plan?: string | undefined;
  /** Comes from the head of that file. */
  readonly awaitsCertificates?: boolean | undefined;
  /** See `PlannerOptions`. */
  readonly hasEdits?: () => boolean;
  readonly dryRun: boolean;
  readonly concurrency?: number | undefined;
  /** True if the document of each stage lists every item. */
  readonly items?: boolean;
}

/** Everything that the stages of one command share. */
export interface Work {
  readonly caller: Caller;
  readonly migration: Migration;
  readonly options: MigrationOptions;
  readonly follow: Follow;
  /** Only if the migration has an escrow device. */
  readonly escrowGaps?: EscrowGaps | undefined;
  /** `hasGoneKeys`: the survey has missed a key that runs have worked on. `leftNames`: see `namesOfLeftKeys`. */
  readonly surveyed?: { readonly hasGoneKeys?: boolean; readonly leftNames?: ReadonlySet<string> };
}
