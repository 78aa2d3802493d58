import { expect, test } from 'vitest';
import { keyDifference } from '../../../src/device/properties/differences.ts';
import { finalSentences, notableDifferences, notableNotes } from '../../../src/plan/forecast/highlights.ts';
import { aPlanHead, aPlanItem, aRecord } from '../../support/journal/report-journal.ts';

test('lost uses and locked copies are final, and no other difference gets lost', () => {
  const head = aPlanHead({
    inputs: {},
    summary: { total: 3, move: 3, skip: 0, block: 0, duplicate: 0 },
    differences: [
      { ...keyDifference('extractable', true, 'account never exports the key'), count: 3 },
      { ...keyDifference('wrap', true, 'The playbook sets it to false'), count: 1 },
      { ...keyDifference('derive', true, 'The playbook sets it to false'), count: 1 },
      { ...keyDifference('sign', false, 'The playbook sets it to true'), count: 2 },
    ],
  });
  expect(finalSentences(head)).toEqual([
    'The copies of 3 keys can never be exported again.',
    'The copy of 1 key will not be able to wrap or derive. The playbook sets it to false.',
  ]);
  expect(notableDifferences(head)).toEqual(['2 keys with sign=false: The playbook sets it to true.']);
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
