/**
 * Tests how many module calls it takes to open a device, and which capabilities a device reports if it is opened for a
 * playbook.
 */
import { describe, expect, it, onTestFinished } from 'vitest';
import { NEUTRAL_PROFILE } from '../../../../src/adapters/pkcs11/adapter.ts';
import { CKA, CKM, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import type { Capabilities } from '../../../../src/device/adapter.ts';
import type { DirectCryptoki } from '../../../../src/simulators/pkcs11/direct-cryptoki.ts';
import { mechanismsWithout } from '../../../../src/simulators/pkcs11/mechanism-table.ts';
import { GENERIC_PERSONALITY } from '../../../../src/simulators/pkcs11/personality.ts';
import { listKeys, openStubbed, type StubOptions } from '../../../support/pkcs11/pkcs11-devices.ts';

/** How many PKCS#11 functions one call of the port uses. Calls that are not listed use one. */
const FUNCTIONS: Readonly<Record<string, number>> = { C_GetSlotList: 2, encrypt: 2, decrypt: 2, digestKey: 3 };

interface Opened {
  readonly calls: number;
  readonly wraps: number;
  readonly capabilities: Capabilities;
}

async function open({ stub, open: more, ...options }: StubOptions): Promise<Opened> {
  let [calls, wraps] = [0, 0];
  const counting = (real: DirectCryptoki): Partial<DirectCryptoki> => {
    const stubbed = stub?.(real) ?? {};
    return new Proxy<Partial<DirectCryptoki>>(stubbed, {
      get: (_, name) => {
        const call: unknown = Reflect.get(stubbed, name) ?? Reflect.get(real, name);
        if (typeof call !== 'function') return call;
        return (...args: unknown[]): unknown => {
          calls += FUNCTIONS[String(name)] ?? 1;
          if (name === 'C_WrapKey') wraps += 1;
          return Reflect.apply(call, real, args);
        };
      },
    });
  };
  const { device } = await openStubbed({ ...options, stub: counting, open: { profile: NEUTRAL_PROFILE, ...more } });
  onTestFinished(() => device.close());
  const opened = { calls, wraps };
  return { ...opened, capabilities: (await device.describe()).capabilities };
}

const PLAYBOOK = ['rsa-oaep-sha256', 'aes-kwp'];
const forPlaybook = (options: StubOptions = {}, wrapMechanisms: readonly string[] = PLAYBOOK) =>
  open({ ...options, open: { wrapMechanisms, ...options.open } });

/** HSMs usually accept no secret key in plaintext. */
const refusesClearKeys = (real: DirectCryptoki): Partial<DirectCryptoki> => ({
  C_CreateObject: (session, template) => {
    if (template.some(({ type }) => type === CKA.VALUE))
      throw new CryptokiError('C_CreateObject', CKR.ATTRIBUTE_VALUE_INVALID);
    return real.C_CreateObject(session, template);
  },
});

describe('opening a device for a playbook', () => {
  it('tests only the mechanisms of the playbook, and aes-kw for fingerprints', async () => {
    const [all, some] = [await open({}), await forPlaybook()];
    expect(some.capabilities.wrap).toEqual(['rsa-oaep-sha256', 'aes-kw', 'aes-kwp', 'rsa-aes-kwp-sha256']);
    expect(some.capabilities.unwrap).toEqual(some.capabilities.wrap);
    const none = { wrap: [], unwrap: [], fallbacks: [] };
    expect({ ...some.capabilities, ...none }).toEqual({ ...all.capabilities, ...none });
    // One wrap for each mechanism, and one to export the temporary key.
    expect(some.wraps).toBe(4);
    expect(some.calls).toBeLessThanOrEqual(30);
    expect(all.calls).toBeLessThanOrEqual(38);
  });

  it('takes few more calls if the device accepts no key in plaintext', async () => {
    const { calls, capabilities } = await forPlaybook({ stub: refusesClearKeys });
    expect(capabilities.fingerprints).toContain('wrap-kw');
    expect(calls).toBeLessThanOrEqual(36);
  });

  it('tests one RSA-OAEP mechanism if the playbook names none, because the other tests need it', async () => {
    const { calls, capabilities } = await forPlaybook({}, ['aes-kwp']);
    expect(capabilities.unwrap).toEqual(['rsa-oaep-sha1', 'aes-kw', 'aes-kwp', 'rsa-aes-kwp-sha1']);
    expect(calls).toBeLessThanOrEqual(30);
  });

  it('tests all mechanisms if the playbook needs one that the device lacks', async () => {
    const personality = { mechanisms: mechanismsWithout(CKM.AES_KEY_WRAP_KWP, CKM.AES_KEY_WRAP_PAD) };
    const [all, some] = [await open({ personality }), await forPlaybook({ personality })];
    expect(all.capabilities.wrap).not.toContain('aes-kwp');
    expect(some.capabilities).toEqual(all.capabilities);
  });

  it('tests all mechanisms if the playbook needs one that the devices file excludes', async () => {
    const capabilities = { unwrap: ['rsa-oaep-sha256', 'rsa-oaep-sha512'] };
    const some = await forPlaybook({ open: { capabilities } });
    expect(some.capabilities.unwrap).toEqual(capabilities.unwrap);
  });
});

describe('searches and calls that add or remove objects and sessions', () => {
  const CALLS = ['findObjects', 'C_DestroyObject', 'C_GenerateKey', 'C_CreateObject', 'C_OpenSession'] as const;

  it.each([
    ['IBM Corp.', 'take turns', false],
    ['Another Corp.', 'overlap', true],
  ])('on a token from %s %s', async (manufacturer, _, isOverlapping) => {
    let [running, mostAtOnce] = [0, 0];
    const slowly =
      (real: DirectCryptoki, name: (typeof CALLS)[number]) =>
      async (...args: unknown[]) => {
        running += 1;
        mostAtOnce = Math.max(mostAtOnce, running);
        await new Promise(setImmediate);
        running -= 1;
        return Reflect.apply(real[name], real, args);
      };
    const { device } = await openStubbed({
      personality: { tokens: GENERIC_PERSONALITY.tokens.map((token) => ({ ...token, manufacturer })) },
      stub: (real) => Object.fromEntries(CALLS.map((name) => [name, slowly(real, name)])),
    });
    // On an empty token, each search is followed by a session key that proves the login, and by its deletion.
    expect(await Promise.all([listKeys(device), listKeys(device)])).toEqual([[], []]);
    expect(mostAtOnce > 1).toBe(isOverlapping);
  });
});
