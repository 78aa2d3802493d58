/**
 * Tests the possible results of a single call: it is repeated, reconciled by asking the device, or undone, or its item
 * needs attention.
 */
import { describe, expect, it } from 'vitest';
import type { Reconciliation } from '../../src/device/adapter.ts';
import type { Playbook, Retry } from '../../src/playbook/model.ts';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import {
  aGate,
  busy,
  eachSteps,
  fakeFixture,
  keysNamed,
  lost,
  lostReply,
  noAnswer,
  refuse,
  routePlaybook,
  type Script,
} from '../support/engine/engine-fakes.ts';
import { fakeRecord } from '../support/engine/fake-device.ts';
import { anAction, anOutput, aStep } from '../support/playbooks/plan-playbook.ts';

const QUICK: Retry = { attempts: null, backoff: 'fixed', delayMs: 1 };

/** The main route, with this policy for each of its steps. */
function patient(retry: Partial<Retry> = {}, timeoutMs: number | null = null): Playbook {
  return routePlaybook({ each: eachSteps({ retry: { ...QUICK, ...retry }, timeoutMs }) });
}

const ONE = { keys: keysNamed(1) };
const oneWith = (script: Script) => fakeFixture({ ...ONE, script });

async function itemOf(fixture: ReturnType<typeof fakeFixture>, run: string) {
  const [item] = (await fixture.entries(run)).flatMap(({ entry }) => (entry.kind === 'item' ? [entry] : []));
  return item;
}

describe('a call that a busy device refuses', () => {
  it('is repeated until it works', async () => {
    const fixture = oneWith({ 'target unwrap-key': async ({ nth }) => (nth < 4 ? busy() : undefined) });
    const result = await fixture.run(patient());
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 1 } });
    expect(fixture.called('target perform unwrap-key')).toHaveLength(4);
    expect(fixture.called('target reconcile unwrap-key')).toHaveLength(0);
    expect(fixture.labels('target')).toEqual(['key-1']);
  });

  it.each([
    [1, 1],
    [9, 9],
    [null, 6],
  ])('with attempts set to %j is given up after %i', async (attempts, tries) => {
    const fixture = oneWith({ 'source wrap-key': async () => busy() });
    const result = await fixture.run(patient({ attempts }));
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 1 } });
    expect(fixture.called('source perform wrap-key')).toHaveLength(tries);
    expect((await itemOf(fixture, result.run))?.error).toMatchObject({ code: 'device-busy' });
    expect(fixture.labels('target')).toEqual([]);
  });

  it('waits between attempts as long as the step says', async () => {
    const fixture = oneWith({ 'source wrap-key': async ({ nth }) => (nth < 4 ? busy() : undefined) });
    const begun = performance.now();
    await fixture.run(patient({ delayMs: 60 }));
    // Three waits of at least half the delay.
    expect(performance.now() - begun).toBeGreaterThanOrEqual(85);
  });
});

describe('a call that the device refuses', () => {
  it('is not repeated, whatever the retry policy says', async () => {
    const fixture = oneWith({ 'target unwrap-key': async () => refuse() });
    const result = await fixture.run(patient({ attempts: 5 }));
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 1 } });
    expect(fixture.called('target perform unwrap-key')).toHaveLength(1);
    expect(fixture.called('target reconcile unwrap-key')).toHaveLength(0);
  });

  it('is reported as a bug if the adapter throws a plain Error', async () => {
    const fixture = oneWith({
      'source wrap-key': async () => {
        throw new TypeError('a bug of the adapter');
      },
    });
    await expect(fixture.run(patient())).rejects.toThrow('a bug of the adapter');
  });
});

describe('a call without an answer', () => {
  it('is not repeated if it was applied', async () => {
    const fixture = oneWith({ 'target unwrap-key': lostReply });
    const result = await fixture.run(patient({ attempts: 5 }));
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 1 } });
    expect(fixture.called('target perform unwrap-key')).toHaveLength(1);
    expect(fixture.called('target reconcile unwrap-key')).toHaveLength(1);
    expect(fixture.labels('target')).toEqual(['key-1']);
  });

  it('is repeated if it was not applied, and the device is asked each time', async () => {
    const fixture = oneWith({ 'target unwrap-key': async ({ nth }) => (nth < 3 ? noAnswer() : undefined) });
    const result = await fixture.run(patient());
    expect(result).toMatchObject({ state: 'done', counts: { migrated: 1 } });
    expect(fixture.log.filter(({ action }) => action === 'unwrap-key').map(({ method }) => method)).toEqual([
      'expect',
      'perform',
      'reconcile',
      'expect',
      'perform',
      'reconcile',
      'expect',
      'perform',
    ]);
  });

  it('fails the key after six attempts that were not applied', async () => {
    const fixture = oneWith({ 'target unwrap-key': async () => noAnswer() });
    const result = await fixture.run(patient());
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 1 } });
    expect(fixture.called('target perform unwrap-key')).toHaveLength(6);
    expect((await itemOf(fixture, result.run))?.error).toMatchObject({
      code: 'outcome-unknown',
      outcome: 'not-applied',
      message: 'no answer. keyferry has checked the device: nothing was created.',
    });
  });

  it('is repeated after the unfinished key that it has left is deleted', async () => {
    const fixture = oneWith({
      'target unwrap-key': async (told) => (told.nth === 1 ? lostReply(told) : undefined),
      'target reconcile unwrap-key': async ({ usual }) => {
        const found = (await usual()) as unknown as Reconciliation;
        return found.state === 'done' ? { state: 'unfinished', outputs: found.outputs } : found;
      },
    });
    const result = await fixture.run(patient());
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 1 }, leftovers: [] });
    expect(fixture.called('target perform unwrap-key')).toHaveLength(2);
    expect(fixture.called('target perform delete-key')[0]).toBe('key-1');
    expect(fixture.labels('target')).toEqual(['key-1']);
  });

  it('parks the key if the unfinished key cannot be deleted, and names what is left', async () => {
    const fixture = oneWith({
      'target unwrap-key': lostReply,
      'target reconcile unwrap-key': async ({ usual }) => {
        const { outputs } = await usual();
        return { state: 'unfinished', outputs };
      },
      'target delete-key': async ({ label }) => (label === 'key-1' ? refuse() : undefined),
    });
    const result = await fixture.run(patient());
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { needsAttention: 1 } });
    expect(result.leftovers).toMatchObject([{ device: 'target', object: expect.stringContaining('key-1') }]);
    expect(fixture.called('target perform unwrap-key')).toHaveLength(1);
  });

  it('is repeated if it may have left an object without a name, and that object is reported', async () => {
    const fixture = oneWith({
      'target unwrap-key': async ({ nth }) => (nth === 1 ? noAnswer() : undefined),
      'target reconcile unwrap-key': async () => ({ state: 'absent', hasUnnamed: true }),
    });
    const result = await fixture.run(patient());
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { migrated: 1 } });
    expect(result.leftovers).toMatchObject([{ device: 'target', object: 'unfinished objects without label and id' }]);
  });

  it('parks the key if its outcome stays unclear, and nothing more is done with the key', async () => {
    const fixture = oneWith({
      'target unwrap-key': lostReply,
      'target reconcile unwrap-key': async () => ({ state: 'ambiguous', reason: 'two objects bear its name' }),
    });
    const result = await fixture.run(patient({ attempts: 5 }));
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { needsAttention: 1, failed: 0 } });
    expect(await itemOf(fixture, result.run)).toMatchObject({
      state: 'needs-attention',
      reason: 'target unwrap-key: two objects bear its name',
    });
    expect(fixture.called('target perform unwrap-key')).toHaveLength(1);
    expect(fixture.called('target perform delete-key')).toEqual(['wrapping', 'wrapping']);
    expect(fixture.labels('target')).toEqual(['key-1']);
  });

  it('is reconciled later if the device is busy when it is asked', async () => {
    const fixture = oneWith({
      'target unwrap-key': lostReply,
      'target reconcile unwrap-key': async ({ nth }) => (nth < 3 ? busy() : undefined),
    });
    expect(await fixture.run(patient())).toMatchObject({ state: 'done', counts: { migrated: 1 } });
    expect(fixture.called('target perform unwrap-key')).toHaveLength(1);
  });

  it('pauses the run with exit code 7 if the device is lost, and the next process reconciles the call', async () => {
    const fixture = fakeFixture({
      script: {
        'target unwrap-key': async (told) => {
          if (told.label !== 'key-2') return undefined;
          await told.usual();
          return lost();
        },
      },
    });
    const paused = await fixture.run(patient(), { concurrency: 1 });
    expect(paused).toMatchObject({
      state: 'paused',
      exitCode: 7,
      error: { code: 'device-lost' },
      counts: { migrated: 1, pending: 2 },
    });
    expect(fixture.called('target perform delete-key')).toEqual([]);
    fixture.script = {};
    const resumed = await fixture.resume(paused.run, patient());
    expect(resumed).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 3 } });
    expect(fixture.called('target perform unwrap-key').sort()).toEqual(['key-1', 'key-2', 'key-3']);
    expect(fixture.labels('target')).toEqual(['key-1', 'key-2', 'key-3']);
  });
});

describe('a call that takes longer than its timeout', () => {
  it('is waited for, and the device is asked only afterwards', async () => {
    const gate = aGate();
    const order: string[] = [];
    const fixture = oneWith({
      'target unwrap-key': async ({ usual }) => {
        setTimeout(gate.open, 120);
        await gate.passed;
        const result = await usual();
        order.push('ended');
        return result;
      },
      'target reconcile unwrap-key': async () => {
        order.push('asked');
        return undefined;
      },
    });
    const result = await fixture.run(patient({ attempts: 5 }, 20));
    expect(order).toEqual(['ended', 'asked']);
    expect(result).toMatchObject({ state: 'done', counts: { migrated: 1 } });
    expect(fixture.called('target perform unwrap-key')).toHaveLength(1);
    const outcomes = (await fixture.entries(result.run)).flatMap(({ entry }) =>
      entry.kind === 'outcome' && entry.call.step === 'arrived'
        ? [[entry.result, entry.settled, entry.error?.code]]
        : [],
    );
    expect(outcomes).toEqual([
      ['unknown', false, 'step-timeout'],
      ['applied', true, undefined],
    ]);
  });

  it('fails the key if the call only reads', async () => {
    const fixture = oneWith({ 'source wrap-key': () => new Promise(() => undefined) });
    const result = await fixture.run(patient({}, 20));
    expect(result).toMatchObject({ state: 'done', counts: { failed: 1 } });
    expect((await itemOf(fixture, result.run))?.error).toMatchObject({ code: 'step-timeout', outcome: 'not-applied' });
  });
});

describe('the copy of a key that fails later', () => {
  const otherwise = (): Script => ({
    'target unwrap-key': async ({ usual }) => ({
      ...(await usual()),
      violations: [{ code: 'attribute-mismatch', message: 'extractable is true' }],
    }),
  });

  it('is deleted again', async () => {
    const fixture = oneWith(otherwise());
    const result = await fixture.run(patient());
    expect(result).toMatchObject({ state: 'done', exitCode: 1, leftovers: [], counts: { failed: 1 } });
    expect(await itemOf(fixture, result.run)).toMatchObject({
      state: 'failed',
      target: null,
      reason: expect.stringMatching(/extractable is true.*\. The run undid its changes with: target\.delete-key\.$/),
      error: { code: 'attribute-mismatch' },
    });
    expect(fixture.called('target perform delete-key')).toContain('key-1');
    expect(fixture.labels('target')).not.toContain('key-1');
  });

  it.each([
    ['was deleted but the reply was lost', lostReply, 1],
    [
      'is deleted only by a later attempt',
      async ({ nth, label }: { nth: number; label: string | null }) =>
        label === 'key-1' && nth < 3 ? noAnswer() : undefined,
      3,
    ],
    [
      'is on a device that is too busy at first',
      async ({ nth, label }: { nth: number; label: string | null }) =>
        label === 'key-1' && nth < 3 ? busy() : undefined,
      3,
    ],
    [
      'had already been deleted',
      async ({ label }: { label: string | null }) => {
        if (label === 'key-1') throw new KeyferryError('key-not-found', 'gone');
        return undefined;
      },
      1,
    ],
  ] as const)('is not reported as left over if it %s', async (_, deleting, calls) => {
    const fixture = fakeFixture({
      ...ONE,
      script: { ...otherwise(), 'target delete-key': deleting as Script[string] },
    });
    const result = await fixture.run(patient());
    expect(result).toMatchObject({ state: 'done', leftovers: [], counts: { failed: 1 } });
    expect(fixture.called('target perform delete-key').filter((label) => label === 'key-1')).toHaveLength(calls);
  });

  it('needs attention and is named if it cannot be deleted', async () => {
    const fixture = oneWith({
      ...otherwise(),
      'target delete-key': async ({ label }) => (label === 'key-1' ? refuse() : undefined),
    });
    const result = await fixture.run(patient());
    expect(result).toMatchObject({
      state: 'done',
      exitCode: 1,
      counts: { needsAttention: 1 },
      leftovers: [{ device: 'target', object: expect.stringContaining('"key-1"') }],
    });
    expect(await itemOf(fixture, result.run)).toMatchObject({
      target: { device: 'target' },
      reason: expect.not.stringContaining('undid its changes'),
    });
  });
});

describe('a key that is already on the target', () => {
  it('is skipped, and not created again', async () => {
    const fixture = oneWith({
      'target expect unwrap-key': async ({ call }) => ({ expectation: null, already: call.args.like }) as never,
    });
    const result = await fixture.run(patient());
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { skipped: 1, migrated: 0 } });
    expect((await itemOf(fixture, result.run))?.reason).toMatch(/^already-there: /);
    expect(fixture.called('target perform unwrap-key')).toEqual([]);
  });
});

describe('a key that is already on the target and lacks a later step', () => {
  const sharing = aStep(
    'target',
    { ...anAction('share-key', 'change') },
    {
      id: 'shared',
      with: { key: anOutput('arrived', 'key') },
    },
  );
  const playbook = routePlaybook({ each: [...eachSteps(), sharing] });
  const [copy = { label: '' }] = keysNamed(1);
  const there = { kind: 'key', device: 'theirs', locator: fakeRecord(copy, 'serial-target').locator };
  const fixtureWith = (script: Script) =>
    fakeFixture({
      ...ONE,
      target: {
        keys: keysNamed(1),
        findings: { 'share-key': () => [{ level: 'missing', reason: 'it is not shared' }] },
      },
      script: {
        'target expect unwrap-key': async () =>
          ({ expectation: null, already: there, outputs: { key: there } }) as never,
        ...script,
      },
    });

  it('gets this step, and is not created again', async () => {
    const fixture = fixtureWith({});
    const result = await fixture.run(playbook);
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { skipped: 0, migrated: 1 } });
    expect(fixture.called('target perform unwrap-key')).toEqual([]);
    expect(fixture.called('target perform share-key')).toEqual(['key-1']);
    expect(await itemOf(fixture, result.run)).toMatchObject({ verification: { result: 'same' } });
  });

  it('stays on the target if the step fails, and is named', async () => {
    const fixture = fixtureWith({ 'target share-key': async () => refuse() });
    const result = await fixture.run(playbook);
    expect(result).toMatchObject({ state: 'done', exitCode: 1, counts: { failed: 1 } });
    expect(fixture.labels('target')).toEqual(['key-1']);
    expect(await itemOf(fixture, result.run)).toMatchObject({
      target: { device: 'target' },
      reason: expect.stringMatching(/label "key-1".* existed before this run and is not finished/),
    });
  });

  it('is finished by the process that resumes the run', async () => {
    const fixture = fixtureWith({ 'target share-key': async () => lost() });
    const paused = await fixture.run(playbook);
    expect(paused).toMatchObject({ state: 'paused', counts: { pending: 1 } });
    fixture.script = {
      ...fixture.script,
      'target share-key': async () => undefined,
      'target reconcile share-key': async () => ({ state: 'absent' }),
    };
    const result = await fixture.resume(paused.run, playbook);
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 1 } });
    expect(fixture.labels('target')).toEqual(['key-1']);
  });
});

describe('a comparison that finds a different key', () => {
  it('fails the key with exit code 5 and deletes the copy', async () => {
    const fixture = fakeFixture({ keys: keysNamed(2) });
    fixture.script = {
      'target unwrap-key': async ({ label, call, usual }) => {
        const result = await usual();
        if (label === 'key-2') {
          fixture.target.keys = [...fixture.target.keys].map((key) =>
            key.label === 'key-2' ? { ...key, material: 'other' } : key,
          );
        }
        return call.action === 'unwrap-key' ? result : undefined;
      },
    };
    const result = await fixture.run(patient());
    expect(result).toMatchObject({ state: 'done', exitCode: 5, counts: { migrated: 1, failed: 1 } });
    expect(fixture.labels('target')).toEqual(['key-1']);
  });

  it('fails a key that its device calls unfinished, although the playbook accepts a weak comparison', async () => {
    const fixture = fakeFixture({ keys: keysNamed(1, { methods: [] }) });
    const fingerprint = async () => {
      throw new KeyferryError('key-unfinished', 'the key holds nothing');
    };
    const bound = { ...fixture.target.bound, device: { ...fixture.target.bound.device, fingerprint } };
    (fixture.devices as Map<string, typeof bound>).set('target', bound);
    const result = await fixture.run({ ...patient(), verify: 'weak' });
    expect(result).toMatchObject({ state: 'done', exitCode: 5, counts: { migrated: 0, failed: 1 } });
    expect((await itemOf(fixture, result.run))?.error).toMatchObject({
      code: 'key-unfinished',
      hint: expect.not.stringContaining('weak'),
    });
    expect(fixture.labels('target')).toEqual([]);
  });
});
