/** Life goes on after a cut-over: applications rewrite files, and people tidy up or repeat commands. */

import { createCipheriv, createDecipheriv, hash, randomBytes } from 'node:crypto';
import { chmodSync, renameSync, rmSync, statSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { startCli } from '../../support/cli/built-cli.ts';
import { withoutRoomFor } from '../../support/files/full-disk.ts';
import {
  encryptFile,
  HEADING,
  LISTED,
  MANIFEST,
  OLD_KEY,
  readFile,
  STATED,
  screenOf,
  withListedFiles,
} from '../../support/files/listed-data.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';
import { filesUnder, materialsOn } from '../../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';

const ALL = ['--allow-plaintext', '--cut-over'];

/** With a moved key, CBC and no digest, a second conversion would destroy the first block without an error. */
async function cutOver() {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1);
  const key = filesUnder(fixture).keys.get(OLD_KEY)?.old ?? '';
  const write = (manifest: string, content: Buffer = randomBytes(200)) => {
    const iv = randomBytes(16);
    const cipher = createCipheriv('aes-256-cbc', key, iv);
    const row = `a,${OLD_KEY},aes-cbc,${iv.toString('hex')}`;
    fixture.write('a', Buffer.concat([cipher.update(content), cipher.final()]));
    fixture.write(manifest, `${HEADING}${row}\n`);
    const declare = () => fixture.write(manifest, `${HEADING.trim()},sha256\n${row},${hash('sha256', content)}\n`);
    return { content, declare };
  };
  const read = () => {
    const [iv = ''] = /[0-9a-f]{32}/.exec(readFile(fixture, 'files.csv.new').toString()) ?? [];
    const cipher = createDecipheriv('aes-256-cbc', key, Buffer.from(iv, 'hex'));
    return Buffer.concat([cipher.update(readFile(fixture, 'a')), cipher.final()]);
  };
  const remove = (...names: readonly string[]) => {
    for (const name of names) rmSync(join(fixture.dir, name), { recursive: true });
  };
  const { content } = write('files.csv');
  fixture.acceptResults();
  fixture.describe(`data: files.csv\n${STATED}`);
  await fixture.migrate(0, ...ALL);
  return { fixture, content, write, read, remove, migrate: () => screenOf(fixture, 'migrate', '--yes', ...ALL) };
}

test('a rewritten file waits for its digest', async () => {
  const { write, read, remove, migrate } = await cutOver();
  const { content, declare } = write('files.csv.new');
  remove('a.original');
  expect(await migrate()).toMatch(/^exit 3: .*nothing proves that the new key reads it/);
  declare();
  expect(await migrate()).toMatch(/^exit 0: .*can go/);
  expect(read()).toEqual(content);
});

const TEXT = Buffer.from('A line of readable text.\n'.repeat(40));

test('verify accepts a rewritten file by its new IV or its digest, and notices damage', async () => {
  const { fixture, write } = await cutOver();
  const { declare } = write('files.csv.new', TEXT);
  await fixture.json(0, 'verify', '--all');
  declare();
  await fixture.json(0, 'verify', '--all');
  fixture.write('a', readFile(fixture, 'a').fill(0, 500, 516));
  await fixture.json(5, 'verify', '--all');
});

test('an IV that the application has stored in the old manifest is saved before that row is undone', async () => {
  const { fixture, write, read, migrate } = await cutOver();
  const before = readFile(fixture, 'files.csv');
  write('files.csv', TEXT);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5: .*first copy the IV .* and then undo/);
  fixture.write('files.csv.new', readFile(fixture, 'files.csv'));
  fixture.write('files.csv', before);
  expect(await migrate()).toMatch(/^exit 0: .*can go/);
  expect(read()).toEqual(TEXT);
});

test('a new manifest that is written again names the file whose IV it cannot know', async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(0, ...ALL);
  rmSync(join(fixture.dir, `${MANIFEST}.new`));
  const cipher = createCipheriv('aes-256-cbc', materialsOn(fixture, 'target').get(OLD_KEY) ?? '', randomBytes(16));
  fixture.write('data/a.bin', Buffer.concat([cipher.update(TEXT), cipher.final()]));
  expect(await screenOf(fixture, 'migrate', '--yes', ...ALL)).toMatch(/Check the rows of these files[^:]*: a.bin /);
});

test('text that a late application has written with the old IV is in doubt until a digest names its IV', async () => {
  const { fixture, read, migrate } = await cutOver();
  const [row = '', iv = ''] = /^a,.*,(\w{32})$/m.exec(readFile(fixture, 'files.csv').toString()) ?? [];
  const cipher = createCipheriv(
    'aes-256-cbc',
    filesUnder(fixture).keys.get(OLD_KEY)?.old ?? '',
    Buffer.from(iv, 'hex'),
  );
  const text = Buffer.from('A line of readable text.\n'.repeat(40));
  fixture.write('a', Buffer.concat([cipher.update(text), cipher.final()]));
  expect(await migrate()).toMatch(/^exit 3: .*write its IV and SHA-256/);

  fixture.write('files.csv.new', `${HEADING.trim()},sha256\n${row},${hash('sha256', text)}\n`);
  expect(await migrate()).toMatch(/^exit 0: .*can go/);
  await screenOf(fixture, 'run', 'commit-data', '-i', 'manifest=files.csv', '--yes');
  expect(read()).toEqual(text);
});

test.each(everyNth(2, [[[]], [['files.csv.new']], [['.keyferry']]]))(
  'a tidied file stays as it is, also without %j',
  async (more) => {
    const { fixture, remove, migrate } = await cutOver();
    const result = readFile(fixture, 'a');
    remove('a.original', 'a.reencrypted.json', ...more);
    for (const _attempt of [1, 2]) expect(await migrate()).toMatch(/^exit 3: .*its record is missing/);
    fixture.write('files.csv', HEADING);
    expect(await migrate()).toMatch(/^exit 0: .*can go/);
    expect(readFile(fixture, 'a')).toEqual(result);
  },
);

test('an original that was copied over its result is known by its digest, and converted again', async () => {
  const { fixture, content, read, remove, migrate } = await cutOver();
  remove('a.reencrypted.json');
  fixture.write('a', readFile(fixture, 'a.original'));
  remove('a.original');
  expect(await migrate()).toMatch(/^exit 0: .*can go/);
  expect(read()).toEqual(content);
});

soakTest('the screens ask for a new manifest that is behind, and it keeps its mode', async () => {
  const { fixture, content, read } = await cutOver();
  const path = join(fixture.dir, 'files.csv.new');
  fixture.write('files.csv.new', readFile(fixture, 'files.csv'));
  chmodSync(path, 0o660);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5: .*does not have its new key and IV/);
  expect((await fixture.migrate(4)).next).toBe('keyferry migrate --cut-over');
  await fixture.migrate(0, '--cut-over');
  expect([read(), statSync(path).mode & 0o777]).toEqual([content, 0o660]);
  expect((await fixture.migrate(0, '--cut-over')).runs).toEqual([]);
});

test('a cut-over writes the manifest that had no room, even if no row changes', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1, { isExportable: false });
  const iv = randomBytes(16);
  const cipher = createCipheriv('aes-256-cbc', filesUnder(fixture).keys.get(OLD_KEY)?.old ?? '', iv);
  fixture.write('a', Buffer.concat([cipher.update(randomBytes(32)), cipher.final()]));
  fixture.write('deks.csv', `${HEADING}a,${OLD_KEY},aes-cbc,${iv.toString('hex')}\n`);
  fixture.describe(`deks: deks.csv\n${STATED}`);
  fixture.acceptResults();
  const migrate = () => screenOf(fixture, 'migrate', '--yes', ...ALL);

  const failed = await withoutRoomFor('.new.keyferry-part', migrate);
  expect(failed).toMatch(/^exit 1: .*Incomplete.*must stay stopped.*Next: .*migrate --allow-plaintext --cut-over/);
  expect(failed).not.toContain('keyferry verify');
  expect(await migrate()).toMatch(/^exit 0: .*The new manifest will be brought up to date/);
  expect(readFile(fixture, 'deks.csv.new')).toEqual(readFile(fixture, 'deks.csv'));

  renameSync(join(fixture.dir, 'deks.csv.new'), join(fixture.dir, 'deks.csv'));
  expect(await migrate()).toMatch(/^exit 0: .*nothing to do.*can go/);
});

soakTest('one migrate makes good the files that had no room in a paused conversion', async () => {
  const fixture = await withListedFiles();
  const stopped = await withoutRoomFor('.reencrypted.keyferry-part', () => fixture.migrate(1, ...ALL));
  expect(stopped.state).toBe('paused');
  expect((await fixture.migrate(0, ...ALL)).next).toBe('keyferry retire --step 1');
});

test('a cut-over from another state directory counts', async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(4, '--allow-plaintext');
  await fixture.json(0, 'run', 'commit-data', '-i', `manifest=${MANIFEST}`, '--home', 'other', '--yes');
  expect((await fixture.migrate(0, '--cut-over')).next).toBe('keyferry retire --step 1');
});

soakTest('one migrate finishes a killed conversion whose files have got new times', async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(4);
  const signals = [{ signal: 'SIGKILL', kind: 'intent', nth: 1 }] as const;
  expect((await startCli(['migrate', '--yes', ...ALL], { cwd: fixture.dir, signals }).result).signal).toBe('SIGKILL');
  for (const name of ['a.bin', 'b.bin']) utimesSync(join(fixture.dir, 'data', name), 1, 1);
  expect(await screenOf(fixture, 'migrate', '--yes', ...ALL)).toMatch(/^exit 0: .*2 replaced files.*can go/);
});

test('a rewritten DEK that no device can try leaves the list', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1, { isExportable: false });
  const write = (side: 'old' | 'new', manifest: string) => {
    const iv = randomBytes(12);
    const cipher = createCipheriv('aes-256-gcm', filesUnder(fixture).keys.get(OLD_KEY)?.[side] ?? '', iv);
    fixture.write('a', Buffer.concat([cipher.update(randomBytes(32)), cipher.final(), cipher.getAuthTag()]));
    fixture.write(manifest, `${HEADING}a,${OLD_KEY},aes-gcm,${iv.toString('hex')}\n`);
  };
  write('old', 'deks.csv');
  fixture.describe(`deks: deks.csv\n${STATED}`);
  await fixture.migrate(0, ...ALL);
  write('new', 'deks.csv.new');
  const rows = readFile(fixture, 'deks.csv.new');
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5: .*no open device can try that.*take it off the list/);
  fixture.write('deks.csv', HEADING);
  await fixture.migrate(0, ...ALL);
  expect(readFile(fixture, 'deks.csv.new')).toEqual(rows);
});

soakTest('an original that has got its name back is converted again at once', async () => {
  const { fixture, content, read, remove, migrate } = await cutOver();
  remove('a.reencrypted.json');
  renameSync(join(fixture.dir, 'a.original'), join(fixture.dir, 'a'));
  expect(await migrate()).toMatch(/^exit 0: .*can go/);
  expect(read()).toEqual(content);
});

test('a file whose result was deleted is not taken for cut over, although its copy reads it', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1);
  const row = encryptFile(fixture, 'a.bin');
  fixture.write(MANIFEST, HEADING + row);
  fixture.describe(LISTED);
  await fixture.keyferry('migrate', '--yes', '--allow-plaintext');
  const key = filesUnder(fixture).keys.get(OLD_KEY)?.old ?? '';
  const cipher = createCipheriv('aes-256-cbc', key, Buffer.from(row.trim().slice(-32), 'hex'));
  fixture.write('data/a.bin', Buffer.concat([cipher.update('readable '.repeat(50)), cipher.final()]));
  rmSync(join(fixture.dir, 'data/a.bin.reencrypted'));
  expect((await fixture.migrate(3, ...ALL)).runs).toEqual([]);
});

test('later waves keep all that an application has written into the new manifest', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 4, { isExportable: false });
  const numbers = [1, 2, 3, 4];
  const first = numbers.map((number) => encryptFile(fixture, `${number}`, `archive-000${number}`));
  fixture.write(MANIFEST, HEADING + first.join(''));
  fixture.write('keys.csv', 'label,wave\narchive-0001,1\narchive-0002,1\narchive-0003,2\narchive-0004,3\n');
  fixture.describe(`keys: keys.csv\n${LISTED}`);
  await fixture.migrate(0, '--wave', '1', ...ALL);

  // File 1 is tidied and rewritten, file 2 gets a cell of the application, and file 4 is rewritten before its wave.
  for (const name of ['1.original', '1.reencrypted.json']) rmSync(join(fixture.dir, 'data', name));
  const [, , second] = String(readFile(fixture, `${MANIFEST}.new`)).split('\n');
  const written = [encryptFile(fixture, '1'), encryptFile(fixture, '4', 'archive-0004')];
  const lines = [...written, first[2]].map((row) => `${row?.trim()},\n`).join('');
  fixture.write(`${MANIFEST}.new`, `${HEADING.trim()},owner\n${second},billing\n${lines}`);
  utimesSync(join(fixture.dir, `${MANIFEST}.new`), 1, 1);
  await fixture.migrate(0, '--wave', '2', ...ALL);
  await fixture.migrate(3, '--wave', '3', ...ALL);
  for (const cell of ['billing', ...written.map((row) => row.trim().slice(-32))])
    expect(String(readFile(fixture, `${MANIFEST}.new`))).toContain(cell);
});
