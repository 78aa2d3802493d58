import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { lunaClassic } from '../../../../src/adapters/luna-classic/adapter.ts';
import { CKR, CKU } from '../../../../src/adapters/pkcs11/module/constants.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import type { Fault } from '../../../../src/simulators/pkcs11/faults.ts';
import { aModule, makeAes, USER_PIN } from '../../../support/pkcs11/cryptoki-module.ts';
import { refusalOf, slowRefusalOf, template } from '../../../support/pkcs11/cryptoki-templates.ts';
import { openSimulated } from '../../../support/pkcs11/pkcs11-devices.ts';

const withFaults = (...faults: Fault[]) => aModule({ faults: { seed: 7, faults } });

/** Says whether a call has an answer after many turns of the event loop. Time stands still meanwhile. */
async function state(call: Promise<unknown>): Promise<string> {
  let seen = 'silent';
  call.then(
    () => {
      seen = 'answered';
    },
    () => {
      seen = 'failed';
    },
  );
  for (let turn = 0; turn < 100; turn += 1) await new Promise((resolve) => setImmediate(resolve));
  return seen;
}

/** Lets time pass until the call has an answer. On a busy machine the call may reach the fault late. */
async function later<T>(call: Promise<T>): Promise<T> {
  let isOver = false;
  const end = () => {
    isOver = true;
  };
  call.then(end, end);
  while (!isOver) {
    vi.advanceTimersByTime(100);
    await new Promise((resolve) => setImmediate(resolve));
  }
  return call;
}

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
});
afterEach(() => {
  vi.useRealTimers();
});

const count = ({ module, session }: ReturnType<typeof aModule>): number => module.findObjects(session, []).length;

describe('planned faults', () => {
  it('busy: the call changes nothing, and the next try works', async () => {
    const under = withFaults({ call: 'C_GenerateKey', nth: 2, kind: 'busy' });
    await makeAes(under);
    expect(await slowRefusalOf(makeAes(under))).toBe(CKR.FUNCTION_FAILED);
    expect(count(under)).toBe(1);
    await makeAes(under);
    expect(count(under)).toBe(2);
  });

  it('lost-reply: the key exists although the call failed', async () => {
    const under = withFaults({ call: 'C_GenerateKey', nth: 1, kind: 'lost-reply' });
    expect(await slowRefusalOf(makeAes(under))).toBe(CKR.DEVICE_ERROR);
    expect(count(under)).toBe(1);
  });

  it.each([
    ['disconnect', CKR.SESSION_HANDLE_INVALID, 0],
    ['late-disconnect', CKR.DEVICE_ERROR, 1],
  ] as const)('%s: all sessions end, and the login with them', async (kind, value, keys) => {
    const under = withFaults({ call: 'C_GenerateKey', nth: 1, kind });
    const { module, session } = under;
    expect(await slowRefusalOf(makeAes(under))).toBe(value);
    expect(refusalOf(() => module.findObjects(session, []))).toBe(CKR.SESSION_HANDLE_INVALID);
    const next = module.C_OpenSession(0n);
    expect(module.findObjects(next, [])).toEqual([]);
    module.C_Login(next, CKU.USER, USER_PIN);
    expect(module.findObjects(next, [])).toHaveLength(keys);
  });

  it('late-logout: the key exists, and the sessions no longer see it', async () => {
    const under = withFaults({ call: 'C_GenerateKey', nth: 1, kind: 'late-logout' });
    expect(await slowRefusalOf(makeAes(under))).toBe(CKR.DEVICE_ERROR);
    expect(count(under)).toBe(0);
    under.module.C_Login(under.session, CKU.USER, USER_PIN);
    expect(count(under)).toBe(1);
  });

  it('late-reply: the key exists before the answer arrives', async () => {
    const under = withFaults({ call: 'C_GenerateKey', kind: 'late-reply', ms: 60 });
    const pending = makeAes(under);
    expect(await state(pending)).toBe('silent');
    expect(count(under)).toBe(1);
    await later(pending);
  });

  it('latency: the key exists only after the delay', async () => {
    const under = withFaults({ call: 'C_GenerateKey', kind: 'latency', ms: 40 });
    const pending = makeAes(under);
    expect(await state(pending)).toBe('silent');
    expect(count(under)).toBe(0);
    vi.advanceTimersByTime(40);
    await pending;
    expect(count(under)).toBe(1);
  });

  it('gone: every call fails until C_Finalize', async () => {
    const under = withFaults({ call: 'C_GenerateKey', nth: 1, kind: 'gone' });
    expect(await slowRefusalOf(makeAes(under))).toBe(CKR.DEVICE_REMOVED);
    expect(refusalOf(() => under.module.findObjects(under.session, []))).toBe(CKR.DEVICE_REMOVED);
    expect(refusalOf(() => under.module.C_GetTokenInfo(0n))).toBe(CKR.DEVICE_REMOVED);
    under.module.C_Finalize();
    under.module.C_Initialize();
    const session = under.module.C_OpenSession(0n);
    under.module.C_Login(session, CKU.USER, USER_PIN);
    expect(under.module.findObjects(session, [])).toEqual([]);
  });

  it('hang: no answer arrives, and nothing changes', async () => {
    const under = withFaults({ call: 'C_GenerateKey', nth: 1, kind: 'hang' });
    expect(await state(makeAes(under))).toBe('silent');
    expect(count(under)).toBe(0);
  });

  it('hit the same calls again with the same seed', async () => {
    const run = async (seed: number) => {
      const under = aModule({ faults: { seed, faults: [{ call: 'C_GenerateKey', probability: 0.5, kind: 'busy' }] } });
      const results: boolean[] = [];
      for (let i = 0; i < 24; i += 1)
        results.push(
          await makeAes(under).then(
            () => true,
            () => false,
          ),
        );
      return results;
    };
    const first = await run(1);
    expect(await run(1)).toEqual(first);
    expect(await run(2)).not.toEqual(first);
    expect(new Set(first).size).toBe(2);
  });

  it('also hit synchronous calls, and count all calls together', () => {
    const under = withFaults({ call: 'C_FindObjects', nth: 1, kind: 'lost-reply' });
    expect(refusalOf(() => under.module.findObjects(under.session, template({ LABEL: 'x' })))).toBe(CKR.DEVICE_ERROR);
    const all = aModule({ login: false, faults: { faults: [{ call: '*', nth: 3, kind: 'busy' }] } });
    all.module.C_GetTokenInfo(0n);
    expect(refusalOf(() => all.module.C_GetTokenInfo(0n))).toBe(CKR.FUNCTION_FAILED);
  });
});

describe('a device whose module hangs', () => {
  const hung = (call: Fault['call'], nth: number, ms: number): Promise<KeyDevice> =>
    openSimulated(lunaClassic, { faults: [{ call, nth, kind: 'hang', ms }] });
  const generate = { action: 'generate-key', args: { type: 'aes', bits: 256, label: 'k' } };

  it('answers no call, does not block the event loop, and works again after it was given up', async () => {
    const device = await hung('C_FindObjects', 1, 400);
    const listed = device.inventory({})[Symbol.asyncIterator]().next();
    const made = device.perform(generate);
    expect(await Promise.all([state(listed), state(made)])).toEqual(['silent', 'silent']);
    await expect(later(listed)).rejects.toMatchObject({
      code: 'module-hung',
      outcome: 'not-applied',
      device: 'luna-classic',
    });
    await expect(later(made)).rejects.toMatchObject({ code: 'module-hung', outcome: 'unknown' });
    await device.perform(generate);
    await device.close();
  });

  it('can be closed during the hang', async () => {
    const device = await hung('C_FindObjects', 1, 60_000);
    expect(await state(device.inventory({})[Symbol.asyncIterator]().next())).toBe('silent');
    await device.close();
  });

  it('cannot be opened', async () => {
    const opening = hung('C_Login', 1, 200);
    expect(await state(opening)).toBe('silent');
    await expect(later(opening)).rejects.toMatchObject({
      code: 'module-hung',
      message: expect.stringContaining('"opening"'),
    });
  });
});
