/** Lets `migrate` and `retire` take the signatures from the folder of a round, as `approve` does. */

import type { SessionOptions } from '../../operations/caller.ts';
import {
  isCompletedBy,
  type Subject,
  takeSignatures,
  waitingRoundOf,
} from '../../operations/migration/signatures/signing-round.ts';
import { recordOf } from '../../operations/project/read-run.ts';
import type { ToSign } from '../../operations/status/next-command.ts';
import { readMigrationPlan } from '../../plan/saved/migration-plan-file.ts';
import type { Shell } from '../shell.ts';
import { confirm } from '../terminal/prompt.ts';
import { createScreen } from '../terminal/screen.ts';
import { questionAfterRound, showTaken } from '../views/round-view.ts';

/**
 * A run that has its signatures goes on without a question. So the operator is asked before they are recorded, and a
 * repeated command asks again. The stages of a plan have their own question.
 */
export async function takeFromRound(
  shell: Shell,
  toSign: ToSign,
  options: SessionOptions & { readonly yes: boolean; readonly json: boolean },
): Promise<void> {
  const subject: Subject = 'run' in toSign ? toSign : { ...toSign, plan: await readMigrationPlan(toSign.path) };
  const round = await waitingRoundOf(subject, options);
  if (round === null) return;
  if ('run' in subject && !options.yes && (await isCompletedBy(subject.run, round, options)))
    await confirm(shell.io, questionAfterRound((await recordOf(options.home, subject.run)).plan));
  const taken = await takeSignatures(subject, { round, folder: round.folder }, options);
  await showTaken(createScreen(shell.io), taken, options.json);
}
