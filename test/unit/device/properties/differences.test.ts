import { expect, test } from 'vitest';
import { foreignDifferences } from '../../../../src/device/properties/differences.ts';
import { DifferenceCounter, differenceSentences } from '../../../../src/plan/forecast/differences.ts';
import type { KeyRecord } from '../../../../src/primitives/keys/key-record.ts';
import { traitsFrom, traitsText } from '../../../../src/primitives/keys/traits.ts';

const aKey = (more: Partial<KeyRecord>) => ({ locator: {}, attributes: {}, ...more }) as KeyRecord;

test('a service names the attributes that a key has and the service lacks, each once with a count', () => {
  const counter = new DifferenceCounter();
  const plain = aKey({ attributes: { private: true, sensitive: true, extractable: true, local: true } });
  const open = aKey({ attributes: { private: false, extractable: true, trusted: true }, traits: { subject: '3000' } });
  for (const key of [plain, plain, open]) counter.add(foreignDifferences(key, 'account', true), key.label);
  expect(differenceSentences(counter.counted)).toEqual([
    '3 keys with extractable=true: account never exports the key.',
    '1 key with private=false: account always needs a login.',
    '1 key with subject: account has no such attribute.',
    '2 keys with local=true: The new device records that it has not generated the key itself.',
  ]);
});

test('the certificate of an issuer counts once, however many keys take it along', () => {
  const counter = new DifferenceCounter();
  for (const shared of ['root', 'root', 'other'])
    counter.add([{ object: 'certificate', attribute: 'trusted', from: 'true', reason: 'Why', shared }], 'web');
  expect(counter.counted).toEqual([
    { object: 'certificate', attribute: 'trusted', from: 'true', reason: 'Why', count: 2 },
  ]);
});

test('traits are written without the history of a key, and other text is refused', () => {
  expect(traitsText({ subject: '3000', local: 'true', private: 'false' })).toBe('private=false,subject=3000');
  expect(traitsFrom('private=false,subject=3000')).toEqual({ private: 'false', subject: '3000' });
  for (const text of ['value=00', 'subject=3', 'subject=30=00', 'private']) expect(traitsFrom(text)).toBeUndefined();
});
