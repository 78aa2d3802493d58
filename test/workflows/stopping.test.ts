/**
 * Tests runs that people interrupt, abort or cancel, from the same process or another one, and then resume or retry.
 */
import { cp, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import { postToInbox } from '../../src/records/journal/inbox.ts';
import { openJournal } from '../../src/records/journal/sqlite/sqlite-journal.ts';
import {
  aGate,
  canaryStep,
  eachSteps,
  fakeFixture,
  keysNamed,
  lost,
  lostAfterCallFor,
  refuse,
  routePlaybook,
  type Script,
} from '../support/engine/engine-fakes.ts';
import { halfWay, narrow } from '../support/engine/engine-half-way.ts';
import { ACTIONS, anOutput, aStep } from '../support/playbooks/plan-playbook.ts';

const NAMES = ['key-1', 'key-2', 'key-3'];

/** A step that never succeeds. */
const NAMELESS: Script = {
  'target write': async () => lost(),
  'target reconcile write': async () => ({ state: 'absent' }),
};

describe('an interrupted run', () => {
  it('finishes the current call, starts nothing more, and exits with 130', async () => {
    const fixture = fakeFixture();
    const { handle, gate } = await halfWay(fixture);
    handle.interrupt();
    gate.open();
    const result = await handle.result;
    expect(result).toMatchObject({ state: 'paused', exitCode: 130, error: { code: 'interrupted' } });
    expect(fixture.called('target perform unwrap-key')).toEqual(['key-1', 'key-2']);
    expect(fixture.labels('target')).toEqual(['key-1', 'key-2', 'wrapping', 'wrapping']);
    expect(fixture.called('target perform delete-key')).toEqual([]);
    expect(result.leftovers).toHaveLength(3);

    const resumed = await fixture.resume(handle.run, narrow());
    expect(resumed).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 3 }, leftovers: [] });
    expect(fixture.called('target perform unwrap-key')).toEqual(['key-1', 'key-2', 'key-3']);
    expect(fixture.labels('target')).toEqual(NAMES);
  });

  it.each(['deleted', 'replaced'])(
    'stops when its state directory is %s, and names what it leaves behind',
    async (how) => {
      const fixture = fakeFixture({
        script: {
          'target unwrap-key': async ({ label }) => {
            if (label !== 'key-2') return undefined;
            const runs = join(fixture.home, 'runs');
            if (how === 'replaced') await cp(runs, `${runs}-copy`, { recursive: true });
            await rm(runs, { recursive: true });
            if (how === 'replaced') await rename(`${runs}-copy`, runs);
            return undefined;
          },
        },
      });
      const result = await fixture.run(narrow());
      expect(result).toMatchObject({
        state: 'paused',
        exitCode: 8,
        error: { code: 'journal-damaged', outcome: 'unknown' },
      });
      expect(result.error?.message).toContain('was deleted or moved while');
      expect(fixture.called('target perform unwrap-key')).toEqual(['key-1', 'key-2']);
      expect(result.leftovers.map(({ reason }) => reason)).toEqual(
        Array(3).fill(expect.stringContaining('delete it by hand')),
      );
    },
  );

  it('does not wait for the next retry', async () => {
    const waiting = aGate();
    const fixture = fakeFixture({
      script: {
        'source wrap-key': async () => {
          waiting.open();
          const { KeyferryError } = await import('../../src/primitives/errors/keyferry-error.ts');
          throw new KeyferryError('device-busy', 'busy');
        },
      },
    });
    const each = narrow().each.map((step) => ({
      ...step,
      retry: { attempts: 1_000, backoff: 'fixed', delayMs: 60_000 } as const,
    }));
    const handle = await fixture.start(narrow({ each }));
    await waiting.passed;
    handle.interrupt();
    expect(await handle.result).toMatchObject({ state: 'paused', exitCode: 130 });
  });

  it('returns at once when it is aborted, and the next process reconciles the call that was running', async () => {
    const fixture = fakeFixture();
    const { handle, gate } = await halfWay(fixture);
    handle.interrupt();
    handle.abort();
    expect(await handle.result).toMatchObject({ exitCode: 130, error: { code: 'interrupted' } });
    gate.open();
    await vi.waitFor(() => expect(fixture.labels('target')).toContain('key-2'), { timeout: 600_000 });
    fixture.script = {};
    const resumed = await fixture.resume(handle.run, narrow());
    expect(resumed).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 3 } });
    expect(fixture.called('target perform unwrap-key').filter((label) => label === 'key-2')).toHaveLength(1);
    expect(fixture.labels('target')).toEqual(NAMES);
  });
});

/**
 * A token that is pulled out. Some modules then report that there are no objects, or refuse every call without a
 * reason.
 */
describe('a device that is lost', () => {
  const fixtureOf = (role: 'source' | 'target') => {
    const device = { isGone: false };
    const ping = async () => {
      if (device.isGone) refuse();
    };
    return { device, fakes: fakeFixture({ keys: keysNamed(6), [role]: { ping } }) };
  };

  it.each(['device-refused', 'key-not-found', 'outcome-unknown'] as const)(
    'pauses the run once, whatever error its keys fail with (%s)',
    async (code) => {
      const { device, fakes } = fixtureOf('target');
      const fail = async ({ label }: { readonly label: string | null }) => {
        if (!device.isGone && label === 'key-3') device.isGone = true;
        if (!device.isGone) return undefined;
        throw new KeyferryError(code, 'gone', { outcome: code === 'outcome-unknown' ? 'unknown' : 'not-applied' });
      };
      fakes.script = {
        'target unwrap-key': fail,
        'target reconcile unwrap-key': async () => (device.isGone ? { state: 'absent' } : undefined),
      };
      const paused = await fakes.run(narrow());
      expect(paused).toMatchObject({
        state: 'paused',
        exitCode: 7,
        error: { code: 'device-lost', message: expect.stringMatching(/^Device target does not answer any more/) },
        counts: { migrated: 2, failed: 0, needsAttention: 0, pending: 4 },
      });
      device.isGone = false;
      fakes.script = {};
      const resumed = await fakes.resume(paused.run, narrow());
      expect(resumed).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 6, failed: 0 }, leftovers: [] });
    },
  );

  it('pauses the run if the source has no keys any more', async () => {
    const { device, fakes } = fixtureOf('source');
    const keys = [...fakes.source.keys];
    const { run, ...paused } = await fakes.run(undefined, {
      beforeRun: () => {
        fakes.source.keys = [];
        device.isGone = true;
      },
    });
    expect(paused).toMatchObject({ state: 'paused', exitCode: 7, counts: { failed: 0, pending: 6 } });
    fakes.source.keys = keys;
    device.isGone = false;
    expect(await fakes.resume(run)).toMatchObject({ state: 'done', counts: { migrated: 6 } });
  });

  it('is not confused with a device from which the objects of a failed key were deleted', async () => {
    const { device, fakes } = fixtureOf('target');
    fakes.script = {
      'target write': async () => {
        throw new KeyferryError('argument-invalid', 'no');
      },
      'target delete-key': async ({ label }) => {
        if (label !== 'key-1') return undefined;
        device.isGone = true;
        throw new KeyferryError('key-not-found', 'there is no such key');
      },
    };
    const paused = await fakes.run(narrow({ each: [...eachSteps(), aStep('target', ACTIONS.write)] }));
    expect(paused).toMatchObject({ state: 'paused', exitCode: 7, counts: { failed: 0 } });
    expect(fakes.labels('target')).toContain('key-1');
  });
});

describe('a run that is cancelled while another process works on it', () => {
  it('finishes the current calls, cleans up and ends', async () => {
    const fixture = fakeFixture();
    const notices: string[] = [];
    const gate = aGate();
    fixture.script = {
      'target unwrap-key': async ({ label }) => {
        if (label !== 'key-2') return undefined;
        await postToInbox(join(fixture.home, 'runs', handle.run), { kind: 'cancel', by: 'auditor' });
        await gate.passed;
        return undefined;
      },
    };
    const handle = await fixture.start(narrow(), {
      observer: {
        progress: () => undefined,
        notice: (text) => {
          notices.push(text);
          if (text.includes('cancelled by')) gate.open();
        },
      },
    });
    const result = await handle.result;
    expect(result).toMatchObject({
      state: 'cancelled',
      exitCode: 0,
      leftovers: [],
      counts: { pending: 1, migrated: 2 },
    });
    expect(notices.join()).toContain('cancelled by auditor');
    expect(fixture.labels('target')).toEqual(['key-1', 'key-2']);
    expect(fixture.labels('source')).toEqual(NAMES);
    await expect(fixture.resume(handle.run, narrow())).rejects.toMatchObject({ code: 'run-finished' });
    await expect(fixture.resume(handle.run, narrow(), { mode: 'cancel' })).rejects.toMatchObject({
      code: 'run-finished',
    });
  });

  it('is cancelled even if its last key has moved before the inbox is read again', async () => {
    const fixture = fakeFixture();
    fixture.script = {
      'target unwrap-key': async ({ label }) => {
        if (label !== 'key-3') return undefined;
        const [run = ''] = await readdir(join(fixture.home, 'runs'));
        await postToInbox(join(fixture.home, 'runs', run), { kind: 'cancel', by: 'auditor' });
        return undefined;
      },
    };
    const result = await fixture.run(narrow());
    expect(result).toMatchObject({ state: 'cancelled', exitCode: 0, leftovers: [], counts: { migrated: 3 } });
    expect(fixture.labels('target')).toEqual(NAMES);
  });

  it('is cancelled by its next owner when the disk was too full to record the cancellation', async () => {
    const gate = aGate();
    let isFull = false;
    const onWrite = () => {
      if (!isFull) return;
      gate.open();
      throw new KeyferryError('disk-full', 'full');
    };
    const fixture = fakeFixture();
    fixture.script = {
      'target unwrap-key': async ({ label }) => {
        if (label !== 'key-2') return undefined;
        const [run = ''] = await readdir(join(fixture.home, 'runs'));
        isFull = true;
        await postToInbox(join(fixture.home, 'runs', run), { kind: 'cancel', by: 'auditor' });
        await gate.passed;
        return undefined;
      },
    };
    const stopped = await fixture.run(narrow(), { tuning: { onWrite } });
    expect(stopped).toMatchObject({ state: 'paused', error: { code: 'disk-full' } });
    const result = await fixture.resume(stopped.run, narrow());
    expect(result).toMatchObject({ state: 'cancelled', exitCode: 0, leftovers: [] });
    expect(fixture.called('target perform unwrap-key')).not.toContain('key-3');
  });

  it('stays cancelled if its owner is killed before it can end the run', async () => {
    const fixture = fakeFixture();
    const { handle, gate } = await halfWay(fixture);
    handle.interrupt();
    gate.open();
    await handle.result;
    // As if the owner had read the message and was killed before it acted on it.
    const dir = join(fixture.home, 'runs', handle.run);
    const journal = await openJournal({ dir, run: handle.run });
    await journal.append({ kind: 'cancel', by: 'auditor' });
    await journal.close();
    const result = await fixture.resume(handle.run, narrow());
    expect(result).toMatchObject({ state: 'cancelled', exitCode: 0, leftovers: [] });
    expect(fixture.called('target perform unwrap-key')).not.toContain('key-3');
  });
});

describe('a run that is cancelled after it has stopped', () => {
  it('finishes the keys that have arrived, and moves no other key', async () => {
    const fixture = fakeFixture({ script: { 'target unwrap-key': lostAfterCallFor('key-2') } });
    const paused = await fixture.run(narrow());
    expect(paused).toMatchObject({ state: 'paused', counts: { migrated: 1, pending: 2 } });
    fixture.script = {};
    const result = await fixture.resume(paused.run, narrow(), { mode: 'cancel' });
    expect(result).toMatchObject({
      state: 'cancelled',
      exitCode: 0,
      counts: { migrated: 2, pending: 1 },
      leftovers: [],
    });
    expect(fixture.called('target perform unwrap-key')).toEqual(['key-1', 'key-2']);
    expect(fixture.labels('target')).toEqual(['key-1', 'key-2']);
    expect(fixture.labels('source')).toEqual(NAMES);
  });

  it('deletes a canary that was cut off', async () => {
    const playbook = narrow({ canary: canaryStep() });
    const fixture = fakeFixture({
      script: {
        'target unwrap-key': async ({ usual }) => {
          await usual();
          return lost();
        },
      },
    });
    const paused = await fixture.run(playbook);
    expect(fixture.labels('target')).toContain('canary');
    fixture.script = {};
    const result = await fixture.resume(paused.run, playbook, { mode: 'cancel' });
    expect(result).toMatchObject({ state: 'cancelled', leftovers: [], counts: { pending: 3, migrated: 0 } });
    expect(fixture.labels('target')).toEqual([]);
    expect(fixture.labels('source')).toEqual(NAMES);
  });

  it('deletes a key whose next step cannot succeed, and does not try the step again', async () => {
    const naming = aStep('target', ACTIONS.write, { id: 'naming', with: { key: anOutput('arrived', 'key') } });
    const playbook = narrow({ each: [...eachSteps(), naming] });
    const fixture = fakeFixture({ script: NAMELESS });
    const paused = await fixture.run(playbook);
    expect(paused).toMatchObject({ state: 'paused', counts: { pending: 3 } });
    expect(fixture.labels('target')).toContain('key-1');
    const result = await fixture.resume(paused.run, playbook, { mode: 'cancel' });
    expect(result).toMatchObject({ state: 'cancelled', exitCode: 0, counts: { pending: 3 }, leftovers: [] });
    expect(fixture.called('target perform write')).toHaveLength(1);
    expect(fixture.labels('target')).toEqual([]);
  });

  it('deletes a result of the run that prepare had not finished', async () => {
    const result = { id: 'result', block: 'prepare' } as const;
    const made = aStep('target', { ...ACTIONS.generate, undo: canaryStep().spec.undo ?? [] }, result);
    const naming = aStep('target', ACTIONS.write, { id: 'naming', block: 'prepare' });
    const playbook = narrow({ prepare: [...narrow().prepare, made, naming] });
    const fixture = fakeFixture({ script: NAMELESS });
    const paused = await fixture.run(playbook);
    expect(fixture.labels('target')).toHaveLength(3);
    const ended = await fixture.resume(paused.run, playbook, { mode: 'cancel' });
    expect(ended).toMatchObject({ state: 'cancelled', exitCode: 0, leftovers: [] });
    expect(fixture.labels('target')).toEqual([]);
  });

  it('still ends if its wrapping keys have changed, and parks the keys that had arrived', async () => {
    const fixture = fakeFixture({ script: { 'target unwrap-key': lostAfterCallFor('key-2') } });
    const paused = await fixture.run(narrow());
    fixture.script = {};
    fixture.spki.source = 'stranger';
    const result = await fixture.resume(paused.run, narrow(), { mode: 'cancel' });
    expect(result).toMatchObject({
      state: 'cancelled',
      exitCode: 1,
      counts: { migrated: 1, needsAttention: 1, pending: 1 },
    });
    expect(fixture.called('source perform wrap-key')).toEqual(['key-1', 'key-2']);
    expect(fixture.labels('source')).toEqual(NAMES);
  });

  it('ends at once if nothing was created', async () => {
    const fixture = fakeFixture({ script: { 'target generate-rsa-key-pair': async () => lost() } });
    const paused = await fixture.run(narrow());
    fixture.script = {};
    const result = await fixture.resume(paused.run, narrow(), { mode: 'cancel' });
    expect(result).toMatchObject({ state: 'cancelled', leftovers: [], counts: { pending: 3 } });
    expect(fixture.labels('target')).toEqual([]);
    expect(fixture.called('target perform generate-rsa-key-pair')).toHaveLength(1);
  });

  it('finds and deletes a key pair whose creation was not confirmed', async () => {
    const fixture = fakeFixture({
      script: {
        'target generate-rsa-key-pair': async ({ usual }) => {
          await usual();
          return lost();
        },
      },
    });
    const paused = await fixture.run(narrow());
    fixture.script = {};
    expect(await fixture.resume(paused.run, narrow(), { mode: 'cancel' })).toMatchObject({
      state: 'cancelled',
      leftovers: [],
    });
    expect(fixture.labels('target')).toEqual([]);
  });
});

describe('a run with many keys', () => {
  it('moves every key once, even if it is interrupted', async () => {
    const fixture = fakeFixture({ keys: keysNamed(40) });
    let begun = 0;
    const playbook = routePlaybook();
    const handle = await fixture.start(playbook, {
      observer: {
        progress: ({ counts }) => {
          if (counts.migrated > 5 && begun === 0) {
            begun = counts.migrated;
            handle.interrupt();
          }
        },
        notice: () => undefined,
      },
    });
    fixture.script = {
      'target unwrap-key': async () => {
        await new Promise((resolve) => setTimeout(resolve, 20));
        return undefined;
      },
    };
    const first = await handle.result;
    expect(first.exitCode).toBe(130);
    expect(await fixture.resume(handle.run, playbook)).toMatchObject({ state: 'done', counts: { migrated: 40 } });
    expect(fixture.called('target perform unwrap-key')).toHaveLength(40);
  });
});
