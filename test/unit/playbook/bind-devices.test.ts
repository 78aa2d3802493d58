import { expect, test } from 'vitest';
import type { DeviceSettings } from '../../../src/device/adapter.ts';
import { bindDevices } from '../../../src/playbook/bind-devices.ts';

const settings = (name: string, adapter: string): DeviceSettings => ({
  name,
  adapter,
  driver: 'simulated',
  values: {},
});
const FILE = {
  path: '/d.yaml',
  devices: {
    classic: settings('classic', 'luna-classic'),
    cluster: settings('cluster', 'cloudhsm'),
    lab: settings('lab', 'luna-classic'),
  },
};
const PLAYBOOK = { devices: { classic: 'luna-classic', cluster: 'cloudhsm' } };

const bind = (overrides: Record<string, string>, playbook = PLAYBOOK): Record<string, string> =>
  Object.fromEntries(
    [...bindDevices({ playbook, file: FILE, overrides })].map(([role, device]) => [role, device.name]),
  );

test('a role gets the device with its name, or the device that --device names', () => {
  expect(bind({})).toEqual({ classic: 'classic', cluster: 'cluster' });
  expect(bind({ classic: 'lab' })).toEqual({ classic: 'lab', cluster: 'cluster' });
});

test.each([
  [{ classic: 'labb' }, 'The devices file /d.yaml has no device labb (did you mean lab?).'],
  [{ clasic: 'lab' }, 'The playbook has no device clasic (did you mean classic?).'],
  [
    { classic: 'cluster' },
    'The playbook needs luna-classic as classic, but the device cluster has the adapter cloudhsm.',
  ],
  [{ classic: 'toString' }, 'The devices file /d.yaml has no device toString (known: classic, cluster, lab).'],
  [
    { classic: 'cluster', cluster: 'none' },
    'The playbook needs luna-classic as classic, but the device cluster has the adapter cloudhsm; the devices file /d.yaml has no device none (known: classic, cluster, lab).',
  ],
])('%j is refused', (overrides: Record<string, string>, message) => {
  expect(() => bind(overrides)).toThrow(expect.objectContaining({ code: 'device-unknown', message }));
});

test('a role also accepts devices of an adapter that extends the required one, but not the reverse', () => {
  const file = { ...FILE, devices: { token: { ...settings('token', 'cloudhsm'), extends: 'pkcs11' } } };
  const names = (adapter: string) => [
    ...bindDevices({ playbook: { devices: { token: adapter } }, file, overrides: {} }).keys(),
  ];
  expect(names('pkcs11')).toEqual(['token']);
  expect(() => names('luna-classic')).toThrow(/needs luna-classic/);
});

test('all roles without a device are reported together, with the options that choose one', () => {
  expect(() => bind({}, { devices: { source: 'pkcs11', target: 'pkcs11' } as never })).toThrow(
    expect.objectContaining({
      message: 'The devices file /d.yaml has no device source and no device target (known: classic, cluster, lab).',
      hint: expect.stringContaining('--device source=NAME --device target=NAME'),
    }),
  );
});

test('a role without a device is refused', () => {
  expect(() =>
    bind({}, { devices: { classic: 'luna-classic', cluster: 'cloudhsm', token: 'yubihsm' } as never }),
  ).toThrow(/has no device token/);
});
