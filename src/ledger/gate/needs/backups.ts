/** A backup needs the key pair that opens it, and each of its files. */
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { pairNeeds } from '../folder-pairs.ts';
import type { GoingKey } from '../going.ts';
import { hasCopy, hasCopyOnHsm, recordOfCopy } from '../way.ts';

export async function backups(key: GoingKey): Promise<Answer> {
  const pair = await asOpeningPair(key);
  return pair.state !== 'open' && isFileOfBackup(key) ? asFileOfBackup(key) : pair;
}

/** A public key holds no secret, but programs find the pair of a backup by it. */
async function asOpeningPair({ scene, stays, own, way, question }: GoingKey): Promise<Answer> {
  const { record } = question;
  if (record.class === 'secret') return notConcerned('no-backup');
  // A copy can open a backup only if it can unwrap. Consent to the loss of that use does not change this.
  if (hasCopy(way) && recordOfCopy(way)?.attributes.unwrap !== false) return met(stays.substitute(way));
  const wantsWarnings = record.class === 'private' ? question.wantsWarnings : undefined;
  const { backup, warnings } = await pairNeeds(own.bound, record, { ...scene.options, wantsWarnings });
  if (backup !== null) return open('opens-backup', backup);
  return { ...notConcerned('no-backup'), warnings };
}

function isFileOfBackup({ scene, question: { record } }: GoingKey): boolean {
  return record.class !== 'public' && scene.ledger.folders.get(record.locator.serial)?.isBackup === true;
}

function asFileOfBackup({ stays, way }: GoingKey): Answer {
  if (way.kind !== 'none' && hasCopyOnHsm(way)) return met(stays.substitute(way));
  return open('opens-backup', 'its file is part of a backup, from which keyferry deletes nothing');
}
