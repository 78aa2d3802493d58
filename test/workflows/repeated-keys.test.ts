/** Tests keys that another run creates on the same device, while the first run does not know about that run. */
import { describe, expect, it } from 'vitest';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import { type FakeFixture, fakeFixture, lost, type Script } from '../support/engine/engine-fakes.ts';
import type { FakeKey } from '../support/engine/fake-device.ts';

/** While this run cleans up, another run creates a copy of the same key. */
const bringing = (fixture: () => FakeFixture, copy: FakeKey): Script => ({
  'source delete-key': async () => {
    fixture().target.keys = [...fixture().target.keys, copy];
    return undefined;
  },
});

const looks = (fixture: FakeFixture): number =>
  fixture.target.calls.filter(({ method }) => method === 'repeatedKeys').length;

describe('at its end, a run', () => {
  it('reports a key that another run has created too, and deletes neither copy', async () => {
    const fixture: FakeFixture = fakeFixture({ script: bringing(() => fixture, { label: 'key-2', id: '02' }) });
    const result = await fixture.run();
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { migrated: 2, needsAttention: 1 } });
    expect(fixture.labels('target')).toEqual(['key-1', 'key-2', 'key-2', 'key-3']);
    const items = (await fixture.entries(result.run)).flatMap(({ entry }) => (entry.kind === 'item' ? [entry] : []));
    expect(items.at(-1)).toMatchObject({
      item: 1,
      state: 'needs-attention',
      reason: expect.stringMatching(/^target has this key twice: .*the copies cannot be told apart \(id 02\)/),
      target: { device: 'target' },
      error: { code: 'needs-attention', hint: expect.stringContaining(`keyferry retry ${result.run}`) },
    });
  });

  it('says which copy is its own if the ids differ', async () => {
    const copy = { label: 'key-2', id: 'ee', material: 'key-2/02' };
    const fixture: FakeFixture = fakeFixture({ script: bringing(() => fixture, copy) });
    const result = await fixture.run();
    expect(result.counts).toMatchObject({ needsAttention: 1 });
    const reasons = (await fixture.entries(result.run)).flatMap(({ entry }) =>
      entry.kind === 'item' ? entry.reason : [],
    );
    expect(reasons.join()).toContain('This run created 02, and not ee.');
  });

  it('searches once for repeated keys, and not at all if no key has arrived', async () => {
    const fixture = fakeFixture();
    await fixture.run();
    expect(looks(fixture)).toBe(1);
    const empty = fakeFixture({ keys: [] });
    await empty.run();
    expect(looks(empty)).toBe(0);
  });

  it('succeeds even if it may not list the keys', async () => {
    const fixture = fakeFixture();
    Object.assign(fixture.target.bound.device, {
      repeatedKeys: async () => {
        throw new KeyferryError('permission-missing', 'the keys cannot be listed', { scope: 'run' });
      },
    });
    expect(await fixture.run()).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 3 } });
  });

  it('searches after a resume too', async () => {
    const fixture = fakeFixture({
      script: { 'target unwrap-key': async ({ label }) => (label === 'key-3' ? lost() : undefined) },
    });
    const paused = await fixture.run();
    expect([paused.state, looks(fixture)]).toEqual(['paused', 0]);
    fixture.script = {};
    fixture.target.keys = [...fixture.target.keys, { label: 'key-1', id: '01' }];
    expect(await fixture.resume(paused.run)).toMatchObject({ exitCode: 1, counts: { migrated: 2, needsAttention: 1 } });
  });

  it('accepts a key that is on the source twice with different ids', async () => {
    const keys = [
      { label: 'same', id: '01', material: 'same' },
      { label: 'same', id: '02', material: 'same' },
    ];
    const fixture: FakeFixture = fakeFixture({
      keys,
      script: {
        'target unwrap-key': async ({ usual }) => {
          const result = await usual();
          fixture.target.keys = [...fixture.target.keys].map((key) =>
            key.label === 'same' ? { ...key, material: 'same' } : key,
          );
          return result;
        },
      },
    });
    expect(await fixture.run()).toMatchObject({ exitCode: 0, counts: { migrated: 2 } });
  });
});
