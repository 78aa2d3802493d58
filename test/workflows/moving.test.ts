/**
 * Tests runs with many items: how many move at the same time, the ramp, what stops the run, and items that are not
 * moved because of the plan or because they have changed.
 */
import { describe, expect, it } from 'vitest';
import type { Finding } from '../../src/device/adapter.ts';
import type { Expression, Policy } from '../../src/playbook/model.ts';
import { isKeyRef, labelText } from '../../src/primitives/keys/key-record.ts';
import {
  aGate,
  canaryStep,
  eachSteps,
  fakeFixture,
  keysNamed,
  noAnswer,
  refuse,
  routePlaybook,
  type Script,
} from '../support/engine/engine-fakes.ts';
import { anExpression } from '../support/playbooks/plan-playbook.ts';

const policy = (rest: Partial<Policy>): Policy => ({ concurrency: 4, ramp: [{ share: 1 }], stopWhen: null, ...rest });

/**
 * Notes at the start of each unwrap how many are under way. The unwraps of a group wait for each other, so that all of
 * them are under way at once on any machine.
 */
function watched(groups: readonly number[]): { readonly script: Script; readonly seen: number[] } {
  const seen: number[] = [];
  const gates = groups.map(() => aGate());
  const groupOf = groups.flatMap((size, group) => Array(size).fill(group) as number[]);
  let underWay = 0;
  return {
    seen,
    script: {
      'target unwrap-key': async ({ usual }) => {
        underWay += 1;
        const group = groupOf[seen.length] ?? 0;
        seen.push(underWay);
        if (groupOf[seen.length] !== group) gates[group]?.open();
        await gates[group]?.passed;
        // Gives a key that must not start yet the time to start.
        await new Promise((resolve) => setTimeout(resolve, 15));
        underWay -= 1;
        return await usual();
      },
    },
  };
}

describe('the window', () => {
  it('is as wide as the playbook says, and no wider', async () => {
    const { script, seen } = watched([3, 3, 3, 3]);
    const fixture = fakeFixture({ keys: keysNamed(12), script });
    const result = await fixture.run(routePlaybook({ policy: policy({ concurrency: 3 }) }));
    expect(result).toMatchObject({ state: 'done', counts: { migrated: 12 } });
    expect(Math.max(...seen)).toBe(3);
  });

  it('is as wide as the command line says, if the option is set', async () => {
    const { script, seen } = watched([1, 1, 1, 1]);
    const fixture = fakeFixture({ keys: keysNamed(4), script });
    await fixture.run(routePlaybook({ policy: policy({ concurrency: 4 }) }), { concurrency: 1 });
    expect(seen).toEqual([1, 1, 1, 1]);
  });
});

describe('the ramp', () => {
  it('finishes each of the first batches before the next one starts', async () => {
    const { script, seen } = watched([1, 2, 6]);
    const fixture = fakeFixture({ keys: keysNamed(9), script });
    const ramp = [{ count: 1 }, { count: 2 }, { share: 1 }];
    await fixture.run(routePlaybook({ policy: policy({ concurrency: 8, ramp }) }));
    expect(seen).toEqual([1, 1, 2, 1, 2, 3, 4, 5, 6]);
  });

  it('rounds a share of all items up to at least one', async () => {
    const { script, seen } = watched([1, 2, 5]);
    const fixture = fakeFixture({ keys: keysNamed(8), script });
    const ramp = [{ share: 0.01 }, { share: 0.25 }, { share: 1 }];
    await fixture.run(routePlaybook({ policy: policy({ concurrency: 8, ramp }) }));
    expect(seen).toEqual([1, 1, 2, 1, 2, 3, 4, 5]);
  });
});

describe('a first key that fails', () => {
  const script: Script = { 'target unwrap-key': async ({ label }) => (label === 'key-1' ? refuse() : undefined) };
  const ramp = [{ count: 1 }, { share: 1 }];

  it('stops the run if no canary has proved the route', async () => {
    const fixture = fakeFixture({ keys: keysNamed(5), script });
    const result = await fixture.run(routePlaybook({ policy: policy({ ramp }) }));
    expect(result).toMatchObject({
      state: 'paused',
      exitCode: 1,
      error: { code: 'run-stopped' },
      counts: { failed: 1, pending: 4 },
    });
    expect(fixture.called('target perform unwrap-key')).toEqual(['key-1']);
    expect(fixture.called('target perform delete-key')).toEqual([]);
  });

  it('fails alone if a canary has proved the route', async () => {
    const fixture = fakeFixture({ keys: keysNamed(5), script });
    const result = await fixture.run(routePlaybook({ canary: canaryStep(), policy: policy({ ramp }) }));
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 1, migrated: 4 } });
  });
});

describe('stop-when', () => {
  const moreThanOne: Expression = anExpression([{ kind: 'count' }], ({ counts }) => (counts?.failed ?? 0) > 1, 'bool');
  const bad = (labels: readonly string[]): Script => ({
    'target unwrap-key': async ({ label }) => (labels.includes(label ?? '') ? refuse() : undefined),
  });

  it('pauses the run, and a resume moves the remaining keys', async () => {
    const fixture = fakeFixture({ keys: keysNamed(8), script: bad(['key-2', 'key-4']) });
    const playbook = routePlaybook({ policy: policy({ concurrency: 1, stopWhen: moreThanOne }) });
    const paused = await fixture.run(playbook);
    expect(paused).toMatchObject({
      state: 'paused',
      exitCode: 1,
      error: { code: 'run-stopped' },
      counts: { failed: 2 },
    });
    // One more key may start: a key gives its place to the next one before its end is written.
    expect(fixture.called('target perform unwrap-key').length).toBeLessThanOrEqual(5);
    expect(fixture.called('target perform delete-key')).toEqual([]);
    fixture.script = {};
    const resumed = await fixture.resume(paused.run, playbook);
    expect(resumed).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 2, migrated: 6 } });
  });

  it('lets the run continue below the limit', async () => {
    const fixture = fakeFixture({ keys: keysNamed(8), script: bad(['key-3']) });
    const result = await fixture.run(routePlaybook({ policy: policy({ stopWhen: moreThanOne }) }));
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 1, migrated: 7 } });
  });

  it('counts keys that need attention as failed', async () => {
    const fixture = fakeFixture({
      keys: keysNamed(6),
      script: {
        'target unwrap-key': async ({ label }) => (['key-1', 'key-2'].includes(label ?? '') ? noAnswer() : undefined),
        'target reconcile unwrap-key': async () => ({ state: 'ambiguous', reason: 'two of them' }),
      },
    });
    const result = await fixture.run(routePlaybook({ policy: policy({ concurrency: 1, stopWhen: moreThanOne }) }));
    expect(result).toMatchObject({ state: 'paused', error: { code: 'run-stopped' }, counts: { needsAttention: 2 } });
    expect(result.counts.pending).toBeGreaterThanOrEqual(3);
  });
});

describe('items that the plan does not move', () => {
  /** Finds this result for the key with this label. */
  const finds = (label: string, finding: Finding) => (args: Readonly<Record<string, unknown>>) => {
    const key = [args.like, args.key].find(isKeyRef);
    return key !== undefined && labelText(key.locator.label) === label ? [finding] : [];
  };

  it('end at once with the reason from the plan, and no call is made for them', async () => {
    const fixture = fakeFixture({
      keys: keysNamed(4),
      source: {
        findings: {
          'require-attribute': finds('key-3', { level: 'skip', reason: 'not extractable' }),
          'wrap-key': finds('key-1', { level: 'block', reason: 'too long' }),
        },
      },
      target: { findings: { 'unwrap-key': finds('key-2', { level: 'duplicate', reason: 'it arrived before' }) } },
    });
    const result = await fixture.run();
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { skipped: 3, migrated: 1 } });
    const reasons = (await fixture.entries(result.run)).flatMap(({ entry }) =>
      entry.kind === 'item' && entry.state === 'skipped' ? [entry.reason] : [],
    );
    expect(reasons.sort()).toEqual(['already-there: it arrived before', 'blocked: too long', 'not extractable']);
    expect(fixture.called('target perform unwrap-key')).toEqual(['key-4']);
    expect(fixture.called('source perform wrap-key')).toEqual(['key-4']);
  });
});

describe('a key that has changed since the plan', () => {
  it('fails as stale if the change was already known, and is not touched', async () => {
    const fixture = fakeFixture();
    const result = await fixture.run(routePlaybook(), { stale: new Map([[1, 'it is no longer on the device']]) });
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 1, migrated: 2 } });
    const stale = (await fixture.entries(result.run)).find(({ entry }) => entry.kind === 'item' && entry.item === 1);
    expect(stale?.entry).toMatchObject({ state: 'failed', error: { code: 'key-stale' } });
    expect(fixture.called('source perform wrap-key').sort()).toEqual(['key-1', 'key-3']);
  });

  it('fails as stale if its key material is different, and is not wrapped', async () => {
    const fixture = fakeFixture();
    const result = await fixture.run(routePlaybook(), {
      beforeRun: () => {
        fixture.source.keys = keysNamed(3).map((key) => (key.label === 'key-2' ? { ...key, material: 'other' } : key));
      },
    });
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 1, migrated: 2 } });
    expect(fixture.called('source perform wrap-key').sort()).toEqual(['key-1', 'key-3']);
    expect(fixture.labels('target')).toEqual(['key-1', 'key-3']);
  });

  it('fails if it was deleted', async () => {
    const fixture = fakeFixture();
    const result = await fixture.run(routePlaybook(), {
      beforeRun: () => {
        fixture.source.keys = keysNamed(2);
      },
    });
    expect(result).toMatchObject({ state: 'done', counts: { failed: 1, migrated: 2 } });
  });

  it('is skipped if a check says so, or fails if the playbook asks for that', async () => {
    const script: Script = {
      'source require-attribute': async ({ label }) => (label === 'key-2' ? refuse() : undefined),
    };
    const skipping = await fakeFixture({ script }).run();
    expect(skipping).toMatchObject({ state: 'done', exitCode: 0, counts: { skipped: 1, migrated: 2 } });
    const failing = await fakeFixture({ script }).run(routePlaybook({ each: eachSteps({ otherwise: 'fail' }) }));
    expect(failing).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 1, migrated: 2 } });
  });
});
