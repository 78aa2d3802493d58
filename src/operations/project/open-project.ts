/** Owns the current files of a project: it reads its migrations, and reads them again when people edit them. */

import { logsUse } from '../../device/abilities.ts';
import type { CurrentMigration } from '../../records/ledger/current-migration.ts';
import { manifestsIn } from '../../records/ledger/ledger.ts';
import type { Project } from '../../records/ledger/project.ts';
import { recordRenames } from '../../records/ledger/rename-records.ts';
import type { TrustRecord } from '../../records/ledger/trust-record.ts';
import { recordWorking } from '../../records/ledger/working-again.ts';
import { type GivenMigration, readMigrations } from './read-migration.ts';

export async function openProject(home: string, given: GivenMigration): Promise<Project> {
  let found = await readMigrations(home, given);
  let reading: Promise<void> | undefined;
  let trust: Promise<TrustRecord> | undefined;
  const readAgain = async (): Promise<void> => {
    found = await readMigrations(home, given).finally(() => {
      reading = undefined;
    });
  };

  return {
    get migrations(): readonly CurrentMigration[] {
      return found.migrations;
    },
    async refresh() {
      while (found.hasChanged()) {
        reading ??= readAgain();
        await reading;
      }
      for (const manifest of found.migrations.flatMap(manifestsIn)) manifest.forgetPaths();
    },
    async bindTrust(statement, keys) {
      trust ??= import('../../records/ledger/trust-record.ts').then((job) => job.TrustRecord.open(home));
      return await (await trust).bind(statement, keys);
    },
    recordWorking: (sighting) => recordWorking(home, sighting),
    recordRenames: (renames) => recordRenames(home, renames),
    async readUsage(device, reported) {
      if (!logsUse(device)) return null;
      return await (await import('../../records/ledger/usage-record.ts')).recordUsage(home, device, reported);
    },
  };
}
