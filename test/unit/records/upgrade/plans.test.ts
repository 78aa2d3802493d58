import { join } from 'node:path';
import { expect, test } from 'vitest';
import { stageStatus } from '../../../../src/operations/migration/stages/stage-status.ts';
import { readPlanFile } from '../../../../src/plan/saved/plan-file.ts';
import { documentDigest } from '../../../../src/records/plans/digest.ts';
import type { PlanItem, PlanStepLine } from '../../../../src/records/plans/model.ts';
import { causeOfCheck } from '../../../../src/records/upgrade/causes.ts';
import { upgradeHead, upgradeItem } from '../../../../src/records/upgrade/plans.ts';
import { REPOSITORY } from '../../../support/cli/built-cli.ts';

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
  expect(upgradeItem(itemWith({ notes }))).toMatchObject({
    causes: [{ code: 'lacks-usage', values: ['SIGN_VERIFY', 'KEY_AGREEMENT'] }],
    routineNotes: [1],
  });
  const stored = { notes, causes: [], routineNotes: [] };
  expect(upgradeItem(itemWith(stored))).toEqual(itemWith(stored));
});

test.each([
  ['expiring', 'the same, but expires there at 2027-03-01T00:00:00Z', { code: 'expiry', at: '2027-03-01T00:00:00Z' }],
  ['open-trust', 'the statement about trust was made for another key or successor', { code: 'void-trust' }],
  ['open-data', 'it was rotated after the cut-over, so an application may', { code: 'rotated-since-cut-over' }],
  ['open-data', 'a.bin still needs it', undefined],
])('a check of 0.5.0 with %s: %s', (finding, reason, cause) => {
  expect(causeOfCheck({ finding, reason })).toEqual(cause);
});

test('a plan that 0.5.0 has saved gets its causes, and keeps its digest', async () => {
  const { head, items } = await readPlanFile(join(SAMPLES, 'reasons/blocked.plan'));
  expect(items.filter(({ action }) => action === 'block').every(({ causes }) => causes !== undefined)).toBe(true);
  expect(documentDigest(head.document)).toBe(head.digest);
});

test('the steps of a plan without facts get them, and the losses that its playbook has allowed', async () => {
  const { head } = await readPlanFile(join(SAMPLES, 'reasons/blocked.plan'));
  const each = ['old.wrap-key', 'new.unwrap-key'].map((action) => ({ do: action }) as PlanStepLine);
  const upgraded = upgradeHead({ ...head, each, inputs: { allow_lost: 'derive, wrap' }, document: {} });
  expect(upgraded.each).toEqual([
    { do: 'old.wrap-key', establishes: null },
    { do: 'new.unwrap-key', establishes: 'copy', differs: ['derive', 'wrap'] },
  ]);
});

test('a stage knows a cause that is not among its most frequent reasons', async () => {
  const { head } = await readPlanFile(join(SAMPLES, 'reasons/blocked.plan'));
  const others = Array.from({ length: 20 }, (_, at) => itemWith({ action: 'skip', reason: `reason ${at % 10}` }));
  const waiting = itemWith({ action: 'skip', reason: 'any words', causes: [{ code: 'awaits-recipient' }] });
  expect(stageStatus('deks', { head, items: [...others, waiting] }).waitingMessages).toBe(1);
});
