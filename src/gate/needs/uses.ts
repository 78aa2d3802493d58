/**
 * Applications need the uses of a key, its users need their access, and its restrictions must go on protecting it.
 * weakness.ts compares them during the search, because the search prefers a copy that lacks nothing.
 */

import { conventionsOf } from '../../device/conventions.ts';
import { isHmacKey } from '../../primitives/keys/hmac-hash.ts';
import { impossibleUses } from '../../primitives/keys/idle-uses.ts';
import { ENCRYPTING, type KeyRecord, shownName, type Usage, usesIn } from '../../primitives/keys/key-record.ts';
import { FINDINGS } from '../../records/ledger/findings.ts';
import { outOfService } from '../../records/ledger/out-of-service.ts';
import { switchingRuns, wayToSwitchOn } from '../../records/ledger/way-back.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { acceptedLosses, type Remedies, unlessAnswered } from '../assessment/dossier.ts';
import { type CopyAtRisk, isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { type CopyDescription, valueIn } from '../copy/description.ts';
import { withoutFact } from '../copy/unknown-facts.ts';
import { lacking, takenInWords } from '../copy/weakness.ts';
import { copyInEscrow } from '../substitutes/service-imports.ts';
import { takenFrom } from '../substitutes/substitute.ts';
import { publicObject } from './public-object.ts';

export async function uses(atRisk: KeyAtRisk | CopyAtRisk): Promise<Answer> {
  if (atRisk.what !== 'key') return usesOfSource(atRisk);
  const answer = await usesOfSubstitute(atRisk);
  const taken = takenFrom(atRisk.substitute);
  if (answer.state !== 'met' || taken.length === 0) return answer;
  return { ...answer, taken: { key: shownName(atRisk.old.record), uses: taken } };
}

async function usesOfSubstitute(key: KeyAtRisk): Promise<Answer> {
  const { stays, substitute, copy, noun, decision } = key;
  if (isUnseen(key)) return met(stays.leftToRun());
  if (decision !== undefined) return met(stays.decision(decision));
  if (substitute.kind === 'none' || copy === undefined) return notConcerned('no-substitute');
  if (!FINDINGS[substitute.finding].mayGo) return open(substitute.finding, substitute.reason, substitute.cause);
  const kept = await copy.uses();
  if (kept.state === 'unknown')
    return withoutFact(key, copy, kept, { fact: `the key usages of a ${noun}`, finding: 'unconfirmed' });

  const { waived = [], taken = [] } = substitute;
  const doubt = noun === 'copy' ? await forgottenUses(key, copy, usesIn(kept.value.attributes), waived) : undefined;
  if (doubt?.state === 'open') return doubt;
  const answer = (await publicObject(key, copy, waived)) ?? doubt;
  if (answer !== undefined) return answer;
  if (waived.length > 0) return met(stays.consent(waived));
  if (taken.length > 0) return met(stays.shownBy(copy, `a ${noun} that ${takenInWords(taken)}`));
  const share = 'isShared' in substitute ? `a part of them; ${substitute.reason}` : `a ${noun} with all of them`;
  return met(stays.shownBy(copy, share));
}

/**
 * A key may have been disabled with a state directory that is lost. A copy from after that time has all uses that
 * the ledger knows, and still serves no application. Returns undefined if nothing points to that.
 */
async function forgottenUses(
  key: KeyAtRisk,
  copy: CopyDescription,
  kept: readonly Usage[],
  waived: readonly string[],
): Promise<Answer | undefined> {
  const { old, search, stays } = key;
  const real = (all: readonly Usage[]): readonly Usage[] =>
    all.filter((use) => !impossibleUses(old.record).includes(use));
  const known = real(old.uses);
  if (known.some((use) => ENCRYPTING.includes(use))) return undefined;

  // Only on a token does a copy get the uses of its source, and no others.
  const escrow = await copyInEscrow(key);
  const isTelling = escrow !== undefined && conventionsOf(escrow.holder.settings).isToken;
  const earlier = isTelling ? real(usesIn(escrow.record.attributes)) : [];
  const forgotten = earlier.filter((use) => !known.includes(use) && !kept.includes(use));
  const lost = forgotten.filter((use) => !search.allowedLosses?.includes(use));
  if (lost.length > 0) {
    const spare = escrow?.holder.settings.name;
    const reason = `its copy ${copy.place} ${lacking(lost)}, although its copy on ${spare} can`;
    return { ...open('lost-use', reason), lost };
  }
  if (forgotten.length > 0) return met(stays.consent([...waived, ...forgotten]));

  if (known.length > 0 || real(kept).length > 0 || !(await needsUse(key, copy))) return undefined;
  // A check reads the list of decisions itself.
  if (key.kind !== 'check' && old.entry?.decision !== undefined) return met(stays.decision(old.entry.decision));
  return open(
    'no-use',
    `its copy ${copy.place} has no key usage, and the old key may have been disabled before it was copied; ` +
      'enable the key usages of the copy with the tool of its device, or leave the key behind if nobody needs it',
  );
}

/** Stored secrets have no use from the start, and some devices have rights that are none of keyferry's uses. */
async function needsUse({ old: { record: old }, substitute }: KeyAtRisk, copy: CopyDescription): Promise<boolean> {
  if (old.rights !== undefined && valueIn(await copy.uses())?.rights !== undefined) return false;
  if (isHmacKey(old)) return substitute.finding !== 'accepted';
  return old.class === 'private' || old.type !== 'other';
}

function usesOfSource({ context, stays, question, source }: CopyAtRisk): Answer {
  if (source === null) return notConcerned('no-substitute');
  if (question.switchesOn) return notConcerned('switched-on-again');
  const lost = usesLostSince(question.planned, source).filter((use) => !question.restoredUses?.includes(use));
  const retirement = outOfService(context.ledger.find(question.planned));
  // The device itself shows whether a key is still disabled, but it shows no statement.
  if (retirement?.how === 'stated')
    return open(
      'lost-use',
      `its source key is stated to be unused, so applications need the copy; withdraw that statement first: keyferry rollback ${retirement.by.run}`,
    );
  if (lost.length === 0)
    return met(stays.seen(context.indexOf(question.device).bound, 'its source with all key usages'));
  const fact = `its source key can no longer ${lost.join(', ')}`;
  if (!question.isRollback) return open('lost-use', `${fact}, so applications may depend on it`);
  const { decryption, encryption } = context.ledger.find(question.planned) ?? {};
  const remedy = wayToSwitchOn(switchingRuns(decryption, encryption));
  return open('lost-use', `${fact}, so applications need the copy; ${remedy}`);
}

export function usesLostSince(planned: KeyRecord, now: KeyRecord): readonly Usage[] {
  return usesIn(planned.attributes).filter((use) => now.attributes[use] === false);
}

export const USE_REMEDIES: Remedies = {
  'lost-use'({ lost }, prospect, key) {
    if (lost === undefined) return 'decision';
    const accepted = acceptedLosses(prospect, key);
    const isAccepted = lost.every((use) => accepted.includes(use));
    return unlessAnswered('uses', isAccepted, prospect);
  },
};
