/** Lets a run that copies or replaces keys see the edits of its migration. Runs of `retire` ask the gate instead. */

import { bringsObjects } from '../../playbook/stages.ts';
import type { CurrentMigration } from '../../records/ledger/current-migration.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { migrationOf, type PlanHead, stageOf } from '../../records/plans/model.ts';
import { openProject } from '../project/open-project.ts';
import type { GivenMigration } from '../project/read-migration.ts';

/** Returns `currentMigration` of RunOptions. A worker without the file of the migration follows the plan. */
export async function watchMigration(
  { plan, ledger }: { readonly plan: PlanHead; readonly ledger: Ledger },
  options: GivenMigration & { readonly home: string },
  isWorker = false,
): Promise<(() => Promise<CurrentMigration | undefined>) | undefined> {
  const migration = migrationOf(plan);
  if (!bringsObjects(stageOf(plan))) return undefined;
  const project = await openProject(options.home, options, ledger.names);
  return async () => {
    await project.refresh();
    // The migration may have been renamed. A file that cannot be read has no name, and may be this migration too.
    const own =
      project.migrations.find(({ name }) => name === migration) ??
      project.migrations.find(({ name, from }) => name === null || plan.devices.some((device) => device.name === from));
    return isWorker && own?.choices === undefined ? undefined : own;
  };
}
