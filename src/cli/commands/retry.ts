/**
 * The command `retry`: repeats the items of a run that failed or need attention. This starts a new generation of the
 * run.
 */
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { isOver, type RunRecord, retryable } from '../../report/run-record.ts';
import { findRun } from '../../session/find-run.ts';
import { recordOf } from '../../session/read-run.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { confirm } from '../terminal/prompt.ts';
import { continueAndFollow } from '../views/follow-run.ts';
import { changesOnlySimulators } from './plan.ts';

export interface RetryOptions {
  readonly yes: boolean;
  readonly concurrency?: number;
}

export async function retry(
  shell: Shell,
  requestedRun: string | undefined,
  options: CommonOptions & RetryOptions,
): Promise<number> {
  const run = await findRun(options.home, requestedRun);
  const record = await recordOf(options.home, run);
  const again = retryable(record);
  if (again === 0) {
    throw new KeyferryError('run-finished', `No key of run ${run} failed or needs attention; nothing was done.`, {
      hint: hint(run, record),
    });
  }
  if (!options.yes)
    await confirm(shell.io, again === 1 ? 'Retry 1 key?' : `Retry ${again} keys?`, {
      isEnterYes: changesOnlySimulators(record.plan),
    });
  return await continueAndFollow(shell, options, { run, mode: 'retry', concurrency: options.concurrency ?? null });
}

function hint(run: string, { state, counts }: RunRecord): string {
  if (counts.pending === 0) return `See: keyferry status ${run}`;
  return isOver(state)
    ? 'Start a new run for the others: keyferry run PLAYBOOK'
    : `Continue with the others: keyferry resume ${run}`;
}
