/**
 * The command `resume`: continues a run that was interrupted, paused or killed. continue-run.ts takes the run and opens
 * its devices. Then `resumeRun` in src/workflows/engine.ts decides where the run continues.
 */

import { findRun, LATEST, unfinishedRuns } from '../../operations/project/find-run.ts';
import { recordOf } from '../../operations/project/read-run.ts';
import type { RunRecord } from '../../operations/status/run-record.ts';
import { removesAnything } from '../../plan/forecast/highlights.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { workOf } from '../../records/plans/work.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { canAsk, choose } from '../terminal/prompt.ts';
import { continueAndFollow } from '../views/follow-run.ts';
import { runInWords } from '../views/unfinished-runs.ts';

export interface ResumeCommandOptions {
  readonly concurrency?: number;
  readonly wait: boolean;
}

export async function resume(
  shell: Shell,
  requestedRun: string | undefined,
  options: CommonOptions & ResumeCommandOptions,
): Promise<number> {
  const run =
    requestedRun === undefined ? await chooseRun(shell, options) : await namedRun(shell, requestedRun, options);
  return await continueAndFollow(shell, options, {
    run,
    mode: 'resume',
    concurrency: options.concurrency ?? null,
    wait: options.wait,
  });
}

/**
 * A pause advises `resume latest`, so that name still finds the paused run after a newer run has ended. `resume` asks
 * no question, so an older run that takes something away needs its id. A script needs the id of any older run: it
 * means the run that it has started, and somebody may have paused the older one on purpose.
 */
async function namedRun(shell: Shell, name: string, options: CommonOptions): Promise<string> {
  const newest = await findRun(options.home, name);
  if (name !== LATEST || !(await recordOf(options.home, newest)).isOver) return newest;
  const unfinished = await unfinishedRuns(options.home, async () => undefined).catch(operatorError);
  if (unfinished instanceof KeyferryError) return newest;
  if (canAsk(shell.io) && !options.json && !unfinished.some(takesAway)) return await chooseRun(shell, options);
  const message = `The latest run, ${newest}, is over. Still unfinished: ${unfinished.map(runInWords).join(', ')}.`;
  throw new KeyferryError('run-finished', message, {
    hint: `Nothing was changed. If you mean the newest of these, name it: keyferry resume ${unfinished[0].run}`,
  });
}

const takesAway = ({ plan, isRollback }: RunRecord): boolean =>
  isRollback || removesAnything(plan) || ['retire', 'commit'].includes(workOf(plan).kind);

/** With several unfinished runs, the operator chooses. Scripts get the latest one, and a notice about the others. */
async function chooseRun({ io, notice }: Shell, { home, json }: CommonOptions): Promise<string> {
  const say = (text: string): Promise<void> => (json ? Promise.resolve() : io.stderr.write(`${text}\n`));
  const [latest, ...others] = await unfinishedRuns(home, say);
  if (others.length > 0 && canAsk(io) && !json) {
    const choiceOf = (record: typeof latest) => ({ run: record.run, title: runInWords(record) });
    const question = `${others.length + 1} runs are unfinished. Which one do you want to resume?`;
    return (await choose(io, question, [choiceOf(latest), ...others.map(choiceOf)])).run;
  }
  await say(`Resuming run ${latest.run}, the latest unfinished one.`);
  for (const other of others)
    await notice(`Run ${runInWords(other)} is unfinished too. To resume it, add its id to the command.`);
  return latest.run;
}
