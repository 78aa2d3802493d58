/** Says from the records whether an old key needs anything but its retirement, and what that is. */

import { isOff, type Objection } from '../../records/ledger/entry.ts';
import { FINDINGS, type Finding } from '../../records/ledger/findings.ts';
import type { CheckSummary, Ledger } from '../../records/ledger/ledger.ts';
import type { ListedFile } from '../../records/ledger/listed-files.ts';
import { awaitsConversion } from '../needs/listed-files.ts';
import { foreseeTrust, hasNewStatement } from '../needs/trust.ts';
import { lacksDataStatement } from '../needs/unlisted-data.ts';
import { type AssessedKey, OPEN_PLACES, type Place } from './assessed-key.ts';
import type { NeedTask, Route } from './dossier.ts';

/** An objection without a reason comes from the records, and not from a check. */
export const objectionOf = (finding: Finding): Objection => ({ finding, reason: '' });

export const ONLY_HERE = objectionOf('only-here');

/** True if only the retirement of the key is left. */
export function isSettled(key: AssessedKey, migration: Route): boolean {
  const { ledger, ledgerEntry: entry } = key;
  // A key that is disabled cannot decrypt its files for a conversion any more.
  const isOpen = (file: ListedFile): boolean =>
    file.place === 'ready' || (!isOff(entry.decryption) && awaitsConversion(file, ledger, migration));
  return isCleared(key) && !ledger.filesOf(entry).some(isOpen);
}

const FINISHED: readonly Place[] = ['moved', 'replaced', 'toDestroy', 'retired'];

/** True if a check has found no open need, and the records show none since. */
export function isCleared(key: AssessedKey): boolean {
  // A key that an application still uses needs only a step of its retirement again.
  const isObjected = key.objection !== undefined && key.objection.finding !== 'in-use';
  // No later check can clear a key that somebody has deleted, so its failure or its task would last for ever.
  const isFinished = FINISHED.includes(key.place) || key.isUnseen;
  const hasWay = key.arrival !== null || (key.discard !== undefined && !lacksStatements(key));
  return hasWay && isFinished && !isObjected && !key.findings.includes('unadopted') && key.isChecked;
}

/** People can have removed a statement since the check has cleared the key for its destruction. */
const lacksStatements = (key: AssessedKey): boolean =>
  lacksDataStatement(key) || foreseeTrust(key).asks?.trust === true;

/** Returns the objection that holds up only the destruction of a settled key. */
export const lastObjectionTo = ({ ledgerEntry }: AssessedKey): Objection | undefined => ledgerEntry.untriedFile;

/** True if the migration or one of its lists has changed since the check. */
export const isEditedSince = ({ device, edition }: CheckSummary, ledger: Ledger): boolean =>
  edition !== undefined && edition !== ledger.editionOf(device.serial);

/** Returns the objection of the last check, as runs and edits have changed it. Null: only a new check can say. */
export function presentObjectionTo(key: AssessedKey): Objection | null {
  const { objection, place } = key;
  if (key.findings.includes('unadopted')) return objectionOf('unadopted');
  // Only a new plan can say whether an edit has answered the question of the last one.
  const check = objection?.cause?.code === 'lacks-input' ? key.ledger.checks.get(key.view.locator.serial) : undefined;
  if (check !== undefined && isEditedSince(check, key.ledger)) return objectionOfRecords(key);
  const isCertifiedSince = objection?.finding === 'uncertified' && place !== 'uncertified';
  if (objection !== undefined && !isCertifiedSince) return objection;
  return place === 'openTrust' && hasNewStatement(key) ? null : objectionOfRecords(key);
}

function objectionOfRecords({ finding, place, arrival }: AssessedKey): Objection | null {
  if (finding !== undefined && place === OPEN_PLACES[finding]) return objectionOf(finding);
  return arrival === null ? ONLY_HERE : null;
}

/** Single playbooks end without a check, so the records count before the last check. Null: no task is open. */
export function taskAfterPlaybooks(key: AssessedKey): NeedTask | null {
  const { ledger, place, arrival } = key;
  // Failed keys, packed keys, and retired keys without a copy are concerns of their own.
  if (place === 'needsAttention') return key.outcome?.state === 'failed' ? null : 'decision';
  if (place === 'packed' || (place === 'retired' && arrival === null)) return null;
  if (key.isDestroyed || key.decision !== undefined) return null;
  if (place === 'backedUp' && !ledger.devices.get(key.view.locator.serial)?.isLeaving) return null;
  const objection = objectionOfRecords(key) ?? key.objection;
  if (objection !== undefined) return FINDINGS[objection.finding].task;
  return place === 'moved' && isOnlyInService(key) ? FINDINGS['service-need'].task : null;
}

const isOnlyInService = ({ ledger, ledgerEntry: { service, arrivals, receipt, packings } }: AssessedKey): boolean =>
  service !== undefined &&
  receipt === undefined &&
  !arrivals.some(({ kind, state }) => kind === 'copy' && state === 'holds') &&
  !packings.some(({ state, locator }) => state === 'holds' && ledger.find({ locator })?.trial !== undefined);
