/** Ends a run for good, or asks the process that owns it to do so. */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { openHome } from '../../primitives/storage/home.ts';
import { postToInbox } from '../../records/journal/inbox.ts';
import type { RunResult } from '../../workflows/engine.ts';
import { operatorName } from '../../workflows/run/run-context.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import { recordOf } from '../project/read-run.ts';
import { isOver, type RunRecord } from '../status/run-record.ts';
import { continueRun } from './continue-run.ts';
import type { Follow } from './start-run.ts';

export interface Cancellation {
  readonly run: string;
  /** If it rejects, nothing is changed. */
  readonly confirm?: ((record: RunRecord) => Promise<void>) | undefined;
  readonly follow: Follow;
}

/** Resolves with null if another process owns the run, and was asked to cancel it. */
export async function cancelRun(
  caller: Caller,
  options: SessionOptions,
  { run, confirm, follow }: Cancellation,
): Promise<RunResult | null> {
  const record = await recordOf(options.home, run);
  if (isOver(record.state))
    throw new KeyferryError('run-finished', `Run ${run} is over (${record.state}); there is nothing to cancel.`);
  await confirm?.(record);
  try {
    return await continueRun(caller, options, { run, mode: 'cancel', concurrency: null }, follow);
  } catch (error) {
    if (!(error instanceof KeyferryError) || error.code !== 'run-held') throw error;
    const home = await openHome(options.home);
    await postToInbox(await home.runDir(run), { kind: 'cancel', by: operatorName() });
    return null;
  }
}
