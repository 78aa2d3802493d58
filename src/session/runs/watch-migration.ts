/** Lets a run that copies or replaces keys see the edits of its migration. Runs of `retire` ask the gate instead. */
import type { CurrentMigration } from '../../ledger/current-migration.ts';
import { migrationOf, type PlanHead, stageOf } from '../../plan-model/model.ts';
import { bringsObjects } from '../../playbook/stages.ts';
import { type GivenMigration, readMigrations } from '../project/read-migration.ts';

/** Returns `currentMigration` of RunOptions. A worker without the file of the migration follows the plan. */
export async function watchMigration(
  plan: PlanHead,
  options: GivenMigration & { readonly home: string },
  isWorker = false,
): Promise<(() => Promise<CurrentMigration | undefined>) | undefined> {
  const migration = migrationOf(plan);
  if (!bringsObjects(stageOf(plan))) return undefined;
  let found = await readMigrations(options.home, options);
  let reading: Promise<void> | undefined;
  const readAgain = async (): Promise<void> => {
    found = await readMigrations(options.home, options);
    reading = undefined;
  };
  return async () => {
    while (found.hasChanged()) {
      reading ??= readAgain();
      await reading;
    }
    // The migration may have been renamed. A file that cannot be read has no name, and may be this migration too.
    const own =
      found.migrations.find(({ name }) => name === migration) ??
      found.migrations.find(({ name, from }) => name === null || plan.devices.some((device) => device.name === from));
    return isWorker && own?.choices === undefined ? undefined : own;
  };
}
