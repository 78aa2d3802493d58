/** A backup needs the key pair that opens it, and each of its files. */
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { KeyAtRisk } from '../at-risk.ts';
import { pairNeeds } from '../folder-pairs.ts';
import { hasCopy, hasCopyOnHsm, recordOfCopy, type Substitute } from '../substitute.ts';

export async function backups(key: KeyAtRisk): Promise<Answer> {
  const pair = await asOpeningPair(key);
  return pair.state !== 'open' && isFileOfBackup(key) ? asFileOfBackup(key) : pair;
}

/** A public key holds no secret, but programs find the pair of a backup by it. */
async function asOpeningPair({ context, stays, own, substitute, question }: KeyAtRisk): Promise<Answer> {
  const { record } = question;
  if (record.class === 'secret') return notConcerned('no-backup');
  // A copy can open a backup only if it can unwrap. Consent to the loss of that use does not change this.
  if (hasCopy(substitute) && canUnwrap(substitute)) return met(stays.substitute(substitute));
  const wantsWarnings = record.class === 'private' ? question.wantsWarnings : undefined;
  const { backup, warnings } = await pairNeeds(own.bound, record, { ...context.options, wantsWarnings });
  if (backup !== null) return open('opens-backup', backup);
  return { ...notConcerned('no-backup'), warnings };
}

function canUnwrap(substitute: Substitute): boolean {
  if (substitute.kind === 'receipt') return substitute.examined?.uses.includes('unwrap') === true;
  return recordOfCopy(substitute)?.attributes.unwrap !== false;
}

function isFileOfBackup({ context, question: { record } }: KeyAtRisk): boolean {
  return record.class !== 'public' && context.ledger.folders.get(record.locator.serial)?.isBackup === true;
}

function asFileOfBackup({ stays, substitute }: KeyAtRisk): Answer {
  if (substitute.kind !== 'none' && hasCopyOnHsm(substitute)) return met(stays.substitute(substitute));
  return open('opens-backup', 'its file is part of a backup, from which keyferry deletes nothing');
}
