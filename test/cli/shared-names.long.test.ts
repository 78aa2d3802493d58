/** Different keys with one label and id go to one device. */
import { expect, test } from 'vitest';
import { screenOf } from '../support/files/listed-data.ts';
import { MigrationFixture, simulated, work } from '../support/migration/migration-fixture.ts';

const threeTokens = (): MigrationFixture =>
  new MigrationFixture(['source', 'other', 'target'].map((name) => simulated(name, 'pkcs11')).join(''));

async function generate(fixture: MigrationFixture, device: string, label = 'master', id = '01'): Promise<void> {
  const step = `{ do: ${device}.generate-key, with: { type: aes, bits: 256, label: ${label}, id: "${id}", extractable: true } }`;
  fixture.write('make.yaml', `keyferry: 1\nplaybook: make\ndevices: { ${device}: pkcs11 }\nprepare: [${step}]\n`);
  await fixture.json(0, 'run', 'make.yaml', '--yes', '--home', 'maker');
}

const moveFromOther = (fixture: MigrationFixture) =>
  fixture.json<{ run: string }>(0, 'run', 'to-hsm', '--device', 'source=other', '-i', 'prefix=', '--yes');

test('migrate blocks a key whose name is taken, until it gets a new name', async () => {
  const fixture = threeTokens();
  for (const device of ['source', 'target']) await generate(fixture, device);
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(/^exit 3.*could not tell the two apart/);
  expect(await fixture.labels('target')).toEqual(['master']);
  fixture.write('keys.csv', 'label,new-label,new-id\nmaster,master-2,02\n');
  fixture.describe('keys: keys.csv');
  await fixture.migrate(0);
  expect(await fixture.labels('target')).toEqual(['master', 'master-2']);
});

test('a plain playbook moves such a key, and check reports both until one is rolled back', async () => {
  const fixture = threeTokens();
  for (const device of ['source', 'other']) await generate(fixture, device);
  await fixture.migrate(0);
  const { run } = await moveFromOther(fixture);
  for (const args of [[], ['other', 'target'], ['--home', 'empty']])
    expect(await screenOf(fixture, 'check', ...args)).toMatch(/^exit 5.*ANOTHER KEY there has the same label and id/);
  await fixture.json(0, 'rollback', run, '--yes');
  await fixture.json(0, 'check');
});

test('keys that share their name on the old device move, also one after the other', async () => {
  const fixture = threeTokens();
  for (const _ of [1, 2]) await generate(fixture, 'source');
  expect(work(await fixture.migrate(0))).toEqual({ move: 2 });
  await generate(fixture, 'source');
  expect(work(await fixture.migrate(0))).toEqual({ move: 1 });
  await fixture.json(0, 'check', '--home', 'empty');
  await generate(fixture, 'target');
  await fixture.json(5, 'check');
});

test('a list cannot give a key the name of another key that moves', async () => {
  const fixture = threeTokens();
  await generate(fixture, 'source');
  await generate(fixture, 'source', 'spare', '02');
  fixture.write('keys.csv', 'label,new-label,new-id\nmaster,,\nspare,master,01\n');
  fixture.describe('keys: keys.csv');
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(/^exit [23]/);
  expect((await fixture.labels('target')).length).toBeLessThan(2);
});
