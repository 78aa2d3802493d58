/**
 * The command `cancel`: ends a run for good and runs the playbook's `finally` steps. If another process owns the run,
 * it asks that process to do so.
 */
import { userInfo } from 'node:os';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { postToInbox } from '../../journal/inbox.ts';
import { verbsOf } from '../../plan-model/work.ts';
import { isOver } from '../../report/run-record.ts';
import { findRun } from '../../session/find-run.ts';
import { recordOf } from '../../session/read-run.ts';
import { openHome } from '../../storage/home.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { confirm } from '../terminal/prompt.ts';
import { continueAndFollow } from '../views/follow-run.ts';

export interface CancelOptions {
  readonly yes: boolean;
}

export async function cancel(
  shell: Shell,
  requestedRun: string | undefined,
  options: CommonOptions & CancelOptions,
): Promise<number> {
  const run = await findRun(options.home, requestedRun);
  const { state, counts, plan } = await recordOf(options.home, run);
  if (isOver(state))
    throw new KeyferryError('run-finished', `Run ${run} is over (${state}); there is nothing to cancel.`);
  if (!options.yes)
    await confirm(shell.io, `Cancel run ${run}? ${counts.pending} keys will not be ${verbsOf(plan).not}.`);
  try {
    return await continueAndFollow(shell, options, { run, mode: 'cancel', concurrency: null });
  } catch (error) {
    if (!(error instanceof KeyferryError) || error.code !== 'run-held') throw error;
    return await askOwner(shell, run, options);
  }
}

async function askOwner(shell: Shell, run: string, options: CommonOptions): Promise<number> {
  const home = await openHome(options.home);
  await postToInbox(await home.runDir(run), { kind: 'cancel', by: userInfo().username });
  const line = options.json
    ? JSON.stringify({ run, cancel: 'requested' })
    : `The process that owns run ${run} was asked to cancel it. Follow it with: keyferry status ${run} --watch`;
  await shell.io.stdout.write(`${line}\n`);
  return 0;
}
