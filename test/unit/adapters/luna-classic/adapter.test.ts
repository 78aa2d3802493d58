import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { lunaClassic } from '../../../../src/adapters/luna-classic/adapter.ts';
import { NEUTRAL_PROFILE } from '../../../../src/adapters/pkcs11/adapter.ts';
import { CKA, CKM } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { lunaClassicPersonality } from '../../../../src/simulators/luna-classic/driver.ts';
import { vendorAesWrap } from '../../../../src/simulators/pkcs11/mechanism-table.ts';
import { GENERIC_PERSONALITY } from '../../../../src/simulators/pkcs11/personality.ts';
import { openDevice } from '../../../support/engine/adapters.ts';
import { listKeys, makeKey, openContext, openSimulated, openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';
import { makeSigningPair } from '../../../support/pkcs11/pkcs11-private-keys.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const stateDir = (): string => join(temporaryFolder(), 'state');

describe('luna-classic', () => {
  it('keeps keys and serial number in its state folder', async () => {
    const state = stateDir();
    const first = await openSimulated(lunaClassic, { state });
    await makeKey(first, { label: 'kept', id: '01' });
    const { serial } = await first.describe();
    await first.close();
    const again = await openSimulated(lunaClassic, { state }, 'another-name');
    expect((await again.describe()).serial).toBe(serial);
    expect((await listKeys(again)).map(({ label }) => label)).toEqual(['kept']);
    await again.close();
  });

  it('gives two devices different serial numbers', async () => {
    const [one, two] = [
      await openSimulated(lunaClassic, { state: stateDir() }),
      await openSimulated(lunaClassic, { state: stateDir() }),
    ];
    expect((await one.describe()).serial).not.toBe((await two.describe()).serial);
    await Promise.all([one.close(), two.close()]);
  });

  it('refuses a state folder whose serial number was overwritten', async () => {
    const state = stateDir();
    await (await openSimulated(lunaClassic, { state })).close();
    expect(readFileSync(join(state, 'serial'), 'utf8')).toMatch(/^SIM/);
    writeFileSync(join(state, 'serial'), 'nonsense');
    await expect(openSimulated(lunaClassic, { state })).rejects.toMatchObject({ code: 'simulator-state' });
  });

  it('keeps the PIN from the creation of the token, and refuses any other', async () => {
    const state = stateDir();
    const settings = { name: 'classic', adapter: 'luna-classic', driver: 'simulated', values: { state, pin: {} } };
    await (await openDevice(settings, openContext('right-pin'))).close();
    await expect(openDevice(settings, openContext('wrong-pin'))).rejects.toMatchObject({ code: 'login-refused' });
    await expect(openDevice(settings, openContext('right-pin'))).rejects.toMatchObject({ code: 'login-risky' });
    const device = await openDevice(settings, { ...openContext('right-pin'), retryPin: true });
    expect((await device.describe()).trust).toBe('simulated');
    await device.close();
  });

  it('supports RSA-OAEP with SHA-1 only, and uses the vendor numbers for AES key wrap', () => {
    const { mechanisms } = lunaClassicPersonality({
      label: undefined,
      serial: 'S',
      pin: undefined,
      defects: {},
      members: 1,
    });
    expect(mechanisms.find(({ type }) => type === CKM.RSA_PKCS_OAEP)?.oaep).toBeUndefined();
    expect(mechanisms.map(({ type }) => type)).toEqual(expect.arrayContaining([0x80000170, 0x80000171]));
    expect(mechanisms.map(({ type }) => type)).not.toContain(CKM.AES_KEY_WRAP);
  });

  it('lets an imported public key wrap only if the template allows it', () => {
    const { defaults } = lunaClassicPersonality({
      label: undefined,
      serial: 'S',
      pin: undefined,
      defects: {},
      members: 1,
    });
    expect(defaults.at(-1)).toMatchObject({ attributes: { [CKA.WRAP]: false } });
  });

  it('shows an HA group as one token for all its members', async () => {
    const device = await openSimulated(lunaClassic, { 'ha-members': 3, token: 'group' });
    await makeKey(device, { label: 'cloned' });
    const { label, model } = await device.describe();
    expect([label, model]).toEqual(['group', 'Luna HA group (simulated)']);
    expect(await listKeys(device)).toHaveLength(1);
    await device.close();
  });

  it.each([
    [{}, false, 'private keys are not wrappable by partition policy'],
    [{ 'key-export': true }, true, null],
    [{ capabilities: { probe: false } }, false, 'keyferry could not test whether a policy'],
  ] as const)(
    'says whether private keys are exportable from a partition with %j',
    async (settings, exportable, reason) => {
      const device = await openSimulated(lunaClassic, settings);
      await makeSigningPair(device, 'P-256');
      const key = (await listKeys(device)).find((each) => each.class === 'private');
      expect(key).toMatchObject({ exportable, reason: reason === null ? null : expect.stringContaining(reason) });
      await device.close();
    },
  );

  it('offers the hashes of a Luna 7 for RSA-OAEP, but only if a test has confirmed them', async () => {
    const newer = await openStubbed();
    expect((await newer.device.describe()).capabilities.wrap).toContain('rsa-oaep-sha512');
    const untested = await openStubbed({ open: { capabilities: { probe: false } } });
    const { wrap } = (await untested.device.describe()).capabilities;
    expect(wrap).toContain('rsa-oaep-sha1');
    expect(wrap).not.toContain('rsa-oaep-sha256');
  });
});

it('the neutral adapter finds CKM_AES_KEY_WRAP_PKCS7', async () => {
  const own = vendorAesWrap(CKM.AES_KEY_WRAP_PKCS7, 'aes-kw-pkcs5');
  const personality = { mechanisms: [...GENERIC_PERSONALITY.mechanisms, own] };
  const { device } = await openStubbed({ personality, open: { profile: NEUTRAL_PROFILE } });
  expect((await device.describe()).capabilities.unwrap).toContain('aes-kw-pkcs5');
});
