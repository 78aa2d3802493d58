/** Tests which devices two runs take for the same one, and which claims a run compares with its keys. */
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { BoundDevice } from '../../../../src/device/adapter.ts';
import { claim } from '../../../../src/primitives/storage/claims.ts';
import { claimDevices, type DeviceClaims } from '../../../../src/records/journal/device-claims.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

type Trust = BoundDevice['description']['trust'];

/** Serial numbers of software tokens can be equal, for example after a copy of the token's folder. */
const deviceOn = (host: string, trust: Trust) =>
  ({
    settings: { name: 'token', values: {}, remote: { host } },
    description: { serial: 'S1', trust },
  }) as unknown as BoundDevice;

async function canBothRun(trust: Trust, ...hosts: readonly string[]): Promise<boolean> {
  const home = join(temporaryFolder(), 'home');
  const claims = hosts.map((host, run) => async () => {
    const options = { home, run: `run-${run}`, notice: async () => undefined, shared: null };
    return await claimDevices(options, [{ device: deviceOn(host, trust), isExclusive: true }]);
  });
  const held = [];
  try {
    for (const claim of claims) held.push(await claim());
    return true;
  } catch (error) {
    expect(error).toMatchObject({ code: 'target-held' });
    return false;
  } finally {
    for (const each of held) each.release();
  }
}

test('software tokens with equal serial numbers are different devices if they are on different hosts', async () => {
  expect(await canBothRun('software', 'auditor@one', 'auditor@two')).toBe(true);
  expect(await canBothRun('software', 'auditor@one', 'custodian@one')).toBe(false);
});

test('an HSM is the same device from every host', async () => {
  expect(await canBothRun('hardware', 'auditor@one', 'auditor@two')).toBe(false);
});

test('a run does not compare each of its keys with each claim on other devices', async () => {
  const home = join(temporaryFolder(), 'home');
  const held: DeviceClaims[] = [];
  onTestFinished(() => {
    for (const each of held) each.release();
  });
  /** Claims one key, and returns how often its list was read. */
  const claimKeyOn = async (host: string): Promise<number> => {
    const device = deviceOn(host, 'software');
    const options = { home, run: `run-${held.length}`, notice: async () => undefined, shared: null };
    const claims = await claimDevices(options, [{ device, isExclusive: false }]);
    held.push(claims);
    const objects = vi.fn(() => [{ device, name: 'payments', label: 'payments' }]);
    await claims.add(objects);
    return objects.mock.calls.length;
  };
  const alone = await claimKeyOn('one');
  for (const host of ['two', 'three', 'four']) expect(await claimKeyOn(host)).toBe(alone);
  await expect(claimKeyOn('three')).rejects.toMatchObject({ code: 'target-held' });
});

test('a run compares its keys with a claim of an older version, which does not list its devices', async () => {
  const home = join(temporaryFolder(), 'home');
  const shared = { path: temporaryFolder(), isShared: true };
  const texts = () => ['object ["S1"] payments'];
  const older = await claim(shared, { run: 'older', own: 'run older', texts, findConflict: async () => null });
  const device = deviceOn('one', 'hardware');
  const claims = await claimDevices({ home, run: 'newer', notice: async () => undefined, shared }, []);
  onTestFinished(() => {
    claims.release();
    if ('release' in older) older.release();
  });
  const added = claims.add(() => [{ device, name: 'payments', label: 'payments' }]);
  await expect(added).rejects.toMatchObject({ code: 'target-held' });
});
