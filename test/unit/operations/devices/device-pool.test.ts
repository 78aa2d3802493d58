import { expect, test } from 'vitest';
import type { DeviceSettings, KeyDevice } from '../../../../src/device/adapter.ts';
import { DevicePool, type Needs } from '../../../../src/operations/devices/device-pool.ts';
import { Interruption } from '../../../../src/primitives/errors/interruption.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';

const SETTINGS: DeviceSettings = { name: 'hsm', adapter: 'stub', driver: 'simulated', values: {} };

function aPool(more: Partial<KeyDevice> = {}, serial = 'A1') {
  const calls: string[] = [];
  const note = (call: string) => async (): Promise<void> => void calls.push(call);
  const open = async ({ sessions, wrapMechanisms = ['all'] }: Needs): Promise<KeyDevice> => {
    calls.push(`open ${sessions} ${wrapMechanisms}`);
    const describe = async () => ({ serial, capabilities: { sessions } });
    return { describe, close: note('close'), dropCaches: note('drop'), loadJobs: note('jobs'), ...more } as KeyDevice;
  };
  const pool = new DevicePool(64);
  const lend = (needs: Partial<Needs> = {}) => pool.lend(SETTINGS, { sessions: 8, ...needs }, open);
  const use = async (needs?: Partial<Needs>): Promise<void> => await (await lend(needs)).device.close();
  return { pool, calls, lend, use };
}

const OPEN = 'open 64 all';

test('a device is opened once for all parts, and drops its caches only after a run', async () => {
  const { pool, calls, lend, use } = aPool();
  expect((await lend({ wrapMechanisms: ['aes-kw'] })).description.capabilities.sessions).toBe(8);
  await use({ needsJobs: true });
  pool.endRun();
  await use();
  await use();
  await pool.close();
  await expect(lend()).rejects.toBeInstanceOf(Interruption);
  expect(calls).toEqual([OPEN, 'jobs', 'drop', 'close']);
});

test('no device shares its reading during a run, also if it is lent later', async () => {
  const shared: boolean[] = [];
  const { pool, calls, lend } = aPool({ shareReading: async (isShared) => void shared.push(isShared) });
  const { device } = await lend();
  await pool.shareReadings();
  await pool.beginRun();
  await device.close();
  await lend();
  await pool.shareReadings();
  expect([shared, calls]).toEqual([
    [true, false, false],
    [OPEN, 'drop'],
  ]);
});

test('a device that cannot drop its caches is opened for each part', async () => {
  const { pool, calls, use } = aPool({ dropCaches: undefined });
  await use();
  await use();
  await pool.close();
  expect(calls).toEqual([OPEN, 'close', OPEN, 'close']);
});

test('a token with a constant serial number shares no reading, and is opened again for its tag', async () => {
  const { calls, use } = aPool({}, '0000000000000000');
  await use();
  await use({ serialTag: 'tag' });
  await use({ serialTag: 'tag' });
  expect(calls).toEqual([OPEN, 'close', OPEN, 'drop']);
});

test('a device with a call that hangs is closed when its part ends', async () => {
  const { calls, lend } = aPool({ perform: () => new Promise(() => undefined) });
  const { device } = await lend();
  void device.perform({ action: 'unwrap-key', args: {} });
  await device.close();
  expect(calls).toEqual([OPEN, 'close']);
});

test('a device that fails to drop its caches is not lent', async () => {
  const { pool, calls, use } = aPool({ dropCaches: () => Promise.reject(new KeyferryError('device-lost', 'lost')) });
  await use();
  pool.endRun();
  await expect(use()).rejects.toMatchObject({ code: 'device-lost' });
  await use();
  expect(calls).toEqual([OPEN, 'close', OPEN]);
});
