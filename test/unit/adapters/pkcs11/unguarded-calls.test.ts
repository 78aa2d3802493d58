/** Tests that an error of the module reaches operators in words, even if an action has not translated it. */
import { afterEach, expect, it, vi } from 'vitest';
import { CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { ActingDevice } from '../../../../src/device/kit/acting-device.ts';
import { openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';

afterEach(() => vi.restoreAllMocks());

it.each([
  { method: 'preview', action: 'generate-key', outcome: 'not-applied' },
  { method: 'expect', action: 'generate-key', outcome: 'not-applied' },
  { method: 'reconcile', action: 'generate-key', outcome: 'not-applied' },
  { method: 'perform', action: 'find-key', outcome: 'not-applied' },
  { method: 'perform', action: 'generate-key', outcome: 'unknown' },
] as const)('reports a removed device in $method of $action as $outcome', async ({ method, action, outcome }) => {
  const { device } = await openStubbed();
  vi.spyOn(ActingDevice.prototype, method).mockRejectedValue(new CryptokiError('C_FindObjects', CKR.DEVICE_REMOVED));
  const answer = method === 'preview' ? device.preview(action, [{}], null) : device[method]({ action, args: {} }, null);
  await expect(answer).rejects.toMatchObject({ code: 'device-lost', outcome });
});
