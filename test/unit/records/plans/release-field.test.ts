/** Released data leaves the memory, and a late reader gets an exception instead of an empty plan. */
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { releaseKeys, type Stage } from '../../../../src/operations/migration/stages/stage.ts';
import { pinOf } from '../../../../src/plan/saved/pinned-items.ts';
import { type Plan, releaseItems } from '../../../../src/records/plans/model.ts';
import { planned } from '../../../support/playbooks/plan-making.ts';
import { aPlaybook } from '../../../support/playbooks/plan-playbook.ts';

setFlagsFromString('--expose-gc');
const collectGarbage: () => void = runInNewContext('gc');

const RELEASED = /was read after its memory had been released/;

async function aPlan(): Promise<Plan> {
  const { plan } = await planned({ source: { keys: [{ label: 'a', id: '01' }] } });
  return structuredClone(plan);
}

test('a released plan keeps its head, and refuses to show or copy its items', async () => {
  const plan = await aPlan();
  releaseItems(plan);
  expect(plan.head.summary.total).toBe(1);
  expect(() => plan.items).toThrow(RELEASED);
  expect(() => ({ ...plan })).toThrow(RELEASED);
  expect(() => releaseItems(plan)).not.toThrow();
});

test('a released pin answers no question', async () => {
  const plan = await aPlan();
  const pin = pinOf({ plan, promised: plan.items, mayExpose: false }, aPlaybook());
  expect(pin.missingFrom([])).toEqual(plan.items);
  pin.release();
  expect(() => pin.missingFrom([])).toThrow(RELEASED);
  expect(() => plan.items.map(pin.objection)).toThrow(RELEASED);
});

test('the items leave the memory while their plan and its pin are still in use', async () => {
  const plan = await aPlan();
  const pin = pinOf({ plan, promised: plan.items, mayExpose: false }, aPlaybook());
  const references = [new WeakRef(plan.items), ...plan.items.map((item) => new WeakRef(item))];
  pin.release();
  releaseItems(plan);
  // A weak reference keeps its target alive until the current turn of the event loop ends.
  await setImmediate();
  collectGarbage();
  expect(references.map((reference) => reference.deref())).toEqual([undefined, undefined]);
  expect(pin.head).toBe(plan.head);
});

test('a stage over keys releases its list, and a stage over files keeps it for the cut-over', () => {
  const listAfterRelease = (kind: 'keys' | 'files') => {
    const keyList = { found: new Map([['a', {}]]) };
    releaseKeys({ name: 'move', playbook: { over: { kind } } as Stage['playbook'], keyList });
    return keyList;
  };
  expect(() => listAfterRelease('keys').found).toThrow(RELEASED);
  expect(listAfterRelease('files').found.size).toBe(1);
});
