/** Tests which entries of the audit log count as the use of a key. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { logsUse } from '../../../../src/device/abilities.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';
import { asAdministrator, setAudit } from '../../../support/yubihsm/working-keys.ts';
import { openYubiHsm } from '../../../support/yubihsm/yubihsm-adapter-devices.ts';
import { loginAs, withId } from '../../../support/yubihsm/yubihsm-device-client.ts';

test('an OTP server uses its keys', async () => {
  const dir = folderOfTest();
  await asAdministrator({ dir }, async (client) => {
    const can = ['create-otp-aead', 'randomize-otp-aead'] as const;
    for (const id of [5, 6])
      await client.create('generate-otp-aead-key', { id, algorithm: 'aes128-yubico-otp', can }, new Uint8Array(4));
    const server = await loginAs(client, { id: 9, can }, 'the OTP server');
    await setAudit(client, true);
    await server.call('randomize-otp-aead', withId(5));
    await server.call('create-otp-aead', withId(6, new Uint8Array(22)));
  });
  const device = await openYubiHsm({ state: join(dir, 'simulated/source') });
  onTestFinished(() => device.close());
  const log = logsUse(device) ? await device.readUsageLog(null) : undefined;
  expect(log?.uses.map(({ handle }) => handle)).toEqual(['otp-aead-key/0005', 'otp-aead-key/0006']);
});
