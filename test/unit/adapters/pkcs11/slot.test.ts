import { describe, expect, it } from 'vitest';
import { selectToken } from '../../../../src/adapters/pkcs11/login/select-token.ts';
import { CKF, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { type Cryptoki, CryptokiError, type TokenInfo } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';

const token = (slot: bigint, label: string, serial: string, flags: number = CKF.TOKEN_INITIALIZED): TokenInfo => ({
  slot,
  label,
  serial,
  flags,
  manufacturer: '',
  model: '',
  firmware: '',
  maxSessions: 0,
});

function moduleOf(...tokens: TokenInfo[]): Cryptoki {
  const answers: Partial<Cryptoki> = {
    C_GetSlotList: async () => tokens.map(({ slot }) => slot),
    C_GetTokenInfo: async (slot) => tokens.find((each) => each.slot === slot) ?? token(slot, '', ''),
  };
  return answers as Cryptoki;
}

const two = moduleOf(token(1n, 'alpha', 'A1'), token(7n, 'beta', 'B2'), token(9n, '', '', 0));
const twins = moduleOf(token(1n, 'alpha', 'A1'), token(7n, 'alpha', 'B2'));

describe('selecting a token', () => {
  it.each([
    [{ token: 'beta' }, 7n],
    [{ serial: 'A1' }, 1n],
    [{ slot: 7 }, 7n],
    [{ slot: 1, token: 'alpha' }, 1n],
  ])('finds the slot for %o', async (selector, slot) => {
    expect((await selectToken('device', two, selector)).slot).toBe(slot);
  });

  it('uses the only token if the devices file names none', async () => {
    expect((await selectToken('device', moduleOf(token(3n, 'only', 'X')), {})).label).toBe('only');
  });

  it.each([[{ token: 'gamma' }], [{ slot: 9 }], [{ slot: 1, token: 'beta' }], [{ serial: 'a1' }]])(
    'lists the available tokens if none matches %o',
    async (selector) => {
      await expect(selectToken('device', two, selector)).rejects.toThrow(
        expect.objectContaining({
          code: 'token-not-found',
          message: expect.stringContaining('"alpha" (slot 1, serial A1)'),
        }),
      );
    },
  );

  it('reports that the device has no initialised token', async () => {
    await expect(selectToken('device', moduleOf(), { token: 'x' })).rejects.toThrow(
      expect.objectContaining({
        code: 'token-not-found',
        message: expect.stringContaining('no initialised token'),
        hint: expect.stringContaining('connected and initialised'),
      }),
    );
  });

  it('refuses to choose between several matching tokens', async () => {
    await expect(selectToken('device', twins, { token: 'alpha' })).rejects.toThrow(
      expect.objectContaining({ code: 'token-ambiguous' }),
    );
    await expect(selectToken('device', two, {})).rejects.toThrow(expect.objectContaining({ code: 'token-ambiguous' }));
    expect((await selectToken('device', twins, { token: 'alpha', serial: 'B2' })).slot).toBe(7n);
  });

  it('reads the token again if another process is changing it', async () => {
    let failures = 2;
    const module = {
      ...two,
      C_GetTokenInfo: (slot: bigint) => {
        if (slot === 7n && failures-- > 0) throw new CryptokiError('C_GetTokenInfo', CKR.GENERAL_ERROR);
        return two.C_GetTokenInfo(slot);
      },
    };
    expect((await selectToken('device', module, { token: 'beta' })).slot).toBe(7n);
  });
});
