/** Tests which devices two runs take for the same one if devices are on other hosts. */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { BoundDevice } from '../../../src/device/adapter.ts';
import { claimDevices } from '../../../src/journal/device-claims.ts';

type Trust = BoundDevice['description']['trust'];

/** Serial numbers of software tokens can be equal, for example after a copy of the token's folder. */
const deviceOn = (host: string, trust: Trust) =>
  ({
    settings: { name: 'token', values: {}, remote: { host } },
    description: { serial: 'S1', trust },
  }) as unknown as BoundDevice;

async function canBothRun(trust: Trust, ...hosts: readonly string[]): Promise<boolean> {
  const home = join(mkdtempSync(join(tmpdir(), 'keyferry-claims-')), 'home');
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
  expect(await canBothRun('software', 'alice@one', 'alice@two')).toBe(true);
  expect(await canBothRun('software', 'alice@one', 'bob@one')).toBe(false);
});

test('an HSM is the same device from every host', async () => {
  expect(await canBothRun('hardware', 'alice@one', 'alice@two')).toBe(false);
});
