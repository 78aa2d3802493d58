/** Single playbooks, retries and rollbacks never give one label or id to two unrelated keys without consent. */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { stateOf } from '../gate/two-sites.ts';
import { inHsm } from '../sequences/device-keys.ts';
import { screenOf } from '../support/files/listed-data.ts';
import { MigrationFixture, work } from '../support/migration/migration-fixture.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const KEY = 'key: "${{ key }}"';
const MOVE = ['run', 'to-hsm', '-i', 'prefix=', '-i', 'wrapping_bits=2048', '--yes'];

async function generate(fixture: MigrationFixture, device: string, name: string, isExportable = true): Promise<void> {
  const [label, id] = name.split('/');
  const key = `type: aes, bits: 256, label: ${label}, id: "${id}", extractable: ${isExportable}`;
  const step = `{ do: ${device}.generate-key, with: { ${key} } }`;
  fixture.write(
    'make.yaml',
    `keyferry: 1\nplaybook: make\ndevices: { ${device}: pkcs11 }\ninputs: { allow_lost: { type: string, default: name } }\nprepare: [${step}]\n`,
  );
  await fixture.json(0, 'run', 'make.yaml', '--yes', '--home', 'maker');
}

const relabel = (fixture: MigrationFixture, device: string, from: string, to: string, more = {}): Promise<void> =>
  inHsm(stateOf(fixture, device), async ({ module, session }) => {
    for (const handle of await module.findObjects(session, template({ LABEL: from })))
      await module.C_SetAttributeValue(session, handle, template({ LABEL: to, ...more }));
  });

async function withTakenLabel(id = 'a7'): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await generate(fixture, 'source', 'master/01');
  await generate(fixture, 'target', `master/${id}`);
  return fixture;
}

function writeOwn(fixture: MigrationFixture, steps: readonly string[]): void {
  const head = 'keyferry: 1\nplaybook: own\ndevices: { source: pkcs11 }';
  const each = steps.map((step) => `  - { do: source.${step} }\n`).join('');
  fixture.write('own.yaml', `${head}\nkeys: { from: source, where: 'key.label == "master"' }\neach:\n${each}`);
}

const renaming = (label: string): string => `set-attribute, with: { ${KEY}, name: label, value: ${label} }`;
const GENERATION = 'generate-key, with: { type: aes, bits: 256, label: master }';

test('a single playbook blocks only the key whose label is taken, until allow_lost has name', async () => {
  const fixture = await withTakenLabel();
  await generate(fixture, 'source', 'orders/02');
  expect(await screenOf(fixture, ...MOVE)).toMatch(/^exit 3.*add name to the input allow_lost/);
  await fixture.keyferry(...MOVE, '--skip-blocked');
  expect(await fixture.labels('target')).toEqual(['master', 'orders']);
  await fixture.json(0, ...MOVE, '-i', 'allow_lost=name');
  expect(await fixture.labels('target')).toEqual(['master', 'master', 'orders']);
});

test.each(everyNth(2, ['01', 'a7']))('a playbook may first rename the key with its label and the id %s', async (id) => {
  const fixture = await withTakenLabel(id);
  const steps = [
    '{ id: former, do: target.find-key, with: { name: "${{ key.label }}" } }',
    '{ do: target.set-attribute, with: { key: "${{ steps.former.key }}", name: label, value: former } }',
  ];
  const { stdout } = await fixture.keyferry('playbooks', 'to-hsm');
  fixture.write(
    'own.yaml',
    stdout
      .replace('key-target', 'pkcs11')
      .replace(/^ {6}domains: .*\n/m, '')
      .replace(/^canary:\n.*\n.*\n/m, '')
      .replace('\neach:\n', `\neach:\n${steps.map((step) => `  - ${step}\n`).join('')}`),
  );
  const { run } = await fixture.json<{ run: string }>(0, ...MOVE.with(1, 'own.yaml'));
  expect(await fixture.labels('target')).toEqual(['former', 'master']);
  // The rollback deletes the copy, so the label is free again.
  await fixture.keyferry('rollback', run, '--yes');
  expect(await fixture.labels('target')).toEqual([id === '01' ? 'former' : 'master']);
});

test.each([
  ['generates', GENERATION],
  ['renames', renaming('orders')],
])('a playbook that %s a key gives it no taken label', async (_, step) => {
  const fixture = new MigrationFixture();
  for (const name of ['master/01', 'orders/02']) await generate(fixture, 'source', name);
  writeOwn(fixture, [step]);
  expect(await screenOf(fixture, 'run', 'own.yaml', '--yes')).toMatch(
    /^exit 3.*already has another key with the label/,
  );
});

test('a key from a file gets no taken label without consent', async () => {
  const fixture = await withTakenLabel();
  fixture.write('master', randomBytes(32));
  const command = ['run', 'import-plaintext-key', '--device', 'cluster=target', '-i', 'files=master', '--yes'];
  await fixture.json(3, ...command, '--allow-plaintext');
  await fixture.json(0, ...command, '--allow-plaintext', '-i', 'allow_lost=name');
});

test('a plan file leaves out only the key whose label was taken since, until the other key is renamed', async () => {
  const fixture = new MigrationFixture();
  for (const name of ['master/01', 'orders/02']) await generate(fixture, 'source', name);
  await fixture.json(0, 'plan', ...MOVE.slice(1, -1), '--out', 'move.plan');
  await generate(fixture, 'target', 'master/a7');
  expect(await screenOf(fixture, 'run', 'move.plan', '--yes')).toMatch(/^exit 1.*already has another key/);
  expect(await fixture.labels('target')).toEqual(['master', 'orders']);
  await relabel(fixture, 'target', 'master', 'other');
  await fixture.json(0, 'run', 'move.plan', '--yes');
  expect(await fixture.labels('target')).toEqual(['master', 'orders', 'other']);
});

test('a plan file and its retry rename no key to a label that was taken since', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, 'source', 'master/01');
  writeOwn(fixture, [renaming('orders')]);
  await fixture.json(0, 'plan', 'own.yaml', '--out', 'own.plan');
  await generate(fixture, 'source', 'orders/02');
  const { run } = await fixture.json<{ run: string }>(1, 'run', 'own.plan', '--yes');
  await fixture.json(1, 'retry', run, '--yes');
  expect(await fixture.labels('source')).toEqual(['master', 'orders']);
  await relabel(fixture, 'source', 'orders', 'other');
  await fixture.json(0, 'retry', run, '--yes');
  expect(await fixture.labels('source')).toEqual(['orders', 'other']);
});

test('a plan file and its retry import no key under a label that was taken since', async () => {
  const fixture = new MigrationFixture();
  fixture.write('master', randomBytes(32));
  const playbook = ['import-plaintext-key', '--device', 'cluster=target', '-i', 'files=master', '-i', 'after=keep'];
  await fixture.json(0, 'plan', ...playbook, '--out', 'import.plan');
  await generate(fixture, 'target', 'master/a7');
  const command = ['run', 'import.plan', '--yes', '--allow-plaintext'];
  expect(await screenOf(fixture, ...command)).toMatch(/^exit 1.*already has another key/);
  const { run } = await fixture.json<{ run: string }>(0, 'status');
  await fixture.json(1, 'retry', run, '--yes');
  expect(await fixture.labels('target')).toEqual(['master']);
  await relabel(fixture, 'target', 'master', 'other');
  await fixture.json(0, 'retry', run, '--yes');
  await fixture.json(0, ...command);
  expect(await fixture.labels('target')).toEqual(['master', 'other']);
});

test('a resumed stage leaves out a key whose label was taken meanwhile, until the other key is renamed', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, 'source', 'master/01');
  fixture.describe('approval: { quorum: 2 }\ninputs: { wrapping_bits: 2048 }');
  await fixture.migrate(4);
  await fixture.sign();
  await generate(fixture, 'target', 'master/a7');
  expect(await fixture.json(1, 'resume')).toMatchObject({ complete: false, summary: { skipped: 1 } });
  await fixture.migrate(3);
  await relabel(fixture, 'target', 'master', 'other');
  await fixture.migrate(4);
  await fixture.sign();
  await fixture.migrate(0);
  expect(await fixture.labels('target')).toEqual(['master', 'other']);
});

test.each(['rename', 'override'])('a rollback restores a label that a new key has only after a %s', async (way) => {
  const fixture = new MigrationFixture();
  await generate(fixture, 'source', 'master/01');
  writeOwn(fixture, [renaming('former')]);
  const { run } = await fixture.json<{ run: string }>(0, 'run', 'own.yaml', '--yes');
  await generate(fixture, 'source', 'master/a7');
  expect(await screenOf(fixture, 'rollback', run, '--yes')).toMatch(/^exit 3.*has its earlier label/);
  if (way === 'rename') await relabel(fixture, 'source', 'master', 'new');
  await fixture.json(0, 'rollback', run, '--yes', ...(way === 'rename' ? [] : ['--override', 'all search by id']));
  expect(await fixture.labels('source')).toEqual(['master', way === 'rename' ? 'new' : 'master']);
});

test('a playbook may rename a key and generate another under its label, and the rollback keeps both names', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, 'source', 'master/01');
  writeOwn(fixture, [renaming('former'), GENERATION]);
  const { run } = await fixture.json<{ run: string }>(0, 'run', 'own.yaml', '--yes');
  await fixture.keyferry('rollback', run, '--yes');
  expect(await fixture.labels('source')).toEqual(['former', 'master']);
});

soakTest('keys that have shared a label get it back', async () => {
  const fixture = new MigrationFixture();
  for (const name of ['master/01', 'master/02']) await generate(fixture, 'source', name);
  writeOwn(fixture, [renaming('"former-${{ key.id }}"')]);
  const { run } = await fixture.json<{ run: string }>(0, 'run', 'own.yaml', '--yes');
  await fixture.json(0, 'rollback', run, '--yes');
  expect(await fixture.labels('source')).toEqual(['master', 'master']);
});

const STATED = 'inputs: { elsewhere: "nothing, says Security office" }';

test('without the state directory, a renamed key gets no second successor with its id', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, 'source', 'orders/01', false);
  fixture.describe(STATED);
  await fixture.migrate(0);
  await relabel(fixture, 'source', 'orders', 'retired');
  rmSync(join(fixture.dir, '.keyferry'), { recursive: true });
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(
    /^exit 3.*id 01 on target belongs to another key.*new-id/,
  );
  await fixture.json(3, 'run', 'replace-keys', '-i', 'prefix=', '--yes');
  fixture.write('keys.csv', 'label,new-id\nretired,02\n');
  fixture.describe(`${STATED}\nkeys: keys.csv`);
  expect(work(await fixture.migrate(0))).toEqual({ replace: 1 });
});

test('keys that share an id on the old device get successors one after the other', async () => {
  const fixture = new MigrationFixture();
  for (const name of ['orders/01', 'bills/01']) {
    fixture.describe(`inputs: { elsewhere: "no data under ${name}, says Operations" }`);
    await generate(fixture, 'source', name, false);
    expect(work(await fixture.migrate(0))).toEqual({ replace: 1 });
  }
});

test('a step that runs once gives no taken label to a key that stays', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, 'target', 'master/01');
  const step = (label: string) => `{ do: target.generate-key, with: { type: aes, bits: 256, label: ${label} } }`;
  const head = 'keyferry: 1\nplaybook: once\ndevices: { target: pkcs11 }';
  fixture.write('once.yaml', `${head}\nprepare: [${step('master')}]\n`);
  expect(await screenOf(fixture, 'run', 'once.yaml', '--yes')).toMatch(
    /^exit 3.*already has another key with the label/,
  );
  fixture.write('once.yaml', `${head}\nprepare: [${step('other')}]\n`);
  await fixture.json(0, 'run', 'once.yaml', '--yes');
  expect(await fixture.labels('target')).toEqual(['master', 'other']);
});

soakTest('steps that run once may rename a key, and then give its label to a new one', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, 'source', 'master/01');
  const steps = [
    '{ id: old, do: source.find-key, with: { name: master } }',
    '{ do: source.set-attribute, with: { key: "${{ steps.old.key }}", name: label, value: former } }',
    `{ do: source.${GENERATION} }`,
  ];
  fixture.write('once.yaml', `keyferry: 1\nplaybook: once\ndevices: { source: pkcs11 }\nprepare: [${steps}]\n`);
  await fixture.json(0, 'run', 'once.yaml', '--yes');
  expect(await fixture.labels('source')).toEqual(['former', 'master']);
});

soakTest('a playbook may delete a key, and then give its label to a new one', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, 'source', 'master/01');
  writeOwn(fixture, [`delete-key, with: { ${KEY} }`, GENERATION]);
  await fixture.json(0, 'run', 'own.yaml', '--yes', '--override', 'nobody needs the key');
  expect(await fixture.labels('source')).toEqual(['master']);
});
