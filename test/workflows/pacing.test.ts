/** Tests the timing of the engine: quotas, backoff, retries of reads, and the speed that is shown to people. */
import { describe, expect, it } from 'vitest';
import type { ActionSpec } from '../../src/device/action-spec.ts';
import type { DeviceDescription } from '../../src/device/adapter.ts';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import { RateLimiter } from '../../src/workflows/calls/quotas.ts';
import { backoffMs, TRANSIENT_ATTEMPTS, withRetry } from '../../src/workflows/calls/retry.ts';
import type { CallClock } from '../../src/workflows/clock.ts';
import { FileBytes, SlidingRate } from '../../src/workflows/run/work-rate.ts';

/** A clock that records each sleep and ends it at once. */
function aClock(): CallClock & { readonly slept: number[]; advance(ms: number): void } {
  let now = 1_000_000;
  const slept: number[] = [];
  return {
    slept,
    now: () => now,
    sleep: async (ms) => {
      slept.push(ms);
    },
    random: () => 1,
    advance: (ms) => {
      now += ms;
    },
  };
}

const action = (name: string, quotas?: Readonly<Record<string, number>>): ActionSpec => ({
  name,
  summary: '',
  effect: 'read',
  input: { kind: 'object', fields: {} },
  outputs: {},
  ...(quotas === undefined ? {} : { deviceCalls: quotas }),
});
const device = (rates: Readonly<Record<string, number>>, serial = 'one'): DeviceDescription =>
  ({ serial, capabilities: { rates } }) as unknown as DeviceDescription;

describe('the rate limiter', () => {
  const never = new Promise<void>(() => undefined);

  it('spaces calls of one operation evenly, in the order of their arrival', async () => {
    const clock = aClock();
    const limiter = new RateLimiter(clock, never);
    await Promise.all([1, 2, 3, 4].map(() => limiter.acquire(action('unwrap-key'), device({ 'unwrap-key': 10 }))));
    expect(clock.slept).toEqual([100, 200, 300]);
  });

  it('limits each operation and each device separately, and delays nothing without a rate', async () => {
    const clock = aClock();
    const limiter = new RateLimiter(clock, never);
    await limiter.acquire(action('unwrap-key'), device({ 'unwrap-key': 10, 'wrap-key': 10, 'delete-key': 0 }));
    await limiter.acquire(action('wrap-key'), device({ 'unwrap-key': 10, 'wrap-key': 10 }));
    await limiter.acquire(action('unwrap-key'), device({ 'unwrap-key': 10 }, 'another'));
    await limiter.acquire(action('delete-key'), device({ 'delete-key': 0 }));
    await limiter.acquire(action('find-keys'), device({}));
    expect(clock.slept).toEqual([]);
  });

  it('counts the operations behind an action, over all actions together', async () => {
    const clock = aClock();
    const limiter = new RateLimiter(clock, never);
    const account = device({ GetParametersForImport: 0.25, ImportKeyMaterial: 5 });
    await limiter.acquire(action('get-import-parameters', { GetParametersForImport: 1 }), account);
    await limiter.acquire(action('refuse-other', { GetParametersForImport: 2, ImportKeyMaterial: 1 }), account);
    await limiter.acquire(action('get-import-parameters', { GetParametersForImport: 1 }), account);
    expect(clock.slept).toEqual([4000, 12_000]);
  });

  it('does not delay one operation because of a long queue for another', async () => {
    const clock = aClock();
    const limiter = new RateLimiter(clock, never);
    const account = device({ GetParametersForImport: 0.25, ImportKeyMaterial: 5 });
    const both = action('both', { GetParametersForImport: 1, ImportKeyMaterial: 1 });
    for (let call = 0; call < 10; call += 1) await limiter.acquire(both, account);
    clock.slept.length = 0;
    await limiter.acquire(action('import', { ImportKeyMaterial: 1 }), account);
    expect(clock.slept).toEqual([2000]);
  });

  describe('with a lower quota', () => {
    const lowerRates = { rates: { token: 0.25 }, refusals: ['Throttled'] };
    const account = { name: 'account', serial: 'one', capabilities: { rates: { token: 1 }, lowerRates } };
    const description = account as unknown as DeviceDescription;
    const failure = (name: string): KeyferryError =>
      new KeyferryError('device-busy', 'busy', { operation: 'token', native: { name } });

    it.each([
      ['three refusals in a row', ['Throttled', 'Throttled', 'Throttled'], 4040],
      ['refusals between calls that work', ['Throttled', 'Throttled', null, 'Throttled', 'Throttled'], 1040],
      ['other failures', ['Internal', 'Internal', 'Internal'], 1040],
    ])('after %s', async (_name, answers, gapMs) => {
      const clock = aClock();
      const limiter = new RateLimiter(clock, never);
      for (const answer of answers) {
        await limiter.acquire(action('token'), description);
        if (answer !== null) limiter.noteFailure(failure(answer), description);
        clock.advance(1040);
      }
      await limiter.acquire(action('token'), description);
      await limiter.acquire(action('token'), description);
      expect(clock.slept).toEqual([gapMs]);
    });

    it('gives a call that is waiting a turn under the lower quota', async () => {
      const clock = aClock();
      const limiter = new RateLimiter(clock, never);
      await limiter.acquire(action('token'), description);
      const waiting = [1, 2].map(() => limiter.acquire(action('token'), description));
      for (let count = 0; count < 3; count += 1) limiter.noteFailure(failure('Throttled'), description);
      await Promise.all(waiting);
      expect(clock.slept).toEqual([1040, 2080, 1040, 5080]);
    });
  });

  it('does not wait for the old time if the clock is set back', async () => {
    const clock = aClock();
    const limiter = new RateLimiter(clock, never);
    const account = device({ import: 10 });
    await limiter.acquire(action('import'), account);
    clock.advance(-60_000);
    await limiter.acquire(action('import'), account);
    await limiter.acquire(action('import'), account);
    expect(clock.slept).toEqual([100]);
  });

  it('stops waiting when the run is interrupted', async () => {
    const clock = { ...aClock(), sleep: () => never };
    const limiter = new RateLimiter(clock, Promise.resolve());
    const slow = device({ slow: 0.001 });
    await limiter.acquire(action('slow'), slow);
    await expect(limiter.acquire(action('slow'), slow)).resolves.toBeUndefined();
  });

  it('does not save up unused calls', async () => {
    const clock = aClock();
    const limiter = new RateLimiter(clock, never);
    const quick = device({ a: 10 });
    await limiter.acquire(action('a'), quick);
    clock.advance(60_000);
    await limiter.acquire(action('a'), quick);
    await limiter.acquire(action('a'), quick);
    expect(clock.slept).toEqual([100]);
  });
});

describe('backoff', () => {
  const exponential = { backoff: 'exponential', delayMs: 100 } as const;

  it.each([
    [1, 0, 50],
    [1, 1, 100],
    [2, 1, 200],
    [5, 0, 800],
    [30, 1, 60_000],
  ])('after attempt %i with the random number %d is %i ms', (attempt, random, ms) => {
    expect(backoffMs(exponential, attempt, random)).toBe(ms);
  });

  it('does not grow if it is fixed', () => {
    expect([1, 2, 9].map((attempt) => backoffMs({ backoff: 'fixed', delayMs: 100 }, attempt, 1))).toEqual([
      100, 100, 100,
    ]);
  });
});

describe('the retry of a read', () => {
  const failing = (times: number, code: 'device-busy' | 'device-lost' | 'key-not-found') => {
    let calls = 0;
    return {
      calls: () => calls,
      read: async () => {
        calls += 1;
        if (calls <= times) throw new KeyferryError(code, 'no');
        return calls;
      },
    };
  };

  it('waits longer each time if the device is busy', async () => {
    const clock = aClock();
    const device = failing(3, 'device-busy');
    expect(await withRetry(clock, device.read)).toBe(4);
    expect(clock.slept).toEqual([100, 200, 400]);
  });

  it('stops after some attempts', async () => {
    const device = failing(100, 'device-busy');
    await expect(withRetry(aClock(), device.read)).rejects.toMatchObject({ code: 'device-busy' });
    expect(device.calls()).toBe(TRANSIENT_ATTEMPTS);
  });

  it.each(['device-lost', 'key-not-found'] as const)('does not happen after the error %s', async (code) => {
    const device = failing(1, code);
    await expect(withRetry(aClock(), device.read)).rejects.toMatchObject({ code });
    expect(device.calls()).toBe(1);
  });

  it('does not happen after a bug', async () => {
    let calls = 0;
    const read = async () => {
      calls += 1;
      throw new TypeError('a bug');
    };
    await expect(withRetry(aClock(), read)).rejects.toThrow('a bug');
    expect(calls).toBe(1);
  });
});

describe('the speed that people see', () => {
  const steady = (items: number, gapMs: number): SlidingRate => {
    const rate = new SlidingRate();
    for (let item = 0; item < items; item += 1) rate.finished(item * gapMs);
    return rate;
  };

  it('is not shown before thirty items', () => {
    expect(steady(29, 100).rate(2_900)).toBeNull();
    expect(steady(30, 100).rate(2_900)).not.toBeNull();
  });

  it('is the number of items per second', () => {
    expect(steady(100, 100).rate(9_900)).toBeCloseTo(10, 0);
  });

  it('ignores what happened long ago', () => {
    const rate = steady(1_000, 10);
    for (let item = 0; item < 60; item += 1) rate.finished(10_000 + (item + 1) * 1_000);
    expect(rate.rate(70_000)).toBeCloseTo(1, 0);
  });

  it('includes the bytes of large files, even if the files are not finished', () => {
    let now = 0;
    const bytes = new FileBytes({ now: () => now });
    bytes.expect(50_000_000);
    expect(bytes.progress()).toBeNull();
    bytes.expect(100_000_000);
    bytes.finish('small', 50_000_000);
    bytes.begin('large');
    for (; now < 4_000; now += 100) bytes.add('large', 1_000_000);
    expect(bytes.progress()).toMatchObject({ done: 90_000_000, total: 150_000_000 });
    expect(bytes.progress()?.rate).toBeCloseTo(10_000_000, -6);
    bytes.begin('large');
    expect(bytes.progress()?.done).toBe(50_000_000);
    bytes.finish('large', 100_000_000);
    expect(bytes.progress()?.done).toBe(150_000_000);
  });

  it('falls when nothing finishes', () => {
    const rate = steady(100, 100);
    expect(rate.rate(19_900)).toBeCloseTo(5, 0);
  });
});
