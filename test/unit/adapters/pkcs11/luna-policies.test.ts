/** Keys and partitions of a Luna with stricter rules than the defaults. */
import { expect, test } from 'vitest';
import { NEUTRAL_PROFILE } from '../../../../src/adapters/pkcs11/adapter.ts';
import { createLoginGuard } from '../../../../src/adapters/pkcs11/login/login.ts';
import { CKA, CKM, CKR, CKU, LUNA_CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import {
  type Attribute,
  type Cryptoki,
  CryptokiError,
  type TokenInfo,
} from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { UnauthorisedKeys } from '../../../../src/adapters/pkcs11/module/unauthorised-keys.ts';
import { lunaClassicPersonality } from '../../../../src/simulators/luna-classic/driver.ts';
import { GENERIC_PERSONALITY } from '../../../../src/simulators/pkcs11/personality.ts';
import { makeKey, openStubbed, SALT, temporaryHome } from '../../../support/pkcs11/pkcs11-devices.ts';

const tokens = GENERIC_PERSONALITY.tokens.map((token) => ({ ...token, model: 'Luna K7' }));

test.each([
  ['luna-classic', {}],
  ['pkcs11', { profile: NEUTRAL_PROFILE }],
])('with the adapter %s, a key that needs authorisation is tried once', async (_adapter, open) => {
  let [isGuarded, refusals] = [false, 0];
  const refuse = (): never => {
    refusals += 1;
    throw new CryptokiError('C_Encrypt', LUNA_CKR.KEY_NOT_AUTHORIZED);
  };
  const { device } = await openStubbed({
    open,
    personality: { tokens },
    stub: (real) => ({
      encrypt: (...args) => (isGuarded ? refuse() : real.encrypt(...args)),
      decrypt: (...args) => (isGuarded ? refuse() : real.decrypt(...args)),
    }),
  });
  const [key, other] = [await makeKey(device), await makeKey(device, { label: 'other' })];
  const request = { salt: SALT, methods: ['encrypt-ecb', 'decrypt-ecb'] } as const;
  isGuarded = true;
  expect([await device.fingerprint({ ...request, key }), await device.fingerprint({ ...request, key })]).toEqual([
    null,
    null,
  ]);
  isGuarded = false;
  expect(refusals).toBe(1);
  expect(await device.fingerprint({ ...request, key: other })).not.toBeNull();
  expect(await device.preview('wrap-key', [{ key, mechanism: 'rsa-oaep-sha1' }], null)).toMatchObject([
    [{ level: 'block', reason: expect.stringContaining('CKR_KEY_NOT_AUTHORIZED'), cause: 'unusable-key' }],
  ]);
  expect(await device.notes()).toEqual([expect.stringContaining('per-key authorisation')]);
});

test('later commands do not try such a key again, except with --retry-pin', async () => {
  const [stateDir, home] = [temporaryHome(), temporaryHome()];
  const key = await makeKey((await openStubbed({ stateDir })).device);
  const tries = async (retryPin: boolean): Promise<number> => {
    let [isOpen, refusals] = [false, 0];
    const { device } = await openStubbed({
      stateDir,
      open: { login: createLoginGuard({ home, device: 'old', retryPin }) },
      stub: (real) => ({
        encrypt: (...args) => {
          if (!isOpen) return real.encrypt(...args);
          refusals += 1;
          throw new CryptokiError('C_Encrypt', LUNA_CKR.KEY_NOT_AUTHORIZED);
        },
      }),
    });
    isOpen = true;
    await device.fingerprint({ key, salt: SALT, methods: ['encrypt-ecb'] });
    expect(await device.notes()).toHaveLength(1);
    return refusals;
  };
  expect([await tries(false), await tries(false), await tries(true), await tries(false)]).toEqual([1, 0, 1, 0]);
});

test('a new login after a lost connection does not try such a key again', async () => {
  let refusals = 0;
  const luna = {
    C_Login: async () => undefined,
    C_GetAttributeValue: async () => [{ value: Uint8Array.of(1) }],
    encrypt: async () => {
      refusals += 1;
      throw new CryptokiError('C_Encrypt', LUNA_CKR.KEY_NOT_AUTHORIZED);
    },
  } as unknown as Cryptoki;
  const login = createLoginGuard({ home: temporaryHome(), device: 'old', retryPin: false });
  const module = new UnauthorisedKeys(login.refusedKeys?.({ serial: 'L1' } as TokenInfo)).guard(luna);
  for (const handle of [7n, 8n]) {
    await module.C_Login(1n, CKU.USER, '1234');
    await expect(module.encrypt(1n, { type: CKM.AES_ECB }, handle, new Uint8Array(16))).rejects.toThrow('AUTHORIZED');
  }
  expect(refusals).toBe(1);
});

test('a key that only wraps has a fingerprint on a partition that forbids multipurpose keys', async () => {
  const isOn = (template: readonly Attribute[], type: number): boolean =>
    template.some((each) => each.type === type && each.value instanceof Uint8Array && each.value[0] === 1);
  const { device } = await openStubbed({
    personality: lunaClassicPersonality({
      members: 1,
      label: 'generic',
      serial: 'L1',
      pin: '1234',
      defects: {},
    }),
    stub: (real) => ({
      C_GenerateKey: (session, mechanism, template) => {
        if (isOn(template, CKA.ENCRYPT) && isOn(template, CKA.UNWRAP))
          throw new CryptokiError('C_GenerateKey', CKR.TEMPLATE_INCONSISTENT);
        return real.C_GenerateKey(session, mechanism, template);
      },
    }),
  });
  const key = await makeKey(device, { purpose: 'wrapping', extractable: undefined });
  expect(await device.fingerprint({ key, salt: SALT, methods: ['wrap-kw'] })).toMatchObject({ method: 'wrap-kw' });
});
