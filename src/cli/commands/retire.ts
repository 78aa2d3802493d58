/** The command `retire` takes one step of the retirement, with the screens of `migrate`. */

import type { RetirementStep } from '../../gate/assessment/retirement.ts';
import { type RetireOptions, retire as retireKeys } from '../../operations/migration/retire.ts';
import type { MigrationDocument } from '../../operations/report/documents.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { retiredNoun } from '../../records/plans/work.ts';
import type { Shell } from '../shell.ts';
import { canAsk } from '../terminal/prompt.ts';
import { retiredAmount } from '../views/migration-groups.ts';
import { attended, type Options } from './migrate.ts';

function questionOf({ stages: [plan], from }: MigrationDocument): string {
  if (plan === undefined) return '';
  const { stage, workingKeys = 0, summary } = plan;
  const [changed, noun] = retiredAmount(plan);
  const publics = noun === 'key' && plan.publicKeys > 0 ? ` and ${quantity(plan.publicKeys, 'public key')}` : '';
  const keys = `${quantity(changed || summary.duplicate, noun)}${publics} on ${from}`;
  if (stage === 'retire-1') return `Step 1: stop encrypting and signing with ${keys}?`;
  if (stage === 'retire-3') return `Step 3: destroy ${keys} for ever?`;
  if (workingKeys === 0) return `Step 2: disable ${keys}?`;
  const record = `record that no application uses ${quantity(workingKeys, retiredNoun(workingKeys, plan.dataObjects))}`;
  return workingKeys === summary.move ? `Step 2: ${record} on ${from}?` : `Step 2: disable ${keys}, and ${record}?`;
}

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
  const { exitCode } = await attended(shell, options, questionOf, (callbacks) => retireKeys(shell, options, callbacks));
  return exitCode;
}
