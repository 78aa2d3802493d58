/**
 * The command `rollback`: shows which objects of a run will be deleted and which stay, and then deletes them. If the
 * run is unfinished, it is cancelled first.
 */

import { findRun } from '../../operations/project/find-run.ts';
import { recordOf } from '../../operations/project/read-run.ts';
import { nothingToRollBack, owesManifest, withRollback } from '../../operations/runs/roll-back-run.ts';
import { isOver } from '../../operations/status/run-record.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { nounOf, verbsOf, workOf } from '../../records/plans/work.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { confirm } from '../terminal/prompt.ts';
import { createScreen } from '../terminal/screen.ts';
import { continueAndFollow, following } from '../views/follow-run.ts';
import { showRollback } from '../views/rollback-view.ts';

export interface RollbackOptions {
  readonly yes: boolean;
  readonly dryRun: boolean;
  readonly items: boolean;
  readonly override?: string;
}

export async function rollback(
  shell: Shell,
  requestedRun: string | undefined,
  options: CommonOptions & RollbackOptions,
): Promise<number> {
  const run = await findRun(options.home, requestedRun);
  // With --yes, nobody confirms the run. Without a name, the latest run could be a different one than the operator
  // means.
  if (options.yes && !options.dryRun && (requestedRun === undefined || !run.startsWith(requestedRun))) {
    throw new KeyferryError('usage', 'With --yes, rollback needs the name of the run. Nothing was changed.', {
      hint: `If you mean the latest run: keyferry rollback ${run} --yes`,
    });
  }
  const record = await recordOf(options.home, run);
  const { state, isRollback, counts, plan } = record;
  if (!isOver(state) && !isRollback) {
    if (options.dryRun) {
      throw new KeyferryError('usage', `Run ${run} has not ended, so there is no plan to roll it back yet.`, {
        hint: `End it first: keyferry cancel ${run}`,
      });
    }
    const pending =
      counts.pending === 0 ? '' : ` ${quantity(counts.pending, nounOf(plan))} will not be ${verbsOf(plan).not}.`;
    if (!options.yes) await confirm(shell.io, `Run ${run} has not ended. Cancel it first?${pending}`);
    const exitCode = await continueAndFollow(shell, options, { run, mode: 'cancel', concurrency: null });
    if (!isOver((await recordOf(options.home, run)).state)) return exitCode;
  }
  return await withRollback(shell, options, run, async ({ items, start }) => {
    const tally = await showRollback(createScreen(shell.io), items, {
      run,
      isJson: options.json,
      isShown: !options.json || options.dryRun,
      allItems: options.items,
      kind: workOf(plan).undoes,
      noun: nounOf(plan),
      nameOf: (role) => plan.devices.find((device) => device.role === role)?.name ?? role,
      owesManifest: owesManifest(record),
    });
    const [keys, staying] = [
      [...tally.restorations, ...tally.keys, ...tally.resumed],
      tally.staying + tally.unrestored,
    ];
    const isIdle = keys.length === 0 && !owesManifest(record);
    if (isIdle && staying > 0) {
      if (options.dryRun) return 3;
      throw nothingToRollBack(run);
    }
    if (options.dryRun || isIdle) return 0;
    const other =
      keys.length === 0 ? 'Write the manifest?' : `Enable ${quantity(keys.length, 'copy', 'copies')} again?`;
    const question = tally.undone === 0 ? other : `Roll back ${quantity(tally.undone, nounOf(plan))}?`;
    if (!options.yes) await confirm(shell.io, question);
    return (await start(keys, following(shell, options))).exitCode;
  });
}
