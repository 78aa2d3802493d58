/**
 * An application that still uses an old key fails when that key is switched off, and a rollback helps it. A key that
 * cannot be switched off gives no such warning. So a person must state that it is unused, about exactly this material,
 * and the audit log of its device must not contradict that statement.
 */
import { FINGERPRINT_METHODS } from '../../../keys/fingerprint.ts';
import { whyNoStatement } from '../../../keys/statement.ts';
import { WITHOUT_SWITCH_OFF } from '../../../keys/working-key.ts';
import { hasMaterial, saltBytes } from '../../../proof/material.ts';
import type { UnusedStatement } from '../../entry.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { type GoingKey, isUnseen } from '../going.ts';

const NO_CONSENT = `it cannot be switched off, and no migration of its device says ${WITHOUT_SWITCH_OFF}: true`;
const UNIDENTIFIED = 'it cannot be switched off, and keyferry cannot identify it by its material';
const AGAIN = 'take step 2 of the retirement again, which starts a new waiting time';

export async function applications(key: GoingKey): Promise<Answer> {
  const { question, old } = key;
  if (question.unused !== undefined) return await mayBeStated(key, question.unused);
  if (question.loss === 'use') return notConcerned('reversible');
  const stated = old.entry?.unused;
  return stated === undefined || stated.isWithdrawn ? notConcerned('not-stated') : await stillHolds(key, stated);
}

const hasConsent = ({ scene, old }: GoingKey): boolean =>
  scene.ledger.choicesOf(old.record.locator.serial).some(({ isWithoutSwitchOff }) => isWithoutSwitchOff);

async function mayBeStated(key: GoingKey, text: string): Promise<Answer> {
  const { old, stays } = key;
  if (!hasConsent(key)) return open('in-use', NO_CONSENT);
  const why = whyNoStatement(text, 'unused');
  if (why !== null) return open('in-use', `the input unused is no statement, because ${why}`);
  if (isUnseen(key)) return met(stays.statement(text));
  const request = { key: old.ref, salt: saltBytes(old.salt), methods: FINGERPRINT_METHODS };
  const fingerprint = old.record.locator.fingerprint ?? (await old.bound.device.fingerprint(request));
  return fingerprint === null ? open('in-use', UNIDENTIFIED) : met(stays.statement(text));
}

async function stillHolds(key: GoingKey, stated: UnusedStatement): Promise<Answer> {
  const { old, kind, stays } = key;
  const use = await useSince(key, stated);
  if (use !== undefined)
    return open('in-use', `the audit log shows that ${use} since step 2; stop that application, and ${AGAIN}`);
  if (kind !== 'check' && !hasConsent(key)) return open('in-use', NO_CONSENT);
  if (isUnseen(key)) return met(stays.statement(stated.text));
  const material = stated.fingerprint && { fingerprint: stated.fingerprint, salt: stated.by.salt };
  const isSame = await hasMaterial(old.bound, old.record.locator, material);
  if (isSame === false) return open('in-use', `another key had its name at step 2; ${AGAIN}`);
  // The device may go without such a key, but keyferry must not delete something of which it knows only the name.
  if (isSame === null && kind !== 'check') return open('in-use', UNIDENTIFIED);
  return met(stays.statement(stated.text));
}

async function useSince({ scene, old }: GoingKey, { logPosition = 0 }: UnusedStatement): Promise<string | undefined> {
  const record = await scene.ledger.readUsage(old.bound.device);
  const uses = record?.uses.filter(({ position }) => position > logPosition) ?? [];
  if (uses.length === 0) return undefined;
  // The records of a plan have no handle.
  const { handle } = await old.bound.device.read(old.ref, { kcv: false });
  return uses.find((use) => use.handle === handle)?.text;
}
