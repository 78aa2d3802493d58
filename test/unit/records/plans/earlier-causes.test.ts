import { join } from 'node:path';
import { expect, test } from 'vitest';
import { stageStatus } from '../../../../src/operations/migration/stage-status.ts';
import { readMigrationPlan } from '../../../../src/plan/saved/migration-plan-file.ts';
import { readPlanFile, writePlanFile } from '../../../../src/plan/saved/plan-file.ts';
import { hashItems } from '../../../../src/records/plans/digest.ts';
import { causeOfCheck, withItemCauses } from '../../../../src/records/plans/earlier-causes.ts';
import type { PlanItem } from '../../../../src/records/plans/model.ts';
import { REPOSITORY } from '../../../support/cli/built-cli.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const SAMPLES = join(REPOSITORY, 'test/stored/samples/0f64ddba');
const USAGE = 'and a KMS key has one usage: say with usage: whether it is for SIGN_VERIFY or KEY_AGREEMENT';

const itemWith = (fields: Partial<PlanItem>): PlanItem => ({
  index: 0,
  key: '00',
  label: 'a',
  action: 'block',
  reason: USAGE,
  notes: [],
  source: { kind: 'file', path: 'a', size: 1 },
  ...fields,
});

test('only an item without stored causes gets them from its sentences', () => {
  const notes = ['2 keys of this plan have its material', 'has 1 certificate'];
  expect(withItemCauses(itemWith({ notes }))).toMatchObject({
    causes: [{ code: 'lacks-usage', values: ['SIGN_VERIFY', 'KEY_AGREEMENT'] }],
    routineNotes: [1],
  });
  const stored = { notes, causes: [], routineNotes: [] };
  expect(withItemCauses(itemWith(stored))).toEqual(itemWith(stored));
});

test.each([
  ['expiring', 'the same, but expires there at 2027-03-01T00:00:00Z', { code: 'expiry', at: '2027-03-01T00:00:00Z' }],
  ['open-trust', 'the statement about trust was made for another key or successor', { code: 'void-trust' }],
  ['open-data', 'it was rotated after the cut-over, so an application may', { code: 'rotated-since-cut-over' }],
  ['open-data', 'a.bin still needs it', undefined],
])('a check of 0.5.0 with %s: %s', (finding, reason, cause) => {
  expect(causeOfCheck({ finding, reason })).toEqual(cause);
});

test('the recognised causes change no digest of a plan that 0.5.0 has saved', async () => {
  const blocked = await readPlanFile(join(SAMPLES, 'reasons/blocked.plan'));
  expect(blocked.items.some(({ hasRecognisedCauses }) => hasRecognisedCauses)).toBe(true);
  const copy = join(folderOfTest(), 'copy.plan');
  await writePlanFile(copy, blocked);
  expect(await readPlanFile(copy)).toEqual(blocked);

  const { stages } = await readMigrationPlan(join(SAMPLES, 'effects/friday.plan'));
  expect(stages.map(({ plan }) => hashItems(plan.items))).toEqual(stages.map(({ plan }) => plan.head.itemsHash));
});

test('a stage knows a cause that is not among its most frequent reasons', async () => {
  const { head } = await readPlanFile(join(SAMPLES, 'reasons/blocked.plan'));
  const others = Array.from({ length: 20 }, (_, at) => itemWith({ action: 'skip', reason: `reason ${at % 10}` }));
  const waiting = itemWith({ action: 'skip', reason: 'any words', causes: [{ code: 'awaits-recipient' }] });
  expect(stageStatus('deks', { head, items: [...others, waiting] }).waitingMessages).toBe(1);
});
