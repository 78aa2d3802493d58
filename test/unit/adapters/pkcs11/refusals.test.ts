/** Tests refusals of real modules that the small migration of the sixth law does not meet. */
import { expect, test } from 'vitest';
import { NEUTRAL_PROFILE } from '../../../../src/adapters/pkcs11/adapter.ts';
import { CKM, CKR, LUNA_CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { oldKeyHas } from '../../../../src/device/proof/material.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import type { MechanismRow } from '../../../../src/simulators/pkcs11/mechanism-table.ts';
import { GENERIC_PERSONALITY } from '../../../../src/simulators/pkcs11/personality.ts';
import { openOdd } from '../../../support/pkcs11/odd-devices.ts';
import { listKeys, makeKey, openStubbed, SALT, temporaryHome } from '../../../support/pkcs11/pkcs11-devices.ts';

function refuse(call: string, value: number): never {
  throw new CryptokiError(call, value);
}

const withMechanisms = (change: (row: MechanismRow) => MechanismRow) =>
  openStubbed({ personality: { mechanisms: GENERIC_PERSONALITY.mechanisms.map(change) } });

const newPair = (curve: string) => ({ action: 'generate-ec-key-pair', args: { curve, label: 'pair' } });
const BY_PUBLIC_KEY = { salt: SALT, methods: ['public-key'] } as const;

test.each(['P-384', 'P-521'])(
  'a lone private key on %s shows its public key with a hash that is as strong',
  async (curve) => {
    const { device } = await withMechanisms((row) => ({ ...row, weakHashRefusal: CKR.FUNCTION_FAILED }));
    const { outputs } = await device.perform(newPair(curve));
    const spki = await device.publicKey(outputs.public_key as KeyRef);
    await device.perform({ action: 'delete-key', args: { key: outputs.public_key } });
    expect(await device.publicKey(outputs.private_key as KeyRef)).toEqual(spki);
  },
);

test('a signing key that its device does not let sign is no proven copy, but is recognised as an old key', async () => {
  const { bound } = await openOdd(
    'source',
    {},
    { stub: () => ({ sign: () => refuse('C_SignInit', CKR.MECHANISM_INVALID) }) },
  );
  const key = (await bound.device.perform(newPair('P-256'))).outputs.private_key as KeyRef;
  await expect(bound.device.fingerprint({ ...BY_PUBLIC_KEY, key, byUse: true })).rejects.toMatchObject({
    code: 'mechanism-invalid',
  });
  const fingerprint = (await bound.device.fingerprint({ ...BY_PUBLIC_KEY, key })) ?? expect.unreachable();
  expect(await oldKeyHas(bound, key.locator, { fingerprint, salt: Buffer.from(SALT).toString('hex') })).toBe(true);
});

test('a refused unwrap does not answer a challenge with "another key"', async () => {
  const { device } = await openStubbed({
    stub: () => ({ C_UnwrapKey: () => refuse('C_UnwrapKey', CKR.FUNCTION_FAILED) }),
  });
  const request = { key: await makeKey(device, { purpose: 'wrapping' }), kind: 'wrap', data: SALT } as const;
  const challenge = (await device.challenge(request)) ?? expect.unreachable();
  await expect(device.answer({ ...request, challenge })).rejects.toMatchObject({ code: 'device-busy' });
});

test('a cipher that works is offered although the module does not list it', async () => {
  const { device } = await withMechanisms((row) => (row.type === CKM.DES3_CBC ? { ...row, isUnlisted: true } : row));
  expect((await device.describe()).capabilities.ciphers).toHaveProperty('des3-cbc');
});

test('a listed key with an invalid handle does not count as deleted', async () => {
  const stateDir = temporaryHome();
  await makeKey((await openStubbed({ stateDir })).device);
  const stub = () => ({ C_GetAttributeValue: () => refuse('C_GetAttributeValue', CKR.OBJECT_HANDLE_INVALID) });
  const { device } = await openStubbed({ stateDir, stub, open: { profile: NEUTRAL_PROFILE } });
  await expect(listKeys(device)).rejects.toThrow('set sessions: 1');
});

test('a slot without a description may be hardware', async () => {
  const stub = () => ({ isHardware: () => refuse('C_GetSlotInfo', CKR.FUNCTION_NOT_SUPPORTED) });
  const { device } = await openStubbed({ stub, open: { trust: 'probe' } });
  expect(await device.describe()).toMatchObject({ trust: 'software', mayBeHardware: true });
});

test.each([
  ['CONTAINER_OBJECT_STORAGE_FULL', { code: 'device-refused', scope: 'run' }],
  ['KEY_NOT_ACTIVE', { code: 'key-not-permitted' }],
] as const)('CKR_%s of a Luna is final, and has its name', async (name, expected) => {
  const { device } = await openStubbed({
    stub: () => ({ C_GenerateKey: () => refuse('C_GenerateKey', LUNA_CKR[name]) }),
  });
  const native = { name: `CKR_${name}`, value: LUNA_CKR[name] };
  await expect(makeKey(device)).rejects.toMatchObject({ ...expected, outcome: 'not-applied', native });
});
