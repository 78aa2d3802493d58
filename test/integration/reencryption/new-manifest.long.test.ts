/**
 * The manifest that commit-data writes is true for every file in it, whatever applications and people have done since
 * an earlier commit. Node's own cryptography reads the files by this manifest.
 */
import { createCipheriv, randomBytes } from 'node:crypto';
import { existsSync, readFileSync, renameSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { lastJson, startCli } from '../../support/cli/built-cli.ts';
import { type EncryptedFiles, sha256 } from '../../support/files/encrypted-files.ts';
import { filesDevice } from '../../support/files/file-actions.ts';
import { withoutRoomFor } from '../../support/files/full-disk.ts';
import { filesToReencrypt, PlaybookFixture } from '../../support/playbooks/playbook-fixture.ts';

const TEXT = Buffer.from('an invoice, with some text that is not random. '.repeat(4));
const MANIFEST = ['-i', 'manifest=files.csv'];
const KEY = { key: 'payments-0001' };
const NEW = 'files.csv.new';

let fixture: PlaybookFixture;
let encryptedFiles: EncryptedFiles;
const cli = (...args: readonly string[]) => fixture.keyferry(...args);
const at = (name: string): string => join(encryptedFiles.dir, name);
const textOf = (name: string): string => readFileSync(at(name), 'utf8');
const lineOf = (manifest: string, file: string): string =>
  textOf(manifest)
    .split('\n')
    .find((line) => line.startsWith(`${file},`)) ?? '';
const ivOf = (manifest: string, file: string): string => lineOf(manifest, file).split(',')[3]?.replace('0x', '') ?? '';

async function succeed(...args: readonly string[]) {
  const result = await cli(...args, '--yes', '--json');
  expect(result.code, result.stderr + result.stdout).toBe(0);
  return { run: String(lastJson(result).run), output: result.stdout + result.stderr };
}
const reencrypt = () => succeed('run', 'reencrypt-data', ...MANIFEST, '--allow-plaintext', '--skip-blocked');
const commit = () => succeed('run', 'commit-data', ...MANIFEST, '--skip-blocked');

/** Writes a file as an application does. */
function write(file: string, side: 'old' | 'new', iv: string, { content = TEXT, isIvInFront = false } = {}): void {
  const cipher = createCipheriv('aes-256-cbc', encryptedFiles.keys.get(KEY.key)?.[side] ?? '', Buffer.from(iv, 'hex'));
  const front = Buffer.from(isIvInFront ? iv : '', 'hex');
  writeFileSync(at(file), Buffer.concat([front, cipher.update(content), cipher.final()]));
}

/** Commits file-a alone. Afterwards, files.csv lists file-b too, whose result is ready. */
async function commitFirst(isIvInFront = false): Promise<string> {
  encryptedFiles.add('file-a', 'aes-cbc', TEXT, { ...KEY, sha256: sha256(TEXT) }, isIvInFront);
  encryptedFiles.writeManifest();
  await reencrypt();
  const { run } = await commit();
  encryptedFiles.add('file-b', 'aes-cbc', TEXT, KEY);
  encryptedFiles.writeManifest();
  await reencrypt();
  return run;
}

beforeEach(async () => {
  fixture = new PlaybookFixture();
  encryptedFiles = await filesToReencrypt(fixture);
  encryptedFiles.clear();
});

test('a manifest that has grown gets the IVs of both commits, and a rollback takes back only its own', async () => {
  const first = await commitFirst();
  await commit();
  expect(encryptedFiles.wrongFiles(NEW)).toEqual([]);
  await succeed('rollback', first);
  expect(lineOf(NEW, 'file-a')).toBe(lineOf('files.csv', 'file-a'));
  expect(encryptedFiles.wrongFiles(NEW)).toEqual(['file-a']);
});

test('a repeated rollback writes the manifest that had no room', async () => {
  const first = await commitFirst();
  await commit();
  const { code, stdout, stderr } = await withoutRoomFor('.new.keyferry-part', () => cli('rollback', first, '--yes'));
  expect([code, stdout + stderr]).toEqual([1, expect.stringContaining(`Next: keyferry rollback ${first}`)]);
  await succeed('rollback', first);
  expect(lineOf(NEW, 'file-a')).toBe(lineOf('files.csv', 'file-a'));
  expect((await cli('rollback', first, '--yes')).stdout).toContain('nothing to roll back');
});

test.each(['left out of the manifest', 'listed by the new manifest'])(
  'a replaced file that is %s keeps its row, and gets the old IV back after a rollback',
  async (how) => {
    const first = await commitFirst();
    const oldIv = ivOf('files.csv', 'file-a');
    const row = how.startsWith('left') ? '' : lineOf(NEW, 'file-a');
    writeFileSync(at('files.csv'), textOf('files.csv').replace(lineOf('files.csv', 'file-a'), row));
    await commit();
    expect(encryptedFiles.wrongFiles(NEW)).toEqual([]);
    await succeed('rollback', first);
    expect(ivOf(NEW, 'file-a')).toBe(oldIv);
  },
);

test.each([
  ['new', NEW],
  ['old', 'files.csv'],
] as const)('a file that was written with the %s key since its commit gets the IV of this key', async (side, list) => {
  await commitFirst();
  const iv = ivOf(list, 'file-a');
  write('file-a', side, iv, { content: Buffer.concat([TEXT, TEXT]) });
  await commit();
  // The SHA-256 of the earlier content is gone.
  expect(lineOf(NEW, 'file-a')).toBe(`file-a,${KEY.key},aes-cbc,${iv},,`);
});

test('an IV that the application has chosen is taken from the beginning of the file', async () => {
  await commitFirst(true);
  const iv = 'ab'.repeat(16);
  write('file-a', 'new', iv, { isIvInFront: true });
  await commit();
  expect(ivOf(NEW, 'file-a')).toBe(iv);
});

test.each([NEW, 'files.csv'])('an IV that the application has written into %s stays', async (list) => {
  await commitFirst();
  const iv = 'cd'.repeat(16);
  write('file-a', 'new', iv);
  writeFileSync(at(list), textOf(list).replace(lineOf(list, 'file-a').split(',')[3] ?? '', iv));
  await commit();
  expect(encryptedFiles.wrongFiles(NEW)).toEqual([]);
});

test('a file that neither key reads keeps the row of its commit, and is named', async () => {
  await commitFirst();
  const iv = ivOf(NEW, 'file-a');
  writeFileSync(at('file-a'), randomBytes(33));
  const { stdout, stderr } = await cli('run', 'commit-data', ...MANIFEST, '--skip-blocked', '--yes');
  expect(stdout + stderr).toMatch(/Check the rows of these files.*: file-a\n/);
  expect(ivOf(NEW, 'file-a')).toBe(iv);
});

test.each([
  ['deleted', (record: string) => rmSync(record)],
  ['damaged', (record: string) => writeFileSync(record, 'something else')],
])('a replaced file keeps its IV if its old file is deleted and its record is %s', async (_, spoil) => {
  await commitFirst();
  rmSync(at('file-a.original'));
  spoil(at('file-a.reencrypted.json'));
  await commit();
  expect(encryptedFiles.wrongFiles(NEW)).toEqual([]);
});

test('another file with the name of the new manifest blocks the plan, or makes the run choose another name', async () => {
  encryptedFiles.add('file-a', 'aes-cbc', TEXT, KEY);
  encryptedFiles.writeManifest();
  await reencrypt();
  await cli('plan', 'commit-data', ...MANIFEST, '--out', 'file.plan');
  writeFileSync(at(NEW), 'my notes\n');
  const refused = await cli('run', 'commit-data', ...MANIFEST, '--yes', '--skip-blocked');
  expect([refused.code, existsSync(at('file-a.original'))]).toEqual([3, false]);
  expect(refused.stderr).toContain('cannot be read as a manifest');
  expect([(await cli('run', 'file.plan', '--yes')).code, existsSync(at('file-a.original'))]).toEqual([3, false]);

  rmSync(at(NEW));
  const signals = [{ signal: 'SIGKILL', kind: 'intent', nth: 1, isStored: true }] as const;
  await startCli(['run', 'file.plan', '--yes', '-d', fixture.devices], { cwd: fixture.dir, signals }).result;
  writeFileSync(at(NEW), 'my notes\n');
  const late = await cli('resume', '--json');
  expect([late.code, textOf(NEW)]).toEqual([1, 'my notes\n']);
  expect(encryptedFiles.wrongFiles(`${NEW}.${lastJson(late).run}`)).toEqual([]);
});

test.each([
  ['small', TEXT],
  ['large', Buffer.alloc(300_000, 'text')],
])('a %s file that was written with the same size and time is not replaced', async (_, content) => {
  encryptedFiles.add('file-a', 'aes-cbc', content, KEY);
  encryptedFiles.writeManifest();
  utimesSync(at('file-a'), 1_000_000, 1_000_000);
  const { ino } = statSync(at('file-a'));
  await reencrypt();
  await cli('plan', 'commit-data', ...MANIFEST, '--out', 'file.plan');
  write('file-a', 'old', ivOf('files.csv', 'file-a'), { content: Buffer.alloc(content.length, 'later') });
  utimesSync(at('file-a'), 1_000_000, 1_000_000);
  expect(statSync(at('file-a')).ino).toBe(ino);
  const before = encryptedFiles.originals();
  const planned = await cli('plan', 'commit-data', ...MANIFEST);
  expect([planned.code, planned.stdout]).toEqual([3, expect.stringContaining('changed since it was re-encrypted')]);
  expect((await cli('run', 'file.plan', '--yes')).code).toBe(1);
  expect(encryptedFiles.originals()).toEqual(before);
  expect((await reencrypt()).output).toContain('"migrated":1');
});

test.each([
  ['file-a.original no longer exists', () => rmSync(at('file-a.original'))],
  ['file-a.original is no longer the old file', () => writeFileSync(at('file-a.original'), 'other')],
  ['file-a.reencrypted.json no longer exists', () => renameSync(at('file-a.reencrypted.json'), at('file-record'))],
])('a rollback promises nothing if %s', async (reason, spoil) => {
  const first = await commitFirst();
  const path = at('file-a.original');
  expect(await filesDevice().preview('restore', [{ path }], null)).toEqual([[]]);
  spoil();
  const finding = { level: 'block', reason: expect.stringContaining(reason) };
  expect(await filesDevice().preview('restore', [{ path }], null)).toEqual([[finding]]);
  const planned = await cli('rollback', first, '--dry-run');
  expect([planned.code, planned.stdout]).toEqual([3, expect.stringContaining(reason)]);
  expect(planned.stdout).not.toMatch(/^ +put back/m);
});

test('a data key that was written since its commit keeps the key and the IV of the commit', async () => {
  const rewrap = () => succeed('run', 'rewrap-data-keys', ...MANIFEST, '--allow-plaintext', '--skip-blocked');
  const dataKey = randomBytes(32);
  encryptedFiles.add('file-a', 'aes-gcm', dataKey, KEY);
  encryptedFiles.writeManifest();
  await rewrap();
  await commit();
  const row = lineOf(NEW, 'file-a');
  const cipher = createCipheriv(
    'aes-256-gcm',
    encryptedFiles.keys.get(KEY.key)?.new ?? '',
    Buffer.from(ivOf(NEW, 'file-a'), 'hex'),
  );
  cipher.setAAD(Buffer.from('file-a'));
  writeFileSync(at('file-a'), Buffer.concat([cipher.update(randomBytes(32)), cipher.final(), cipher.getAuthTag()]));
  encryptedFiles.add('file-b', 'aes-cbc', dataKey, KEY);
  encryptedFiles.writeManifest();
  await rewrap();
  await commit();
  expect(lineOf(NEW, 'file-a')).toBe(row);
  expect(existsSync(at('file-b.original'))).toBe(true);
});
