/** Tests the login to tokens that do not set CKF_LOGIN_REQUIRED. */
import { expect, test } from 'vitest';
import { NEUTRAL_PROFILE } from '../../../../../src/adapters/pkcs11/adapter.ts';
import { createLoginGuard } from '../../../../../src/adapters/pkcs11/login/login.ts';
import { CKF, CKR } from '../../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { listKeys, makeKey, openStubbed, temporaryHome } from '../../../../support/pkcs11/pkcs11-devices.ts';

interface Situation {
  readonly hasUserPin: boolean;
  readonly hasPin: boolean;
  readonly refusal?: number;
  readonly manufacturer?: string;
}

/** A token with one private object. */
async function tokenIn({ hasUserPin, hasPin, refusal, manufacturer = 'Example' }: Situation) {
  const [stateDir, home] = [temporaryHome(), temporaryHome()];
  await makeKey((await openStubbed({ stateDir })).device);
  const flags = CKF.TOKEN_INITIALIZED | (hasUserPin ? CKF.USER_PIN_INITIALIZED : 0);
  const counts = { logins: 0 };
  const open = () =>
    openStubbed({
      stateDir,
      open: { profile: NEUTRAL_PROFILE, hasPin, login: createLoginGuard({ home, device: 'old', retryPin: false }) },
      stub: (real) => ({
        C_GetTokenInfo: (slot) => ({ ...real.C_GetTokenInfo(slot), flags, manufacturer }),
        C_Login(...args) {
          counts.logins += 1;
          if (refusal !== undefined) throw new CryptokiError('C_Login', refusal);
          real.C_Login(...args);
        },
      }),
    });
  return { counts, open };
}

test.each<[Situation, { logins: number; keys: number; hidden: number }]>([
  [
    { hasUserPin: true, hasPin: true },
    { logins: 1, keys: 1, hidden: 0 },
  ],
  [
    { hasUserPin: false, hasPin: true },
    { logins: 1, keys: 1, hidden: 0 },
  ],
  [
    { hasUserPin: true, hasPin: true, refusal: CKR.FUNCTION_NOT_SUPPORTED },
    { logins: 1, keys: 0, hidden: 1 },
  ],
  [
    { hasUserPin: false, hasPin: false },
    { logins: 0, keys: 0, hidden: 0 },
  ],
  [
    { hasUserPin: false, hasPin: true, refusal: CKR.FUNCTION_NOT_SUPPORTED },
    { logins: 1, keys: 0, hidden: 0 },
  ],
  [
    { hasUserPin: false, hasPin: true, refusal: CKR.USER_PIN_NOT_INITIALIZED },
    { logins: 1, keys: 0, hidden: 0 },
  ],
  [
    { hasUserPin: true, hasPin: true, manufacturer: 'Mozilla Foundation' },
    { logins: 0, keys: 0, hidden: 0 },
  ],
])('a token with %j gives %j', async (situation, expected) => {
  const { counts, open } = await tokenIn(situation);
  const { device } = await open();
  const keys = (await listKeys(device)).length;
  const hidden = (await device.otherObjects(null)).filter(({ kind }) => kind === 'hidden').length;
  expect({ ...counts, keys, hidden }).toEqual(expected);
});

test.each(['PIN_INCORRECT', 'FUNCTION_FAILED'] as const)(
  'a login that ends with CKR_%s is not repeated',
  async (name) => {
    const { counts, open } = await tokenIn({ hasUserPin: true, hasPin: true, refusal: CKR[name] });
    await expect(open()).rejects.toMatchObject({ hint: expect.stringContaining('delete "pin:"') });
    await expect(open()).rejects.toMatchObject({ code: 'login-remembered' });
    expect(counts.logins).toBe(1);
  },
);

test('a token with a user PIN gives no list for a verdict without a login', async () => {
  const { device } = await (await tokenIn({ hasUserPin: true, hasPin: false })).open();
  expect(await listKeys(device)).toEqual([]);
  await expect(device.otherObjects(null)).rejects.toMatchObject({ code: 'login-refused' });
});
