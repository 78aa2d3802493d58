/** Tests a token that holds few certificates, or throttles the calls for them. */
import { expect, it } from 'vitest';
import { NEUTRAL_PROFILE } from '../../../../src/adapters/pkcs11/adapter.ts';
import { CKO, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import { aPair } from '../../../support/modules/object-kinds.ts';
import { makeKey, openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';

const CERTIFICATES = aPair('web', 'P-256', { certificates: 2 }).certificates.map((der) => ({ der, label: '776562' }));

const importCall = async (device: KeyDevice, id: string, count: number) => ({
  action: 'import-certificates',
  args: {
    certificates: { kind: 'certificates', certificates: CERTIFICATES.slice(0, count) },
    like: await makeKey(device, { id, label: id }),
  },
});

it('a full store blocks the key in the plan, and refuses it with a reason in the run', async () => {
  const { device } = await openStubbed({
    personality: { keyLimits: [{ classes: [CKO.CERTIFICATE], count: 2, refusal: CKR.FUNCTION_FAILED }] },
    open: { profile: { ...NEUTRAL_PROFILE, certificateLimit: 2 } },
  });
  await device.perform(await importCall(device, '01', 2));
  const call = await importCall(device, '02', 1);
  const [findings] = await device.preview(call.action, [call.args], null);
  expect(findings?.at(-1)).toMatchObject({ level: 'block', cause: 'lost-certificates' });
  await expect(device.perform(call)).rejects.toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
});

it.each([
  ['fails without the rate', {}, 'outcome-unknown'],
  ['waits for the rate', { 'certificate-writes': 1 }, 'stored'],
])('a second certificate within a second %s', async (_, rates, expected) => {
  const { device } = await openStubbed({
    personality: { certificateRates: { read: 100, write: 1 } },
    open: { capabilities: { rates, probe: false } },
  });
  const result = device.perform(await importCall(device, '01', 2)).then(
    () => 'stored',
    ({ code }) => code,
  );
  expect(await result).toBe(expected);
});
