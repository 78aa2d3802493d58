/** Starts a run whose plan and devices are ready. */
import { relative } from 'node:path';
import { openRunStore } from '../journal/run-store.ts';
import type { InventoryComparison } from '../plan/compare-inventory.ts';
import { type Plan, releaseItems } from '../plan-model/model.ts';
import { type RunHandle, type RunObserver, type RunResult, startRun } from '../workflows/engine.ts';
import type { BoundPlaybook } from './bound-playbook.ts';
import type { SessionOptions } from './caller.ts';
import { packageVersion } from './package-files.ts';
import { takeInventory } from './take-inventory.ts';

export interface ReadyRun extends InventoryComparison {
  readonly bound: BoundPlaybook;
  /** The id that the new run will get. */
  readonly run: string;
  readonly plan: Plan;
}

/** Lets a run begin with an observer, and waits for its end. */
export type Follow = (begin: (observer: RunObserver) => Promise<RunHandle>) => Promise<RunResult>;

export interface StartOptions extends Pick<SessionOptions, 'devices' | 'home' | 'journal'> {
  /** Default: that of the playbook. */
  readonly concurrency?: number;
  /** If true, the run waits for missing approvals. Otherwise it ends. */
  readonly wait?: boolean;
}

/** Releases the items of the plan as soon as the journal has them. */
export async function start(ready: ReadyRun, options: StartOptions, follow: Follow): Promise<RunResult> {
  const { bound, run, plan, stale, finished } = ready;
  const store = await openRunStore(options.home, {}, options.journal);
  await takeInventory(options.home, bound, plan.head);
  return await follow(async (observer) => {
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
