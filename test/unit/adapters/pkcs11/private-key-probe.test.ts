/**
 * Tests private keys that are wrapped directly with RSA-OAEP. The standard does not allow this, but some devices do it.
 */
import { describe, expect, it } from 'vitest';
import { CLOUDHSM_PROFILE } from '../../../../src/adapters/cloudhsm/profile.ts';
import { CKA, CKM, CKO, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { openStubbed, type StubOptions } from '../../../support/pkcs11/pkcs11-devices.ts';
import {
  importWrapper,
  makeSigningPair,
  OUTSIDE,
  OUTSIDE_LONG,
  openOaep,
  publicHalfOf,
  wrapWith,
} from '../../../support/pkcs11/pkcs11-private-keys.ts';
import { clearOf, oaep, rsaKeyAt } from '../../../support/pkcs11/pkcs11-stubbed-wraps.ts';

const PROFILE = { ...CLOUDHSM_PROFILE, uniqueIds: false, settle: { reads: 1, intervalMs: 0 } };

async function stubbed(options: StubOptions = {}) {
  const made = await openStubbed({ ...options, open: { profile: PROFILE, ...options.open } });
  /** Counts all objects on the device, including session objects. */
  const objects = () => made.module.findObjects(made.module.C_OpenSession(0n), []).length;
  return { ...made, objects, wrapper: await importWrapper(made.device, OUTSIDE) };
}

describe('wrapping a private key directly with RSA-OAEP', () => {
  /**
   * A device that wraps private keys with RSA-OAEP. `form` can change the PKCS#8 bytes before the device encrypts them.
   */
  const generous = (form: (pkcs8: Uint8Array) => Uint8Array): StubOptions => ({
    stub: (real) => ({
      C_WrapKey: async (session, mechanism, wrapping, payload) => {
        const [keyClass] = real.C_GetAttributeValue(session, payload, [CKA.CLASS]);
        if (mechanism.type !== CKM.RSA_PKCS_OAEP || keyClass?.value?.[0] !== CKO.PRIVATE_KEY) {
          return await real.C_WrapKey(session, mechanism, wrapping, payload);
        }
        const oaepHash =
          mechanism.parameter?.kind === 'oaep' && mechanism.parameter.hash === CKM.SHA256 ? 'sha256' : 'sha1';
        return oaep(form(await clearOf(real, session, payload)), rsaKeyAt(real, session, wrapping), oaepHash);
      },
    }),
  });

  const wrapArgs = (key: KeyRef, wrapper: KeyRef, mechanism: string) => ({ key, 'wrapping-key': wrapper, mechanism });

  it.each(['P-256', 'P-384', 'secp256k1'])('works on %s if the device supports it', async (curve) => {
    const { device, wrapper, objects } = await stubbed(generous((pkcs8) => pkcs8));
    const { privateKey } = await makeSigningPair(device, curve);
    const before = objects();
    const wrapped = await wrapWith(device, privateKey, wrapper, 'rsa-oaep-sha256');
    const opened = openOaep(wrapped.bytes, OUTSIDE.privateKey, 'sha256');
    expect(publicHalfOf(opened).equals(await device.publicKey(privateKey))).toBe(true);
    expect(objects()).toBe(before);
  });

  it('needs an RSA key of 3072 bits for P-521, because 2048 bits are too short', async () => {
    const { device, wrapper } = await stubbed(generous((pkcs8) => pkcs8));
    const { privateKey } = await makeSigningPair(device, 'P-521');
    const args = wrapArgs(privateKey, wrapper, 'rsa-oaep-sha256');
    const reason =
      'its about 241 bytes (PKCS#8) do not fit: rsa-oaep-sha256 takes at most 190; rsa-aes-kwp-sha256 takes any length';
    expect(await device.preview('wrap-key', [args], null)).toMatchObject([[{ level: 'block', reason }]]);
    await expect(device.perform({ action: 'wrap-key', args })).rejects.toMatchObject({ code: 'device-refused' });
    const long = await importWrapper(device, OUTSIDE_LONG);
    const wrapped = await wrapWith(device, privateKey, long, 'rsa-oaep-sha256');
    const opened = openOaep(wrapped.bytes, OUTSIDE_LONG.privateKey, 'sha256');
    expect(publicHalfOf(opened).equals(await device.publicKey(privateKey))).toBe(true);
  });

  it('adds a note to the plan if the device appends zero bytes to the key', async () => {
    const { device, wrapper } = await stubbed(generous((pkcs8) => Buffer.concat([pkcs8, Buffer.alloc(5)])));
    const { privateKey } = await makeSigningPair(device, 'P-256');
    const args = wrapArgs(privateKey, wrapper, 'rsa-oaep-sha256');
    const [findings] = await device.preview('wrap-key', [args], null);
    expect(findings).toEqual([{ level: 'note', reason: expect.stringContaining('appends zero bytes') }]);
    const wrapped = await wrapWith(device, privateKey, wrapper, 'rsa-oaep-sha256');
    expect(openOaep(wrapped.bytes, OUTSIDE.privateKey, 'sha256').subarray(-5)).toEqual(Buffer.alloc(5));
  });

  it('is blocked in the plan if the device refuses it, as the standard requires', async () => {
    const { device, wrapper, objects } = await stubbed();
    const { privateKey } = await makeSigningPair(device, 'P-256');
    const before = objects();
    const args = wrapArgs(privateKey, wrapper, 'rsa-oaep-sha256');
    const [findings] = await device.preview('wrap-key', [args], null);
    expect(findings).toEqual([{ level: 'block', reason: 'stubbed does not wrap private keys with rsa-oaep-sha256' }]);
    await expect(device.perform({ action: 'wrap-key', args })).rejects.toMatchObject({ code: 'key-not-extractable' });
    expect(objects()).toBe(before);
  });

  it('is refused if the device wraps the bare scalar instead of PKCS#8', async () => {
    const { device, wrapper } = await stubbed(generous((pkcs8) => pkcs8.subarray(36, 68)));
    const { privateKey } = await makeSigningPair(device, 'P-256');
    const args = wrapArgs(privateKey, wrapper, 'rsa-oaep-sha256');
    const [findings] = await device.preview('wrap-key', [args], null);
    expect(findings?.[0]).toMatchObject({ level: 'block', reason: expect.stringContaining('not PKCS#8') });
    await expect(device.perform({ action: 'wrap-key', args })).rejects.toMatchObject({ code: 'mechanism-invalid' });
  });

  it('is tested again in the next plan if the device reported a temporary error', async () => {
    let isBusy = false;
    const { device, wrapper } = await stubbed({
      stub: (real) => ({
        C_WrapKey: async (session, mechanism, wrapping, payload) => {
          if (isBusy) throw new CryptokiError('C_WrapKey', CKR.DEVICE_ERROR);
          return await real.C_WrapKey(session, mechanism, wrapping, payload);
        },
      }),
    });
    const { privateKey } = await makeSigningPair(device, 'P-256');
    const args = wrapArgs(privateKey, wrapper, 'rsa-oaep-sha256');
    isBusy = true;
    expect(await device.preview('wrap-key', [args], null)).toEqual([[]]);
    isBusy = false;
    const [findings] = await device.preview('wrap-key', [args], null);
    expect(findings?.[0]?.level).toBe('block');
  });

  it('is blocked for RSA private keys, which never fit', async () => {
    const { device, wrapper } = await stubbed();
    const { privateKey } = await makeSigningPair(device, 'rsa');
    for (const mechanism of ['rsa-oaep-sha1', 'rsa-oaep-sha512']) {
      const [findings] = await device.preview('wrap-key', [wrapArgs(privateKey, wrapper, mechanism)], null);
      expect(findings?.[0]).toMatchObject({ level: 'block', reason: expect.stringContaining('do not fit') });
    }
  });
});
