/**
 * The command `retry`: repeats the items of a run that failed or need attention. This starts a new generation of the
 * run.
 */

import { findRun } from '../../operations/project/find-run.ts';
import { recordOf } from '../../operations/project/read-run.ts';
import { keysToRetry } from '../../operations/runs/retry-run.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { nounOf } from '../../records/plans/work.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { confirm } from '../terminal/prompt.ts';
import { continueAndFollow } from '../views/follow-run.ts';
import { isHarmless } from './plan.ts';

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
  const again = keysToRetry(record);
  if (!options.yes)
    await confirm(shell.io, `Retry ${quantity(again, nounOf(record.plan))}?`, {
      isEnterYes: isHarmless(record.plan),
    });
  return await continueAndFollow(shell, options, { run, mode: 'retry', concurrency: options.concurrency ?? null });
}
