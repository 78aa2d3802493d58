/**
 * An application that still uses an old key fails when that key is disabled, and a rollback helps it. A key that
 * cannot be disabled gives no such warning. So a person must state that it is unused, about exactly this material,
 * and the audit log of its device must not contradict that statement. Nor is there a warning for an application that
 * only encrypts, until the public key is disabled.
 */

import { oldKeyHas, saltBytes } from '../../device/proof/material.ts';
import { WITHOUT_SWITCH_OFF } from '../../device/properties/working-key.ts';
import { whyNoAnswer } from '../../playbook/answers/statement.ts';
import { readsData } from '../../primitives/keys/data-readers.ts';
import { FINGERPRINT_METHODS } from '../../primitives/keys/fingerprint.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import type { UnusedStatement } from '../../records/ledger/facts.ts';
import { outOfService } from '../../records/ledger/out-of-service.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { Remedies } from '../assessment/dossier.ts';
import { type CopyAtRisk, isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { encryptingPublicKeys } from '../retirement/encrypting-public-keys.ts';
import { reversedDirection, useOfCopies } from '../substitutes/used-copies.ts';
import { unlistedData } from './unlisted-data.ts';

const NO_CONSENT = `it cannot be disabled, and its migration cannot be read, or says ${WITHOUT_SWITCH_OFF}: false`;
const UNIDENTIFIED = 'it cannot be disabled, and keyferry cannot identify it by its material';
const AGAIN = 'take step 2 of the retirement again, which starts a new waiting time';
const REMOVED = `the statement "unused" was removed from its migration; write a new one, and ${AGAIN}`;
const TAKE_STEP_1 =
  'first disable that with keyferry retire --step 1, or with the playbook of step 1 and -i with_public_keys=true';
const FIXED_PUBLIC_KEY =
  'that cannot be disabled, so delete the public key with the tool of the device, ' +
  'or say in the statement "unused" of the migration that no application uses it';

export async function applications(atRisk: KeyAtRisk | CopyAtRisk): Promise<Answer> {
  return atRisk.what === 'copy' ? await useOfCopies(atRisk) : (reversedDirection(atRisk) ?? (await useOfKey(atRisk)));
}

async function useOfKey(key: KeyAtRisk): Promise<Answer> {
  const { question, old } = key;
  const recorded = old.entry?.unused;
  // Step 2 takes no key that is left behind, so only its audit log speaks about it.
  const isInForce = question.unused === undefined && !question.isLeft && recorded?.isWithdrawn === false;
  const stated = isInForce ? recorded : undefined;
  const ofPublicKey = question.unused === undefined && stated === undefined ? await askPublicKeys(key) : undefined;
  if (ofPublicKey !== undefined) return ofPublicKey;
  if (question.loss === 'use' && question.unused === undefined) return notConcerned('reversible');
  const ofLog = await askLog(key, stated);
  if (ofLog?.state === 'open') return ofLog;
  if (question.unused !== undefined) return await mayBeStated(key, question.unused);
  if (stated !== undefined) return await stillHolds(key, stated);
  return ofLog ?? notConcerned('not-stated');
}

/** Returns undefined unless an application can still encrypt data that only the old private key reads. */
async function askPublicKeys(key: KeyAtRisk): Promise<Answer | undefined> {
  const { context, own, old, question, substitute } = key;
  // Somebody who destroys a working key without a successor has given up its data.
  const isRetiring = substitute.kind !== 'none' || outOfService(old.entry) !== undefined;
  if (!(question.loss === 'key' ? isRetiring : question.endsDecryption)) return undefined;
  if (isUnseen(key) || !readsData(old.record, old.uses)) return undefined;
  const halves = await encryptingPublicKeys(own, old.record, context.options.salt);
  const half = halves.find(({ isFixed }) => !isFixed || !isPublicKeyUnused(key));
  if (half === undefined) return undefined;
  const data = await unlistedData(key);
  if (data.state === 'met' && data.proof.kind !== 'statement') return undefined;
  const fact = `its public key "${shownName(half)}" still encrypts, so applications can produce data that no other key reads`;
  return open('in-use', `${fact}; ${half.isFixed ? FIXED_PUBLIC_KEY : TAKE_STEP_1}`);
}

async function askLog(key: KeyAtRisk, stated: UnusedStatement | undefined): Promise<Answer | undefined> {
  if (key.context.ledger.loggedStatementsOf(key.old.record.locator.serial).length === 0) return undefined;
  return await (await import('../retirement/logged-use.ts')).answerOfLog(key, stated);
}

function isPublicKeyUnused({ context: { ledger }, old }: KeyAtRisk): boolean {
  return ledger
    .consentsOf(old.record.locator.serial)
    .some(
      (choices) =>
        choices.acceptsFixedPublicKeys ||
        (choices.isWithoutSwitchOff && ledger.statements.of('unused', old.record, choices) !== undefined),
    );
}

/** The statement is enough, unless a migration forbids this way. One that cannot be read may do so. */
function hasConsent({ context: { ledger }, old }: KeyAtRisk): boolean {
  const { serial } = old.record.locator;
  const consents = ledger.consentsOf(serial);
  if (consents.length === 0) return ledger.migrationsOf(serial).length === 0;
  return consents.every(({ isWithoutSwitchOff }) => isWithoutSwitchOff);
}

async function mayBeStated(key: KeyAtRisk, text: string): Promise<Answer> {
  const { old, stays } = key;
  if (!hasConsent(key)) return open('in-use', NO_CONSENT);
  const why = key.context.ledger.keyFacts.isSigned(old.record, text) ? null : whyNoAnswer(text, 'unused');
  if (why !== null) return open('in-use', `the input "unused" is no statement, because ${why}`);
  if (isUnseen(key)) return met(stays.statement(text));
  const request = { key: old.ref, salt: saltBytes(old.salt), methods: FINGERPRINT_METHODS };
  const fingerprint = old.record.locator.fingerprint ?? (await old.bound.device.fingerprint(request));
  return fingerprint === null ? open('in-use', UNIDENTIFIED) : met(stays.statement(text));
}

async function stillHolds(key: KeyAtRisk, stated: UnusedStatement): Promise<Answer> {
  const { old, kind, stays } = key;
  const isRemoved = outOfService(old.entry) === undefined;
  if (kind !== 'check' && isRemoved) return open('in-use', REMOVED);
  if (kind !== 'check' && !hasConsent(key)) return open('in-use', NO_CONSENT);
  if (isUnseen(key)) return met(stays.statement(stated.text));
  const material = stated.fingerprint && { fingerprint: stated.fingerprint, salt: stated.by.salt };
  const isSame = await oldKeyHas(old.bound, old.record.locator, material);
  if (isSame === false) return open('in-use', `another key had its name at step 2; ${AGAIN}`);
  // The device may go without such a key, but keyferry must not delete something of which it knows only the name.
  if (isSame === null && kind !== 'check') return open('in-use', UNIDENTIFIED);
  return isRemoved ? notConcerned('not-stated') : met(stays.statement(stated.text));
}

/** The task for a key that is still in use belongs to its retirement, and comes when the key needs nothing else. */
export const APPLICATION_REMEDIES: Remedies = { 'in-use': () => 'compare' };
