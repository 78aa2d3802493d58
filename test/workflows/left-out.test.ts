/** Tests that the state of an item follows from its steps. */
import { expect, test } from 'vitest';
import type { Playbook, Step } from '../../src/playbook/model.ts';
import { canaryStep, done, eachSteps, fakeFixture, lost, routePlaybook } from '../support/engine/engine-fakes.ts';
import { ACTIONS, anExpression, anOutput, aStep, ofKey, theKey } from '../support/playbooks/plan-playbook.ts';

const changing = (id: string, change: (step: Step) => Partial<Step>): Step[] =>
  eachSteps().map((step) => (step.id === id ? { ...step, ...change(step) } : step));

const needing = (id: string, needed: string): Step[] =>
  changing(id, (step) => ({ with: { ...step.with, more: anOutput(needed, 'data') } }));

test('an item fails if an output is missing without a cause', async () => {
  const fixture = fakeFixture();
  const { counts } = await fixture.run(routePlaybook({ each: needing('same', 'absent') }));
  expect(counts).toMatchObject({ migrated: 0, failed: 3 });
  expect(fixture.labels('target')).toEqual([]);
});

test('a step is left out with an optional step that it needs', async () => {
  const playbook = routePlaybook({ each: needing('same', 'absent'), optionalSteps: ['absent'] });
  expect((await fakeFixture().run(playbook)).counts).toMatchObject({ migrated: 3, failed: 0 });
});

test('work that only the run leaves out skips the item, undoes its steps, and lets no later step run', async () => {
  const fixture = fakeFixture({
    keys: [{ label: 'key-1' }],
    script: { 'source read': async () => done({ data: '' }) },
  });
  const when = anExpression([{ kind: 'step', step: 'read', output: 'data' }], ({ steps }) => steps.read?.data !== '');
  const each = [
    aStep('source', ACTIONS.read),
    { ...canaryStep(), id: 'empty', block: 'each', target: 'target' } as const,
    ...changing('wrapped', () => ({ when })),
    aStep('source', ACTIONS.write, { with: { key: theKey } }),
  ];
  const result = await fixture.run(routePlaybook({ each }));
  expect(result).toMatchObject({ exitCode: 0, counts: { migrated: 0, skipped: 1 } });
  expect(fixture.called('target perform generate-key')).toHaveLength(1);
  expect(fixture.called('source perform write')).toEqual([]);
  expect(fixture.labels('target')).toEqual([]);
});

test('a canary whose work is left out is not called moved', async () => {
  const notices: string[] = [];
  const each = eachSteps({ when: ofKey(({ label }) => label !== 'canary') });
  const observer = { progress: () => undefined, notice: (text: string) => void notices.push(text) };
  const { counts } = await fakeFixture().run(routePlaybook({ canary: canaryStep(), each }), { observer });
  expect(counts.migrated).toBe(3);
  expect(notices).toEqual([expect.stringContaining('move without a test')]);
});

const READING = { 'target read': async () => done({ data: 'a value' }) };

const withReading = (rest: Partial<Playbook>): Playbook =>
  routePlaybook({
    prepare: [aStep('target', ACTIONS.read, { block: 'prepare' }), ...routePlaybook().prepare],
    ...rest,
  });

test('a run that is resumed in its clean-up reads again what finally needs', async () => {
  const writing = aStep('target', ACTIONS.write, { block: 'finally', with: { data: anOutput('read', 'data') } });
  const playbook = withReading({ finally: [...routePlaybook().finally, writing] });
  const fixture = fakeFixture({ script: { ...READING, 'source delete-key': async () => lost() } });
  const { run } = await fixture.run(playbook);
  fixture.script = READING;
  expect(await fixture.resume(run, playbook)).toMatchObject({ state: 'done', leftovers: [] });
  expect(fixture.called('target perform write')).toHaveLength(1);
});

test('a cancel reads again what an arrived key needs to be finished', async () => {
  const playbook = withReading({ each: needing('same', 'read') });
  const fixture = fakeFixture({
    keys: [{ label: 'key-1' }],
    script: { ...READING, 'target unwrap-key': ({ usual }) => usual().then(lost) },
  });
  const { run } = await fixture.run(playbook);
  fixture.script = READING;
  expect((await fixture.resume(run, playbook, { mode: 'cancel' })).counts.migrated).toBe(1);
  expect(fixture.called('target perform read')).toHaveLength(2);
});
