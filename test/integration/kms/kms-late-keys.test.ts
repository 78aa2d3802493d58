/** Tests migrations into KMS in which the reply of CreateKey is lost and KMS shows the new key only minutes later. */
import { describe, expect, it } from 'vitest';
import type { KmsFault } from '../../../src/simulators/kms/faults.ts';
import { changed } from '../../support/engine/engine-harness.ts';
import { skippingClock } from '../../support/engine/skipping-clock.ts';
import { kmsPlaybook, newKmsFixture } from '../../support/kms/kms-route-fixture.ts';
import { keysInKms } from '../../support/kms/kms-route-oracle.ts';
import { resumeKmsRoute, runKmsRoute } from '../../support/kms/kms-route-runs.ts';

const MINUTE = 60_000;
const QUICK = kmsPlaybook('classic-to-kms', (text) => changed(text, 'default: re-import', 'default: functional'));

const lostAndLate = (ms: number): readonly KmsFault[] => [
  { operation: 'CreateKey', kind: 'lose-reply', nth: 1 },
  { operation: 'CreateKey', kind: 'stale', nth: 1, reads: 0, ms },
];

describe('a KMS key that appears four minutes after a lost reply', () => {
  it('is the only one of its source key, and the other keys have moved before', async () => {
    const fixture = await newKmsFixture('classic-to-kms', { aes: 3 });
    const clock = skippingClock();
    const service = { clock: clock.now };
    const account = { faults: { faults: lostAndLate(4 * MINUTE) }, newKeyMs: 5 * MINUTE, service };
    const result = await runKmsRoute(fixture, { playbook: QUICK, clock, account });
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 3 }, leftovers: [] });
    const keys = await keysInKms(fixture.state('account'), clock.now);
    expect(keys.map(({ state }) => state)).toEqual(['Enabled', 'Enabled', 'Enabled']);
  });

  it('is found by the process that continues the run', async () => {
    const fixture = await newKmsFixture('classic-to-kms', { aes: 1 });
    const clock = skippingClock();
    const account = { newKeyMs: 5 * MINUTE, service: { clock: clock.now } };
    let interrupt = (): void => undefined;
    const first = { ...clock, now: clock.now, sleep: async () => interrupt() };
    const paused = await runKmsRoute(fixture, {
      playbook: QUICK,
      clock: first,
      account: { ...account, faults: { faults: lostAndLate(4 * MINUTE) } },
      onHandle: (handle) => {
        interrupt = handle.interrupt;
      },
    });
    expect(paused).toMatchObject({ state: 'paused', exitCode: 130 });
    expect(await resumeKmsRoute(fixture, paused.run, { clock, account })).toMatchObject({ state: 'done', exitCode: 0 });
    expect(clock.skippedMs).toBeGreaterThanOrEqual(3 * MINUTE);
    const keys = await keysInKms(fixture.state('account'), clock.now);
    expect(keys.map(({ state }) => state)).toEqual(['Enabled']);
  });
});
