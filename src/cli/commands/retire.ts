/** The command `retire` takes one step of the retirement, with the screens of `migrate`. */
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { type RetirementStep, type RetireOptions, retire as retireKeys } from '../../migration/retire.ts';
import type { MigrationDocument } from '../../report/documents.ts';
import { withWave } from '../../standing/next-command.ts';
import type { Shell } from '../shell.ts';
import { canAsk } from '../terminal/prompt.ts';
import { createScreen } from '../terminal/screen.ts';
import { retiredAmount } from '../views/migration-view.ts';
import { findNext, showNext } from '../views/next-view.ts';
import { attended, type Options } from './migrate.ts';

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
      () => `${stage === undefined ? 'keys' : retiredAmount(stage)} on ${from}`,
    );
  const { document, exitCode } = await attended(shell, options, question, (attendant) =>
    retireKeys(shell, options, attendant),
  );
  if (options.json) return exitCode;
  const screen = createScreen(shell.io);
  const [stage] = document.stages;
  const next = await findNext(options);
  // The plan that the operator has just read is the step to take.
  if (
    next !== undefined &&
    document.state === 'planned' &&
    stage !== undefined &&
    stage.summary.skip < stage.summary.total
  ) {
    const command = `${withWave(`retire --step ${stage.stage.at(-1)}`, given.wave)}${given.skipWait ? ' --skip-wait' : ''}`;
    await showNext(screen, { file: next.file, command }, options);
  } else await showNext(screen, next, options);
  return exitCode;
}
