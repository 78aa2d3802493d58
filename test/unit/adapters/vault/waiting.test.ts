/** Rate limits and standby nodes, on a clock that the tests move. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { Api } from '../../../../src/adapters/vault/api.ts';
import type { Reply, Request } from '../../../../src/adapters/vault/messages.ts';
import { Transit } from '../../../../src/adapters/vault/transit.ts';
import type { Step } from '../../../../src/playbook/model.ts';
import { withTimeout } from '../../../../src/workflows/calls/timeout.ts';
import { refusal } from '../../../support/vault/vault-front.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const OK: Reply = { status: 200, body: { data: {} } };
const STEP = { target: 'target', action: 'import-versions', timeoutMs: null, spec: { effect: 'create' } } as Step;

function connect(respond: (request: Request) => Reply | null): { transit: Transit; notices: string[] } {
  const notices: string[] = [];
  const api = new Api(
    { send: async (request) => respond(request), close: () => undefined },
    { token: null },
    { name: 'vault', trace: (_call, work) => work(), notice: (text) => void notices.push(text) },
    { laggingMount: 'transit' },
  );
  return { transit: new Transit(api, { mount: 'transit', trust: 'software', sessions: 8 }), notices };
}

/** Returns the result or the error, after all waits. */
async function ended(work: Promise<unknown>): Promise<unknown> {
  const result = work.catch((error: unknown) => error);
  await vi.runAllTimersAsync();
  return await result;
}

describe('a refused call', () => {
  test.each([
    [429, 2],
    [412, 2],
    [400, 1],
    [403, 1],
    [500, 1],
    [502, 1],
    [503, 1],
    [null, 1],
  ])('that writes, after status %s, is sent %i times', async (status, expected) => {
    let count = 0;
    const { transit } = connect(() => {
      count += 1;
      if (count > 1) return OK;
      return status === null ? null : refusal(status);
    });
    await ended(transit.change('keys/a/import', {}));
    expect(count).toBe(expected);
  });

  test('waits for Retry-After, holds back other calls, and says so once', async () => {
    const start = Date.now();
    const times: number[] = [];
    const { transit, notices } = connect(() =>
      times.push(Date.now() - start) === 1 ? { ...refusal(429), retryAfterMs: 40_000 } : OK,
    );
    const first = transit.read('wrapping_key');
    await vi.advanceTimersByTimeAsync(1000);
    await ended(Promise.all([first, transit.read('wrapping_key')]));
    expect([times, notices]).toEqual([[0, 40_000, 40_000], [expect.stringMatching(/^vault: .*429.*waits/)]]);
  });

  test.each([undefined, 3_600_000])('gives up with all others in time, with Retry-After %s', async (retryAfterMs) => {
    const start = Date.now();
    const { transit } = connect(() => ({ ...refusal(429), retryAfterMs }));
    const calls = Array.from({ length: 64 }, (_, at) =>
      transit.change(`keys/k${at}/import`, {}).catch((error) => error),
    );
    expect(await ended(Promise.all(calls))).toMatchObject(
      Array(64).fill({ code: 'device-busy', scope: 'run', outcome: 'not-applied' }),
    );
    expect(Date.now() - start).toBeLessThanOrEqual(300_000);
  });

  test('is not sent again after the device was closed', async () => {
    let count = 0;
    const { transit } = connect(() => {
      count += 1;
      return { ...refusal(429), retryAfterMs: 60_000 };
    });
    const change = transit.change('keys/a/import', {}).catch((error: unknown) => error);
    await vi.advanceTimersByTimeAsync(1);
    await transit.close();
    expect([await change, count, vi.getTimerCount()]).toMatchObject([{ outcome: 'not-applied' }, 1, 0]);
  });

  test('does not time a step out: 200 keys with five versions pass 30 calls a minute', async () => {
    const versions = new Map<string, number>();
    const used = new Map<number, number>();
    const { transit } = connect(({ method, path }) => {
      const minute = Math.floor(Date.now() / 60_000);
      used.set(minute, (used.get(minute) ?? 0) + 1);
      if (Number(used.get(minute)) > 30) return refusal(429);
      const [, , name = ''] = path.split('/');
      if (method === 'POST') versions.set(name, (versions.get(name) ?? 0) + 1);
      return { status: 200, body: { data: { latest_version: versions.get(name) } } };
    });
    const names = Array.from({ length: 200 }, (_, at) => `key-${at}`);
    const importAll = async (name: string): Promise<void> => {
      for (const action of ['import', ...Array(4).fill('import_version')]) {
        await transit.change(`keys/${name}/${action}`, {});
        await transit.policy(name);
      }
    };
    const work = async (): Promise<void> => {
      for (let name = names.pop(); name !== undefined; name = names.pop())
        await withTimeout(STEP, 'vault', importAll(name));
    };
    const all = Promise.all(Array.from({ length: 16 }, work));
    await Promise.all([all, vi.advanceTimersByTimeAsync(2 * 3_600_000)]);
    expect([...versions.values()]).toEqual(Array(200).fill(5));
    expect(await ended(withTimeout(STEP, 'vault', new Promise(() => undefined)))).toMatchObject({
      code: 'step-timeout',
    });
  });
});

describe('a standby', () => {
  /** Has the key `a`, whose writes show after `lagMs`. */
  function standby(lagMs: number, writtenAt: number[] = [], losesReplies = false) {
    const indexes: (string | undefined)[] = [];
    const { transit } = connect(({ method, path, index }) => {
      if (path.startsWith('sys/health')) return { status: 200, body: { standby: true } };
      indexes.push(index);
      if (method === 'POST' && path.includes('/import')) {
        writtenAt.push(Date.now());
        return losesReplies ? null : { status: 204, body: {}, index: `after-${writtenAt.length}` };
      }
      const version = writtenAt.filter((at) => at + lagMs <= Date.now()).length;
      if (version === 0) return method === 'GET' ? refusal(404) : refusal(400, 'encryption key not found');
      const key = { name: 'a', type: 'aes256-gcm96', latest_version: version, min_available_version: 0 };
      return { status: 200, body: { data: path.includes('list=true') ? { keys: ['a'] } : key } };
    });
    const health = transit.api.send({ method: 'GET', path: 'sys/health' });
    return { transit, indexes, writtenAt, health };
  }

  test('shows each write to the next read, list and use, and gets its index back', async () => {
    const { transit, indexes } = standby(3000);
    await ended(transit.change('keys/a/import', {}));
    expect(await ended(transit.keys())).toMatchObject([{ label: 'a' }]);
    await ended(transit.change('keys/a/import_version', {}));
    await ended(transit.change('keys/a/import_version', {}));
    expect(await ended(transit.read('byok-export/other/a'))).toMatchObject({ latest_version: 3 });
    expect(await ended(transit.policy('a'))).toMatchObject({ latest_version: 3 });
    expect(indexes.at(-1)).toBe('after-3');
  });

  test('that never shows a write does not make the key absent', async () => {
    const { transit } = standby(Number.POSITIVE_INFINITY);
    await ended(transit.change('keys/a/import', {}));
    for (const read of [() => transit.policy('a'), () => transit.keys()])
      expect(await ended(read())).toMatchObject({ code: 'device-busy', scope: 'run' });
  });

  test('shows a version whose reply was lost', async () => {
    const { transit, health } = standby(3000, [0], true);
    await health;
    expect(await ended(transit.change('keys/a/import_version', {}))).toMatchObject({ outcome: 'unknown' });
    expect(await ended(transit.policy('a'))).toMatchObject({ latest_version: 2 });
  });

  test('does not get a version again that a killed process has just added', async () => {
    const { transit, writtenAt, health } = standby(3000, [0, Date.now()]);
    await health;
    expect(await transit.policy('a')).toMatchObject({ latest_version: 1 });
    const refused = await ended(transit.change('keys/a/import_version', {}));
    expect([refused, writtenAt.length]).toMatchObject([{ code: 'key-stale', outcome: 'not-applied' }, 2]);
  });
});

test.each([
  [500, 'failed to read from storage: context deadline exceeded', false],
  [408, 'request timeout', false],
  [500, 'invalid secret id', true],
  [400, 'invalid role or secret ID', true],
])('an AppRole login that ends with %i "%s" counts as refused: %s', async (status, text, isRefused) => {
  let logins = 0;
  const send = async (): Promise<Reply> => {
    logins += 1;
    return { status, body: { errors: [text] } };
  };
  const api = new Api(
    { send, close: () => undefined },
    { mount: 'approle', roleId: 'role', secretId: null },
    { name: 'vault', trace: (_call, work) => work(), notice: () => undefined },
  );
  const read = () => ended(api.reply({ method: 'GET', path: 'transit/keys/a' }));
  await read();
  expect([((await read()) as { code: string }).code === 'credentials-refused', logins === 1]).toEqual([
    isRefused,
    isRefused,
  ]);
});
