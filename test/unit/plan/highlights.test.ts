import { expect, test } from 'vitest';
import { finalSentences, notableDifferences, notableNotes } from '../../../src/plan/forecast/highlights.ts';
import { furtherDifferences } from '../../../src/records/plans/final-sentences.ts';
import { aPlanHead, aPlanItem, aRecord } from '../../support/journal/report-journal.ts';

const flipped = (attribute: string, from: boolean, reason: string) =>
  ({
    object: 'key',
    attribute,
    from: `${from}`,
    to: `${!from}`,
    effect: from ? 'can-do-less' : 'can-do-more',
    reason,
  }) as const;

test('lost uses and locked copies are final, and no other difference gets lost', () => {
  const head = aPlanHead({
    inputs: {},
    summary: { total: 3, move: 3, skip: 0, block: 0, duplicate: 0 },
    differences: [
      { ...flipped('extractable', true, 'account never exports the key'), count: 3 },
      { ...flipped('wrap', true, 'The playbook sets it to false'), count: 1 },
      { ...flipped('derive', true, 'The playbook sets it to false'), count: 1 },
      { ...flipped('sign', false, 'The playbook sets it to true'), count: 2 },
    ],
  });
  expect(finalSentences(head)).toEqual([
    'The copies of 3 keys can never be exported again.',
    'The copy of 1 key will not be able to wrap or derive. The playbook sets it to false.',
  ]);
  const gain = '2 keys can do more: sign false -> true. The playbook sets it to true.';
  expect(notableDifferences(head)).toEqual([
    '3 keys can do less: extractable true -> false. account never exports the key.',
    '1 key can do less: wrap, derive true -> false.',
    gain,
  ]);
  expect(furtherDifferences(head)).toEqual([gain]);
});

test('a routine note is left out, unless it carries a warning', () => {
  const successor = 'gets a successor: rsa with 2048 bits, with new material';
  const warning = `${successor}; only the old key can decrypt data that was encrypted for it`;
  const items = [
    aPlanItem(0, aRecord('a'), { notes: [successor, 'has 1 certificate'], routineNotes: [0, 1] }),
    aPlanItem(1, aRecord('b'), { notes: [warning] }),
  ];
  expect(notableNotes({ head: aPlanHead({}), items }, 'key').sentences).toEqual([`1 key (b): ${warning}.`]);
});
