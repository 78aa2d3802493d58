import { createHmac } from 'node:crypto';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { createLoginGuard } from '../../../../../src/adapters/pkcs11/login/login.ts';
import { CKF, CKR } from '../../../../../src/adapters/pkcs11/module/constants.ts';
import { type Cryptoki, CryptokiError, type TokenInfo } from '../../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { KeyferryError } from '../../../../../src/primitives/errors/keyferry-error.ts';
import { Secret } from '../../../../../src/primitives/keys/secret.ts';
import { RefusedPins } from '../../../../../src/primitives/storage/refused-pins.ts';
import { temporaryFolder } from '../../../../support/runner/temporary-folder.ts';

const RIGHT = new Secret('right-pin-7731');
const WRONG = new Secret('wrong-pin-9942');

class FakeToken {
  flags: number = CKF.LOGIN_REQUIRED;
  serial = 'SERIAL1';
  model = '';
  /** What C_Login throws instead of looking at the PIN. */
  fault: Error | undefined;
  readonly tried: string[] = [];

  info(): TokenInfo {
    const { flags, serial } = this;
    return {
      slot: 1n,
      label: 'fake',
      serial,
      manufacturer: '',
      model: this.model,
      firmware: '',
      flags,
      maxSessions: 0,
    };
  }

  login(pin: string): void {
    this.tried.push(pin);
    if (this.fault !== undefined) throw this.fault;
    if (pin !== RIGHT.reveal()) throw new CryptokiError('C_Login', CKR.PIN_INCORRECT);
  }

  module(): Cryptoki {
    return {
      C_GetTokenInfo: () => this.info(),
      C_Login: (_session: bigint, _user: number, pin: string) => this.login(pin),
    } as unknown as Cryptoki;
  }
}

let home: string;
let token: FakeToken;

beforeEach(() => {
  home = temporaryFolder();
  token = new FakeToken();
});

async function login(
  pin: Secret,
  options: { retryPin?: boolean; home?: string; adapter?: string } = {},
): Promise<string> {
  const guard = createLoginGuard({
    home: options.home ?? home,
    device: 'cluster',
    adapter: options.adapter,
    retryPin: options.retryPin ?? false,
  });
  try {
    await guard.login(token.module(), 5n, token.info(), pin);
    return 'in';
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    expect(`${error.message}${error.hint}`).not.toContain(pin.reveal());
    expect(error.device).toBe('cluster');
    return error.code;
  }
}

const memory = (): string => readFileSync(join(home, 'refused-pins.json'), 'utf8');
const states = (): string[] =>
  Object.values((JSON.parse(memory()) as { pins: Record<string, { state: string }> }).pins).map(({ state }) => state);

describe('a login', () => {
  test('with the right PIN is not remembered', async () => {
    expect(await login(RIGHT)).toBe('in');
    expect(states()).toEqual([]);
    expect(await login(RIGHT)).toBe('in');
  });

  test('that the flags rule out is refused before somebody is asked for the PIN', async () => {
    const look = (options: { retryPin: boolean; isPinAsked: boolean }) =>
      createLoginGuard({ home, device: 'cluster', ...options }).requireAttempt?.(token.module(), token.info());
    token.flags = CKF.USER_PIN_COUNT_LOW;
    await expect(look({ retryPin: false, isPinAsked: true })).rejects.toMatchObject({ code: 'login-risky' });
    await expect(look({ retryPin: true, isPinAsked: true })).resolves.toBeUndefined();
    await expect(look({ retryPin: false, isPinAsked: false })).resolves.toBeUndefined();
  });

  test.each([
    ['cloudhsm', 'only-a-password', true],
    ['cloudhsm', 'app:wrong-password', false],
    ['pkcs11', 'only-a-password', false],
  ])('that %s refuses for %s names the form user:password: %s', async (adapter, pin, isNamed) => {
    const guard = createLoginGuard({ home, device: 'cluster', adapter, retryPin: false });
    const error = await guard.login(token.module(), 5n, token.info(), new Secret(pin)).catch((cause) => cause);
    expect(error.code).toBe('login-refused');
    expect(error.hint.includes('user:password')).toBe(isNamed);
  });

  test('is recorded as a try before the device sees the PIN', async () => {
    let during: string[] = [];
    const module = {
      ...token.module(),
      C_Login: () => {
        during = states();
      },
    } as unknown as Cryptoki;
    await createLoginGuard({ home, device: 'cluster', retryPin: false }).login(module, 5n, token.info(), RIGHT);
    expect(during).toEqual(['trying']);
  });

  test('succeeds if the user is already logged in', async () => {
    token.fault = new CryptokiError('C_Login', CKR.USER_ALREADY_LOGGED_IN);
    expect(await login(RIGHT)).toBe('in');
    expect(states()).toEqual([]);
  });
});

describe('a refused PIN', () => {
  test.each([CKR.PIN_INCORRECT, CKR.PIN_INVALID, CKR.PIN_LEN_RANGE, CKR.PIN_EXPIRED])(
    'with return value 0x%x is never tried again by itself',
    async (value) => {
      token.fault = new CryptokiError('C_Login', value);
      expect(await login(WRONG)).toBe('login-refused');
      token.fault = undefined;
      expect(await login(WRONG)).toBe('login-remembered');
      expect(token.tried).toHaveLength(1);
    },
  );

  test('does not block another PIN or another token', async () => {
    await login(WRONG);
    expect(await login(RIGHT)).toBe('in');
    token.serial = 'SERIAL2';
    expect(await login(WRONG)).toBe('login-refused');
    expect(token.tried).toHaveLength(3);
  });

  test('is tried once more with --retry-pin, and remembered again', async () => {
    await login(WRONG);
    expect(await login(WRONG, { retryPin: true })).toBe('login-refused');
    expect(await login(WRONG)).toBe('login-remembered');
    expect(token.tried).toHaveLength(2);
  });

  test('is tried only once by five logins at the same time', async () => {
    const codes = await Promise.all([1, 2, 3, 4, 5].map(() => login(WRONG)));
    expect(codes.filter((code) => code === 'login-refused')).toHaveLength(1);
    expect(codes.filter((code) => code === 'login-remembered')).toHaveLength(4);
    expect(token.tried).toHaveLength(1);
  });

  test('leaves a record that many other PINs leave too', async () => {
    await login(WRONG);
    const pins = new RefusedPins(home);
    const guesses = Array.from({ length: 4000 }, (_, at) => new Secret(String(at).padStart(6, '0')));
    const fitting = guesses.filter((guess) => pins.recall(token.serial, guess) !== undefined);
    expect(fitting.length).toBeGreaterThan(8);
    expect(fitting.length).toBeLessThan(32);
  });

  test('stays refused if the first format has recorded it, whose whole digest the next login erases', async () => {
    const key = Buffer.alloc(32, 7);
    const digest = createHmac('sha256', key).update(`${token.serial}\0${WRONG.reveal()}`).digest('hex');
    const pins = { [digest]: { state: 'refused', device: 'cluster', serial: token.serial, at: '2027-01-01' } };
    writeFileSync(join(home, 'refused-pins.json'), JSON.stringify({ format: 1, key: key.toString('base64'), pins }));
    expect(await login(RIGHT)).toBe('in');
    expect(memory()).not.toContain(digest.slice(0, 8));
    expect(await login(WRONG)).toBe('login-remembered');
  });

  test('cannot be read from the memory file, which only its owner can open', async () => {
    await login(WRONG);
    expect(memory()).not.toContain(WRONG.reveal());
    expect(statSync(join(home, 'refused-pins.json')).mode & 0o777).toBe(0o600);
    expect(statSync(home).mode & 0o777).toBe(0o700);
  });
});

describe('a login with an unknown outcome', () => {
  test('is reconciled by the flags: if no wrong PIN was counted, the same PIN may be tried again', async () => {
    token.fault = new Error('as if the process had died here');
    await expect(login(RIGHT)).rejects.toThrow('as if');
    expect(states()).toEqual(['trying']);
    token.fault = undefined;
    expect(await login(RIGHT)).toBe('in');
    expect(states()).toEqual([]);
  });

  test('is reconciled by the flags: if a wrong PIN was counted, the PIN is not tried again', async () => {
    token.fault = new Error('as if the process had died here');
    await expect(login(WRONG)).rejects.toThrow('as if');
    token.fault = undefined;
    token.flags |= CKF.USER_PIN_COUNT_LOW;
    expect(await login(WRONG)).toBe('login-risky');
    expect(token.tried).toHaveLength(1);
  });

  test.each([
    ['LunaSA 7.7.0', 'pkcs11'],
    ['Cryptovisor7', 'pkcs11'],
    ['a model of the future', 'luna-classic'],
  ])('is not repeated on a Luna (%s, %s), whose policy may allow very few wrong PINs', async (model, adapter) => {
    token.model = model;
    token.fault = new CryptokiError('C_Login', CKR.DEVICE_ERROR);
    const codes = [await login(WRONG, { adapter }), await login(WRONG, { adapter })];
    expect(codes).toEqual(['device-unreachable', 'login-remembered']);
    expect(token.tried).toHaveLength(1);
  });

  test('is repeated on a Luna that has accepted the PIN before its connection was lost', async () => {
    token.model = 'LunaSA 7.7.0';
    const guard = createLoginGuard({ home, device: 'classic', retryPin: false });
    const attempt = () => guard.login(token.module(), 5n, token.info(), RIGHT);
    await attempt();
    token.fault = new CryptokiError('C_Login', CKR.DEVICE_ERROR);
    await expect(attempt()).rejects.toMatchObject({ code: 'device-unreachable' });
    token.fault = undefined;
    await attempt();
    expect(states()).toEqual([]);
  });

  test('may happen only a few times on a device without flags', async () => {
    token.fault = new CryptokiError('C_Login', CKR.DEVICE_ERROR);
    for (let n = 0; n < 4; n += 1) expect(await login(RIGHT)).toBe('device-unreachable');
    expect(await login(RIGHT)).toBe('login-remembered');
    expect(token.tried).toHaveLength(4);
    token.fault = undefined;
    expect(await login(RIGHT, { retryPin: true })).toBe('in');
    expect(await login(RIGHT)).toBe('in');
  });

  test('is forgotten if the device cannot have checked the PIN', async () => {
    token.fault = new CryptokiError('C_Login', CKR.USER_PIN_NOT_INITIALIZED);
    expect(await login(RIGHT)).toBe('device-unreachable');
    token.fault = undefined;
    expect(await login(RIGHT)).toBe('in');
  });
});

test('a PIN that the module cannot accept is named as the cause, and does not count as a try', async () => {
  token.fault = new CryptokiError('C_Login', CKR.ARGUMENTS_BAD);
  const guard = createLoginGuard({ home, device: 'cluster', retryPin: false });
  await expect(guard.login(token.module(), 5n, token.info(), WRONG)).rejects.toMatchObject({
    code: 'login-refused',
    message: expect.stringContaining('does not accept a PIN of this form (CKR_ARGUMENTS_BAD); the PIN was not tried'),
    hint: expect.stringContaining('AWS CloudHSM: user:password'),
  });
  expect(states()).toEqual([]);
});

describe('a token that is close to its PIN limit', () => {
  test.each([
    ['locked', CKF.USER_PIN_LOCKED, 'pin-locked', 'pin-locked'],
    ['at its final try', CKF.USER_PIN_FINAL_TRY | CKF.USER_PIN_COUNT_LOW, 'login-risky', 'login-risky'],
    ['with a wrong PIN counted', CKF.USER_PIN_COUNT_LOW, 'login-risky', 'in'],
  ])('gets no login attempt: %s', async (_name, flags, code, withRetry) => {
    token.flags = flags;
    expect(await login(RIGHT)).toBe(code);
    expect(token.tried).toEqual([]);
    expect(await login(RIGHT, { retryPin: true })).toBe(withRetry);
  });

  test('is reported as locked if this login locks it', async () => {
    token.fault = new CryptokiError('C_Login', CKR.PIN_LOCKED);
    expect(await login(RIGHT)).toBe('pin-locked');
  });

  test('is judged by its current flags, not by earlier ones', async () => {
    const before = token.info();
    token.flags = CKF.USER_PIN_FINAL_TRY;
    const guard = createLoginGuard({ home, device: 'cluster', retryPin: false });
    await expect(guard.login(token.module(), 5n, before, RIGHT)).rejects.toMatchObject({ code: 'login-risky' });
  });
});

describe('no PIN is tried if the memory file', () => {
  test.each(['{', '[]', '{"format":3,"pins":{}}', ''])('is damaged: %s', async (text) => {
    await login(RIGHT);
    writeFileSync(join(home, 'refused-pins.json'), text);
    expect(await loginCode(home)).toBe('file-unreadable');
    expect(token.tried).toHaveLength(1);
  });

  test('cannot be created', async () => {
    const file = join(temporaryFolder(), 'file');
    writeFileSync(file, '');
    expect(await loginCode(join(file, 'home'))).toBe('state-unwritable');
    expect(token.tried).toEqual([]);
  });
});

async function loginCode(at: string): Promise<string> {
  const guard = createLoginGuard({ home: at, device: 'cluster', retryPin: false });
  const error: unknown = await guard.login(token.module(), 5n, token.info(), RIGHT).catch((caught: unknown) => caught);
  return error instanceof KeyferryError ? error.code : 'in';
}

describe('a busy device', () => {
  test.each([CKR.OPERATION_ACTIVE, CKR.SESSION_COUNT, CKR.TOKEN_RESOURCE_EXCEEDED])(
    'that says so with %i uses up no attempt',
    async (value) => {
      token.model = 'Luna K7';
      token.fault = new CryptokiError('C_Login', value);
      expect([await login(RIGHT), await login(RIGHT)]).toEqual(['device-busy', 'device-busy']);
      token.fault = undefined;
      expect(await login(RIGHT)).toBe('in');
    },
  );

  test('has not refused the PIN, also if its flags demand no login', async () => {
    token.flags = 0;
    token.fault = new CryptokiError('C_Login', CKR.FUNCTION_FAILED);
    expect(await login(RIGHT)).toBe('device-unreachable');
    expect(memory()).not.toContain('"refused"');
  });

  test.each([CKR.OPERATION_ACTIVE, CKR.FUNCTION_FAILED, CKR.SESSION_CLOSED])(
    'does not take back an earlier refusal with %i',
    async (value) => {
      await login(WRONG);
      token.fault = new CryptokiError('C_Login', value);
      await login(WRONG, { retryPin: true });
      expect(await login(WRONG)).toBe('login-remembered');
    },
  );
});

test('a Luna that refuses a password names the role that keyferry needs', async () => {
  token.model = 'Luna K7';
  const guard = createLoginGuard({ home, device: 'old', retryPin: false });
  await expect(guard.login(token.module(), 5n, token.info(), WRONG)).rejects.toMatchObject({
    hint: expect.stringContaining('Crypto Officer'),
  });
});
