/** Files that one migration has put under a key are migrated again, from `target` to `third`. */
import { createCipheriv, randomBytes } from 'node:crypto';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { filmed, restore } from '../support/engine/crash-images.ts';
import { SimulatedDeks } from '../support/files/kek-fixture.ts';
import {
  addSecondMigration,
  editFile,
  filesReadBy,
  MANIFEST,
  OLD_KEY,
  readFile,
  STATED,
  screenOf,
  withListedFiles,
} from '../support/files/listed-data.ts';
import { type MigrationFixture, preparedOnce, work } from '../support/migration/migration-fixture.ts';
import { materialsOn } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const ALL = ['--allow-plaintext', '--cut-over'];
const LISTED_AGAIN = `data: ${MANIFEST}.new\n${STATED}`;
const BOTH = ['a.bin', 'b.bin'];

const migratedOnce = preparedOnce(async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(0, ...ALL);
  return fixture;
});

const readByThird = (fixture: MigrationFixture): string[] =>
  filesReadBy(fixture, materialsOn(fixture, 'third').get(OLD_KEY), `${MANIFEST}.new.new`);

const versionsOfA = (fixture: MigrationFixture): Record<string, string> =>
  Object.fromEntries(
    readdirSync(join(fixture.dir, 'data'))
      .filter((name) => name.startsWith('a.bin'))
      .map((name) => [name, readFile(fixture, `data/${name}`).toString('hex')]),
  );

test.for(
  everyNth(
    2,
    [
      ['the same', []],
      ['another', ['--home', 'second-home']],
    ] as const,
    1,
  ),
)('with %s state directory, the key stays until its files have left it', async ([, home]) => {
  const fixture = await migratedOnce();
  const before = versionsOfA(fixture);
  const second = [...addSecondMigration(fixture, LISTED_AGAIN), ...home];
  expect(work(await fixture.migrate(3, ...second, '--cut-over'))).toEqual({ replace: 1 });
  expect(await screenOf(fixture, 'check', ...second)).toMatch(/^exit 5.*it is encrypted with this key/);
  expect(work(await fixture.migrate(4, ...second, '--allow-plaintext'))).toEqual({ data: 2 });
  // The first migration is still complete, and does not put the results of the second in place.
  expect(work(await fixture.migrate(0, ...ALL))).toEqual({});
  expect(work(await fixture.migrate(0, ...second, '--cut-over'))).toEqual({ 'cut-over': 2 });
  expect(readByThird(fixture)).toEqual(BOTH);
  expect(versionsOfA(fixture)).toMatchObject({
    'a.bin.original': before['a.bin'],
    'a.bin.original.1': before['a.bin.original'],
    'a.bin.reencrypted.json.1': before['a.bin.reencrypted.json'],
  });
  expect(work(await fixture.migrate(0, ...second, ...ALL))).toEqual({});
  await fixture.json(0, 'check');
  await fixture.retire(0, 1);
  editFile(fixture, 'devices.yaml', /.*third.*\n/, '');
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*add the new device of that migration/);
});

test('a saved plan converts a file without its original, and one that an application has written', async () => {
  const fixture = await migratedOnce();
  rmSync(join(fixture.dir, 'data/a.bin.original'));
  const iv = randomBytes(16);
  const cipher = createCipheriv('aes-256-cbc', materialsOn(fixture, 'target').get(OLD_KEY) ?? '', iv);
  const content = 'This is the content of b.bin, which must stay readable. It has grown.';
  fixture.write('data/b.bin', Buffer.concat([cipher.update(content), cipher.final()]));
  editFile(fixture, `${MANIFEST}.new`, /(?<=b\.bin.*aes-cbc,)\w+/, `0x${iv.toString('hex')}`);
  const second = addSecondMigration(fixture, LISTED_AGAIN);
  await fixture.json(0, 'migrate', ...second, '--out', 'second.plan');
  await fixture.migrate(0, 'second.plan', ...second, ...ALL);
  expect(readByThird(fixture)).toEqual(BOTH);
});

test('the manifest of the first migration is refused, because its IVs would spoil the files', async () => {
  const fixture = await migratedOnce();
  const before = versionsOfA(fixture);
  const second = addSecondMigration(fixture, `data: ${MANIFEST}\n${STATED}`);
  expect(await screenOf(fixture, 'migrate', '--yes', ...second, ...ALL)).toMatch(
    /^exit [34].*whose name ends in \.new/,
  );
  expect(versionsOfA(fixture)).toEqual(before);
});

test('a result that is not in place keeps its key, unless the old key is seen to read the old file', async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(4, '--allow-plaintext');
  const second = addSecondMigration(fixture, `data: ${MANIFEST}\n${STATED}`);
  expect(await screenOf(fixture, 'migrate', '--yes', ...second, ...ALL)).toContain(
    'cut over the earlier migration first',
  );
  expect(await screenOf(fixture, 'check', ...second)).toMatch(/^exit 5.*no open device reads the old file/);
});

test('rollbacks take the migrations back one after the other, and only in that order', async () => {
  const fixture = await withListedFiles();
  const firstCutOver = (await fixture.migrate(0, ...ALL)).runs.at(-1)?.run ?? '';
  const before = versionsOfA(fixture);
  const { runs } = await fixture.migrate(0, ...addSecondMigration(fixture, LISTED_AGAIN), ...ALL);
  expect(await screenOf(fixture, 'rollback', firstCutOver, '--yes')).toContain('another run has converted it since');
  expect(readByThird(fixture)).toEqual(BOTH);
  for (const { run } of runs.slice(1).toReversed()) await fixture.json(0, 'rollback', run, '--yes');
  expect(versionsOfA(fixture)).toEqual(before);
  await fixture.json(0, 'rollback', firstCutOver, '--yes');
  expect(versionsOfA(fixture)['a.bin']).toEqual(before['a.bin.original']);
});

test('a kill at any change of a file loses no version of it', async () => {
  const fixture = await migratedOnce();
  for (const manifest of [MANIFEST, `${MANIFEST}.new`]) editFile(fixture, manifest, /b\.bin.*\n/, '');
  const before = versionsOfA(fixture);
  const second = [...addSecondMigration(fixture, LISTED_AGAIN), '--home', '.keyferry/second'];
  await fixture.migrate(4, ...second);
  const all = await filmed(fixture, () => fixture.migrate(4, ...second, '--allow-plaintext'));
  const images = all.filter(({ name }) => name.includes('a.bin'));
  expect(images.length).toBeGreaterThan(6);
  for (const image of everyNth(5, images)) {
    restore(fixture, image);
    await fixture.migrate(0, ...second, ...ALL);
    expect([image.name, readByThird(fixture)]).toEqual([image.name, ['a.bin']]);
    expect(versionsOfA(fixture), image.name).toEqual({
      'a.bin': expect.any(String),
      'a.bin.reencrypted.json': expect.any(String),
      'a.bin.original': before['a.bin'],
      'a.bin.original.1': before['a.bin.original'],
      'a.bin.reencrypted.json.1': before['a.bin.reencrypted.json'],
    });
  }
});

// CI has this protection in "with … state directory, the key stays until its files have left it".
soakTest.for(everyNth(2, ['vault', 'pkcs11']))(
  'a data key goes on from its successor on a device of the kind %s',
  async (middle) => {
    const fixture = new SimulatedDeks('vault', middle);
    fixture.fillVault(1);
    fixture.describe(`deks: deks.csv\n${STATED}`);
    await fixture.migrate(0, ...ALL);
    const second = addSecondMigration(fixture, `deks: deks.csv.new\n${STATED}`, 'vault');
    await fixture.migrate(3, ...second, '--cut-over');
    expect(work(await fixture.migrate(0, ...second, ...ALL))).toEqual({ deks: 1, 'cut-over': 1 });
    const { plaintext } = fixture.vault('third', 'decrypt/payments', { ciphertext: fixture.read('v1.key').toString() });
    expect(plaintext).toEqual(fixture.dataKeys.get('v1.key')?.toString('base64'));
    expect(fixture.leaks()).toEqual([]);
  },
);

test('a file needs its key until it has left both manifests', async () => {
  const fixture = await migratedOnce();
  editFile(fixture, `${MANIFEST}.new`, /b\.bin.*\n/, '');
  const second = addSecondMigration(fixture, LISTED_AGAIN);
  await fixture.migrate(4, ...second, ...ALL);
  expect(await screenOf(fixture, 'check', ...second)).toMatch(/b\.bin still needs it.*listed in \S*files\.csv\)/);
  editFile(fixture, MANIFEST, /b\.bin.*\n/, '');
  await fixture.json(0, 'check', ...second);
});
