import { expect, test } from 'vitest';
import { foreignDifferences, gainFindings } from '../../../../src/device/kit/lost-restrictions.ts';
import { compareKeys, consentTo } from '../../../../src/device/properties/compare-keys.ts';
import { expectedOf, weaknessOf } from '../../../../src/gate/copy/weakness.ts';
import { DifferenceCounter } from '../../../../src/plan/forecast/differences.ts';
import type { KeyRecord } from '../../../../src/primitives/keys/key-record.ts';
import { traitsFrom, traitsText } from '../../../../src/primitives/keys/traits.ts';
import { inputsFor } from '../../../../src/records/plans/decision.ts';
import { differenceSentences } from '../../../../src/records/plans/difference-sentences.ts';

const aKey = (more: Partial<KeyRecord>) =>
  ({ locator: {}, class: 'secret', type: 'aes', attributes: {}, ...more }) as KeyRecord;

const RSA = { class: 'private', type: 'rsa' } as const;
const EC = { class: 'private', type: 'ec' } as const;
const HMAC = { type: 'generic-secret' } as const;
const OPEN = { extractable: true, sensitive: false };
const has = (attributes: KeyRecord['attributes']) => ({ attributes });
const limited = (restrictions: KeyRecord['restrictions']) => ({ attributes: {}, restrictions });

// Each row has both keys, and the difference with its word for a copy. That for a successor follows if it differs.
test.each([
  ['a lost use', has({ wrap: true }), has({ wrap: false }), 'wrap can-do-less wrap'],
  ['a use that the new device does not report', has({ wrap: true }), has({}), 'wrap can-do-less wrap'],
  ['a gained use', has({ decrypt: false }), has({ decrypt: true }), 'decrypt can-do-more purpose'],
  ['a use that nobody knows of the old key', has({}), has({ decrypt: true }), ''],
  ['an EC key that loses decrypt', { ...EC, ...has({ decrypt: true }) }, has({}), 'decrypt none null'],
  ['an RSA key that loses derive', { ...RSA, ...has({ derive: true }) }, has({}), 'derive none null'],
  [
    'an EC key that gains derive',
    { ...EC, ...has({ derive: false }) },
    has({ derive: true }),
    'derive can-do-more purpose',
  ],
  [
    'an HMAC key that gains encrypt',
    { ...HMAC, ...has({ encrypt: false }) },
    has({ encrypt: true }),
    'encrypt none null',
  ],
  [
    'a signing HMAC key that gains verify',
    { ...HMAC, ...has({ sign: true, verify: false }) },
    has({ sign: true, verify: true }),
    'verify none null',
  ],
  [
    'a verifying HMAC key that gains sign',
    { ...HMAC, ...has({ sign: false, verify: true }) },
    has({ sign: true, verify: true }),
    'sign can-do-more purpose',
  ],
  [
    'a locked key',
    has({ extractable: true }),
    has({ extractable: false }),
    'extractable can-do-less null',
    'extractable none null',
  ],
  ['an unlocked key', has({ extractable: false }), has({ extractable: true }), 'extractable can-do-more purpose'],
  ['a hidden value', has(OPEN), has({ ...OPEN, sensitive: true }), 'sensitive can-do-less null', 'sensitive none null'],
  ['a shown value', has({ ...OPEN, sensitive: true }), has(OPEN), 'sensitive can-do-more purpose'],
  [
    'a locked key that is not sensitive',
    has({ sensitive: true }),
    has({ sensitive: false, extractable: false }),
    'sensitive none null',
  ],
  ['a needed login', has({ private: false }), has({ private: true }), 'private none null'],
  ['a dropped login', has({ private: true }), has({ private: false }), 'private can-do-more purpose'],
  ['a lost restriction', limited({ 'end-date': '2030-01-01' }), limited({}), 'end-date can-do-more end-date'],
  ['an added restriction', limited({}), limited({ 'end-date': '2030-01-01' }), 'end-date can-do-less end-date'],
  ['a lost ability', limited({ trusted: 'true' }), limited({}), 'trusted can-do-less trusted'],
  ['a lost domain', limited({ domains: '1, 2' }), limited({ domains: '1' }), 'domains can-do-less domains'],
  ['a further domain', limited({ domains: '1' }), limited({ domains: '1, 2' }), 'domains can-do-more domains'],
  ['domains on another kind of device', limited({ domains: '1' }), limited({}), ''],
  ['domains of a key from another kind of device', limited({}), limited({ domains: '1' }), ''],
] as const)('%s', (_name, old, next, ofCopy, ofSuccessor: string = ofCopy) => {
  const compared = (kind: 'copy' | 'successor') =>
    compareKeys(aKey(old), next, kind)
      .map((each) => `${each.attribute} ${each.effect} ${consentTo(each)}`)
      .join();
  expect([compared('copy'), compared('successor')]).toEqual([ofCopy, ofSuccessor]);
});

test.each([
  ['nobody has answered', {}, {}, true],
  ['allow_lost names the use', { allowed: ['decrypt'] }, { allowed: 'decrypt' }, true],
  ['allow_lost names purpose', { allowed: ['purpose'] }, { allowed: 'purpose' }, false],
  ['the playbook asks for the use', { differs: ['decrypt'] }, { requested: { decrypt: true } }, false],
] as const)('the plan and the gate agree about a gained use if %s', (_name, consent, step, isAsked) => {
  const [old, attributes] = [aKey(has({ encrypt: true, decrypt: false })), { encrypt: true, decrypt: true }];
  const { allowed, requested } = { allowed: undefined, requested: undefined, ...step };
  const findings = gainFindings(foreignDifferences(old, { device: 'new', attributes, requested }), allowed);
  const weakness = weaknessOf({ attributes }, expectedOf(old, ['encrypt'], 'copy'), consent);
  expect([findings.flatMap(({ values }) => values), weakness?.cause]).toEqual(
    isAsked
      ? [['purpose'], { code: 'lacks-input', question: 'lost-restrictions', values: ['purpose'] }]
      : [[], undefined],
  );
});

test.each([
  [[], ['derive', 'purpose']],
  [['derive'], ['purpose']],
])('with the consents %j, the plan and the gate ask about a lost and a gained use at once', (allowed, words) => {
  const [old, attributes] = [aKey(has({ derive: true, decrypt: false })), { derive: false, decrypt: true }];
  const findings = gainFindings(foreignDifferences(old, { device: 'new', attributes }), allowed.join());
  const weakness = weaknessOf({ attributes }, expectedOf(old, ['derive'], 'copy'), { allowed });
  expect(findings.flatMap(({ values }) => values)).toEqual(words);
  expect(weakness?.cause).toMatchObject({ values: words });
});

test.each([
  ['a copy is locked and sensitive', 'copy', OPEN, ['encrypt'], { extractable: false, sensitive: true }, [], null],
  [
    'an input has made a successor exportable',
    'successor',
    { extractable: false },
    ['encrypt'],
    { extractable: true },
    ['extractable'],
    null,
  ],
  [
    'nobody has asked for an exportable successor',
    'successor',
    { extractable: false },
    ['encrypt'],
    { extractable: true },
    [],
    'lost-restriction',
  ],
  ['a retirement has disabled the use', 'copy', { encrypt: false }, ['encrypt'], {}, [], null],
  ['nothing shows which uses the old key had', 'copy', { encrypt: false }, [], {}, [], null],
] as const)('the finding of the gate if %s', (_name, kind, old, uses, next, differs, finding) => {
  const key = has({ token: true, encrypt: true, ...next });
  expect(weaknessOf(key, expectedOf(aKey(has(old)), uses, kind), { differs })?.finding ?? null).toBe(finding);
});

test('the diff has one sentence for each group of keys, with the gains first', () => {
  const counter = new DifferenceCounter();
  const plain = aKey({ label: 'plain', attributes: { decrypt: true, extractable: true, local: true } });
  const open = aKey({
    label: 'open',
    attributes: { decrypt: false, private: false, extractable: true },
    traits: { subject: '3000' },
  });
  const copy = { device: 'account', attributes: { decrypt: true, extractable: false } };
  for (const key of [plain, plain, open]) counter.add(foreignDifferences(key, copy), key.label);
  expect(differenceSentences(counter.counted)).toEqual([
    '1 key (open) can do more: decrypt false -> true. On account, the type of a key decides its key usages.',
    '3 keys (plain, plain, open) can do less: extractable true -> false. Nobody can ever export the new key.',
    '2 keys can do the same: local true -> false. The new device records that it has not generated the key itself.',
    '1 key can do the same: private false -> true. Applications see the new key only after a login.',
    '1 key can do the same: subject set -> none. account has no such attribute.',
  ]);
});

test('the diff of a plan from an earlier release has only losses', () => {
  const stored = { object: 'key', from: 'true', reason: 'Why', count: 2 } as const;
  expect(differenceSentences(['wrap', 'local'].map((attribute) => ({ ...stored, attribute })))).toEqual([
    '2 keys can do less: wrap true -> other. Why.',
    '2 keys can do the same: local true -> other. Why.',
  ]);
});

test('the certificate of an issuer counts once, however many keys take it along', () => {
  const counter = new DifferenceCounter();
  const mark = {
    object: 'certificate',
    attribute: 'trusted',
    from: 'true',
    to: 'false',
    effect: 'can-do-less',
    reason: 'Why',
  } as const;
  for (const shared of ['root', 'root', 'other']) counter.add([{ ...mark, shared }], 'web');
  expect(counter.counted).toMatchObject([{ ...mark, count: 2 }]);
});

test('traits are written without the history of a key, and other text is refused', () => {
  expect(traitsText({ subject: '3000', local: 'true', private: 'false' })).toBe('private=false,subject=3000');
  expect(traitsFrom('private=false,subject=3000')).toEqual({ private: 'false', subject: '3000' });
  for (const text of ['value=00', 'subject=3', 'subject=30=00', 'private']) expect(traitsFrom(text)).toBeUndefined();
});

test.each([
  ['a copy on an HSM', { extractable: 'same' }, 'false', { extractable: 'false' }],
  ['a successor', { extractable: false }, 'true', { extractable: true }],
  ['an exportable copy in Vault', { exportable: true }, 'false', { exportable: false }],
  ['a locked copy in Vault', { exportable: false }, 'true', { exportable: false }],
])('the decision extractable for %s', (_name, inputs, extractable, expected) => {
  expect(inputsFor(inputs, { columns: { extractable } })).toEqual(expected);
});
