/** Gives the verdict and the exit code of `check`, `migrate` and `retire`. */

import type { RunResult } from '../../workflows/engine.ts';
import type { MigrationDocument, StageDocument, Wait } from '../report/documents.ts';
import { isOver } from '../status/run-record.ts';

/** What a command has planned and run before its check. */
export interface WorkDone {
  readonly stages: readonly Pick<StageDocument, 'isLater' | 'blocks' | 'summary'>[];
  /** The last run that has not ended with exit code 0, unless it only waits for signatures. */
  readonly stopped?: Pick<RunResult, 'state' | 'exitCode'> | undefined;
  readonly waitingFor: readonly Pick<Wait, 'what'>[];
  readonly isInterrupted?: boolean | undefined;
  /** True if the command only shows a plan. */
  readonly isPlan: boolean;
}

export interface Verdict {
  /** True if a screen may say that the old device can go. */
  readonly canGo: boolean;
  readonly state: MigrationDocument['state'];
  readonly exitCode: number;
}

/**
 * The check only asks whether data stays readable. Blocked or failed work, such as a wrong row, may still need the old
 * device. `work` is absent for the command `check`, whose only purpose is the verdict.
 */
export function verdictOf(check: { readonly canGo: boolean } | null | undefined, work?: WorkDone): Verdict {
  const isCleared = check?.canGo === true;
  if (work === undefined)
    return { canGo: isCleared, state: isCleared ? 'done' : 'failed', exitCode: isCleared ? 0 : 5 };
  const { stages, stopped, waitingFor, isInterrupted, isPlan } = work;
  if (isInterrupted) return { canGo: false, state: 'paused', exitCode: 130 };
  if (stopped !== undefined)
    return { canGo: false, state: isOver(stopped.state) ? 'failed' : 'paused', exitCode: stopped.exitCode };
  const isBlocked = stages.some(({ isLater, blocks, summary }) => !isLater && blocks.length + summary.block > 0);
  if (isBlocked && !waitingFor.some(({ what }) => what === 'signatures'))
    return { canGo: false, state: 'blocked', exitCode: 3 };
  const canGo = isCleared && !isBlocked;
  if (isPlan) return { canGo, state: 'planned', exitCode: 0 };
  return waitingFor.length > 0 ? { canGo, state: 'waiting', exitCode: 4 } : { canGo, state: 'done', exitCode: 0 };
}
