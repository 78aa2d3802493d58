/** The accelerator of an nShield holds keys, although its token does not call itself initialised. */
import { expect, test } from 'vitest';
import { listTokens, selectToken } from '../../../../../src/adapters/pkcs11/login/select-token.ts';
import { CKF } from '../../../../../src/adapters/pkcs11/module/constants.ts';
import type { Cryptoki } from '../../../../../src/adapters/pkcs11/module/cryptoki.ts';

const ACCELERATOR = { label: 'accelerator', manufacturer: 'nCipher Corp. Ltd', flags: 0 };
const CARDS = { ...ACCELERATOR, label: 'cards', flags: CKF.TOKEN_INITIALIZED };

const moduleWith = (...tokens: readonly object[]): Cryptoki =>
  ({
    C_GetSlotList: async () => tokens.map((_token, at) => BigInt(at)),
    C_GetTokenInfo: async (slot: bigint) => ({ slot, serial: `S${slot}`, ...tokens[Number(slot)] }),
  }) as unknown as Cryptoki;

test.each([
  [{ token: 'accelerator' }, 'accelerator'],
  [{ slot: 0 }, 'accelerator'],
  [{ serial: 'S0' }, 'accelerator'],
  [{}, 'cards'],
])('%j selects the token %s', async (selector, label) => {
  expect(await selectToken('old', moduleWith(ACCELERATOR, CARDS), selector)).toMatchObject({ label });
});

test('the accelerator is offered, but never stands in for a missing card set', async () => {
  expect(await listTokens('old', moduleWith(ACCELERATOR))).toHaveLength(1);
  await expect(selectToken('old', moduleWith(ACCELERATOR), {})).rejects.toThrow('The module has "accelerator"');
});

test('a blank token of another vendor is not selected', async () => {
  const blank = moduleWith({ ...ACCELERATOR, manufacturer: 'SoftHSM project' });
  await expect(selectToken('old', blank, { slot: 0 })).rejects.toMatchObject({ code: 'token-not-found' });
});

test.each(['accelerator', 'loadshared accelerator'])('an initialised "%s" is known by its label', async (label) => {
  const accelerator = { ...ACCELERATOR, label, flags: 0x609 };
  await expect(selectToken('old', moduleWith(accelerator), {})).rejects.toMatchObject({ code: 'token-not-found' });
  expect(await selectToken('old', moduleWith(accelerator, CARDS), {})).toMatchObject({ label: 'cards' });
  expect(await selectToken('old', moduleWith(accelerator, CARDS), { token: label })).toMatchObject({ label });
  expect(await listTokens('old', moduleWith(accelerator, CARDS))).toMatchObject([{ label: 'cards' }]);
  const ofOtherVendor = moduleWith({ ...accelerator, manufacturer: 'SoftHSM project' });
  expect(await selectToken('old', ofOtherVendor, {})).toMatchObject({ label });
});
