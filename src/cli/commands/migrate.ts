/** The command `migrate` shows one short plan, asks once, and says what the migration waits for. */
import { type Attendant, type MigrateOptions, migrate as migrateKeys } from '../../migration/migrate.ts';
import type { MigrationResult } from '../../migration/progress.ts';
import type { MigrationDocument } from '../../report/documents.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { confirm } from '../terminal/prompt.ts';
import { createScreen } from '../terminal/screen.ts';
import { followingStage, requireNoSignal } from '../views/follow-run.ts';
import { type MigrationViewOptions, showMigrationPlan, showMigrationResult } from '../views/migration-view.ts';
import { showNextAfter } from '../views/next-view.ts';

export type Options = CommonOptions & MigrationViewOptions & { readonly yes: boolean };

export async function attended(
  shell: Shell,
  options: Options,
  question: (plan: MigrationDocument) => string,
  work: (attendant: Attendant) => Promise<MigrationResult>,
): Promise<MigrationResult> {
  const screen = createScreen(shell.io);
  let isPlanShown = false;
  const result = await work({
    async follow(begin) {
      const run = await followingStage(shell, options)(begin);
      if (run.exitCode === 0) requireNoSignal(shell);
      return run;
    },
    async confirm(plan) {
      if (!options.json) await showMigrationPlan(screen, plan, options);
      isPlanShown = true;
      if (!options.yes) await confirm(shell.io, question(plan));
    },
  });
  const { document } = result;
  if (options.json) await screen.json(document);
  else if ('dryRun' in options && options.dryRun === true) await showMigrationPlan(screen, document, options);
  else await showMigrationResult(screen, document, isPlanShown);
  return result;
}

export async function migrate(
  shell: Shell,
  plan: string | undefined,
  given: Options & MigrateOptions & { readonly html?: string },
): Promise<number> {
  const options = { ...given, plan };
  if (options.out !== undefined || options.html !== undefined)
    return await (await import('./migration-plan.ts')).planMigration(shell, options);
  const { document, exitCode } = await attended(
    shell,
    options,
    () => 'Go ahead?',
    (attendant) => migrateKeys(shell, options, attendant),
  );
  if (!options.json) await showNextAfter(createScreen(shell.io), document, options);
  return exitCode;
}
