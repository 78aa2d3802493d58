/** Starts a run whose plan and devices are ready, and follows it. Used by `run` and `demo`. */
import { relative } from 'node:path';
import { openRunStore } from '../journal/run-store.ts';
import type { InventoryComparison } from '../plan/compare-inventory.ts';
import { type Plan, releaseItems } from '../plan/model.ts';
import { type RunResult, startRun } from '../workflows/engine.ts';
import type { BoundPlaybook } from './bound-playbook.ts';
import { type FollowOptions, followRun } from './follow-run.ts';
import { packageVersion } from './package-files.ts';
import type { RunOptions } from './run.ts';
import type { CommonOptions, Shell } from './shell.ts';
import { takeInventory } from './take-inventory.ts';

export interface ReadyRun extends InventoryComparison {
  readonly bound: BoundPlaybook;
  /** The id that the new run will get. */
  readonly run: string;
  readonly plan: Plan;
}

/** Releases the items of the plan as soon as the journal has them. */
export async function start(
  shell: Shell,
  ready: ReadyRun,
  options: Pick<CommonOptions & RunOptions, 'devices' | 'home' | 'journal' | 'json' | 'carried' | 'concurrency'> &
    Partial<Pick<RunOptions, 'wait'>>,
  extra?: FollowOptions['extra'],
): Promise<RunResult> {
  const { bound, run, plan, stale, finished } = ready;
  const store = await openRunStore(options.home, {}, options.journal);
  await takeInventory(options.home, bound, plan.head);
  return await followRun(shell, { options, extra }, async (observer) => {
    const handle = await startRun({
      store,
      version: packageVersion(),
      observer,
      devices: bound.devices,
      secretInputs: bound.secretInputs,
      inputs: bound.inputs,
      ledger: bound.ledger,
      openFolders: bound.openFolders,
      devicesFile: relative(options.home, options.devices),
      concurrency: options.concurrency ?? null,
      wait: options.wait ?? false,
      run,
      plan,
      playbook: bound.playbook,
      stale,
      finished,
    });
    releaseItems(plan);
    return handle;
  });
}
