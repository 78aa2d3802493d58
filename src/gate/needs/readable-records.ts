/** The other needs learn from migrations, runs and the ledger where to look. So keyferry must be able to read them. */
import { whyUnrecognised } from '../../records/identity/rename-notes.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { ObjectAtRisk } from '../at-risk.ts';

export async function readableRecords(atRisk: ObjectAtRisk): Promise<Answer> {
  const { ledger } = atRisk.context;
  const [unknown] = ledger.unknownRecords;
  if (unknown !== undefined) {
    const way =
      unknown.code === 'journal-newer' ? 'use the keyferry that wrote it' : 'keyferry overview says what to do';
    return open('unknown-needs', `${unknown.message}, and may name something that needs it; ${way}`);
  }
  // A mistake in a migration must not stand in the way back.
  if (atRisk.what !== 'key') return met(atRisk.stays.readableRecords());

  const { locator } = atRisk.old.record;
  const doubt = whyUnrecognised(ledger, locator);
  if (doubt !== null) return open('not-comparable', doubt);
  // The list of keys says which keys need an escrow copy, and which successor a key must have.
  const [problem] = ledger
    .migrationsOf(locator.serial)
    .flatMap((each) => each.problem ?? each.choices?.listProblem ?? []);
  // A check reports such a run once for the whole device, and a switch-off can be rolled back.
  const [run] = atRisk.question.loss === 'key' ? ledger.unreadable : [];
  const reason = problem ?? (run === undefined ? undefined : unreadableRun(run));
  if (reason === undefined) return met(atRisk.stays.readableRecords());
  return ledger.isCounted(locator) ? open('unknown-needs', reason) : notConcerned('own-object');
}

export const unreadableRun = (run: string): string =>
  `run ${run} cannot be read, and may know files that still need it; see keyferry status ${run}`;
