import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { files as adapter } from '../../../src/adapters/files/adapter.ts';
import type { BoundDevice } from '../../../src/device/adapter.ts';
import { checkPlanDevices, compareInventory, UNCHANGED } from '../../../src/plan/saved/compare-inventory.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../../src/primitives/keys/key-record.ts';
import { type FakeDeviceOptions, type FakeKey, fakeDevice } from '../../support/engine/fake-device.ts';
import { type PlanSetup, planned } from '../../support/playbooks/plan-making.ts';
import { aPlaybook, literal, ofKey, PLACE } from '../../support/playbooks/plan-playbook.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

const keys: FakeKey[] = [
  { label: 'a', id: '01' },
  { label: 'b', id: '02' },
  { label: 'c', id: '03' },
];

async function since(now: readonly FakeKey[], setup: PlanSetup = {}) {
  const playbook = setup.playbook ?? aPlaybook();
  const made = await planned({ source: { keys }, ...setup, playbook });
  made.source.keys = now;
  const result = await compareInventory(made.plan, made.devices, playbook);
  const stale = Object.fromEntries([...result.stale].map(([index, reason]) => [made.items[index]?.label, reason]));
  return { stale, appeared: result.appeared, made };
}

describe('changes of the source since the plan', () => {
  test('are none if only the order differs', async () => {
    const { stale, appeared, made } = await since([...keys].reverse());
    expect({ stale, appeared }).toEqual({ stale: {}, appeared: [] });
    expect(new Set([...made.source.calls, ...made.target.calls].map((call) => call.method))).toEqual(
      new Set(['inventory', 'preview']),
    );
  });

  test('include keys that have arrived on the target', async () => {
    const made = await planned({ source: { keys } });
    const reason = 'already on target';
    const hasArrived = (args: Readonly<Record<string, unknown>>) =>
      (args.like as KeyRef).record?.label === 'b'
        ? [{ level: 'duplicate' as const, reason, outputs: { key: args.like as KeyRef } }]
        : [];
    const devices = new Map(made.devices).set(
      'target',
      fakeDevice({ role: 'target', findings: { 'unwrap-key': hasArrived } }).bound,
    );
    expect(await compareInventory(made.plan, made.devices, aPlaybook())).toMatchObject({ arrived: new Set() });
    const since = await compareInventory(made.plan, devices, aPlaybook());
    expect(since.arrived.size).toBe(1);
    expect([...since.finished.keys()].map((index) => made.items[index]?.label)).toEqual(['b']);
  });

  test('include a key that no longer exists', async () => {
    expect(
      await since([
        { label: 'a', id: '01' },
        { label: 'c', id: '03' },
      ]),
    ).toMatchObject({
      stale: { b: 'it is no longer on the device' },
      appeared: [],
    });
  });

  test('can include all keys', async () => {
    expect(Object.keys((await since([])).stale)).toEqual(['a', 'b', 'c']);
  });

  test('include a key with other attributes, another length or another KCV', async () => {
    const now = [
      { label: 'a', id: '01', attributes: { extractable: false, wrap: true } },
      { label: 'b', id: '02', bits: 128 },
      { label: 'c', id: '03' },
    ];
    const { stale } = await since(now);
    expect(stale).toEqual({
      a: 'extractable was true and is false; wrap was absent and is true; exportable was true and is false',
      b: 'its length was 256 and is 128',
    });
  });

  test('include another key with the same name', async () => {
    const { stale, appeared } = await since([{ label: 'a', id: '01', material: 'swapped' }, ...keys.slice(1)]);
    expect(stale).toEqual({ a: 'another key now has its class, type, id and label' });
    expect(appeared).toEqual(['a']);
  });

  test('without fingerprints, include a changed length, but not other material of the same length', async () => {
    const { stale } = await since([{ label: 'a', id: '01', material: 'x', bits: 128 }, ...keys.slice(1)], {
      fingerprint: false,
    });
    expect(stale).toEqual({ a: 'its length was 256 and is 128' });
  });

  test('without fingerprints, include a new key with the same name', async () => {
    const { stale } = await since([...keys, { label: 'a', id: '01', material: 'x' }], { fingerprint: false });
    expect(stale.a).toContain('the two cannot be told apart');
  });

  test('include new keys that the playbook would choose', async () => {
    const over = { kind: 'keys' as const, from: 'source', where: ofKey((key) => key.label !== 'z'), place: PLACE };
    const now = [{ label: '0' }, ...keys, { label: 'bb' }, { label: 'd' }, { label: 'z' }];
    const { stale, appeared } = await since(now, { playbook: aPlaybook({ over }) });
    expect(stale).toEqual({});
    expect(appeared).toEqual(['0', 'bb', 'd']);
  });

  test('count a key that "where" no longer chooses as changed, not as missing', async () => {
    const over = { kind: 'keys' as const, from: 'source', where: ofKey((key) => key.extractable), place: PLACE };
    const now = [{ label: 'a', id: '01', attributes: { extractable: false } }, ...keys.slice(1)];
    const { stale, appeared } = await since(now, { playbook: aPlaybook({ over }) });
    expect(stale.a).toContain('extractable was true and is false');
    expect(appeared).toEqual([]);
  });

  test('do not include keys that would not move anyway', async () => {
    const findings = { 'require-attribute': () => [{ level: 'skip' as const, reason: 'no' }] };
    expect((await since([], { source: { keys, findings } })).stale).toEqual({});
  });

  test('match the copies of one key one to one', async () => {
    const twins = [{ label: 'a' }, { label: 'a' }];
    expect((await since(twins, { source: { keys: twins } })).stale).toEqual({});
    expect((await since([...twins, { label: 'a' }], { source: { keys: twins } })).appeared).toEqual(['a']);
  });

  test('cannot be found if a device fails', async () => {
    const { plan, devices, source } = await planned({ source: { keys } });
    const device = {
      ...source.bound.device,
      // biome-ignore lint/correctness/useYield: it fails before the first batch
      async *inventory() {
        throw new KeyferryError('device-lost', 'gone');
      },
    };
    const broken = new Map([...devices, ['source', { ...source.bound, device }]]);
    await expect(compareInventory(plan, broken, aPlaybook())).rejects.toMatchObject({
      code: 'device-lost',
    });
    await expect(compareInventory(plan, new Map(), aPlaybook())).rejects.toMatchObject({
      code: 'device-unknown',
    });
  });

  test('are none for a playbook without items', async () => {
    const playbook = aPlaybook({ over: null, each: [] });
    const { plan, devices } = await planned({ playbook });
    expect(await compareInventory(plan, devices, playbook)).toEqual(UNCHANGED);
  });
});

test('changes since the plan include files that are larger, missing or new', async () => {
  const folder = folderOfTest();
  for (const name of ['a.bin', 'b.bin', 'c.bin']) writeFileSync(join(folder, name), 'x');
  const over = {
    kind: 'files' as const,
    adapter,
    files: literal(join(folder, '*.bin')),
    isManifest: false,
    place: PLACE,
  };
  const playbook = aPlaybook({ over, each: [] });
  const { plan, devices, items } = await planned({ playbook });
  expect(items.map((item) => item.label)).toEqual(['a.bin', 'b.bin', 'c.bin']);
  writeFileSync(join(folder, 'a.bin'), 'longer');
  rmSync(join(folder, 'b.bin'));
  writeFileSync(join(folder, 'd.bin'), 'x');
  const { stale, appeared } = await compareInventory(plan, devices, playbook);
  expect([...stale]).toEqual([
    [0, 'the file had 1 bytes and has 6'],
    [1, 'the file no longer exists'],
  ]);
  expect(appeared).toEqual([join(folder, 'd.bin')]);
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
