import { describe, expect, it } from 'vitest';
import { SessionPool } from '../../../../src/adapters/pkcs11/login/session-pool.ts';
import { CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError, type Handle } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';

function counted(limit: number, most = Number.POSITIVE_INFINITY) {
  let opened = 0;
  const lost = new Set<Handle>();
  const open = async (): Promise<Handle> => {
    if (opened >= most) throw new CryptokiError('C_OpenSession', CKR.SESSION_COUNT);
    opened += 1;
    return BigInt(opened);
  };
  const pool = new SessionPool({ open, limit, isOpen: (session) => !lost.has(session) });
  return { pool, lost, opened: () => opened };
}

const tick = () => new Promise(setImmediate);

describe('the session pool', () => {
  it('never gives one session to two calls at once, and serves waiting calls in order', async () => {
    const { pool, opened } = counted(2);
    const active = new Set<Handle>();
    const order: number[] = [];
    await Promise.all(
      [1, 2, 3, 4, 5].map((number) =>
        pool.use(async (session) => {
          expect(active.has(session)).toBe(false);
          active.add(session);
          await tick();
          active.delete(session);
          order.push(number);
        }),
      ),
    );
    expect(opened()).toBe(2);
    expect(order).toEqual([1, 2, 3, 4, 5]);
  });

  it('continues with fewer sessions if the device cannot open more', async () => {
    const { pool, opened } = counted(8, 2);
    const results = await Promise.all([1, 2, 3, 4].map((number) => pool.use(() => tick().then(() => number))));
    expect(results).toEqual([1, 2, 3, 4]);
    expect([opened(), pool.limit]).toEqual([2, 2]);
  });

  it('fails if the device cannot open any session', async () => {
    await expect(counted(4, 0).pool.use(async () => 1)).rejects.toMatchObject({ value: CKR.SESSION_COUNT });
  });

  it('reuses the session after a call fails', async () => {
    const { pool, opened } = counted(1);
    await expect(pool.use(() => Promise.reject(new Error('refused')))).rejects.toThrow('refused');
    expect(await pool.use(async (session) => session)).toBe(1n);
    expect(opened()).toBe(1);
  });

  it('does not reuse a session in which an operation is still active', async () => {
    const { pool } = counted(1);
    const busy = pool.use(() => Promise.reject(new CryptokiError('C_WrapKey', CKR.OPERATION_ACTIVE)));
    const waiting = pool.use(async (session) => session);
    await expect(busy).rejects.toThrow();
    expect(await waiting).toBe(2n);
  });

  it('replaces idle sessions that were lost', async () => {
    const { pool, lost } = counted(2);
    const both = () => Promise.all([1, 2].map(() => pool.use((session) => tick().then(() => session))));
    expect(await both()).toEqual([1n, 2n]);
    lost.add(1n).add(2n);
    expect(await both()).toEqual([3n, 4n]);
  });

  it.each([
    ['succeeds', async () => 'done'],
    ['fails', async () => Promise.reject(new Error('refused'))],
  ])('opens a new session for waiting calls if the old one is lost during a call that %s', async (_what, end) => {
    const { pool, lost, opened } = counted(1);
    const first = pool.use(async (session) => {
      lost.add(session);
      return await end();
    });
    const waiting = [pool.use(async (session) => session), pool.use(async (session) => session)];
    await first.catch(() => null);
    expect(await Promise.all(waiting)).toEqual([2n, 2n]);
    expect(opened()).toBe(2);
  });

  it('fails all waiting calls if no new session can be opened', async () => {
    let isLost = false;
    const open = async (): Promise<Handle> => {
      if (isLost) throw new CryptokiError('C_OpenSession', CKR.TOKEN_NOT_PRESENT);
      return 1n;
    };
    const pool = new SessionPool({ open, limit: 1, isOpen: () => !isLost });
    const first = pool.use(async () => {
      await tick();
      isLost = true;
      throw new CryptokiError('C_WrapKey', CKR.SESSION_CLOSED);
    });
    const waiting = [1, 2, 3].map(() => pool.use(async () => 'done'));
    const results = await Promise.allSettled([first, ...waiting]);
    expect(results.map((result) => result.status === 'rejected' && result.reason.value)).toEqual([
      CKR.SESSION_CLOSED,
      ...waiting.map(() => CKR.TOKEN_NOT_PRESENT),
    ]);
    isLost = false;
    expect(await pool.use(async (session) => session)).toBe(1n);
  });

  it('never reuses the session of a call that does not return', async () => {
    const { pool } = counted(2);
    void pool.use(() => new Promise(() => {}));
    const used = await Promise.all([1, 2, 3].map(() => pool.use(async (session) => session)));
    expect(new Set(used)).toEqual(new Set([2n]));
  });
});
