/** Tests how a worker gets the outputs of the `prepare` block. A paused run plays the run of another machine. */
import { expect, test } from 'vitest';
import type { Playbook, Step } from '../../src/playbook/model.ts';
import { openRunStore } from '../../src/records/journal/run-store.ts';
import type { SharedWork } from '../../src/records/journal/shared-work.ts';
import { Ledger } from '../../src/records/ledger/ledger.ts';
import { helpRun } from '../../src/workflows/run/help-run.ts';
import { done, type FakeFixture, fakeFixture, lost, refuse, routePlaybook } from '../support/engine/engine-fakes.ts';
import { NOBODY } from '../support/engine/engine-harness.ts';
import { ACTIONS, anOutput, aStep } from '../support/playbooks/plan-playbook.ts';

const READING = { 'target read': async () => done({ data: 'a value' }) };

/** The step with the id `user` takes the output of a reading step of `prepare`. */
function playbookFor(user: string): Playbook {
  const { prepare, each } = routePlaybook();
  const using = (step: Step): Step =>
    step.id === user ? { ...step, with: { ...step.with, more: anOutput('read', 'data') } } : step;
  const reading = aStep('target', ACTIONS.read, { block: 'prepare' });
  return routePlaybook({ prepare: [reading, ...prepare.map(using)], each: each.map(using) });
}

async function pausedAt(call: string, playbook: Playbook) {
  const fixture = fakeFixture({ script: { ...READING, [call]: async () => lost() } });
  const { run } = await fixture.run(playbook);
  fixture.script = READING;
  fixture.log.length = 0;
  return { fixture, help: () => help(fixture, run, playbook) };
}

async function help({ home, devices }: FakeFixture, run: string, playbook: Playbook): Promise<void> {
  const store = await openRunStore(home);
  const sharedWork: Partial<SharedWork> = {
    whenShut: new Promise(() => undefined),
    onOutage: () => undefined,
    onLost: () => undefined,
    clockAheadMs: 0,
    machines: 1,
    async *ranges() {
      yield { first: 0, last: 3 };
    },
  };
  const owned = Object.assign(await store.open(run), { sharedWork });
  const options = { store, owned, devices, playbook, version: '0.0.0', observer: NOBODY, ledger: new Ledger() };
  const { result } = await helpRun({ ...options, inputs: { bits: 2048 }, secretInputs: {}, concurrency: null });
  await result.finally(() => owned.close());
}

test('a worker repeats a reading step whose output the keys need', async () => {
  const { fixture, help } = await pausedAt('source wrap-key', playbookFor('arrived'));
  await help();
  expect(fixture.labels('target')).toEqual(['key-1', 'key-2', 'key-3', 'wrapping', 'wrapping']);
});

test('a worker does not read what only a completed step has used', async () => {
  const { fixture, help } = await pausedAt('source wrap-key', playbookFor('wrapper'));
  await help();
  expect(fixture.called('target perform read')).toEqual([]);
  expect(fixture.called('target perform unwrap-key')).toHaveLength(3);
});

test('a worker that cannot read an output takes no key', async () => {
  const { fixture, help } = await pausedAt('source wrap-key', playbookFor('arrived'));
  fixture.script = { 'target read': async () => refuse() };
  await expect(help()).rejects.toMatchObject({ code: 'run-stopped', message: expect.stringContaining('refused') });
  expect(fixture.log.map(({ action }) => action)).toEqual(['read']);
});

test.each(['target read', 'source import-public-key'])(
  'a worker does not finish a prepare block that has stopped at %s',
  async (call) => {
    const { fixture, help } = await pausedAt(call, playbookFor('arrived'));
    await expect(help()).rejects.toMatchObject({ code: 'run-stopped' });
    expect(fixture.log.map(({ action }) => action)).toEqual(['read']);
  },
);
