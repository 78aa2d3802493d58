/** A key on the target that only has the name of a successor. */
import { expect, test } from 'vitest';
import { MigrationFixture, trusting, work } from '../support/migration/migration-fixture.ts';

const SECRET = 'generate-key, with: { type: aes, bits: 256, label: archive, id: "01"';
const PAIR = 'generate-ec-key-pair, with: { curve: P-256, label: archive, id: "01"';
const STATED = 'inputs: { elsewhere: "nothing, says Security office", subject: CN=archive }';

async function withStranger(old: string, stranger = old): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  const steps = `  - { id: old, do: source.${old} } }\n  - { id: other, do: target.${stranger} } }\n`;
  fixture.write(
    'make.yaml',
    `keyferry: 1\nplaybook: make\ndevices: { source: pkcs11, target: pkcs11 }\nprepare:\n${steps}`,
  );
  await fixture.json(0, 'run', 'make.yaml', '--yes', '--home', 'setup');
  fixture.describe(`${STATED}\n${trusting('archive')}`);
  return fixture;
}

const reasonOf = async (fixture: MigrationFixture): Promise<string> =>
  (await fixture.migrate(3)).stages.flatMap(({ blocked }) => blocked)[0]?.reason ?? '';

test.each([
  ['a secret key', SECRET],
  ['a key pair', PAIR],
])('migrate adopts no stranger for %s, and its command adopts it', async (_, key) => {
  const fixture = await withStranger(key);
  const reason = await reasonOf(fixture);
  expect(reason).toContain('the name of its successor is taken');
  await fixture.json(5, 'check');
  const command = reason.split('adopt that key with: keyferry ')[1]?.split(' ') ?? [];
  const { code, stdout, stderr } = await fixture.keyferry(...command, '--yes');
  expect([code, stdout + stderr]).toEqual([0, expect.stringContaining('adopts')]);
  expect(work(await fixture.migrate(0))).toEqual({});
  await fixture.retire(0, 1);
});

test.each([
  ['is exportable', `${SECRET}, extractable: true`],
  ['is not sensitive', `${SECRET}, attributes: { sensitive: false }`],
  ['is aes with 128 bits', SECRET.replace('256', '128')],
  ['is generic-secret', SECRET.replace('aes', 'generic-secret')],
])('no run adopts a key that %s, and a new name is the way on', async (weakness, stranger) => {
  const fixture = await withStranger(SECRET, stranger);
  expect(await reasonOf(fixture)).toContain(weakness);
  await fixture.json(3, 'run', 'replace-keys', '-i', 'prefix=', '--yes');
  fixture.write('keys.csv', 'label,new-label,new-id\narchive,archive-2,02\n');
  fixture.describe(`${STATED}\nkeys: keys.csv`);
  expect(work(await fixture.migrate(0))).toEqual({ replace: 1 });
  expect(work(await fixture.migrate(0))).toEqual({});
  expect(await fixture.labels('target')).toEqual(['archive', 'archive-2']);
});
