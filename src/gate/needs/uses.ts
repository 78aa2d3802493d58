/**
 * Applications need the uses of a key, its users need their access, and its restrictions must go on protecting it.
 * weakness.ts compares them during the search, because the search prefers a copy that lacks nothing.
 */

import { isKind } from '../../device/adapter.ts';
import { isHmacKey } from '../../keys/hmac-hash.ts';
import { impossibleUses } from '../../keys/idle-uses.ts';
import { ENCRYPTING, type KeyRecord, shownName, type Usage, usesIn } from '../../keys/key-record.ts';
import { FINDINGS } from '../../ledger/findings.ts';
import { outOfService } from '../../ledger/out-of-service.ts';
import { rollbacksOf, switchingRuns, wayToSwitchOn } from '../../ledger/way-back.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { type CopyAtRisk, isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { lossOfPublicKey } from '../public-keys.ts';
import { copyInEscrow } from '../service-imports.ts';
import {
  type FoundCopy,
  type FoundReceipt,
  type FoundSuccessor,
  hasCopy,
  isFoundKey,
  placeOf,
  recordOfCopy,
  takenFrom,
} from '../substitute.ts';
import { lacking, takenInWords } from '../weakness.ts';

export async function uses(atRisk: KeyAtRisk | CopyAtRisk): Promise<Answer> {
  if (atRisk.what !== 'key') return usesOfSource(atRisk);
  const answer = await usesOfSubstitute(atRisk);
  const taken = takenFrom(atRisk.substitute);
  if (answer.state !== 'met' || taken.length === 0) return answer;
  return { ...answer, taken: { key: shownName(atRisk.old.record), uses: taken } };
}

async function usesOfSubstitute(key: KeyAtRisk): Promise<Answer> {
  const { stays, substitute, decision } = key;
  if (isUnseen(key)) return met(stays.leftToRun());
  if (decision !== undefined) return met(stays.decision(decision));
  if (substitute.kind === 'none') return notConcerned('no-substitute');
  if (!FINDINGS[substitute.finding].mayGo) return open(substitute.finding, substitute.reason);
  const doubt = hasCopy(substitute) ? await forgottenUses(key, substitute) : undefined;
  if (doubt?.state === 'open') return doubt;
  const answer = (isFoundKey(substitute) ? await usesOfPublicKey(key, substitute) : undefined) ?? doubt;
  if (answer !== undefined) return answer;
  if (substitute.waived !== undefined && substitute.waived.length > 0) return met(stays.consent(substitute.waived));
  if (substitute.kind === 'receipt')
    return substitute.examined === undefined
      ? notConcerned('reversible')
      : met(stays.examined(substitute.on.bound, 'a copy with all of them'));
  const taken = takenFrom(substitute);
  if (taken.length > 0) return met(stays.seen(substitute.on.bound, `a ${substitute.kind} that ${takenInWords(taken)}`));
  if (substitute.kind === 'successor') return met(stays.seen(substitute.on.bound, 'a successor with all of them'));
  return met(
    stays.seen(
      substitute.on.bound,
      substitute.isShared ? `a part of them; ${substitute.reason}` : 'a copy with all of them',
    ),
  );
}

/** Returns undefined if nothing is lost. */
async function usesOfPublicKey(key: KeyAtRisk, copy: FoundCopy | FoundSuccessor): Promise<Answer | undefined> {
  const { old, search, stays } = key;
  const loss = await lossOfPublicKey(key);
  if (loss === undefined) return undefined;
  const needed = loss.uses.filter((use) => !search.allowedLosses?.includes(use));
  if (needed.length === 0) return met(stays.consent([...(copy.waived ?? []), ...loss.uses]));
  if (key.kind !== 'check' && old.entry?.decision !== undefined) return met(stays.decision(old.entry.decision));

  const first = loss.runs?.length ? `first switch the old one on again with ${rollbacksOf(loss.runs)}, then ` : '';
  const [subject, wayToAdd] =
    copy.kind === 'copy'
      ? ['its public key', `${first}move the key again, which adds the public key`]
      : ['the public key of its successor', 'import it from its .pub.pem file or CSR with the tool of the device'];
  const problem = loss.isMissing
    ? `${subject} is missing ${placeOf(copy)}; ${wayToAdd}`
    : `${subject} ${placeOf(copy)} ${lacking(needed)}; switch that on with the tool of the device`;
  return open('lost-public-key', `${problem}, or add ${needed.join(',')} to the input allow_lost`);
}

/**
 * A key may have been switched off with a state directory that is lost. A copy from after that time has all uses that
 * the ledger knows, and still serves no application. Returns undefined if nothing points to that.
 */
async function forgottenUses(key: KeyAtRisk, copy: FoundCopy | FoundReceipt): Promise<Answer | undefined> {
  const { old, search, stays } = key;
  const real = (all: readonly Usage[]): readonly Usage[] =>
    all.filter((use) => !impossibleUses(old.record).includes(use));
  const kept = copy.kind === 'receipt' ? copy.examined?.uses : copy.record && usesIn(copy.record.attributes);
  const known = real(old.uses);
  if (kept === undefined || known.some((use) => ENCRYPTING.includes(use))) return undefined;

  // Only on a PKCS#11 device does a copy get the uses of its source, and no others.
  const escrow = await copyInEscrow(key);
  const isTelling = escrow !== undefined && isKind(escrow.holder.settings, 'pkcs11');
  const earlier = isTelling ? real(usesIn(escrow.record.attributes)) : [];
  const forgotten = earlier.filter((use) => !known.includes(use) && !kept.includes(use));
  const lost = forgotten.filter((use) => !search.allowedLosses?.includes(use));
  if (lost.length > 0) {
    const spare = escrow?.holder.settings.name;
    const reason = `its copy ${placeOf(copy)} ${lacking(lost)}, although its copy on ${spare} can`;
    return { ...open('lost-use', reason), lost };
  }
  if (forgotten.length > 0) return met(stays.consent([...(copy.waived ?? []), ...forgotten]));

  if (known.length > 0 || real(kept).length > 0 || !needsUse(old.record, copy)) return undefined;
  // A check reads the list of decisions itself.
  if (key.kind !== 'check' && old.entry?.decision !== undefined) return met(stays.decision(old.entry.decision));
  return open(
    'no-use',
    `its copy ${placeOf(copy)} has no use, and the old key may have been switched off before it was copied; ` +
      'switch on the uses of the copy with the tool of its device, or leave the key behind if nobody needs it',
  );
}

/** Stored secrets have no use from the start, and some rights of a YubiHSM are none of keyferry's uses. */
function needsUse(old: KeyRecord, copy: FoundCopy | FoundReceipt): boolean {
  if (old.rights !== undefined && recordOfCopy(copy)?.rights !== undefined) return false;
  if (isHmacKey(old)) return copy.finding !== 'accepted';
  return old.class === 'private' || old.type !== 'other';
}

function usesOfSource({ context, stays, question, source }: CopyAtRisk): Answer {
  if (source === null) return notConcerned('no-substitute');
  if (question.switchesOn) return notConcerned('switched-on-again');
  const lost = usesLostSince(question.planned, source).filter((use) => !question.restoredUses?.includes(use));
  const retirement = outOfService(context.ledger.find(question.planned));
  // The device itself shows whether a key is still switched off, but it shows no statement.
  if (retirement?.how === 'stated')
    return open(
      'lost-use',
      `its source key is stated to be unused, so applications need the copy; withdraw that statement first: keyferry rollback ${retirement.by.run}`,
    );
  if (lost.length === 0) return met(stays.seen(context.indexOf(question.device).bound, 'its source with all uses'));
  const { decryption, encryption } = context.ledger.find(question.planned) ?? {};
  const remedy = wayToSwitchOn(switchingRuns(decryption, encryption));
  return open('lost-use', `its source key can no longer ${lost.join(', ')}, so applications need the copy; ${remedy}`);
}

export function usesLostSince(planned: KeyRecord, now: KeyRecord): readonly Usage[] {
  return usesIn(planned.attributes).filter((use) => now.attributes[use] === false);
}
