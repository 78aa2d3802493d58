/** Tests device hosts with modules that crash or hang inside their own code. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type HostedDeviceOptions, openHostedDevice } from '../../../src/adapters/pkcs11/host/hosted-device.ts';
import type { KeyDevice } from '../../../src/device/adapter.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { PLAIN_PROFILE } from '../../support/hosts/host-profile.ts';
import { badModule } from '../../support/modules/bad-modules/compile.ts';
import { everyNth } from '../../support/runner/sizes.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

let home: string;
let open: KeyDevice[];

beforeEach(() => {
  home = temporaryFolder();
  open = [];
});

afterEach(async () => {
  await Promise.all(open.map((device) => device.close()));
  expect(readdirSync(join(home, 'device-hosts'))).toEqual([]);
});

async function hosted(behaviour: string, changes: Partial<HostedDeviceOptions> = {}): Promise<KeyDevice> {
  const device = await openHostedDevice({
    name: 'bad',
    adapter: 'cloudhsm',
    profile: PLAIN_PROFILE,
    modulePath: badModule('bad-module'),
    libraryParameters: behaviour,
    selector: { token: 'bad' },
    sessions: 2,
    home,
    retryPin: false,
    callTimeoutMs: 600_000,
    pin: async () => new Secret('1234'),
    ...changes,
  });
  open.push(device);
  return device;
}

async function inventory(device: KeyDevice): Promise<number> {
  let count = 0;
  for await (const batch of device.inventory({})) count += batch.length;
  return count;
}

const thrown = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => expect.fail('it should have been rejected'),
    (error: unknown) => error,
  );

test('a working module opens and has no keys, whatever it prints', async () => {
  const device = await hosted('print:C_Login');
  expect(await device.describe()).toMatchObject({ label: 'bad', serial: 'BAD1', trust: 'hardware' });
  expect(await inventory(device)).toBe(0);
});

describe('a module that crashes', () => {
  test.each(everyNth(2, ['C_Initialize', 'C_GetSlotList', 'C_Login']))('in %s makes opening fail', async (call) => {
    const error = await thrown(hosted(`crash:${call}`));
    expect(error).toMatchObject({
      code: 'device-lost',
      outcome: 'not-applied',
      message: expect.stringMatching(new RegExp(`SIGSEGV.*crashing in ${call}`)),
    });
  });

  test('during login gets the same PIN only a few times, because each attempt may have counted', async () => {
    for (let n = 0; n < 4; n += 1) await thrown(hosted('crash:C_Login'));
    expect(await thrown(hosted(''))).toMatchObject({ code: 'login-remembered' });
    const device = await hosted('', { retryPin: true });
    expect(await inventory(device)).toBe(0);
  });

  test('in a read call is lost, is opened again by the next read, and is lost again', async () => {
    const device = await hosted('crash:C_FindObjectsInit');
    expect(await thrown(inventory(device))).toMatchObject({ code: 'device-lost', outcome: 'not-applied' });
    expect(await device.describe()).toMatchObject({ serial: 'BAD1' });
    expect(await thrown(inventory(device))).toMatchObject({ code: 'device-lost', outcome: 'not-applied' });
  });

  test('on close still closes successfully', async () => {
    const device = await hosted('crash:C_Finalize');
    await expect(device.close()).resolves.toBeUndefined();
  });
});

describe('a module that hangs', () => {
  test.each(everyNth(2, ['C_Initialize', 'C_GetTokenInfo', 'C_Login']))('in %s makes opening fail', async (call) => {
    const error = await thrown(hosted(`hang:${call}`, { openTimeoutMs: 3_000 }));
    expect(error).toMatchObject({ code: 'module-hung', outcome: 'not-applied', device: 'bad' });
  });

  test('in a read call makes the call fail', async () => {
    const device = await hosted('hang:C_FindObjects', { callTimeoutMs: 1_500, openTimeoutMs: 600_000 });
    expect(await thrown(inventory(device))).toMatchObject({
      code: 'module-hung',
      outcome: 'not-applied',
      message: expect.stringContaining('1.5 s'),
    });
  });

  test('on close is killed', async () => {
    const device = await hosted('hang:C_Finalize');
    await device.close();
  });
});
