/** Lets this machine help with a run that another machine owns, as workers do. */

import { checkPlanDevices } from '../../plan/saved/plan-devices.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { OwnedRun } from '../../records/journal/owned-run.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { Suspension } from '../calls/suspension.ts';
import { removeLateObjects } from '../cleanup/late-calls.ts';
import { lastPhase } from './last-phase.ts';
import { itemMover } from './move-item.ts';
import { Mover, moveRanges } from './mover.ts';
import { RunContext } from './run-context.ts';
import type { RunHandle, RunOptions } from './run-interface.ts';
import { SharedObjects } from './shared-objects.ts';

/**
 * Moves items of a run that another machine owns, until none is left for this one, or until the owner stops the run.
 * The owner has prepared the run, and it will clean up. If this machine stops early, others take its items. `result`
 * rejects with the error that stopped it, or with `interrupted`.
 */
export async function helpRun(
  options: RunOptions & { readonly owned: OwnedRun },
): Promise<Omit<RunHandle, 'result'> & { readonly result: Promise<void> }> {
  const { owned } = options;
  checkPlanDevices(owned.journal.head().plan as PlanHead, options.devices);
  const { generation } = lastPhase(owned.journal);
  const run = new RunContext(options, owned, { generation, isResumed: true, isHelper: true });
  void owned.sharedWork?.whenShut.then(() => run.stop.drain());
  const me = run.introduce();
  const stopped = { kind: 'helper', event: 'stopped', pid: me.pid, host: me.host, reason: null } as const;
  const help = async (): Promise<void> => {
    await run.journal.append({ kind: 'helper', event: 'started', ...me });
    try {
      const shared = new SharedObjects(run);
      await shared.prepare(true);
      await moveRanges(run, new Mover(run, itemMover(run, shared.steps), () => undefined));
    } catch (cause) {
      const reason = cause instanceof Suspension ? cause.error : cause;
      // These errors mean that this machine can write nothing more.
      const isCutOff = reason instanceof KeyferryError && (reason.exitCode === 6 || reason.exitCode === 8);
      if (!isCutOff)
        await run.journal.append({ ...stopped, reason: reason instanceof KeyferryError ? reason.message : null });
      throw cause;
    }
    await run.journal.append(stopped);
  };
  const interruption = new Suspension('stopped', null);
  let abort = (): void => undefined;
  const aborted = new Promise<void>((_resolve, reject) => {
    abort = () => reject(interruption);
  });
  return {
    run: run.id,
    interrupt: () => run.stop.interrupt(),
    abort: () => {
      run.stop.interrupt();
      owned.sharedWork?.endInCalls();
      run.journal.note(stopped);
      abort();
    },
    result: Promise.race([help(), aborted]).catch(async (cause) => {
      const error = cause instanceof Suspension && cause.error !== null ? cause.error : cause;
      await owned.close();
      if (error instanceof KeyferryError && error.code === 'run-taken') await removeLateObjects(run);
      if (run.stop.isInterrupted) throw new KeyferryError('interrupted', `the work on run ${run.id} was interrupted`);
      throw error;
    }),
  };
}
