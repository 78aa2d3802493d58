/** Tests what keyferry does with secrets whose length is not a multiple of 8, on devices that pad them and others. */
import { describe, expect, it } from 'vitest';
import { CLOUDHSM_PROFILE } from '../../../../src/adapters/cloudhsm/profile.ts';
import { boolAttribute, ulongAttribute } from '../../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKK, CKM, CKO, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import type { WrappedKey } from '../../../../src/primitives/keys/wrapped-key.ts';
import {
  listKeys,
  makeKey,
  makeRoute,
  openStubbed,
  refOf,
  type StubOptions,
  unwrapCall,
  wrapCall,
} from '../../../support/pkcs11/pkcs11-devices.ts';
import { clearOf } from '../../../support/pkcs11/pkcs11-stubbed-wraps.ts';

const PROFILE = { ...CLOUDHSM_PROFILE, uniqueIds: false, settle: { reads: 1, intervalMs: 0 } };

const secret = (value: Uint8Array, isOnToken: boolean) => [
  ulongAttribute(CKA.CLASS, CKO.SECRET_KEY),
  ulongAttribute(CKA.KEY_TYPE, CKK.GENERIC_SECRET),
  boolAttribute(CKA.TOKEN, isOnToken),
  boolAttribute(CKA.EXTRACTABLE, true),
  { type: CKA.VALUE, value },
];

const PADS: StubOptions['stub'] = (real) => ({
  C_WrapKey: async (session, mechanism, wrapping, payload) => {
    const value = await clearOf(real, session, payload);
    if (mechanism.type === CKM.RSA_PKCS_OAEP || value.length % 8 === 0)
      return await real.C_WrapKey(session, mechanism, wrapping, payload);
    const padded = real.C_CreateObject(session, secret(Buffer.concat([value], 8 * Math.ceil(value.length / 8)), false));
    const wrapped = await real.C_WrapKey(session, mechanism, wrapping, padded);
    real.C_DestroyObject(session, padded);
    return wrapped;
  },
});

/** A device with one secret, and a function that gives the plan's findings for a mechanism. */
async function withSecret(bytes: number, options: StubOptions = {}) {
  const { device, module } = await openStubbed({ ...options, open: { profile: PROFILE, ...options.open } });
  const session = module.C_OpenSession(0n);
  module.C_CreateObject(session, secret(new Uint8Array(bytes).fill(9), true));
  const [record = expect.fail()] = await listKeys(device);
  const key = { ...refOf(record), record };
  const plan = async (mechanism: string) => (await device.preview('wrap-key', [{ key, mechanism }], null))[0];
  return { device, key, plan, objects: () => module.findObjects(session, []).length };
}

describe.each(['aes-kwp', 'rsa-aes-kwp-sha256'])('a secret of 20 bytes under %s', (mechanism) => {
  it('moves from a device that keeps its length, and the test leaves no object', async () => {
    const { plan, objects } = await withSecret(20);
    expect(await plan(mechanism)).toEqual([]);
    expect(objects()).toBe(1);
  });

  it('is blocked on a device that pads it', async () => {
    const { plan, objects } = await withSecret(20, { stub: PADS });
    const reason = expect.stringMatching(/pads secrets with zero bytes .* its 20 bytes would arrive as 24/);
    expect(await plan(mechanism)).toMatchObject([{ level: 'block', reason }]);
    expect(await plan('rsa-oaep-sha256')).toEqual([]);
    expect(objects()).toBe(1);
  });
});

it('refuses in the run what the plan blocks', async () => {
  const { device, key } = await withSecret(20, { stub: PADS });
  const kek = await makeKey(device, { purpose: 'wrapping', extractable: false });
  const call = { action: 'wrap-key', args: { key, 'wrapping-key': kek, mechanism: 'aes-kwp' } };
  await expect(device.perform(call)).rejects.toMatchObject({ code: 'mechanism-invalid' });
});

it('blocks the secret while the device fails the test, and tests again afterwards', async () => {
  let isBusy = false;
  const { plan } = await withSecret(20, {
    stub: (real) => ({
      C_GenerateKey: (...args) => {
        if (isBusy) throw new CryptokiError('C_GenerateKey', CKR.DEVICE_ERROR);
        return real.C_GenerateKey(...args);
      },
    }),
  });
  isBusy = true;
  expect(await plan('aes-kwp')).toMatchObject([{ level: 'block', reason: expect.stringContaining('could not test') }]);
  isBusy = false;
  expect(await plan('aes-kwp')).toEqual([]);
});

it('does not accept a copy that is longer than its source', async () => {
  const { device, key } = await withSecret(24);
  const route = await makeRoute(device, device);
  const wrapped = (await device.perform(wrapCall(key, route))).outputs.data as WrappedKey;
  const like = { ...key, record: { ...key.record, bits: 160, restrictions: undefined } };
  const { violations } = await device.perform(unwrapCall(wrapped, like, route, { 'new-id': true, label: 'copy' }));
  expect(violations).toEqual([
    { code: 'verification-failed', message: expect.stringContaining('has 24 bytes, but its source has 20') },
  ]);
});
