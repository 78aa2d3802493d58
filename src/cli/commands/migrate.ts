/** The commands `migrate` and `retire`: they show one short plan, ask once, and say what the migration waits for. */
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { type Attendant, type MigrateOptions, migrate as migrateKeys } from '../../migration/migrate.ts';
import type { MigrationResult } from '../../migration/progress.ts';
import { type RetirementStep, type RetireOptions, retire as retireKeys } from '../../migration/retire.ts';
import type { MigrationDocument } from '../../report/documents.ts';
import { type CommonOptions, quoted, type Shell } from '../shell.ts';
import { canAsk, confirm } from '../terminal/prompt.ts';
import { quantity } from '../terminal/quantities.ts';
import { createScreen } from '../terminal/screen.ts';
import { followingStage } from '../views/follow-run.ts';
import { showMigrationPlan, showMigrationResult } from '../views/migration-view.ts';

type Options = CommonOptions & { readonly yes: boolean; readonly cutOver?: boolean };

async function attended(
  shell: Shell,
  options: Options,
  question: (plan: MigrationDocument) => string,
  work: (attendant: Attendant) => Promise<MigrationResult>,
): Promise<MigrationResult> {
  const screen = createScreen(shell.io);
  let isPlanShown = false;
  const result = await work({
    follow: followingStage(shell, options),
    async confirm(plan) {
      if (!options.json) await showMigrationPlan(screen, plan, options.cutOver === true);
      isPlanShown = true;
      if (!options.yes) await confirm(shell.io, question(plan));
    },
  });
  const { document } = result;
  if (options.json) await screen.json(document);
  else if ('dryRun' in options && options.dryRun === true)
    await showMigrationPlan(screen, document, options.cutOver === true);
  else await showMigrationResult(screen, document, isPlanShown);
  return result;
}

const withWave = (command: string, wave: string | undefined): string =>
  wave === undefined ? command : `${command} --wave ${quoted(wave)}`;

export async function migrate(shell: Shell, options: Options & MigrateOptions): Promise<number> {
  const { document, exitCode } = await attended(
    shell,
    options,
    () => 'Go ahead?',
    (attendant) => migrateKeys(shell, options, attendant),
  );
  if (options.json) return exitCode;
  const screen = createScreen(shell.io);
  if (document.state === 'done')
    await screen.next(
      withWave('retire', options.wave),
      `switch off the old keys, when the applications use ${document.to}`,
    );
  if (document.state === 'paused' || document.state === 'failed')
    await screen.next(withWave('migrate', options.wave), 'go on');
  return exitCode;
}

const QUESTIONS: Readonly<Record<string, string>> = {
  'retire-1': 'Step 1: stop encrypting and signing with KEYS?',
  'retire-2': 'Step 2: switch off KEYS?',
  'retire-3': 'Step 3: destroy KEYS for ever?',
};

export async function retire(
  shell: Shell,
  given: Options & Omit<RetireOptions, 'step'> & { readonly step?: string },
): Promise<number> {
  if (given.yes && given.step === undefined)
    throw new KeyferryError('usage', '--yes needs --step, so that a repeated command never takes the next step.', {
      hint: 'See where the keys stand with: keyferry retire --dry-run',
    });
  const step = given.step === undefined ? undefined : (Number(given.step) as RetirementStep);
  // Nobody could agree to the next step, so the command only shows it.
  const options = { ...given, step, dryRun: given.dryRun || (step === undefined && !canAsk(shell.io)) };
  const question = ({ stages: [stage], from }: MigrationDocument): string =>
    (QUESTIONS[stage?.stage ?? ''] ?? '').replace(
      'KEYS',
      () => `${quantity((stage?.summary.move || stage?.summary.duplicate) ?? 0, 'key')} on ${from}`,
    );
  const { document, exitCode } = await attended(shell, options, question, (attendant) =>
    retireKeys(shell, options, attendant),
  );
  if (options.json) return exitCode;
  const screen = createScreen(shell.io);
  const taken = Number(document.stages[0]?.stage.at(-1) ?? step ?? 3);
  if (document.state === 'planned' && document.stages.length > 0)
    await screen.next(withWave(`retire --step ${taken}`, given.wave));
  if (document.state === 'done')
    await screen.next(taken < 3 ? withWave(`retire --step ${taken + 1}`, given.wave) : 'check');
  return exitCode;
}
