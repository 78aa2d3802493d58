/** A shipped playbook has not met its purpose if it has done nothing, or has skipped a key that it needs. */
import { expect, test } from 'vitest';
import { idleRunSentences, skippedKeySentences } from '../../../src/plan/selection/missed-keys.ts';
import { SHIPPED } from '../../../src/playbook/shipped.ts';
import type { PlanItem, PlanStepLine } from '../../../src/records/plans/model.ts';

const STEP: PlanStepLine = {
  id: 'copy',
  do: 'target.unwrap-key',
  summary: '',
  device: 'target',
  effect: 'create',
  pointOfNoReturn: false,
  establishes: 'copy',
};

const SUMMARY = { total: 0, move: 0, skip: 0, duplicate: 0, block: 0 };

function isIdle(playbook: string, [total, skipped, there]: readonly [number, number, number], more = {}): boolean {
  const plan = { playbook, each: [STEP], summary: SUMMARY, ...more };
  return idleRunSentences(plan, { total, skipped }, there).length > 0;
}

test.each(Object.keys(SHIPPED))('%s meets its purpose only if an item is done', (name) => {
  expect({
    empty: isIdle(name, [0, 0, 0]),
    allSkipped: isIdle(name, [2, 2, 0]),
    oneDone: isIdle(name, [2, 1, 0]),
    oneDoneBefore: isIdle(name, [2, 2, 1]),
  }).toEqual({ empty: true, allSkipped: name !== 'handover-7-answer', oneDone: false, oneDoneBefore: false });
});

test.each([
  ['a playbook without items', 'handover-1-open', { each: [] }],
  ['the stage of a migration', 'to-hsm', { migration: 'job/move' }],
  ['the deletion of a key that is absent', 'delete-wrapping-key', { inventory: { lacksNamedKey: true } }],
  ['an own playbook, which has its policy for that', 'constructor', {}],
])('the rule spares %s', (_what, name, plan) => {
  expect(isIdle(name, [0, 0, 0], plan)).toBe(false);
});

test('an own playbook has not met its purpose if --skip-blocked has left nothing to do', () => {
  const plan = { summary: { ...SUMMARY, total: 2, block: 2 } };
  expect([isIdle('own', [2, 2, 0], plan), isIdle('own', [2, 1, 0], plan)]).toEqual([true, false]);
});

type Skipped = { readonly item: PlanItem; readonly state: 'skipped'; readonly reason: string };

function skippedKey(action: PlanItem['action'], { exportable = true, reason = 'why', code = '' } = {}): Skipped {
  const record = { exportable, label: 'pay', id: '01', locator: { class: 'secret', label: '706179', id: '01' } };
  const item = { action, label: 'pay', source: { kind: 'key', record }, causes: code === '' ? [] : [{ code }] };
  return { item: item as unknown as PlanItem, state: 'skipped', reason };
}

async function* inTurn(items: readonly Skipped[]): AsyncIterable<Skipped> {
  yield* items;
}

const sentences = (playbook: string, items: readonly Skipped[], more = {}): Promise<readonly string[]> =>
  skippedKeySentences({ playbook, ...more }, inTurn(items));

const RETIRING = ['retire-keys-1-stop-encrypting', 'retire-keys-2-stop-decrypting', 'retire-keys-3-destroy'];
const STRICT = [...RETIRING, 'handover-2-pack', 'handover-5-accept'];

test.each<[string, Skipped, readonly string[], object]>([
  ['a key that the plan skips', skippedKey('skip'), STRICT, {}],
  ['a key that the run skips', skippedKey('move'), STRICT, {}],
  ['a non-exportable key', skippedKey('skip', { exportable: false }), RETIRING, {}],
  ['a key that the plan finds done', skippedKey('duplicate'), [], {}],
  ['a key that the run finds done', skippedKey('move', { reason: 'already-there: done' }), [], {}],
  ['a key that --skip-blocked leaves out', skippedKey('block'), [], {}],
  ['a key that is newer than the saved plan', skippedKey('skip', { code: 'appeared' }), [], {}],
  ['a key in the stage of a migration', skippedKey('skip'), [], { migration: 'job/retire-1' }],
])('%s fails only the playbooks that need it', async (_what, key, expected, plan) => {
  const failing: string[] = [];
  for (const name of [...Object.keys(SHIPPED), 'own'])
    if ((await sentences(name, [key], plan)).length > 0) failing.push(name);
  expect(failing).toEqual(expected);
});

test('a run names the first skipped keys with their reasons, and counts the others', async () => {
  expect(await sentences('handover-5-accept', Array(12).fill(skippedKey('skip')))).toEqual([
    ...Array(10).fill('pay was skipped: why'),
    expect.stringContaining('skipped 2 more keys'),
  ]);
});
