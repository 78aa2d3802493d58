/** The command `migrate` shows one short plan, asks once, and says what the migration waits for. */

import {
  type MigrateOptions,
  type MigrationCallbacks,
  migrate as migrateKeys,
} from '../../operations/migration/migrate.ts';
import type { MigrationResult } from '../../operations/migration/result.ts';
import type { MigrationDocument } from '../../operations/report/documents.ts';
import { withCarried } from '../../operations/report/open-work-json.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { agrees, canAsk, confirm } from '../terminal/prompt.ts';
import { createScreen } from '../terminal/screen.ts';
import { followingStage, requireNoSignal } from '../views/follow-run.ts';
import { MigrationView, type MigrationViewOptions } from '../views/migration-view.ts';
import { showNext, showRoundAndNext } from '../views/next-view.ts';

export type Options = CommonOptions & MigrationViewOptions & { readonly yes: boolean };

export async function attended(
  shell: Shell,
  options: Options,
  question: (plan: MigrationDocument) => string,
  work: (callbacks: MigrationCallbacks) => Promise<MigrationResult>,
): Promise<MigrationResult> {
  const screen = createScreen(shell.io);
  const view = new MigrationView(screen, options);
  const result = await work({
    async follow(begin) {
      const run = await followingStage(shell, options)(begin);
      if (run.exitCode === 0) requireNoSignal(shell);
      return run;
    },
    async confirm(plan) {
      if (!options.json) await view.showPlan(plan);
      if (!options.yes) await confirm(shell.io, question(plan));
    },
    takeSignatures: async (toSign) => (await import('./take-signatures.ts')).takeFromRound(shell, toSign, options),
    async confirmCutOver(keys) {
      if (options.yes || !canAsk(shell.io)) return true;
      const statement = `your applications no longer use ${quantity(keys, 'replaced key')}`;
      return await agrees(shell.io, `The evidence will say that ${statement}. Is that true?`, false);
    },
  });
  const { document } = result;
  if (options.json) {
    await screen.json(withCarried(document, options.carried));
    return result;
  }
  if ('dryRun' in options && options.dryRun === true) {
    await view.showPlan(document);
    await showNext(screen, result.standing);
  } else {
    await view.showResult(document);
    await showRoundAndNext(screen, result.standing, options);
  }
  return result;
}

export async function migrate(
  shell: Shell,
  plan: string | undefined,
  given: Options & MigrateOptions & { readonly html?: string },
): Promise<number> {
  const options = { ...given, plan };
  const listsObjects = options.dryRun && options.items === true && plan === undefined;
  if (options.out !== undefined || options.html !== undefined || listsObjects) {
    const { warnAboutName } = await import('../output-name.ts');
    await warnAboutName(shell, options.out, 'plan');
    await warnAboutName(shell, options.html, 'html');
    return await (await import('./migration-plan.ts')).planMigration(shell, options);
  }
  const { exitCode } = await attended(
    shell,
    options,
    () => 'Go ahead?',
    (callbacks) => migrateKeys(shell, options, callbacks),
  );
  return exitCode;
}
