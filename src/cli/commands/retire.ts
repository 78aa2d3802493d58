/** The command `retire` takes one step of the retirement, with the screens of `migrate`. */

import { KeyferryError } from '../../errors/keyferry-error.ts';
import { type RetireOptions, retire as retireKeys } from '../../migration/retire.ts';
import type { MigrationDocument } from '../../report/documents.ts';
import type { RetirementStep } from '../../standing/retirement.ts';
import type { Shell } from '../shell.ts';
import { canAsk } from '../terminal/prompt.ts';
import { retiredAmount } from '../views/migration-view.ts';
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
  const { exitCode } = await attended(shell, options, question, (attendant) => retireKeys(shell, options, attendant));
  return exitCode;
}
