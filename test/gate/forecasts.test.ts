/** The forecasts and remedies of the needs, as tables. None of them needs a device. */

import { expect, test } from 'vitest';
import type { Attempt } from '../../src/gate/assessment/dossier.ts';
import { openNeedsOf } from '../../src/gate/assessment/foresee.ts';
import { ONLY_HERE } from '../../src/gate/assessment/open-keys.ts';
import { nextStepOf } from '../../src/gate/assessment/retirement.ts';
import { NEEDS } from '../../src/gate/needs.ts';
import { type Context, needsOf } from '../../src/operations/status/object-needs.ts';
import { openKey } from '../../src/operations/status/open-objects.ts';
import type { Choices } from '../../src/records/ledger/current-migration.ts';
import type { KeyEntry, Objection } from '../../src/records/ledger/entry.ts';
import type { Finding } from '../../src/records/ledger/findings.ts';
import { decided } from '../support/decisions.ts';
import { LATER, recordedKey, type Situation } from './recorded-key.ts';

type Row = readonly [Situation['type'], Situation['state'], more: Partial<Situation>];

const NAMED: Partial<Choices> = { decisions: decided({ 'trust-statement': 'confirmed' }) };
const STATED = { statement: 'none', inputs: { elsewhere: 'none' } };
const BARE = { isCertified: false };
const ISSUED = { isCertified: true };
const ANCHOR = { isCertified: true, isTrustAnchor: true } as const;
const ACCEPTED = { trust: { ...LATER, isOpen: false, statement: 'all verifiers have it' } };
const UNCERTIFIED = { ...ISSUED, certificate: { ...LATER, isMissing: true } };
const objected = (finding: Finding) => ({ objection: { ...LATER, finding, reason: '' } });

/** A question that is due has an exclamation mark. */
test.each<[...Row, place: string, questions: string]>([
  ['aes', 'exportable', {}, 'toDo', ''],
  ['rsa', 'moved', {}, 'moved', ''],
  ['hmac', 'replaced', {}, 'openData', 'data'],

  ['signer', 'fixed', { facts: BARE }, 'toDo', 'trust'],
  ['signer', 'fixed', { facts: BARE, choices: { ...NAMED, inputs: { subject: 'CN=a' } } }, 'toDo', ''],
  ['signer', 'fixed', { facts: ISSUED }, 'toDo', 'certificates'],
  ['signer', 'fixed', { facts: ANCHOR }, 'toDo', 'certificates trust'],
  ['signer', 'replaced', {}, 'replaced', 'trust'],
  ['signer', 'replaced', { facts: BARE }, 'openTrust', 'trust'],
  ['signer', 'replaced', { facts: BARE, choices: NAMED }, 'replaced', ''],
  ['signer', 'replaced', { facts: ISSUED }, 'replaced', ''],
  ['signer', 'replaced', { facts: UNCERTIFIED }, 'uncertified', ''],
  ['signer', 'replaced', { facts: { ...ISSUED, ...ACCEPTED } }, 'openTrust', 'trust'],
  ['signer', 'replaced', { facts: { trust: { ...LATER, isOpen: true } }, choices: NAMED }, 'openTrust', ''],

  ['aes', 'fixed', {}, 'toDo', 'data'],
  ['aes', 'fixed', { from: 'yubihsm' }, 'toDo', 'data cut-over'],
  ['aes', 'replaced', {}, 'openData', 'data'],
  ['aes', 'replaced', { choices: STATED }, 'replaced', ''],
  ['aes', 'replaced', { from: 'yubihsm', choices: STATED }, 'openData', 'cut-over'],
  ['aes', 'replaced', { from: 'yubihsm', choices: STATED, facts: { cutOver: 'r-1' } }, 'replaced', ''],
  ['rsa', 'replaced', { facts: BARE }, 'openData', 'data trust'],

  ['aes', 'exportable', { to: 'kms' }, 'toDo', 'escrow-device format'],
  ['aes', 'exportable', { to: 'kms', choices: { escrow: 'spare' } }, 'toDo', ''],
  ['signer', 'exportable', { to: 'kms' }, 'toDo', 'escrow-device'],
  ['aes', 'exportable', { to: 'vault' }, 'toDo', 'format'],
  ['rsa', 'moved', { facts: { hasOtherFormat: true } }, 'otherFormat', 'format'],
  ['rsa', 'moved', { facts: { hasOtherFormat: true }, choices: STATED }, 'moved', ''],

  ['aes', 'moved', { facts: objected('unread-data') }, 'otherFormat', ''],
  ['aes', 'moved', { facts: objected('unstarted-rotation') }, 'moved', ''],
  ['aes', 'moved', { facts: objected('lost-use') }, 'needsAttention', ''],
])('%s, %s, %j: the place is %s, and people are asked for "%s"', async (type, state, more, place, questions) => {
  const { key, migration } = await recordedKey({ type, state, ...more });
  const needs = openNeedsOf({ name: key.view.locator, objection: ONLY_HERE, key }, { migration });
  const asked = needs.questions.map(({ kind, isDue }) => (isDue ? `${kind}!` : kind));
  expect([key.place, asked.join(' ')]).toEqual([place, questions]);
});

const disposed = (disposition: string): Partial<Choices> => ({
  decisions: decided({ disposition, 'decided-by': 'the owner', 'decision-reason': 'nobody needs it' }),
});

test.each<[Situation['state'], string, Partial<Choices>, consents: string]>([
  ['exportable', 'no decision', {}, 'plaintext escrow-device'],
  ['exportable', 'the disposition move', disposed('move'), 'plaintext escrow-device'],
  ['exportable', 'the disposition destroy', disposed('destroy'), ''],
  ['fixed', 'the disposition destroy', disposed('destroy'), ''],
  ['exportable', 'the disposition replace', disposed('replace'), ''],
  ['exportable', 'a row under leave', { whyLeft: () => 'it is left behind' }, ''],
  ['fixed', 'no decision', {}, ''],
  ['moved', 'no decision', {}, ''],
])(
  'on its way from a YubiHSM to AWS KMS, an AES key (%s) with %s needs only what its move needs',
  async (state, _, choices, consents) => {
    const { key, migration } = await recordedKey({ type: 'aes', state, from: 'yubihsm', to: 'kms', choices });
    const needs = needsOf(openKey(key, ONLY_HERE), { ledger: key.ledger, migration } as Context);
    const ofMove = needs.map(({ kind }) => kind).filter((kind) => kind === 'plaintext' || kind === 'escrow-device');
    expect(ofMove.join(' ')).toBe(consents);
  },
);

const TRIED: Attempt = { lacksOption: false };
const WAITING: Attempt = { lacksOption: true };
const OTHER_SUCCESSOR = { namedSuccessorOf: () => 'next' };

test.each<[Finding, Partial<Objection>, Partial<Choices>, Attempt | undefined, task: string | null]>([
  ['only-here', {}, {}, undefined, 'move'],
  ['only-here', {}, {}, TRIED, 'decision'],
  ['lost-name', {}, { whyLeft: () => 'it is left behind' }, undefined, 'decision'],
  ['unadopted', {}, OTHER_SUCCESSOR, undefined, 'rollover'],
  ['unadopted', {}, {}, undefined, 'compare'],
  ['service-need', {}, {}, undefined, 'escrow-device'],
  ['service-need', {}, { escrow: 'spare' }, undefined, 'escrow'],
  ['service-need', {}, { escrow: 'spare' }, TRIED, 'decision'],
  ['lost-use', {}, {}, undefined, 'decision'],
  ['lost-use', { lost: ['wrap'] }, {}, undefined, 'uses'],
  ['lost-use', { lost: ['wrap'] }, { allowedLosses: ['wrap'] }, undefined, 'compare'],
  ['lost-use', { lost: ['wrap'] }, { allowedLosses: ['wrap'] }, TRIED, 'uses'],
  ['uncertified', {}, {}, undefined, 'certificates'],
  ['uncertified', { changed: ['subject'] }, {}, undefined, 'changed-certificates'],
  ['uncertified', { changed: ['subject'] }, { inputs: { allow_changed: 'subject' } }, undefined, 'compare'],
  ['guessed-hash', {}, {}, undefined, 'guessed-hash'],
  ['guessed-hash', {}, { hmacHash: 'sha256' }, undefined, 'compare'],
  ['open-data', {}, {}, undefined, 'data'],
  ['open-data', { cause: { code: 'no-cut-over' } }, STATED, undefined, 'cut-over'],
  ['old-version', { cause: { code: 'old-versions', words: ['unconfirmed:a'] } }, {}, undefined, 'old-versions'],
  ['old-version', {}, {}, WAITING, null],
  ['untried-data', {}, {}, WAITING, null],
  ['open-trust', {}, {}, undefined, 'trust'],
  ['in-use', {}, {}, undefined, 'compare'],
])('the remedy for %s with %j and %j, after the attempt %j, is %s', async (finding, more, choices, attempt, task) => {
  const { key, migration } = await recordedKey({ type: 'aes', state: 'replaced', choices });
  const objection = { finding, reason: 'the check says so', ...more };
  expect(openNeedsOf({ name: key.view.locator, objection, key }, { migration, attempt }).due).toBe(task);
});

test('no finding has a remedy in two needs', () => {
  const findings = Object.values(NEEDS).flatMap(({ remedies = {} }) => Object.keys(remedies));
  expect(findings).toEqual([...new Set(findings)]);
});

const OFF = { ...LATER, state: 'off', isOver: true } as const;
const MARKED: Partial<KeyEntry> = { mark: { ...LATER, fingerprint: { method: 'digest', value: 'ab' } } };

test.each<[from: string, Partial<KeyEntry>, isWithoutSwitchOff: boolean, step: number | null]>([
  ['pkcs11', {}, false, 1],
  ['pkcs11', { encryption: OFF }, false, 2],
  ['pkcs11', { encryption: OFF, decryption: OFF }, false, 3],
  ['pkcs11', { encryption: OFF, decryption: { ...OFF, state: 'restored' } }, false, 2],
  ['yubihsm', MARKED, false, null],
  ['yubihsm', MARKED, true, 2],
  ['yubihsm', {}, true, null],
])('on %s, with %j and without_switch_off: %s, the next step is %s', async (from, facts, isWithoutSwitchOff, step) => {
  const { key, migration } = await recordedKey({
    type: 'aes',
    state: 'moved',
    from,
    facts,
    choices: { isWithoutSwitchOff },
  });
  expect(nextStepOf(key, migration)).toBe(step);
});
