/**
 * Checks the state of the devices after a run has ended. These conditions must be true whatever happened during the
 * run.
 */
import { expect } from 'vitest';
import type { RunResult } from '../../../src/workflows/engine.ts';
import { type Fixture, identity, keysOn, type SeenKey } from './engine-fixture.ts';
import { journalOf } from './engine-harness.ts';

/** Every key of the source exactly once on the target, nothing else on either side, and a journal that says so. */
export async function expectMigrated(
  fixture: Fixture,
  before: readonly SeenKey[],
  result: Pick<RunResult, 'run' | 'state' | 'counts' | 'leftovers' | 'error' | 'exitCode'>,
): Promise<void> {
  expect(result).toMatchObject({
    state: 'done',
    exitCode: 0,
    error: null,
    leftovers: [],
    counts: { total: before.length, migrated: before.length, pending: 0, failed: 0, needsAttention: 0 },
  });
  expectMoved(fixture, before, before);
  const { open } = await journalOf(fixture, result.run);
  expect(open).toBe(0);
}

/**
 * `moved` of the source's keys are on the target, as they should be; the source is as it was; no key of the run's own
 * is left.
 */
export function expectMoved(fixture: Fixture, before: readonly SeenKey[], moved: readonly SeenKey[]): void {
  const target = keysOn(fixture, 'cluster');
  expect(target.map(identity).sort()).toEqual(moved.map(identity).sort());
  expect(target.filter((key) => !key.extractable || !key.sensitive)).toEqual([]);
  expect(keysOn(fixture, 'classic').map(identity).sort()).toEqual(before.map(identity).sort());
}

/** Nothing was moved and nothing is left of the attempt. */
export const expectUntouched = (fixture: Fixture, before: readonly SeenKey[]): void => expectMoved(fixture, before, []);
