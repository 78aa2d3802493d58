import { expect, test } from 'vitest';
import { verdictOf, type WorkDone } from '../../../../src/operations/migration/verdict.ts';

const stage = (block: number, more = {}): WorkDone['stages'] => [
  { blocks: [], summary: { total: 1, move: 1 - block, skip: 0, block, duplicate: 0 }, ...more },
];

test.each<[string, Partial<WorkDone>, canGo: boolean, state: string, exitCode: number]>([
  ['all is done', {}, true, 'done', 0],
  ['it only shows a plan', { isPlan: true }, true, 'planned', 0],
  ['a key is blocked', { stages: stage(1) }, false, 'blocked', 3],
  ['a whole stage is blocked', { stages: stage(0, { blocks: ['no room'] }) }, false, 'blocked', 3],
  ['a key of a mere plan is blocked', { stages: stage(1), isPlan: true }, false, 'blocked', 3],
  ['a blocked stage waits for an earlier one', { stages: stage(1, { isLater: true }) }, true, 'done', 0],
  ['a blocked plan lacks signatures', { stages: stage(1), waitingFor: [{ what: 'signatures' }] }, false, 'waiting', 4],
  ['a run has failed', { stopped: { state: 'done', exitCode: 1 } }, false, 'failed', 1],
  ['a run has paused', { stopped: { state: 'paused', exitCode: 2 }, stages: stage(1) }, false, 'paused', 2],
  ['it is interrupted', { isInterrupted: true, stages: stage(1) }, false, 'paused', 130],
])('the verdict after a passing check, if %s', (_, facts, canGo, state, exitCode) => {
  const work = { stages: stage(0), waitingFor: [], isPlan: false, ...facts };
  expect(verdictOf({ canGo: true }, work)).toEqual({ canGo, state, exitCode });
  for (const check of [{ canGo: false }, null]) expect(verdictOf(check, work).canGo).toBe(false);
});

test('check exits with 0 only if the device can go', () => {
  expect([true, false].map((canGo) => verdictOf({ canGo }).exitCode)).toEqual([0, 5]);
});
