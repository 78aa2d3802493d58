/** Tests runs that another process resumes, and runs whose failed keys are retried. */
import { describe, expect, it } from 'vitest';
import { fakeFixture, lost, lostAfterCallFor, refuse } from '../support/engine/engine-fakes.ts';
import { halfWay, narrow } from '../support/engine/engine-half-way.ts';
import { fakeDevice } from '../support/engine/fake-device.ts';

const NAMES = ['key-1', 'key-2', 'key-3'];

describe('a retry', () => {
  const failing = {
    'target unwrap-key': async ({ label }: { label: string | null }) => (label === 'key-2' ? refuse() : undefined),
  };

  it('moves the failed keys in a new generation, for which prepare runs again', async () => {
    const fixture = fakeFixture({ script: failing });
    const first = await fixture.run(narrow());
    expect(first).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 1, migrated: 2 } });
    fixture.script = {};
    const again = await fixture.resume(first.run, narrow(), { mode: 'retry' });
    expect(again).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 3, failed: 0 }, leftovers: [] });
    expect(fixture.called('target perform generate-rsa-key-pair')).toHaveLength(2);
    expect(fixture.called('target perform unwrap-key')).toEqual(['key-1', 'key-2', 'key-3', 'key-2']);
    expect(fixture.labels('target')).toEqual(NAMES);
    const generations = (await fixture.entries(first.run)).flatMap(({ entry }) =>
      entry.kind === 'intent' ? [entry.call.generation] : [],
    );
    expect(new Set(generations)).toEqual(new Set([1, 2]));
  });

  it('continues in the same generation if it was stopped', async () => {
    const fixture = fakeFixture({ script: failing });
    const first = await fixture.run(narrow());
    fixture.script = { 'source import-public-key': async () => lost() };
    expect(await fixture.resume(first.run, narrow(), { mode: 'retry' })).toMatchObject({
      state: 'paused',
      exitCode: 7,
    });
    fixture.script = {};
    expect(await fixture.resume(first.run, narrow())).toMatchObject({ state: 'done', counts: { migrated: 3 } });
    expect(fixture.called('target perform generate-rsa-key-pair')).toHaveLength(2);
    expect(fixture.labels('target')).toEqual(NAMES);
    expect(fixture.labels('source')).toEqual(NAMES);
  });

  it('of a paused run uses the existing wrapping keys', async () => {
    const fixture = fakeFixture({
      script: {
        'target unwrap-key': async ({ label }) =>
          label === 'key-1' ? refuse() : label === 'key-2' ? lost() : undefined,
      },
    });
    const paused = await fixture.run(narrow());
    expect(paused).toMatchObject({ state: 'paused', counts: { failed: 1, pending: 2 } });
    fixture.script = {};
    const again = await fixture.resume(paused.run, narrow(), { mode: 'retry' });
    expect(again).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 3 } });
    expect(fixture.called('target perform generate-rsa-key-pair')).toHaveLength(1);
  });

  it('is refused if the run has not cleaned up yet', async () => {
    const fixture = fakeFixture({ script: { ...failing, 'source delete-key': async () => lost() } });
    const paused = await fixture.run(narrow());
    expect(paused).toMatchObject({ state: 'paused', counts: { failed: 1, pending: 0 } });
    fixture.script = {};
    await expect(fixture.resume(paused.run, narrow(), { mode: 'retry' })).rejects.toMatchObject({
      code: 'run-finished',
    });
    expect(await fixture.resume(paused.run, narrow())).toMatchObject({ state: 'done', counts: { failed: 1 } });
    expect(await fixture.resume(paused.run, narrow(), { mode: 'retry' })).toMatchObject({ counts: { migrated: 3 } });
  });

  it('of a cancelled run also moves the keys that had not started', async () => {
    const fixture = fakeFixture({
      script: { 'target unwrap-key': async ({ label }) => (label === 'key-2' ? lost() : undefined) },
    });
    const paused = await fixture.run(narrow());
    fixture.script = {};
    await fixture.resume(paused.run, narrow(), { mode: 'cancel' });
    const again = await fixture.resume(paused.run, narrow(), { mode: 'retry' });
    expect(again).toMatchObject({ state: 'done', counts: { migrated: 3 }, leftovers: [] });
    expect(fixture.labels('target')).toEqual(NAMES);
  });
});

describe('a resumed run', () => {
  it('is refused on other devices, and nothing is changed', async () => {
    const fixture = fakeFixture();
    const { handle, gate } = await halfWay(fixture);
    handle.interrupt();
    gate.open();
    await handle.result;
    const before = fixture.log.length;
    const other = fakeDevice({ role: 'target', serial: 'another-serial' });
    (fixture.devices as Map<string, typeof other.bound>).set('target', other.bound);
    await expect(fixture.resume(handle.run, narrow())).rejects.toMatchObject({ code: 'plan-devices', exitCode: 3 });
    expect(fixture.log).toHaveLength(before);
    expect(other.calls).toEqual([]);
  });

  it('is refused while another process owns the run', async () => {
    const fixture = fakeFixture();
    const { handle, gate } = await halfWay(fixture);
    await expect(fixture.resume(handle.run, narrow())).rejects.toMatchObject({ code: 'run-held', exitCode: 6 });
    gate.open();
    expect(await handle.result).toMatchObject({ state: 'done', counts: { migrated: 3 } });
  });

  it('fails with its original error if it was stopped while it ended', async () => {
    const fixture = fakeFixture({ script: { 'source delete-key': async () => lost() } });
    fixture.spki.source = 'stranger';
    const paused = await fixture.run(narrow());
    expect(paused).toMatchObject({ state: 'paused', exitCode: 7 });
    fixture.script = {};
    const result = await fixture.resume(paused.run, narrow());
    expect(result).toMatchObject({
      state: 'failed',
      exitCode: 1,
      error: { code: 'wrapping-key-swapped' },
      leftovers: [],
    });
    expect(fixture.called('source perform wrap-key')).toEqual([]);
    expect(fixture.labels('source')).toEqual(NAMES);
  });

  it('still knows which keys had changed since the plan', async () => {
    const fixture = fakeFixture({
      script: { 'target unwrap-key': async ({ label }) => (label === 'key-1' ? lost() : undefined) },
    });
    const paused = await fixture.run(narrow(), { stale: new Map([[2, 'extractable was true and is false']]) });
    expect(paused).toMatchObject({ state: 'paused', counts: { failed: 1, pending: 2 } });
    fixture.script = {};
    const result = await fixture.resume(paused.run, narrow());
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { migrated: 2, failed: 1 } });
    expect(fixture.called('source perform wrap-key')).not.toContain('key-3');
  });

  it('parks a key that may have arrived if the source key cannot be read any more', async () => {
    const fixture = fakeFixture({ script: { 'target unwrap-key': lostAfterCallFor('key-2') } });
    const paused = await fixture.run(narrow());
    fixture.script = {};
    fixture.source.keys = [...fixture.source.keys].filter(({ label }) => label !== 'key-2');
    const result = await fixture.resume(paused.run, narrow());
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { migrated: 2, needsAttention: 1 } });
    const item = (await fixture.entries(paused.run)).find(({ entry }) => entry.kind === 'item' && entry.item === 1);
    expect(item?.entry).toMatchObject({ state: 'needs-attention', reason: expect.stringContaining('unwrap-key') });
  });

  it('parks a key that may have arrived if the source does not wrap it any more', async () => {
    const fixture = fakeFixture({ script: { 'target unwrap-key': lostAfterCallFor('key-2') } });
    const paused = await fixture.run(narrow());
    fixture.script = { 'source wrap-key': async ({ label }) => (label === 'key-2' ? refuse() : undefined) };
    const result = await fixture.resume(paused.run, narrow());
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { migrated: 2, needsAttention: 1, failed: 0 } });
  });
});
