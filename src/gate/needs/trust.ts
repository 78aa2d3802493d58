/**
 * A successor has another public key, so its signatures are worthless to everybody who has stored the old one.
 *
 * | the old key has | the need is met by |
 * |---|---|
 * | only certificates that a CA has issued for an end entity | a new certificate from a CA, or a statement |
 * | a CA certificate, a self-signed one, none, or one that cannot be read | a statement |
 *
 * A statement holds only for the old key and the successor for which it has first counted.
 */

import type { BoundDevice } from '../../device/adapter.ts';
import { onCode } from '../../device/proof/material.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../primitives/keys/public-key.ts';
import {
  type Route,
  recordedName,
  type Answer as Statement,
  subjectOf,
  wordsOf,
} from '../../records/decisions/answer.ts';
import type { TrustedKeys } from '../../records/decisions/answer-file.ts';
import { whyNotCounting } from '../../records/decisions/doubt-words.ts';
import { answeredDevice } from '../../records/decisions/seen-device.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { type Dossier, everUsesOf, type Forecast, isToDestroy } from '../assessment/dossier.ts';
import { isUnseen, type KeyAtRisk } from '../at-risk.ts';
import {
  isSigner,
  isTrustedDirectly,
  needsTrustStatement,
  type SignerKind,
  signerKind,
} from '../certificates/trust-rule.ts';
import { valueIn } from '../copy/description.ts';
import { hasEverSigned } from '../retirement/former-signer.ts';
import { hasCopy } from '../substitutes/substitute.ts';
import type { Proof } from '../what-stays.ts';
import { proofOf } from './certificates.ts';

const DEPENDENTS: Readonly<Record<SignerKind, string>> = {
  authority: 'it is the key of a CA, and must sign CRLs until its last certificate has expired',
  'self-signed': 'verifiers may have stored its self-signed certificate',
  bare: 'verifiers may have stored its public key',
  'end-entity': 'keyferry sees no certificate that a CA has issued for its successor',
};

export async function trust(key: KeyAtRisk): Promise<Answer> {
  const { context, stays, question, own, substitute } = key;
  const { record } = question;
  if (record.class !== 'private') return notConcerned('cannot-sign');
  if (hasCopy(substitute)) return notConcerned('has-copy');
  if (!wasReplaced(key) && key.discard === undefined) return notConcerned('no-substitute');
  if (!(await hasEverSigned(key))) return notConcerned('cannot-sign');

  const kind = signerKind(await own.rolesOf(record.locator, context.mayUseKeys));
  const dependents =
    wasReplaced(key) || kind !== 'end-entity' ? DEPENDENTS[kind] : 'its certificate may still be in use';
  const certificate = needsTrustStatement(kind) ? undefined : await issuedCertificate(key);
  if (certificate !== undefined) return met(certificate);
  const route = key.discard !== undefined && substitute.kind !== 'successor' ? 'none' : 'successor';
  const typed =
    question.trust === undefined
      ? undefined
      : ({ kind: 'trust-statement', value: question.trust, isTyped: true } as const);
  const { counting, doubt } = context.ledger.answersTo('trust-statement', record, { typed, route });
  const current = await currentStatement(key, counting, route);
  if (current !== undefined) return met(stays.statement(current.value));

  if (isUnseen(key)) return met(stays.leftToRun());
  if (counting.length > 0)
    return open(
      'open-trust',
      `the statement about trust was made for another key or successor; when the verifiers have the present successor, say so with today's date or in other words, ${placeOfStatement(key)}`,
      { code: 'void-trust' },
    );
  if (doubt !== undefined) return open('open-trust', whyNotCounting(doubt));
  return open('open-trust', `${dependents}; when nobody needs its signatures, say so ${placeOfStatement(key)}`);
}

/** A successor counts here even if it is lost, or if its device is not open. */
function wasReplaced({ substitute, question, old }: KeyAtRisk): boolean {
  return substitute.kind === 'successor' || question.fresh?.kind === 'successor' || old.entry?.successor !== undefined;
}

/** A certificate speaks only for a successor that lacks nothing. */
async function issuedCertificate(key: KeyAtRisk): Promise<Proof | undefined> {
  const { substitute, copy } = key;
  const fact = substitute.finding === 'replaced' ? await copy?.newCertificates() : undefined;
  if (copy === undefined || fact?.state !== 'known') return undefined;
  let proof: Proof | undefined;
  for (const { words, counting } of fact.value.demands) {
    const issued = counting.find(({ role }) => role?.isSelfSigned === false);
    // Without an old certificate to compare, nothing shows that the verifiers trust this CA.
    if (issued === undefined || words === undefined) return undefined;
    proof ??= proofOf(key, copy, issued, 'a certificate that a CA has issued for its successor');
    // Applications find a stored self-signed certificate, and not the file.
    const stored = issued.isStored ? [] : await fact.value.stored();
    if (stored.some(({ role }) => role?.isSelfSigned !== false)) return undefined;
  }
  return proof;
}

/** Asks about all statements, so that none of them is left over for a later successor. */
async function currentStatement(
  key: KeyAtRisk,
  statements: readonly Statement[],
  route: Route,
): Promise<Statement | undefined> {
  const { context, question, old } = key;
  const { ledger } = context;
  // Such a plan cannot see the successor, and its run asks again.
  if (statements.length === 0 || !context.mayUseKeys || question.expected !== undefined) return statements[0];
  const trusted = await keysOf(key);
  const current = statements.filter(
    (each) => ledger.statements.standingOf(each, question.record, { route, trusted }) === 'counts',
  );
  for (const statement of current) {
    const [words, subject] = [wordsOf(statement), subjectOf(statement, question.record)];
    if (ledger.answers.trustedKeysOf(words, subject).length === 0)
      ledger.answers.add(answeredDevice(old.bound), [
        { is: 'trust', words, object: recordedName(subject.locator), ...trusted },
      ]);
  }
  // A check saves the lines of all keys together, before its own record.
  return key.kind === 'check' || (await ledger.saveAnswers()) ? current[0] : undefined;
}

async function keysOf({ old, copy, noun }: KeyAtRisk): Promise<TrustedKeys> {
  const { locator, versions } = old.record;
  const found = (noun === 'successor' && copy !== undefined && valueIn(await copy.publicKey())) || null;
  const successor = { name: old.entry?.successor?.by.run ?? '', publicKey: found };
  // The oldest version stands for a key with versions, and changes when versions are trimmed.
  if (versions !== undefined)
    return { old: { name: `${locator.serial}/${locator.label}`, publicKey: null }, successor };
  const name = `${locator.serial}/${locator.label}/${locator.id}`;
  return { old: { name, publicKey: await publicKeyOf(old.bound, old.ref) }, successor };
}

/** Some keys show their public key only by a signature, which they cannot make once they are disabled. */
function publicKeyOf({ device }: BoundDevice, key: KeyRef): Promise<string | null> {
  return device.publicKey(key).then(spkiSha256, onCode('capability-missing', null));
}

function placeOfStatement({ context, old }: KeyAtRisk): string {
  const [migration] = context.ledger.migrationsOf(old.record.locator.serial);
  if (migration !== undefined) return `with trust-statement under "decisions" in ${migration.file}`;
  return 'with -i trust=… in a new command; a playbook of your own must declare that input';
}

/** A key of which nobody has read the certificates is asked about, but is not known to be open. */
export function foreseeTrust(key: Dossier): Forecast {
  const { ledger, view, ledgerEntry: entry } = key;
  if (view.locator.class !== 'private' || entry?.destroyed !== undefined) return {};
  if (!key.isReplaced && !(key.arrival === null && isToDestroy(key))) return {};
  const isNamed = hasStatement(key);
  if (!key.isReplaced) return { asks: { trust: !isNamed && isSigner(view.locator.class, everUsesOf(key)) } };
  const lacksStatement = !isNamed && isSigner(view.locator.class, everUsesOf(key)) && isTrustedDirectly(key);
  const answer = entry?.trust;
  // People can take a statement out of their migration again.
  const isWithdrawn = answer?.statement !== undefined && !isNamed && ledger.choicesOf(view.locator.serial).length > 0;
  const isOpen = answer === undefined ? lacksStatement === true : answer.isOpen || isWithdrawn;
  return { finding: isOpen ? 'open-trust' : undefined, asks: { trust: lacksStatement !== false || isWithdrawn } };
}

/** True if people have written a statement that no check has refused. */
export const hasNewStatement = (key: Dossier): boolean => !key.ledgerEntry?.hasVoidTrust && hasStatement(key);

const hasStatement = ({ ledger, view }: Dossier): boolean =>
  ledger.answersTo('trust-statement', view).counting.length > 0;
