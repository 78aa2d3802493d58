/**
 * The command `cancel`: ends a run for good and runs the playbook's `finally` steps. If another process owns the run,
 * it asks that process to do so.
 */

import { findRun } from '../../operations/project/find-run.ts';
import { cancelRun } from '../../operations/runs/cancel-run.ts';
import type { RunRecord } from '../../operations/status/run-record.ts';
import { verbsOf } from '../../records/plans/work.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { confirm } from '../terminal/prompt.ts';
import { following } from '../views/follow-run.ts';

export interface CancelOptions {
  readonly yes: boolean;
}

export async function cancel(
  shell: Shell,
  requestedRun: string | undefined,
  options: CommonOptions & CancelOptions,
): Promise<number> {
  const run = await findRun(options.home, requestedRun);
  const ask = ({ counts, plan }: RunRecord): Promise<void> =>
    confirm(shell.io, `Cancel run ${run}? ${counts.pending} keys will not be ${verbsOf(plan).not}.`);
  const follow = following(shell, options);
  const result = await cancelRun(shell, options, { run, confirm: options.yes ? undefined : ask, follow });
  if (result !== null) return result.exitCode;
  const line = options.json
    ? JSON.stringify({ run, cancel: 'requested' })
    : `The process that owns run ${run} was asked to cancel it. Follow it with: keyferry status ${run} --watch`;
  await shell.io.stdout.write(`${line}\n`);
  return 0;
}
