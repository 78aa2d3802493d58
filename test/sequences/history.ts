/**
 * What has really happened in a sequence, as far as the bytes of devices and files do not show it. It is plain data, so
 * that a snapshot can keep it. Nothing in it comes from an answer of keyferry.
 */

import type { Use } from './device-keys.ts';
import type { FileName } from './listed-files.ts';
import type { Papers } from './papers.ts';
import type { PlannedWork } from './saved-plan.ts';
import type { Name } from './themes.ts';

export type Home = 'home' | 'other-home';

export interface StartedRun {
  readonly id: string;
  readonly playbook: string;
  readonly home: Home;
}

/** The operator has taken step 2 with the consent, and with the statement that the keys are unused. */
interface UnusedStatement {
  readonly run: string;
  /** Milliseconds since the epoch. */
  readonly at: number;
  /** The materials that the old device had then. */
  readonly materials: readonly string[];
  /** The materials that the application has used since, as far as the audit log can still show that. */
  used: string[];
}

export interface History {
  /** Milliseconds since the epoch. */
  now: number;
  /** Oldest first. A state directory that has returned to an earlier state lacks some of them. */
  readonly runs: StartedRun[];
  /** Maps the material of each old key to the uses that a copy needs: those that are on, or were disabled. */
  readonly uses: Map<string, readonly Use[]>;
  /** The same as `uses`, but as they were when a command last copied or replaced the key. */
  shownUses: Map<string, readonly Use[]>;
  /** Maps the material of an old key to the material of the keys that runs have put in its place. */
  readonly successors: Map<string, readonly string[]>;
  /** Maps material to the last time at which the target had it while a run there signed receipts. */
  readonly confirmedAt: Map<string, number>;
  /** The text that the application has written last into each file. */
  readonly contents: Map<FileName, string>;
  /** True if the state directory has lost the list of files, together with a run that has disabled their key. */
  isLostListVisible: boolean;
  /** Null for a job without migration.yaml. */
  papers: Papers | null;
  /** The objects that have been in the list `leave` at some time. */
  readonly everLeft: Set<Name>;
  /** True if the operator has made the statement about unlisted data on the command line of a playbook. */
  isStatedInRun: boolean;
  /** The words of `allow_lost` with which the operator has accepted conversions that nothing confirms. */
  readonly acceptedResults: Set<string>;
  /** The materials that the target had at a `migrate --cut-over`. */
  readonly cutOver: Set<string>;
  /** Oldest first, without those that a rollback has withdrawn. */
  unusedStatements: UnusedStatement[];
  /** Maps the material of an old key to the first time at which it had no use. */
  readonly switchedOffAt: Map<string, number>;
  /** The runs for which the approvers have signed. */
  readonly signedRuns: Set<string>;
  /** What the last saved plan may do. Null: there is none. */
  planned: PlannedWork | null;
  /** The number of names, reasons and folders that the sequence has invented. */
  invented: number;
  /** True from an accident or edit until the next complete `check`. */
  hasUnseenAccident: boolean;
}

export const DAY_MS = 86_400_000;

export const newHistory = (): History => ({
  now: Date.UTC(2030, 0, 1),
  runs: [],
  uses: new Map(),
  shownUses: new Map(),
  successors: new Map(),
  confirmedAt: new Map(),
  contents: new Map(),
  isLostListVisible: false,
  papers: null,
  everLeft: new Set(),
  isStatedInRun: false,
  acceptedResults: new Set(),
  cutOver: new Set(),
  unusedStatements: [],
  switchedOffAt: new Map(),
  signedRuns: new Set(),
  planned: null,
  invented: 0,
  hasUnseenAccident: false,
});
