/**
 * Asks each kind of question while one need is open. The same assertion must then fail with each mutation, in which the
 * need always answers "met" or "not concerned" to that kind of question.
 */
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { met, notConcerned } from '../../src/gate/answers.ts';
import type { ObjectAtRisk } from '../../src/gate/at-risk.ts';
import { NEED_NAMES, NEEDS } from '../../src/gate/needs.ts';
import type { QuestionKind } from '../../src/gate/questions.ts';
import type { Verdict } from '../../src/gate/verdict.ts';
import { everyNth } from '../support/runner/sizes.ts';
import { questionOf, withGate } from './open-gate.ts';
import { OPEN_NEEDS, type OpenNeed } from './open-needs.ts';

const MUTATIONS = [
  async ({ stays }: ObjectAtRisk) => met(stays.statement('all is well, says nobody')),
  async () => notConcerned('no-substitute'),
];

function expectOpen({ need, says, blocks }: OpenNeed, kind: QuestionKind, verdict: Verdict): void {
  expect(verdict.isBlocked, `${kind}: ${verdict.reason}`).toBe(blocks.includes(kind));
  if (!verdict.isBlocked) expect(verdict.answers[need], kind).toHaveProperty('reason', expect.stringMatching(says));
  // A plan shows open trust beside the finding, and not in it.
  if (verdict.isBlocked || need !== 'trust') expect(verdict.reason, kind).toMatch(says);
}

test.each(NEED_NAMES)('the situations have exactly the kinds of questions that ask the need %s', (name) => {
  const situations = OPEN_NEEDS.filter(({ need }) => need === name);
  expect(new Set(situations.flatMap(({ blocks }) => blocks))).toEqual(new Set(NEEDS[name].blocks));
  expect(new Set(situations.flatMap(({ warns = [] }) => warns))).toEqual(new Set(NEEDS[name].warns));
});

test.each(OPEN_NEEDS)('the need $need is open if $name', async (situation) => {
  const { need, prepare, spoil, blocks, warns = [], arrival = 'copy', laterLosses = [], unused } = situation;
  const fixture = await prepare();
  const keys = await withGate(fixture, async (_gate, read) => read);
  await spoil?.(fixture);
  await withGate(fixture, async (gate) => {
    const subject = { gate, keys, file: join(fixture.dir, 'data/a.bin'), arrival, laterLosses, unused };
    for (const [turn, kind] of [...blocks, ...warns].entries()) {
      const question = questionOf(kind, subject);
      expectOpen(situation, kind, await gate.judge(question));
      for (const mutation of everyNth(2, MUTATIONS, turn)) {
        const mutant = vi.spyOn(NEEDS[need], 'judge').mockImplementation(mutation);
        const verdict = await gate.judge(question).finally(() => mutant.mockRestore());
        expect(() => expectOpen(situation, kind, verdict), `a mutation survives for ${kind}`).toThrow();
      }
    }
  });
});
