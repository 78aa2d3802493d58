/**
 * Tests the blocks around the items: prepare, canary, after-each and finally. Also tests which objects an unfinished
 * run lists as its own.
 */
import { describe, expect, it } from 'vitest';
import type { Playbook, Step } from '../../src/playbook/model.ts';
import type { KeyRef } from '../../src/primitives/keys/key-record.ts';
import {
  canaryStep,
  eachSteps,
  type FakeFixture,
  fakeFixture,
  keysNamed,
  lost,
  noAnswer,
  refuse,
  routePlaybook,
  type Script,
} from '../support/engine/engine-fakes.ts';
import { type FakeKey, fakeRecord } from '../support/engine/fake-device.ts';
import { ACTIONS, anAction, anExpression, anOutput, aStep, theKey } from '../support/playbooks/plan-playbook.ts';

const NOTHING_LEFT = ['key-1', 'key-2', 'key-3'];

describe('finally', () => {
  it('deletes what prepare created when the run is done', async () => {
    const fixture = fakeFixture();
    expect(await fixture.run()).toMatchObject({ state: 'done', leftovers: [] });
    expect(fixture.labels('source')).toEqual(NOTHING_LEFT);
    expect(fixture.labels('target')).toEqual(NOTHING_LEFT);
  });

  it('continues after a step that fails, and names what is left', async () => {
    const fixture = fakeFixture({ script: { 'source delete-key': async () => refuse() } });
    const result = await fixture.run();
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 3 } });
    expect(result.leftovers).toEqual([
      { device: 'source', object: expect.stringContaining('clean_wrapper'), reason: 'the device refused' },
    ]);
    expect(fixture.labels('target')).toEqual(NOTHING_LEFT);
    expect(fixture.labels('source')).toEqual([...NOTHING_LEFT, 'wrapping']);
  });

  it('waits if a device is lost: the run pauses, and the next process finishes it', async () => {
    const fixture = fakeFixture({
      script: { 'target delete-key': async ({ nth }) => (nth === 2 ? lost() : undefined) },
    });
    const paused = await fixture.run();
    expect(paused).toMatchObject({ state: 'paused', exitCode: 7, counts: { migrated: 3, pending: 0 } });
    expect(fixture.labels('target')).toEqual([...NOTHING_LEFT, 'wrapping']);
    fixture.script = {};
    expect(await fixture.resume(paused.run)).toMatchObject({ state: 'done', exitCode: 0, leftovers: [] });
    expect(fixture.labels('target')).toEqual(NOTHING_LEFT);
    // Neither prepare nor any item runs again.
    expect(fixture.called('target perform generate-rsa-key-pair')).toHaveLength(1);
    expect(fixture.called('target perform unwrap-key')).toHaveLength(3);
  });

  it('does not run when the run pauses, and the run lists the objects that it still needs', async () => {
    const fixture = fakeFixture({ script: { 'target unwrap-key': async () => lost() } });
    const paused = await fixture.run();
    expect(paused.state).toBe('paused');
    expect(fixture.called('target perform delete-key')).toEqual([]);
    expect(paused.leftovers.map(({ device, object }) => `${device} ${object}`).sort()).toEqual([
      expect.stringMatching(/^source .*wrapping/),
      expect.stringMatching(/^target .*wrapping/),
      expect.stringMatching(/^target .*wrapping/),
    ]);
  });
});

describe('an object that the run created but its journal does not know', () => {
  const half: FakeKey = { label: 'half', id: 'ab', class: 'private', type: 'rsa' };
  const ref: KeyRef = { kind: 'key', device: 'target', locator: fakeRecord(half, 'serial-target').locator };

  it('is deleted when the run ends', async () => {
    const fixture: FakeFixture = fakeFixture({
      target: { keys: [half], marked: () => (fixture.labels('target').includes('half') ? [ref] : []) },
    });
    expect(await fixture.run()).toMatchObject({ state: 'done', exitCode: 0, leftovers: [] });
    expect(fixture.labels('target')).toEqual(NOTHING_LEFT);
  });

  it('is reported as left over, with exit code 1, if it cannot be deleted', async () => {
    const fixture = fakeFixture({
      target: { keys: [half], marked: () => [ref] },
      script: { 'target delete-key': async ({ label }) => (label === 'half' ? refuse() : undefined) },
    });
    expect(await fixture.run()).toMatchObject({
      state: 'done',
      exitCode: 1,
      counts: { migrated: 3 },
      leftovers: [
        {
          device: 'target',
          object: 'private key (rsa) label "half" id ab',
          reason: 'could not be deleted: the device refused',
        },
      ],
    });
  });
});

describe('prepare', () => {
  it('ends the run if it fails, and its objects are deleted', async () => {
    const fixture = fakeFixture({ script: { 'source import-public-key': async () => refuse() } });
    const result = await fixture.run();
    expect(result).toMatchObject({
      state: 'failed',
      exitCode: 1,
      error: { code: 'device-refused' },
      leftovers: [],
      counts: { pending: 3 },
    });
    expect(fixture.called('source perform wrap-key')).toEqual([]);
    expect(fixture.labels('target')).toEqual([]);
    expect(fixture.labels('source')).toEqual(NOTHING_LEFT);
  });

  it('creates objects that finally keeps: they are results of a completed run, and left over otherwise', async () => {
    const { leftovers } = await fakeFixture().run(routePlaybook({ finally: [] }));
    expect(leftovers.map(({ reason }) => reason)).toEqual(Array(3).fill(expect.stringMatching(/^a wrapping key/)));
    // No step wraps with these keys, so they are what the playbook is for.
    const playbook = routePlaybook({ over: null, canary: null, each: [], finally: [] });
    expect(await fakeFixture().run(playbook)).toMatchObject({ state: 'done', leftovers: [] });
    const fixture = fakeFixture({ script: { 'source import-public-key': async () => refuse() } });
    const failed = await fixture.run(playbook);
    expect(failed.state).toBe('failed');
    expect(failed.leftovers.map(({ device, reason }) => `${device} ${reason}`)).toEqual([
      expect.stringMatching(/^target created by step \w+ of a run that was not completed/),
      expect.stringMatching(/^target created by step \w+ of a run that was not completed/),
    ]);
  });

  it('pauses the run if the outcome of one of its calls stays unknown', async () => {
    const fixture = fakeFixture({
      script: {
        'source import-public-key': async () => noAnswer(),
        'source reconcile import-public-key': async () => ({ state: 'ambiguous', reason: 'two of them' }),
      },
    });
    expect(await fixture.run()).toMatchObject({ state: 'paused', exitCode: 1, error: { code: 'needs-attention' } });
    expect(fixture.called('target perform delete-key')).toEqual([]);
  });

  it('ends the run if a wrapping key has more rights than requested', async () => {
    const fixture = fakeFixture({
      script: {
        'target generate-rsa-key-pair': async ({ usual }) => ({
          ...(await usual()),
          violations: [{ code: 'wrapping-key-widened', message: 'it can decrypt' }],
        }),
      },
    });
    const result = await fixture.run();
    expect(result).toMatchObject({ state: 'failed', error: { code: 'wrapping-key-widened' }, leftovers: [] });
    expect(fixture.called('source perform import-public-key')).toEqual([]);
    expect(fixture.labels('target')).toEqual([]);
  });

  it.each([['another public key on the source', { spki: 'stranger' }, 'wrapping-key-swapped']])(
    'ends the run before any wrap if there is %s',
    async (_, { spki }, code) => {
      const fixture = fakeFixture();
      fixture.spki.source = spki;
      const result = await fixture.run();
      expect(result).toMatchObject({ state: 'failed', exitCode: 1, error: { code }, leftovers: [] });
      expect(fixture.called('source perform wrap-key')).toEqual([]);
      expect(fixture.labels('source')).toEqual(NOTHING_LEFT);
      expect(fixture.labels('target')).toEqual([]);
    },
  );
});

describe('a run without a key to move', () => {
  const playbook = (rest: Partial<Playbook> = {}) => routePlaybook({ canary: canaryStep(), ...rest });

  it('creates no wrapping key and sends no canary', async () => {
    const fixture = fakeFixture({ keys: [] });
    expect(await fixture.run(playbook())).toMatchObject({ state: 'done', exitCode: 0, leftovers: [] });
    expect(fixture.log).toEqual([]);
  });

  it('still records the keys that the plan skips', async () => {
    const check = 'require-attribute';
    const fixture = fakeFixture({
      source: { findings: { [check]: () => [{ level: 'skip', reason: 'not extractable' }] } },
    });
    const result = await fixture.run(playbook());
    expect(result).toMatchObject({ state: 'done', counts: { total: 3, skipped: 3 } });
    expect(fixture.log).toEqual([]);
  });

  it('still runs steps that are not for a key', async () => {
    const { prepare, finally: last } = playbook();
    const write = aStep('source', { ...ACTIONS.write, outputs: {} }, { id: 'administration', block: 'prepare' });
    const fixture = fakeFixture({ keys: [] });
    const result = await fixture.run(
      playbook({ prepare: [...prepare, write], finally: [...last, { ...write, id: 'end' }] }),
    );
    expect(result).toMatchObject({ state: 'done', leftovers: [] });
    expect(fixture.log.map(({ method, action }) => `${method} ${action}`)).toEqual(['perform write', 'perform write']);
  });

  const stopWhen = anExpression([{ kind: 'count' }], ({ counts }) => (counts?.failed ?? 0) > 0);
  const stopping = playbook({ policy: { concurrency: 1, ramp: [{ share: 1 }], stopWhen } });

  it('does not pause for the failure of its last key, and deletes its wrapping keys', async () => {
    const fixture = fakeFixture({
      script: { 'target unwrap-key': async ({ label }) => (label === 'key-3' ? refuse() : undefined) },
    });
    expect(await fixture.run(stopping)).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 1 } });
    expect(fixture.labels('target')).toEqual(['key-1', 'key-2']);
    expect(fixture.labels('source')).toEqual(NOTHING_LEFT);
  });

  it('deletes at a resume what the earlier process had prepared, and prepares nothing', async () => {
    const fixture = fakeFixture({
      script: { 'target unwrap-key': async ({ label }) => (label === 'key-3' ? refuse() : undefined) },
    });
    let ended = 0;
    const itemEnded = (): void => {
      ended += 1;
      if (ended === 3) handle.interrupt();
    };
    const handle = await fixture.start(stopping, { observer: { progress() {}, notice() {}, itemEnded } });
    const paused = await handle.result;
    expect(paused).toMatchObject({ state: 'paused', counts: { pending: 0, failed: 1 } });
    expect(fixture.labels('target')).toEqual(['key-1', 'key-2', 'wrapping', 'wrapping']);
    const before = fixture.log.length;
    expect(await fixture.resume(paused.run, stopping)).toMatchObject({ state: 'done', leftovers: [] });
    expect(new Set(fixture.log.slice(before).map(({ action }) => action))).toEqual(new Set(['delete-key']));
    expect(fixture.labels('target')).toEqual(['key-1', 'key-2']);
    expect(fixture.labels('source')).toEqual(NOTHING_LEFT);
  });
});

describe('the canary', () => {
  const playbook = () => routePlaybook({ canary: canaryStep() });

  it('takes the whole route before the first key, and is deleted on both sides', async () => {
    const fixture = fakeFixture();
    expect(await fixture.run(playbook())).toMatchObject({ state: 'done', counts: { migrated: 3 }, leftovers: [] });
    expect(fixture.called('source perform wrap-key')[0]).toBe('canary');
    expect(fixture.called('target perform unwrap-key')[0]).toBe('canary');
    const deleted = fixture.log.findIndex(({ action, label }) => action === 'delete-key' && label === 'canary');
    expect(deleted).toBeLessThan(
      fixture.log.findIndex(({ action, label }) => action === 'wrap-key' && label === 'key-1'),
    );
    expect(fixture.labels('source')).toEqual(NOTHING_LEFT);
    expect(fixture.labels('target')).toEqual(NOTHING_LEFT);
  });

  it.each([
    ['cannot be created', { 'source generate-key': async () => refuse() }],
    ['cannot be wrapped', { 'source wrap-key': async () => refuse() }],
    ['does not arrive', { 'target unwrap-key': async () => refuse() }],
    ['is skipped', { 'source require-attribute': async () => refuse() }],
  ] satisfies [string, Script][])('ends the run if it %s, and nothing is left', async (_, script) => {
    const fixture = fakeFixture({ script });
    const result = await fixture.run(playbook());
    expect(result).toMatchObject({
      state: 'failed',
      exitCode: 1,
      error: { code: 'canary-failed' },
      counts: { pending: 3 },
      leftovers: [],
    });
    expect(fixture.labels('source')).toEqual(NOTHING_LEFT);
    expect(fixture.labels('target')).toEqual([]);
    const touched = fixture.log.filter(
      ({ label, action }) => label?.startsWith('key-') === true && action !== 'expect',
    );
    expect(touched).toEqual([]);
  });

  it('is not sent again by the process that resumes the run if it has passed', async () => {
    const fixture = fakeFixture({
      script: { 'target unwrap-key': async ({ label }) => (label === 'key-1' ? lost() : undefined) },
    });
    const paused = await fixture.run(playbook());
    expect(paused.state).toBe('paused');
    fixture.script = {};
    expect(await fixture.resume(paused.run, playbook())).toMatchObject({ state: 'done' });
    expect(fixture.called('source perform generate-key')).toHaveLength(1);
  });

  it('is reconciled and deleted by the process that resumes the run if it was cut off', async () => {
    const fixture = fakeFixture({
      script: {
        'target unwrap-key': async ({ usual }) => {
          await usual();
          return lost();
        },
      },
    });
    const paused = await fixture.run(playbook());
    expect(fixture.labels('target')).toContain('canary');
    fixture.script = {};
    expect(await fixture.resume(paused.run, playbook())).toMatchObject({ state: 'done', leftovers: [] });
    expect(fixture.called('source perform generate-key')).toHaveLength(1);
    expect(fixture.called('target perform unwrap-key').filter((label) => label === 'canary')).toHaveLength(1);
    expect(fixture.labels('target')).toEqual(NOTHING_LEFT);
    expect(fixture.labels('source')).toEqual(NOTHING_LEFT);
  });
});

describe('after-each', () => {
  const LABELLING = anAction('set-attribute', 'change');
  const marking: Step = aStep('source', LABELLING, { id: 'marking', block: 'after-each', with: { key: theKey } });
  /** Uses the key that has arrived. The step is skipped if no key has arrived. */
  const closing: Step = aStep('target', ACTIONS.read, {
    id: 'closing',
    block: 'after-each',
    with: { key: anOutput('arrived', 'key') },
  });
  const playbook = (rest = {}) => routePlaybook({ afterEach: [marking, closing], ...rest });

  it('runs for every key that has started, whether it succeeds or fails, and for no other key', async () => {
    const fixture = fakeFixture({
      keys: keysNamed(5),
      script: {
        'source require-attribute': async ({ label }) => (label === 'key-1' ? refuse() : undefined),
        'source wrap-key': async ({ label }) => (label === 'key-2' ? refuse() : undefined),
        'target unwrap-key': async ({ label }) => (label === 'key-3' ? noAnswer() : undefined),
        'target reconcile unwrap-key': async () => ({ state: 'ambiguous', reason: 'two of them' }),
      },
    });
    const result = await fixture.run(playbook(), { stale: new Map([[3, 'changed']]) });
    expect(result).toMatchObject({
      state: 'done',
      counts: { skipped: 1, failed: 2, needsAttention: 1, migrated: 1 },
    });
    expect(fixture.called('source perform set-attribute').sort()).toEqual(['key-1', 'key-2', 'key-3', 'key-5']);
    expect(fixture.called('target perform read')).toEqual(['key-5']);
  });

  it('does not fail the key if one of its steps fails: the step is reported as left over', async () => {
    const fixture = fakeFixture({
      script: { 'source set-attribute': async ({ label }) => (label === 'key-2' ? refuse() : undefined) },
    });
    const result = await fixture.run(playbook());
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 3 } });
    expect(result.leftovers).toEqual([
      { device: 'source', object: expect.stringContaining('marking'), reason: 'the device refused' },
    ]);
    expect(fixture.called('target perform read').sort()).toEqual(NOTHING_LEFT);
  });

  it('does not run again for a key that it was finished for before a crash', async () => {
    const fixture = fakeFixture({
      script: { 'target read': async ({ label }) => (label === 'key-1' ? lost() : undefined) },
    });
    const paused = await fixture.run(playbook(), { concurrency: 1 });
    expect(paused).toMatchObject({ state: 'paused', counts: { migrated: 0 } });
    fixture.script = {};
    expect(await fixture.resume(paused.run, playbook())).toMatchObject({ state: 'done', counts: { migrated: 3 } });
    expect(fixture.called('source perform set-attribute').sort()).toEqual(NOTHING_LEFT);
    expect(fixture.called('target perform unwrap-key').sort()).toEqual(NOTHING_LEFT);
  });
});

describe('a step whose condition is false', () => {
  it('is skipped, and so are the steps that need its outputs', async () => {
    const [check, wrap, ...rest] = eachSteps();
    if (check === undefined || wrap === undefined) throw new Error('the route has no wrap');
    const never = {
      source: 'false',
      type: 'bool',
      references: [],
      place: wrap.place,
      evaluate: () => false,
    } as const;
    const fixture = fakeFixture();
    const result = await fixture.run(routePlaybook({ each: [check, { ...wrap, when: never }, ...rest] }));
    expect(result.state).toBe('done');
    expect(fixture.called('source perform wrap-key')).toEqual([]);
    expect(fixture.called('target perform unwrap-key')).toEqual([]);
  });
});
