/** People and applications edit both manifests. No later cut-over loses their cells, or converts by a wrong one. */

import { createCipheriv, hash, randomBytes } from 'node:crypto';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import {
  editFile,
  encryptFile,
  MANIFEST,
  OLD_KEY,
  readFile,
  STATED,
  screenOf,
  withListedFiles,
} from '../../support/files/listed-data.ts';
import { MigrationFixture, preparedOnce } from '../../support/migration/migration-fixture.ts';
import { materialsOn } from '../../support/playbooks/playbook-fixture.ts';

const NEW = `${MANIFEST}.new`;
const TEXT = 'A line of readable text.\n'.repeat(40);
const OWN_IV = 'c3'.repeat(16);

const migrate = (fixture: MigrationFixture) => screenOf(fixture, 'migrate', '--yes', '--allow-plaintext', '--cut-over');
const rowIn = (fixture: MigrationFixture, list: string) =>
  /^a\.bin.*/m.exec(String(readFile(fixture, list)))?.[0] ?? '';
const ivIn = (fixture: MigrationFixture, list: string) => /[0-9a-f]{32}/.exec(rowIn(fixture, list))?.[0] ?? '';

const cutOver = preparedOnce(async () => {
  const fixture = await withListedFiles();
  editFile(fixture, MANIFEST, 'iv', 'iv,sha256,new-key');
  await migrate(fixture);
  return fixture;
});

function rewrite(fixture: MigrationFixture, device: string, iv: string): void {
  const cipher = createCipheriv('aes-256-cbc', materialsOn(fixture, device).get(OLD_KEY) ?? '', Buffer.from(iv, 'hex'));
  fixture.write('data/a.bin', Buffer.concat([cipher.update(TEXT), cipher.final()]));
}

function setRow(fixture: MigrationFixture, list: string, cells: string): void {
  editFile(fixture, list, /^a\.bin.*/m, `a.bin,${OLD_KEY},aes-cbc,${cells}`);
}

function cutOverAnother(fixture: MigrationFixture): Promise<string> {
  fixture.write(MANIFEST, readFile(fixture, MANIFEST) + encryptFile(fixture, 'c.bin'));
  return migrate(fixture);
}

test('a row with a mistake stops the cut-over, and keeps its IV', async () => {
  const fixture = await cutOver();
  rewrite(fixture, 'target', OWN_IV);
  setRow(fixture, NEW, `${OWN_IV},n/a,`);
  expect(await cutOverAnother(fixture)).toMatch(/^exit 3: .*has a row that keyferry cannot read/);
  editFile(fixture, NEW, 'n/a', '');
  expect(await migrate(fixture)).toMatch(/^exit 0: .*can go/);
  expect(ivIn(fixture, NEW)).toBe(OWN_IV);
});

test('an application may use the old IV with the new key', async () => {
  const fixture = await cutOver();
  const iv = ivIn(fixture, MANIFEST);
  rewrite(fixture, 'target', iv);
  setRow(fixture, NEW, `${iv},,`);
  expect(await cutOverAnother(fixture)).toMatch(/^exit 0: /);
  expect(ivIn(fixture, NEW)).toBe(iv);
});

test('a digest that the result does not have stays in the new manifest', async () => {
  const fixture = await cutOver();
  setRow(fixture, NEW, `${ivIn(fixture, NEW)},${hash('sha256', TEXT)},`);
  await cutOverAnother(fixture);
  expect(rowIn(fixture, NEW)).toContain(hash('sha256', TEXT));
  await fixture.json(5, 'check');
});

test('an IV that a digest in the old manifest proves takes the place of one in the new manifest', async () => {
  const fixture = await cutOver();
  setRow(fixture, NEW, `${'a5'.repeat(16)},,`);
  rewrite(fixture, 'target', OWN_IV);
  setRow(fixture, MANIFEST, `${OWN_IV},${hash('sha256', TEXT)},`);
  expect(await migrate(fixture)).toMatch(/^exit 0: /);
  expect(ivIn(fixture, NEW)).toBe(OWN_IV);
});

test.each([
  [MANIFEST, /^exit 0: .*1 re-encrypted/],
  [NEW, /^exit 3: .*gives it another key or IV/],
])('the old key has written a file with the IV of %s', async (list, screen) => {
  const fixture = await cutOver();
  rewrite(fixture, 'source', ivIn(fixture, list));
  rmSync(join(fixture.dir, 'data/a.bin.original'));
  expect(await migrate(fixture)).toMatch(screen);
});

test.each([
  ['unchanged', /^exit 3: .*a cut-over has already converted it/],
  ['rewritten', /^exit 3: .*of a file that was cut over and is gone/],
])('a renamed file that is %s is not converted again', async (state, screen) => {
  const fixture = await withListedFiles();
  await migrate(fixture);
  if (state === 'rewritten') rewrite(fixture, 'target', ivIn(fixture, NEW));
  const rename = (end: string) =>
    renameSync(join(fixture.dir, `data/a.bin${end}`), join(fixture.dir, `data/z.bin${end}`));
  rename('');
  editFile(fixture, MANIFEST, 'a.bin', 'z.bin');
  expect(await migrate(fixture)).toMatch(screen);
  rename('.reencrypted.json');
  editFile(fixture, NEW, 'a.bin', 'z.bin');
  expect(await migrate(fixture)).toMatch(/^exit 0: .*can go/);
});

test('a result does not count for a row that asks for another new key', async () => {
  const fixture = await cutOver();
  setRow(fixture, MANIFEST, `${ivIn(fixture, MANIFEST)},,tenant`);
  expect(await migrate(fixture)).toMatch(/^exit 3: .*made with another new-key/);
});

test('a conversion that wrong rows have stopped goes on with the corrected rows', async () => {
  const fixture = await withListedFiles();
  const rows = String(readFile(fixture, MANIFEST)) + encryptFile(fixture, 'c.bin') + encryptFile(fixture, 'd.bin');
  fixture.write(MANIFEST, rows.replaceAll('aes-cbc', 'aes-gcm'));
  expect(await migrate(fixture)).toMatch(/^exit 1: .*Paused/);
  fixture.write(MANIFEST, rows);
  expect(await migrate(fixture)).toMatch(/^exit 0: .*4 re-encrypted.*can go/);
});

test('a renamed data key is not rewrapped again, although its row still fits', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1, { isExportable: false });
  fixture.write('a', randomBytes(32));
  fixture.write('deks.csv', `path,key,algorithm,iv\na,${OLD_KEY},aes-cbc-nopad,${OWN_IV}\n`);
  fixture.describe(`deks: deks.csv\n${STATED}`);
  fixture.acceptResults();
  expect(await migrate(fixture)).toMatch(/^exit 0: /);
  renameSync(join(fixture.dir, 'a'), join(fixture.dir, 'z'));
  for (const list of ['deks.csv', 'deks.csv.new']) editFile(fixture, list, /^a,/m, 'z,');
  expect(await migrate(fixture)).toMatch(/^exit 3: .*a cut-over has already converted it/);
});
