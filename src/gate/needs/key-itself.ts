/** An old key needs a compared copy or a successor. A copy that is taken back needs its source. */

import type { BoundDevice } from '../../device/adapter.ts';
import { materialOf, oldKeyHas, readIfThere } from '../../device/proof/material.ts';
import { ownershipOf, whyUnproven } from '../../device/proof/own-public-key.ts';
import { hasName } from '../../primitives/keys/key-name.ts';
import type { AttributeName, KeyRecord } from '../../primitives/keys/key-record.ts';
import { recogniseKey } from '../../primitives/keys/recognise-key.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { Dossier, Forecast, Remedies, Remedy } from '../assessment/dossier.ts';
import { isToDestroy } from '../assessment/dossier.ts';
import { type CopyAtRisk, isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { renamingOf } from '../names/name-owner.ts';
import { whyUnadopted } from '../substitutes/unadopted-successor.ts';
import { usesLostSince } from './uses.ts';

export async function keyItself(atRisk: KeyAtRisk | CopyAtRisk): Promise<Answer> {
  return atRisk.what === 'key' ? await substituteOf(atRisk) : await sourceOf(atRisk);
}

async function substituteOf(key: KeyAtRisk): Promise<Answer> {
  const { context, stays, old, substitute, copy, decision } = key;
  if (isUnseen(key)) return met(stays.leftToRun());
  const unadopted = await whyUnadopted(key);
  if (unadopted !== null) return open('unadopted', unadopted);
  const disposition = context.ledger.decidedFor('disposition', old.record);
  const contrary = key.noun === 'copy' ? 'replace' : 'move';
  if (copy !== undefined && disposition === contrary)
    return open('other-disposition', contraryInWords(contrary, key.noun));
  if (substitute.kind !== 'none')
    return { ...met(stays.substitute(substitute)), ...(copy && (await renamingOf(context, old, copy))) };
  if (decision !== undefined) return met(stays.decision(decision));
  const { loss, isClaimed, withoutSuccessor } = key.question;
  if (loss !== 'key' || isClaimed) return open(substitute.finding, substitute.reason);
  if (context.ledger.isOwnKey(old.record.locator)) return notConcerned('own-object');
  return withoutSuccessor
    ? met(stays.withoutSuccessor())
    : open(substitute.finding, `${substitute.reason}; ${ONLY_COPY}`);
}

const contraryInWords = (disposition: string, noun: string): string =>
  `its disposition is ${disposition}, but it has a ${noun} already, which keyferry does not delete; remove the disposition, or if nothing uses the ${noun} yet, delete it and run keyferry migrate`;

const ONLY_COPY =
  'this may be its only copy, so move it first; to destroy it anyway, pass -i without_successor=true ' +
  'to a playbook that declares this boolean input, or use --override REASON';

async function sourceOf(copy: CopyAtRisk): Promise<Answer> {
  const { context, stays, question, source } = copy;
  const { bound } = context.indexOf(question.device);
  const { name } = bound.settings;
  if (source === null) return open('only-here', 'its source key no longer exists, so this may be the only copy');
  if (await hasOtherMaterial(copy, bound, source)) {
    const { label } = question.planned;
    return open('other-key', `the key "${label}" on ${name} has different key material than when the plan was made`);
  }
  if (isLockedSince(question.planned, source))
    return open('only-here', 'its source key can no longer be exported, so nobody could make this copy again');
  // A lost use explains a missing proof, and the need `uses` reports it. A failed run deletes a copy of its own.
  if (copy.kind === 'rollback' && usesLostSince(question.planned, source).length === 0) {
    const material = materialOf(question.planned.locator, context.options.salt);
    const ownership = await ownershipOf({ bound, record: question.planned, entry: undefined }, material);
    if (ownership !== 'proven')
      return open('not-comparable', `nothing shows that its source key still exists: ${whyUnproven(source, name)}`);
  }
  if (await isClosedFolder(copy, bound))
    return open('only-here', `the key pair that opens ${name} no longer exists, so this may be the only copy`);
  return met(stays.seen(bound, 'its source key'));
}

function isLockedSince(planned: KeyRecord, now: KeyRecord): boolean {
  const hasChanged = (name: AttributeName): boolean => planned.attributes[name] !== now.attributes[name];
  return planned.exportable && !now.exportable && (hasChanged('extractable') || hasChanged('wrapWithTrusted'));
}

async function hasOtherMaterial(
  { context, question }: CopyAtRisk,
  holder: BoundDevice,
  source: KeyRecord,
): Promise<boolean> {
  const { planned } = question;
  const { locator } = planned;
  const material = materialOf(locator, context.options.salt);
  const proof = await oldKeyHas(holder, locator, material);
  if (recogniseKey(planned, { locator, kcv: source.kcv }, proof) === 'other') return true;
  // The planned key could compute this fingerprint. Only a use that is disabled explains why it no longer can.
  return material !== undefined && proof === null && usesLostSince(planned, source).length === 0;
}

/** A wrapped key in a folder counts as a source only while the key pair that opens the folder exists. */
async function isClosedFolder({ context, question: { opener } }: CopyAtRisk, folder: BoundDevice): Promise<boolean> {
  const needed = (await folder.device.folder?.())?.spki;
  if (needed === undefined) return false;
  const holder = opener && context.options.devices.get(opener.device);
  if (opener === undefined || holder === undefined) return true;
  if ((await readIfThere(holder, opener)) === null) return true;
  return Buffer.compare(await holder.device.publicKey(opener), needed) !== 0;
}

/** The row of a replaced key can name another successor. */
export function foreseeKey({ ledger, view, ledgerEntry, arrival }: Dossier): Forecast {
  const successor = arrival === 'replaced' ? ledgerEntry?.arrival?.locator : undefined;
  const name = successor && ledger.namedSuccessorOf(namedKey(view));
  return successor === undefined || name === undefined || hasName(successor, name) ? {} : { finding: 'unadopted' };
}

export const moveAgain: Remedy = ({ reason }, { name, choices, attempt }, key) => {
  // Without a reason, no check has seen the key since the decision.
  if (key !== undefined && isToDestroy(key)) return reason === '' ? 'compare' : 'decision';
  if (key?.isReplaced && choices.namedSuccessorOf(name) !== undefined) return 'rollover';
  return attempt !== undefined || choices.whyLeft(name) !== null ? 'decision' : 'move';
};

export const KEY_REMEDIES: Remedies = {
  'only-here': moveAgain,
  unadopted: (_objection, { name, choices }) => (choices.namedSuccessorOf(name) === undefined ? 'compare' : 'rollover'),
};
