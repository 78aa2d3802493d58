/**
 * Tests lost replies of a device that may show a new object only minutes after the call. No test waits for the time
 * that it is about.
 */
import { describe, expect, it } from 'vitest';
import type { KeyRef } from '../../src/primitives/keys/key-record.ts';
import type { Progress, RunHandle } from '../../src/workflows/engine.ts';
import {
  done,
  eachSteps,
  type FakeFixture,
  fakeFixture,
  keysNamed,
  noAnswer,
  refuse,
  routePlaybook,
} from '../support/engine/engine-fakes.ts';
import { fakeRecord } from '../support/engine/fake-device.ts';
import { skippingClock } from '../support/engine/skipping-clock.ts';

const MINUTE = 60_000;
const LATE = { state: 'absent', appearsWithinMs: 5 * MINUTE } as const;

/** The answer of the first call for `key-1` is lost, and the device never shows its object. */
const losingFixture = (keys = 3): FakeFixture =>
  fakeFixture({
    keys: keysNamed(keys),
    script: {
      'target unwrap-key': async ({ label, nth }) => (label === 'key-1' && nth === 1 ? noAnswer() : undefined),
      'target reconcile unwrap-key': async () => LATE,
    },
  });

describe('a lost reply of a device that may show the new object late', () => {
  it('delays only its own key, which waits for the whole time before the call is repeated', async () => {
    const fixture = losingFixture();
    const clock = skippingClock(() => fixture.labels('target').filter((label) => label.startsWith('key-')).length >= 2);
    const notices: string[] = [];
    const shown: Progress[] = [];
    const observer = {
      notice: (text: string) => void notices.push(text),
      progress: (each: Progress) => void shown.push(each),
    };
    const result = await fixture.run(routePlaybook(), { clock, observer, concurrency: 1 });
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 3 } });
    expect(fixture.called('target perform unwrap-key')).toEqual(['key-1', 'key-2', 'key-3', 'key-1']);
    expect(clock.skippedMs).toBeGreaterThanOrEqual(5 * MINUTE - 5_000);
    expect(notices.filter((text) => text.includes('waits'))).toEqual([
      expect.stringMatching(/^"key-1" waits for up to 5 minutes: target did not answer unwrap-key/),
    ]);
  });

  it('is not repeated if the object appears while its key waits', async () => {
    const fixture = losingFixture();
    fixture.script = {
      'target unwrap-key': async ({ label, usual }) => {
        if (label !== 'key-1') return undefined;
        await usual();
        return noAnswer();
      },
      'target reconcile unwrap-key': async ({ nth }) => (nth < 3 ? LATE : undefined),
    };
    const clock = skippingClock();
    expect(await fixture.run(routePlaybook(), { clock })).toMatchObject({ state: 'done', counts: { migrated: 3 } });
    expect(fixture.called('target perform unwrap-key').filter((label) => label === 'key-1')).toHaveLength(1);
    expect(clock.skippedMs).toBeLessThan(5 * MINUTE);
  });

  it('is waited for by the next process for the rest of the time', async () => {
    const fixture = losingFixture(1);
    const clock = skippingClock();
    let handle: RunHandle | null = null;
    const sleep = clock.sleep;
    // The operator interrupts the run in the third minute.
    clock.sleep = async (ms) => {
      if (clock.skippedMs >= 2 * MINUTE) handle?.interrupt();
      else await sleep(ms);
    };
    handle = await fixture.start(routePlaybook(), { clock });
    const paused = await handle.result;
    expect(paused).toMatchObject({ state: 'paused', exitCode: 130, counts: { pending: 1 } });
    expect(fixture.called('target perform unwrap-key')).toHaveLength(1);
    clock.sleep = sleep;
    expect(await fixture.resume(paused.run, routePlaybook(), { clock })).toMatchObject({ state: 'done', exitCode: 0 });
    expect(fixture.called('target perform unwrap-key')).toHaveLength(2);
    expect(clock.skippedMs).toBeGreaterThanOrEqual(5 * MINUTE - 5_000);
    expect(clock.skippedMs).toBeLessThan(6 * MINUTE);
  });

  it('does not let a key that waits stand for the first key of the ramp', async () => {
    const fixture = losingFixture(4);
    const { 'target unwrap-key': losing } = fixture.script;
    fixture.script = {
      ...fixture.script,
      'target unwrap-key': async (told) => (told.label === 'key-1' ? losing?.(told) : refuse()),
    };
    const policy = { concurrency: 4, ramp: [{ count: 1 }, { share: 1 }], stopWhen: null };
    const playbook = routePlaybook({ each: eachSteps(), policy });
    const result = await fixture.run(playbook, {
      clock: skippingClock(() => fixture.called('target perform unwrap-key').length >= 2),
    });
    expect(result).toMatchObject({ state: 'paused', error: { code: 'run-stopped' } });
    expect(fixture.called('target perform unwrap-key')).not.toContain('key-3');
  });

  it.each([
    ['is deleted if nobody uses it', undefined, []],
    [
      'is reported if the device refuses to delete it',
      refuse,
      [expect.stringMatching(/only after several minutes; it was not deleted/)],
    ],
  ])('leaves an object that appears after its replacement, which %s', async (_name, deletion, reasons) => {
    const marker = 'a1b2c3d4e5f60718';
    const late = fakeRecord({ label: 'key-1', id: marker }, 'serial-target');
    const fixture = fakeFixture({
      keys: keysNamed(1),
      target: { marked: (mark) => (mark === marker ? [{ kind: 'key', device: 'target', locator: late.locator }] : []) },
      script: {
        'target expect unwrap-key': async () => ({ expectation: { kind: 'marker', id: marker }, already: null }),
        'target unwrap-key': async ({ nth }) => (nth === 1 ? noAnswer() : undefined),
        'target reconcile unwrap-key': async () => LATE,
        'target delete-key': async ({ call }) => {
          if ((call.args.key as KeyRef).locator.id !== marker) return undefined;
          deleted.push(marker);
          return deletion?.() ?? done();
        },
      },
    });
    const deleted: string[] = [];
    const result = await fixture.run(routePlaybook(), { clock: skippingClock() });
    expect(result).toMatchObject({ state: 'done', counts: { migrated: 1 } });
    expect(deleted).toEqual([marker]);
    expect(result.leftovers.map(({ reason }) => reason)).toEqual(reasons);
  });

  it('is looked for at the end, although another key has failed', async () => {
    const fixture = losingFixture(2);
    const losing = fixture.script['target unwrap-key'];
    fixture.script = {
      ...fixture.script,
      'target expect unwrap-key': async ({ label }) => ({
        expectation: { kind: 'marker', id: `a1b2c3d4 ${label}` },
        already: null,
      }),
      'target unwrap-key': async (told) => (told.label === 'key-2' ? refuse() : losing?.(told)),
    };
    const result = await fixture.run(routePlaybook(), { clock: skippingClock() });
    expect(result).toMatchObject({ state: 'done', counts: { migrated: 1, failed: 1 } });
  });

  it('keeps an object that appeared in time for the run to use it', async () => {
    const marker = 'a1b2c3d4e5f60718';
    const fixture = losingFixture(1);
    const { locator } = fakeRecord({ label: 'key-1', id: '01' }, 'serial-target');
    const found = fakeFixture({
      keys: keysNamed(1),
      target: { marked: (mark) => (mark === marker ? [{ kind: 'key', device: 'target', locator }] : []) },
      script: {
        ...fixture.script,
        'target expect unwrap-key': async () => ({ expectation: { kind: 'marker', id: marker }, already: null }),
      },
    });
    const result = await found.run(routePlaybook(), { clock: skippingClock() });
    expect(result).toMatchObject({ state: 'done', counts: { migrated: 1 }, leftovers: [] });
    expect(found.labels('target')).toEqual(['key-1']);
    expect(found.called('target perform delete-key')).not.toContain('key-1');
  });
});
