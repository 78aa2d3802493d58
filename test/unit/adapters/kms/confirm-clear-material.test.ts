/** Tests the action confirm-clear-material: KMS accepts the same key bytes again, but no others. */
import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import type { ActionCall, KeyDevice } from '../../../../src/device/adapter.ts';
import { ClearKey } from '../../../../src/primitives/keys/clear-key.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { caught } from '../../../support/kms/kms-device-errors.ts';
import { createdKey, importInto, openStubbedKms, parametersFor } from '../../../support/kms/kms-device-fixtures.ts';

async function confirming(device: KeyDevice, key: KeyRef, bytes: Uint8Array): Promise<ActionCall> {
  const { publicKey, parameters } = await parametersFor(device, key);
  const material = new ClearKey('aes', new Uint8Array(bytes));
  return { action: 'confirm-clear-material', args: { key, material, parameters, 'public-key': publicKey } };
}

it('proves that KMS has the same bytes', async () => {
  const { device } = await openStubbedKms();
  const key = await createdKey(device);
  const bytes = randomBytes(32);
  await importInto(device, key, bytes);
  const { outputs, violations } = await device.perform(await confirming(device, key, bytes));
  expect([outputs, violations]).toEqual([{ method: 'same-material re-import', strength: 'strong' }, []]);
  await device.close();
});

it('fails if KMS has other bytes, and shows neither of them', async () => {
  const { device } = await openStubbedKms();
  const key = await createdKey(device);
  await importInto(device, key, randomBytes(32));
  const other = randomBytes(32);
  const error = await caught(device.perform(await confirming(device, key, other)));
  expect(error).toMatchObject({ code: 'verification-failed', outcome: 'not-applied' });
  expect(JSON.stringify(error.toRecord())).not.toContain(other.toString('hex'));
  await device.close();
});

it('does not import anything into a key without material', async () => {
  const { device, sent } = await openStubbedKms();
  const key = await createdKey(device);
  const error = await caught(device.perform(await confirming(device, key, randomBytes(32))));
  expect(error).toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
  expect(sent).not.toContain('ImportKeyMaterial');
  await device.close();
});

it.each([16, 31, 33])('refuses %i bytes before it calls KMS', async (length) => {
  const { device, sent } = await openStubbedKms();
  const key = await createdKey(device);
  const error = await caught(device.perform(await confirming(device, key, randomBytes(length))));
  expect(error.code).toBe('argument-invalid');
  expect(sent).not.toContain('ImportKeyMaterial');
  await device.close();
});
