/** The command `check`: says whether the old device can go, and records the result. */
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { readMigration } from '../../playbook/migration-file.ts';
import { checkOldDevice } from '../../session/check-old-device.ts';
import { recordMigration, USUAL_MIGRATION } from '../../session/read-migration.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { showCheck } from '../views/check-view.ts';

export interface CheckOptions {
  readonly leave?: string;
  readonly items: boolean;
  /** The file that names the devices if the command line does not. */
  readonly migration: string;
}

export async function check(
  shell: Shell,
  { old, others }: { readonly old: string | undefined; readonly others: readonly string[] },
  options: CommonOptions & CheckOptions,
): Promise<number> {
  if (old !== undefined && others.length === 0) throw new KeyferryError('usage', "Missing required argument 'NEW'");
  const migration =
    old === undefined || options.migration !== USUAL_MIGRATION ? readMigration(options.migration) : null;
  const names = old === undefined ? { old: migration?.from ?? '', others: [migration?.to ?? ''] } : { old, others };
  const { report, unusedRows } = await checkOldDevice(shell, names, { ...options, migrationFile: migration?.file });
  if (migration !== null) await recordMigration(options.home, migration);
  await showCheck(createScreen(shell.io), report, unusedRows, options);
  return report.canGo ? 0 : 5;
}
