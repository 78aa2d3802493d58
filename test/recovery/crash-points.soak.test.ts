/**
 * Stops a run of three keys at each write of its journal, and then cancels it, or continues it with an older journal.
 * At each stop, the test copies the state directory and both devices, as a power failure would leave them.
 *
 * CI has this kind of test in crashes.long.test.ts and lost-journal.long.test.ts.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import type { OnWrite } from '../../src/records/journal/sqlite/journal-writer.ts';
import type { RunResult } from '../../src/workflows/engine.ts';
import { camera } from '../support/engine/crash-images.ts';
import { expectMigrated, expectMoved } from '../support/engine/engine-end-state.ts';
import { type Fixture, keysOn, newFixture, restoreHome } from '../support/engine/engine-fixture.ts';
import {
  changed,
  EVERY_WRITE,
  inputsOf,
  journalOf,
  mainPlaybook,
  resume,
  run,
} from '../support/engine/engine-harness.ts';
import { runOn } from '../support/engine/engine-runs.ts';
import { everyNth, sized } from '../support/runner/sizes.ts';

/** One in this many states of the state directory is combined with later states of the devices. */
const OLD_JOURNAL_EVERY = sized(3, 1);

/** Resumes the run. Returns null if the run was already over when it was stopped. */
async function takeUp(
  fixture: Fixture,
  id: string,
  options: Parameters<typeof resume>[2] = {},
): Promise<RunResult | null> {
  try {
    return await resume(fixture, id, options);
  } catch (error) {
    if (error instanceof KeyferryError && error.code === 'run-finished') return null;
    throw error;
  }
}

async function expectOver(fixture: Fixture, id: string): Promise<void> {
  const { entries } = await journalOf(fixture, id);
  expect(entries.flatMap(({ entry }) => (entry.kind === 'phase' ? [entry.to] : [])).at(-1)).toBe('done');
}

describe('a run that is stopped and then cancelled', () => {
  it('keeps the keys that have arrived and deletes everything else, at whatever write it is stopped', async () => {
    const fixture = await newFixture({ count: 3 });
    const before = keysOn(fixture, 'classic');
    const { images, tuning } = camera(fixture);
    const whole = await run(fixture, { tuning });
    let cancelled = 0;
    for (const image of images.filter((_, index) => index % 2 === 0)) {
      const result = await takeUp(image.fixture, whole.run, { mode: 'cancel' });
      if (result === null) continue;
      const { counts, state } = result;
      expect(result, image.name).toMatchObject({ exitCode: 0, leftovers: [], error: null });
      expect(counts.migrated + counts.pending, image.name).toBe(3);
      // A run that had already begun to end is "done", because there was nothing left to cancel.
      expect(state, image.name).toBe(counts.pending === 0 && state === 'done' ? 'done' : 'cancelled');
      cancelled += state === 'cancelled' ? 1 : 0;
      const { entries, open } = await journalOf(image.fixture, whole.run);
      expect(open, image.name).toBe(0);
      const moved = new Set(
        entries.flatMap(({ entry }) => (entry.kind === 'item' && entry.state === 'migrated' ? [entry.item] : [])),
      );
      expect(moved.size).toBe(counts.migrated);
      const arrived = new Set(keysOn(image.fixture, 'cluster').map(({ label }) => label));
      expect(arrived.size, image.name).toBe(counts.migrated);
      expectMoved(
        image.fixture,
        before,
        before.filter(({ label }) => arrived.has(label)),
      );
    }
    expect(cancelled).toBeGreaterThan(20);
  });
});

const asItIs = (text: string): string => text;
/** Ids that the playbook sets have no room for the mark of a run. */
const withIds = (text: string): string => {
  const named = text.replaceAll('label: classic_wrap', 'id: c1a551c0, label: classic_wrap');
  return changed(named, 'label: keyferry-canary', 'id: ca4a47, label: keyferry-canary');
};

/** `cluster-to-cluster`, for these two devices: the copy of the transit key has the id of the first one. */
const withTransitKey = (): string =>
  readFileSync(join(import.meta.dirname, '../../playbooks/cluster-to-cluster.yaml'), 'utf8')
    .replace('old: cloudhsm', 'classic: luna-classic')
    .replace('new: cloudhsm', 'cluster: cloudhsm')
    .replace('from: old', 'from: classic')
    .replaceAll('old.', 'classic.')
    .replaceAll('new.', 'cluster.')
    .replaceAll('rsa-oaep-sha256', 'rsa-oaep-sha1');

describe('a run whose journal has lost its newest entries', () => {
  it.each(
    everyNth(
      2,
      [
        ['wrapping keys', asItIs],
        ['wrapping keys whose ids are set in the playbook', withIds],
        ['a transit key', withTransitKey],
      ],
      1,
    ),
  )('finishes with every key once and nothing left over, on a route with %s', async (_, edit) => {
    const fixture = await newFixture({ count: 3 });
    const before = keysOn(fixture, 'classic');
    const { images, tuning } = camera(fixture);
    const whole = await run(fixture, { tuning, playbook: mainPlaybook(edit) });
    const after = images.filter(({ point }) => point === 'after-commit');
    let combined = 0;
    for (const [index, then] of after.entries()) {
      if (index % OLD_JOURNAL_EVERY !== 0) continue;
      // Combines each state directory with two later states of the devices: one soon after it, and one long after it.
      for (const now of [after[index + 1 + (index % 5)], after[index + 11 + ((index * 7) % 23)]]) {
        if (now === undefined) continue;
        const restored = now.fixture.copy();
        restoreHome(restored, then.fixture);
        const name = `journal ${then.name}, devices ${now.name}`;
        const result = await takeUp(restored, whole.run).catch((error: Error) => {
          throw new Error(`${name}: ${error.message}`, { cause: error });
        });
        expect(result, name).toMatchObject({
          state: 'done',
          exitCode: 0,
          error: null,
          leftovers: [],
          counts: { total: 3, pending: 0, failed: 0, needsAttention: 0 },
        });
        expectMoved(restored, before, before);
        combined += 1;
      }
    }
    expect(combined).toBeGreaterThan(sized(10, 40));
  });
});

describe('a run that is refused and stopped while it cleans up', () => {
  it('still ends as refused, with its reason, and leaves nothing', async () => {
    const fixture = await newFixture({ count: 3 });
    const before = keysOn(fixture, 'classic');
    const { images, tuning } = camera(fixture);
    const defects = { cluster: { defects: ['unwrapped-extractable'] } };
    const inputs = { ...(await inputsOf(mainPlaybook())), extractable: 'false' };
    const whole = await run(fixture, { tuning, devices: defects, inputs });
    expect(whole).toMatchObject({ state: 'failed', error: { code: 'canary-failed' } });
    for (const image of images.filter((_, index) => index % sized(9, 3) === 0)) {
      const result = await takeUp(image.fixture, whole.run, { devices: defects });
      if (result === null) continue;
      expect(result, image.name).toMatchObject({
        state: 'failed',
        exitCode: 1,
        error: { code: 'canary-failed' },
        leftovers: [],
        counts: { pending: 3 },
      });
      expectMoved(image.fixture, before, []);
    }
  });
});

describe('a journal that cannot be written any more', () => {
  it.each(['before-commit', 'after-commit'] as const)(
    'at any write (%s) stops the run: no device is changed without an intent, and a resume finishes',
    async (at) => {
      for (let nth = 2; ; nth += sized(12, 6)) {
        const fixture = await newFixture({ count: 3 });
        const before = keysOn(fixture, 'classic');
        const calls: string[] = [];
        const watching = (call: string): void => {
          if (isFull && CHANGING.has(call)) calls.push(call);
        };
        let isFull = false;
        let writes = 0;
        const onWrite: OnWrite = (point) => {
          if (point !== at) return;
          writes += 1;
          if (writes < nth) return;
          isFull = true;
          throw new KeyferryError('disk-full', 'the disk is full');
        };
        const { result, devices } = await runOn(
          { classic: { before: watching }, cluster: { before: watching } },
          { fixture, tuning: { ...EVERY_WRITE, onWrite } },
        );
        if (!isFull) {
          await expectMigrated(fixture, before, result);
          expect(nth).toBeGreaterThan(30);
          return;
        }
        expect(result, `write ${nth}`).toMatchObject({ exitCode: 8, error: { code: 'disk-full' } });
        // Only calls with an earlier intent may still have been running: at most one call for each of the three keys.
        expect(calls.length, `write ${nth}: ${calls.join()}`).toBeLessThanOrEqual(3);
        const { entries } = await journalOf(fixture, result.run);
        const intended = entries.filter(({ entry }) => entry.kind === 'intent' && entry.action === 'unwrap-key').length;
        expect(devices.calls('cluster', 'C_UnwrapKey'), `write ${nth}`).toBeLessThanOrEqual(intended);
        const resumed = await takeUp(fixture, result.run);
        if (resumed === null) await expectOver(fixture, result.run);
        else await expectMigrated(fixture, before, resumed);
      }
    },
  );
});

const CHANGING: ReadonlySet<string> = new Set([
  'C_CreateObject',
  'C_DestroyObject',
  'C_GenerateKey',
  'C_GenerateKeyPair',
  'C_UnwrapKey',
]);
