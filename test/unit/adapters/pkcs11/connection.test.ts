import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Connection } from '../../../../src/adapters/pkcs11/login/connection.ts';
import { createLoginGuard } from '../../../../src/adapters/pkcs11/login/login.ts';
import { CKA, CKR, CKU } from '../../../../src/adapters/pkcs11/module/constants.ts';
import {
  type Attribute,
  type Cryptoki,
  CryptokiError,
  type Handle,
} from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { Secret } from '../../../../src/primitives/keys/secret.ts';
import { RefusedPins } from '../../../../src/primitives/storage/refused-pins.ts';
import { type DirectCryptoki, inPromises } from '../../../../src/simulators/pkcs11/direct-cryptoki.ts';
import { aModule, makeAes, USER_PIN } from '../../../support/pkcs11/cryptoki-module.ts';
import { template } from '../../../support/pkcs11/cryptoki-templates.ts';
import {
  listKeys,
  makeKey,
  makeRoute,
  openStubbed,
  SALT,
  type StubOptions,
  temporaryHome,
  unwrapCall,
  wrapCall,
} from '../../../support/pkcs11/pkcs11-devices.ts';

/** A device whose connection a test can break. `logins` counts the calls of C_Login. */
async function breakable(options: StubOptions = {}) {
  const sessions = new Set<Handle>();
  const seen = { logins: 0, loginError: null as number | null };
  const { device, module } = await openStubbed({
    ...options,
    stub: (real) => ({
      C_OpenSession: (slot) => {
        const session = real.C_OpenSession(slot);
        sessions.add(session);
        return session;
      },
      C_CloseSession: (session) => {
        sessions.delete(session);
        real.C_CloseSession(session);
      },
      C_Login: (...args) => {
        seen.logins += 1;
        if (seen.loginError !== null) throw new CryptokiError('C_Login', seen.loginError);
        real.C_Login(...args);
      },
      ...options.stub?.(real),
    }),
  });
  const disconnect = (): void => {
    for (const session of sessions) module.C_CloseSession(session);
  };
  /** The module keeps its sessions, but the HSM has forgotten the login. */
  const logOut = (): void => {
    for (const session of [...sessions].slice(0, 1)) module.C_Logout(session);
  };
  return { device, module, seen, disconnect, logOut };
}

const deletion = (key: KeyRef) => ({ action: 'delete-key', args: { key } });
const stateOf = async (device: KeyDevice, key: KeyRef) => (await device.reconcile(deletion(key), null)).state;

describe('after a lost connection', () => {
  it.each(['disconnect', 'logOut'] as const)('a key that exists does not count as deleted (%s)', async (loss) => {
    const under = await breakable();
    const key = await makeKey(under.device);
    under[loss]();
    expect(await stateOf(under.device, key)).toBe('absent');
    expect(under.seen.logins).toBe(2);
    await under.device.perform(deletion(key));
    expect(await stateOf(under.device, key)).toBe('done');
    expect(under.seen.logins).toBe(2);
  });

  it.each(['disconnect', 'logOut'] as const)('the inventory shows all keys (%s)', async (loss) => {
    const under = await breakable();
    await makeKey(under.device, { label: 'one' });
    await makeKey(under.device, { label: 'two' });
    under[loss]();
    // The list itself cannot be continued with other handles, so the caller begins again.
    await expect(listKeys(under.device)).rejects.toMatchObject({ code: 'device-busy' });
    expect((await listKeys(under.device)).map(({ label }) => label).sort()).toEqual(['one', 'two']);
  });

  it('a call that creates a key has an unknown outcome, and the device then says whether the key arrived', async () => {
    for (const isCreated of [true, false]) {
      let lose = (): void => undefined;
      const under = await breakable({
        stub: (real) => ({
          C_UnwrapKey: async (...args) => {
            if (isCreated) await real.C_UnwrapKey(...args);
            lose();
            throw new CryptokiError('C_UnwrapKey', CKR.SESSION_CLOSED);
          },
        }),
      });
      const route = await makeRoute(under.device, under.device);
      const key = await makeKey(under.device);
      const { outputs } = await under.device.perform(wrapCall(key, route));
      lose = under.disconnect;
      const call = { ...unwrapCall(outputs.data, key, route, { label: 'arrived', id: '0b' }), salt: SALT };
      const { expectation } = await under.device.expect(call, null);
      await expect(under.device.perform(call)).rejects.toMatchObject({ code: 'device-busy', outcome: 'unknown' });
      const { state } = await under.device.reconcile({ ...call, expectation }, null);
      expect(state).toBe(isCreated ? 'done' : 'absent');
    }
  });

  it('an object that the module cannot read does not stand in the way of the proof', async () => {
    const unreadable = new Set<Handle>();
    const under = await breakable({
      stub: (real) => ({
        C_GetAttributeValue: (session, object, types) => {
          if (unreadable.has(object)) throw new CryptokiError('C_GetAttributeValue', CKR.FUNCTION_FAILED);
          return real.C_GetAttributeValue(session, object, types);
        },
      }),
    });
    const key = await makeKey(under.device);
    await under.device.perform(deletion(key));
    await makeKey(under.device, { label: 'other' });
    const session = under.module.C_OpenSession(0n);
    for (const handle of under.module.findObjects(session, [])) unreadable.add(handle);
    expect(await stateOf(under.device, key)).toBe('done');
    expect(under.seen.logins).toBe(1);
  });

  it('all sessions share one new login', async () => {
    const under = await breakable();
    const keys = await Promise.all(
      Array.from({ length: 12 }, (_, index) => makeKey(under.device, { id: `a${index.toString(16)}` })),
    );
    under.disconnect();
    const records = await Promise.all(keys.map((key) => under.device.read(key)));
    expect(records.map(({ id }) => id)).toEqual(keys.map(({ locator }) => locator.id));
    expect(under.seen.logins).toBe(2);
  });

  it('a token without private objects can still show that a key does not exist', async () => {
    const under = await breakable();
    const key = await makeKey(under.device);
    await under.device.perform(deletion(key));
    under.disconnect();
    expect(await stateOf(under.device, key)).toBe('done');
    expect(under.seen.logins).toBe(2);
  });

  it.each([{ capabilities: { probe: false } }, {}])(
    'the same is true if the device allows no session keys (%j)',
    async (open) => {
      const refusing = (real: DirectCryptoki): Partial<DirectCryptoki> => ({
        C_GenerateKey: async (session, mechanism, attributes) => {
          const isSession = attributes.some(({ type, value }) => type === CKA.TOKEN && value[0] === 0);
          if (isSession) throw new CryptokiError('C_GenerateKey', CKR.TEMPLATE_INCONSISTENT);
          return await real.C_GenerateKey(session, mechanism, attributes);
        },
      });
      const under = await breakable({ open, stub: refusing });
      const key = await makeKey(under.device);
      await under.device.perform(deletion(key));
      under.disconnect();
      expect(await stateOf(under.device, key)).toBe('done');
      expect(under.seen.logins).toBe(2);
    },
  );

  it('a refused PIN is tried once, and every later call fails with the reason', async () => {
    const login = createLoginGuard({ home: temporaryHome(), device: 'stubbed', retryPin: true });
    const under = await breakable({ open: { login } });
    const key = await makeKey(under.device);
    under.seen.loginError = CKR.PIN_INCORRECT;
    under.disconnect();
    for (const call of [
      () => stateOf(under.device, key),
      () => under.device.perform(deletion(key)),
      () => under.device.ping(),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'login-refused', scope: 'run', exitCode: 7 });
    expect(under.seen.logins).toBe(2);
  });

  it('a PIN that was refused elsewhere is not tried, although --retry-pin allowed it for the first login', async () => {
    const home = temporaryHome();
    const login = createLoginGuard({ home, device: 'stubbed', retryPin: true });
    const under = await breakable({ open: { login } });
    const key = await makeKey(under.device);
    const { serial } = await under.device.describe();
    await new RefusedPins(home).remember(serial, new Secret('1234'), 'other', 'refused');
    under.disconnect();
    await expect(stateOf(under.device, key)).rejects.toMatchObject({ code: 'login-remembered', exitCode: 7 });
    expect(under.seen.logins).toBe(1);
  });

  it('a login that still shows no private objects is an error of the device', async () => {
    let isBlind = false;
    const under = await breakable({
      stub: (real) => ({
        findObjects: (...args) => (isBlind ? [] : real.findObjects(...args)),
        C_GenerateKey: async (...args) => {
          if (isBlind) throw new CryptokiError('C_GenerateKey', CKR.USER_NOT_LOGGED_IN);
          return await real.C_GenerateKey(...args);
        },
      }),
    });
    const key = await makeKey(under.device);
    isBlind = true;
    await expect(stateOf(under.device, key)).rejects.toMatchObject({ code: 'device-lost', exitCode: 7 });
    expect(under.seen.logins).toBe(2);
  });

  it('a handle of the earlier login never reaches the module, because it may belong to another object now', async () => {
    const { module, session } = aModule({ login: false });
    const connection = new Connection({
      authorise: () => Promise.reject(new Error('no key asks for the PIN here')),
      device: 'hsm',
      module: inPromises(module),
      slot: 0n,
      isProbing: true,
      logIn: async (anchor) => {
        await module.C_Login(anchor, CKU.USER, USER_PIN);
        return true;
      },
    });
    await connection.open();
    const own = await connection.module.C_OpenSession(0n);
    // The module's handle of a public object stays valid.
    const handle = await makeAes({ module, session }, { PRIVATE: false });
    module.C_Logout(session);
    await expect(connection.module.findObjects(own, template({ LABEL: 'none' }))).rejects.toMatchObject({
      code: 'device-busy',
      outcome: 'not-applied',
    });
    const next = await connection.module.C_OpenSession(0n);
    await expect(connection.module.C_DestroyObject(next, handle)).rejects.toMatchObject({ outcome: 'not-applied' });
    const [found = 0n] = await connection.module.findObjects(next, template({ PRIVATE: false }));
    expect(module.findObjects(session, [])).toContain(handle);
    await connection.module.C_DestroyObject(next, found);
    expect(module.findObjects(session, [])).not.toContain(handle);
    await connection.close();
  });
});

it('a login does not count as lost because keyferry has just deleted the objects that should prove it', async () => {
  const { module, session } = aModule();
  for (let count = 0; count < 6; count += 1) await makeAes({ module, session }, { TOKEN: true, PRIVATE: true });
  let afterSearch: ((found: readonly Handle[]) => Promise<void>) | undefined;
  // The last key proves the login first, and the next search finds others.
  const findObjects: Cryptoki['findObjects'] = async (own, wanted, limit) => {
    const all = module.findObjects(own, wanted).toSorted();
    const found = afterSearch === undefined ? all.slice(-1) : all.slice(0, limit);
    await afterSearch?.(found);
    return found;
  };
  const connection = new Connection({
    authorise: () => Promise.reject(new Error('no key asks for the PIN here')),
    device: 'hsm',
    module: new Proxy(inPromises(module), {
      get: (real, name) => (name === 'findObjects' ? findObjects : Reflect.get(real, name)),
    }),
    slot: 0n,
    isProbing: true,
    logIn: async () => true,
  });
  await connection.open();
  const [own, other] = [await connection.module.C_OpenSession(0n), await connection.module.C_OpenSession(0n)];
  expect(await connection.module.findObjects(own, template({ LABEL: 'none' }))).toEqual([]);
  afterSearch = async (found) => {
    for (const handle of found) await connection.module.C_DestroyObject(other, handle);
  };
  expect(await connection.module.findObjects(own, template({ LABEL: 'none' }))).toEqual([]);
  expect(module.findObjects(session, template({ TOKEN: true }))).toHaveLength(2);
  await connection.close();
});

describe('the proof of the login on an empty token', () => {
  async function connectionWith(isProbing: boolean, stub: (real: Cryptoki) => Partial<Cryptoki>): Promise<Connection> {
    const real = inPromises(aModule().module);
    const stubbed = stub(real);
    const connection = new Connection({
      authorise: () => Promise.reject(new Error('no key asks for the PIN here')),
      device: 'hsm',
      module: new Proxy(real, { get: (_real, name) => Reflect.get(stubbed, name) ?? Reflect.get(real, name) }),
      slot: 0n,
      isProbing,
      logIn: async () => true,
    });
    await connection.open();
    onTestFinished(() => connection.close());
    return connection;
  }

  it('never gives a session two searches at the same time', async () => {
    const searching = new Set<Handle>();
    const { module } = await connectionWith(false, (real) => ({
      findObjects: async (session, ...args) => {
        if (searching.has(session)) throw new CryptokiError('C_FindObjectsInit', CKR.OPERATION_ACTIVE);
        searching.add(session);
        await setImmediate();
        searching.delete(session);
        return await real.findObjects(session, ...args);
      },
    }));
    const sessions = await Promise.all([0, 1, 2].map(() => module.C_OpenSession(0n)));
    expect(await Promise.all(sessions.map((session) => module.findObjects(session, [])))).toEqual([[], [], []]);
  });

  it('asks for a session key that is private and sensitive', async () => {
    const templates: (readonly Attribute[])[] = [];
    const { module } = await connectionWith(true, (real) => ({
      C_GenerateKey: (session, mechanism, attributes) => {
        templates.push(attributes);
        return real.C_GenerateKey(session, mechanism, attributes);
      },
    }));
    await module.findObjects(await module.C_OpenSession(0n), []);
    expect(templates).toEqual([
      expect.arrayContaining([...template({ TOKEN: false, PRIVATE: true, SENSITIVE: true })]),
    ]);
  });
});

describe('a key that asks for the PIN at each use', () => {
  it('fails alone, with the reason, and without a new login', async () => {
    let isStrict = false;
    const under = await breakable({
      stub: (real) => ({
        C_WrapKey: async (...args) => {
          if (isStrict) throw new CryptokiError('C_WrapKey', CKR.USER_NOT_LOGGED_IN);
          return await real.C_WrapKey(...args);
        },
      }),
    });
    const route = await makeRoute(under.device, under.device);
    const key = await makeKey(under.device);
    isStrict = true;
    await expect(under.device.perform(wrapCall(key, route))).rejects.toMatchObject({
      code: 'key-not-permitted',
      scope: 'item',
      message: expect.stringContaining('CKA_ALWAYS_AUTHENTICATE'),
    });
    expect(under.seen.logins).toBe(1);
  });
});
