import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { files as adapter } from '../../../src/adapters/files/adapter.ts';
import type { BoundDevice } from '../../../src/device/adapter.ts';
import { planAgain } from '../../../src/plan/saved/plan-again.ts';
import { checkPlanDevices } from '../../../src/plan/saved/plan-devices.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../../src/primitives/keys/key-record.ts';
import { type FakeDeviceOptions, type FakeKey, fakeDevice } from '../../support/engine/fake-device.ts';
import { type MadePlan, type PlanSetup, planned } from '../../support/playbooks/plan-making.ts';
import { aPlaybook, literal, ofKey, PLACE } from '../../support/playbooks/plan-playbook.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

const keys: FakeKey[] = [
  { label: 'a', id: '01' },
  { label: 'b', id: '02' },
  { label: 'c', id: '03' },
];

const again = ({ plan, devices }: Pick<MadePlan, 'plan' | 'devices'>, playbook = aPlaybook()) =>
  planAgain(
    { head: plan.head, items: plan.items.filter(({ action }) => action === 'move') },
    { devices, playbook, inputs: plan.head.inputs, version: '0.0.0' },
  );

/** Returns the objections by the labels of their items. */
async function since(now: readonly FakeKey[], setup: PlanSetup = {}) {
  const made = await planned({ source: { keys }, ...setup });
  made.source.keys = now;
  const objections = [...(await again(made, setup.playbook))];
  return Object.fromEntries(
    objections.map(([index, each]) => [made.items[index]?.label, 'reason' in each ? each.reason : each]),
  );
}

const withFirst = (key: Partial<FakeKey>): FakeKey[] => [{ label: 'a', id: '01', ...key }, ...keys.slice(1)];
const OTHER_KEY = 'another key now has its class, type, id and label';
const GONE = 'it is no longer on the device';
const twins = [{ label: 'a' }, { label: 'a' }];
const exportable = { kind: 'keys' as const, from: 'source', where: ofKey((key) => key.extractable), place: PLACE };

test.each<[string, readonly FakeKey[], PlanSetup, object]>([
  ['the order differs', keys.toReversed(), {}, {}],
  ['a key is new', [...keys, { label: 'd' }], {}, {}],
  ['a key is gone', keys.slice(1), {}, { a: GONE }],
  ['all keys are gone', [], {}, { a: GONE, b: GONE, c: GONE }],
  ['a key has another length', withFirst({ bits: 128 }), {}, { a: 'its length was 256 and is 128' }],
  ['a key has a further use', withFirst({ attributes: { wrap: true } }), {}, { a: 'wrap was absent and is true' }],
  ['another key has the name', withFirst({ material: 'swapped' }), {}, { a: OTHER_KEY }],
  [
    '"where" no longer chooses a key',
    withFirst({ attributes: { extractable: false } }),
    { playbook: aPlaybook({ over: exportable }) },
    { a: 'extractable was true and is false; exportable was true and is false' },
  ],
  [
    'a plan without fingerprints meets a namesake',
    [...keys, { label: 'a', id: '01', material: 'x' }],
    { fingerprint: false },
    { a: expect.stringContaining('the two cannot be told apart') },
  ],
  ['the source still has a key twice', twins, { source: { keys: twins } }, {}],
])('the second plan, if %s', async (_, now, setup, objections) => {
  expect(await since(now, setup)).toEqual(objections);
});

describe('a key that the target has got meanwhile', () => {
  async function objectionTo(now: readonly FakeKey[], hasItsName: boolean) {
    const made = await planned({ source: { keys } });
    const findingsFor = ({ like }: Readonly<Record<string, unknown>>) =>
      (like as KeyRef).record?.label === 'a'
        ? [{ level: 'duplicate' as const, reason: 'there', ...(hasItsName && { outputs: { key: like as KeyRef } }) }]
        : [];
    const target = fakeDevice({ role: 'target', findings: { 'unwrap-key': findingsFor } }).bound;
    made.source.keys = now;
    return [...(await again({ ...made, devices: new Map(made.devices).set('target', target) }))];
  }

  test.each([
    ['under its own name', keys, true, { copy: { key: { device: 'target' } } }],
    ['under another name', keys, false, { copy: { key: null } }],
    ['although its source is gone', keys.slice(1), true, { copy: { key: { device: 'target' } } }],
  ])('is found %s', async (_, now, hasItsName, objection) => {
    expect(await objectionTo(now, hasItsName)).toMatchObject([[0, objection]]);
  });

  test('is no copy of another key that has taken the name on the source', async () => {
    expect(await objectionTo(withFirst({ material: 'swapped' }), true)).toEqual([
      [0, { reason: OTHER_KEY, isSameObject: false }],
    ]);
  });
});

test('the second plan only lists and previews, and has no answer if a device fails', async () => {
  const made = await planned({ source: { keys } });
  await again(made);
  const methods = [...made.source.calls, ...made.target.calls].map(({ method }) => method);
  expect(new Set(methods)).toEqual(new Set(['inventory', 'preview']));
  const device = {
    ...made.source.bound.device,
    // biome-ignore lint/correctness/useYield: it fails before the first batch
    async *inventory() {
      throw new KeyferryError('device-lost', 'gone');
    },
  };
  const devices = new Map(made.devices).set('source', { ...made.source.bound, device });
  await expect(again({ ...made, devices })).rejects.toMatchObject({ code: 'device-lost' });
});

test('the second plan objects to files that are larger or missing', async () => {
  const folder = folderOfTest();
  for (const name of ['a.bin', 'b.bin', 'c.bin']) writeFileSync(join(folder, name), 'x');
  const files = literal(join(folder, '*.bin'));
  const playbook = aPlaybook({ over: { kind: 'files', adapter, files, isManifest: false, place: PLACE }, each: [] });
  const made = await planned({ playbook });
  writeFileSync(join(folder, 'a.bin'), 'longer');
  rmSync(join(folder, 'b.bin'));
  writeFileSync(join(folder, 'd.bin'), 'x');
  expect([...(await again(made, playbook))]).toEqual([
    [0, { reason: 'the file had 1 bytes and has 6', isSameObject: false }],
    [1, { reason: 'the file no longer exists', isSameObject: false }],
  ]);
});

const bind = (...options: FakeDeviceOptions[]): Map<string, BoundDevice> =>
  new Map(options.map((each) => fakeDevice(each).bound).map((bound) => [bound.role, bound]));

describe('the devices of a plan', () => {
  test('may have another name and driver, and the devices file may have more devices', async () => {
    const { plan } = await planned();
    const devices = bind({ role: 'source', name: 'renamed' }, { role: 'target' }, { role: 'third' });
    expect(() => checkPlanDevices(plan.head, devices)).not.toThrow();
  });

  test('are refused with all their differences', async () => {
    const { plan } = await planned();
    const devices = bind({ role: 'source', serial: 'S2', trust: 'hardware' }, { role: 'target', adapter: 'other' });
    try {
      checkPlanDevices(plan.head, devices);
      expect.unreachable();
    } catch (error) {
      const { code, message, exitCode } = error as KeyferryError;
      expect([code, exitCode]).toEqual(['plan-devices', 3]);
      expect(message).toContain('source has serial "S2" and the plan was made for "serial-source"');
      expect(message).toContain('source has trust "hardware" and the plan was made for "simulated"');
      expect(message).toContain('target has adapter "other" and the plan was made for "fake-adapter"');
    }
  });

  test('must all be bound', async () => {
    const { plan } = await planned();
    expect(() => checkPlanDevices(plan.head, bind({ role: 'source' }))).toThrow('no device is bound to target');
  });
});
