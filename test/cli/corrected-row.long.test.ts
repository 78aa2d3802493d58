/** A row of a manifest is wrong when its file is converted, and is corrected afterwards. */
import { createCipheriv, randomBytes } from 'node:crypto';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { encryptKey, sha256 } from '../support/files/data-key-fixture.ts';
import { SimulatedDeks } from '../support/files/kek-fixture.ts';
import {
  addSecondMigration,
  editFile,
  encryptFile,
  filesReadBy,
  LISTED,
  MANIFEST,
  OLD_KEY,
  readFile,
  screenOf,
} from '../support/files/listed-data.ts';
import { MigrationFixture, work } from '../support/migration/migration-fixture.ts';
import { materialsOn } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const ALL = ['--allow-plaintext', '--cut-over'];
const WRONG_IV = `0x${'ab'.repeat(16)}`;
const DIGEST = sha256(Buffer.from('This is the content of a.bin, which must stay readable.'));

/** `list` writes the only row of the manifest. */
async function withOneFile() {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1, { isExportable: false });
  const rightIv = encryptFile(fixture, 'a.bin').trim().split(',')[3] ?? '';
  const list = (iv: string, digest = ''): void =>
    fixture.write(MANIFEST, `path,key,algorithm,iv,sha256\na.bin,${OLD_KEY},aes-cbc,${iv},${digest}\n`);
  fixture.describe(LISTED);
  return { fixture, rightIv, list };
}

const newKey = (fixture: MigrationFixture) => materialsOn(fixture, 'target').get(OLD_KEY);
const rightFiles = (fixture: MigrationFixture): string[] => filesReadBy(fixture, newKey(fixture), `${MANIFEST}.new`);

test.for(
  everyNth(
    2,
    [
      ['before', 4, ['--allow-plaintext']],
      ['after', 0, ALL],
    ] as const,
    1,
  ),
)('an IV that is corrected %s the cut-over converts the old file again', async ([, code, options]) => {
  const { fixture, rightIv, list } = await withOneFile();
  const original = readFile(fixture, 'data/a.bin');
  list(WRONG_IV);
  await fixture.migrate(code, ...options);
  list(rightIv);
  const commit = ['run', 'commit-data', '-i', `manifest=${MANIFEST}`, '--yes'];
  for (const command of [['check'], ['verify'], commit])
    expect(await screenOf(fixture, ...command)).toMatch(/^exit [35].*made with another IV than its row has now/);
  await fixture.json(0, 'migrate', '--out', 'again.plan');
  expect(work(await fixture.migrate(0, 'again.plan', ...ALL))).toEqual({ data: 1, 'cut-over': 1 });
  expect(rightFiles(fixture)).toEqual(['a.bin']);
  expect(readFile(fixture, 'data/a.bin.original')).toEqual(original);
  await fixture.json(0, 'verify', '--all');
});

test('an added digest refutes a damaged result, which stays until a conversion has that digest', async () => {
  const { fixture, rightIv, list } = await withOneFile();
  list(WRONG_IV);
  await fixture.migrate(0, ...ALL);
  list(WRONG_IV, DIGEST);
  expect(await screenOf(fixture, 'migrate', '--yes', ...ALL)).toMatch(/^exit 1.*SHA-256 of the manifest/);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*SHA-256 that its row has now/);
  await fixture.keyferry('cancel', '--yes');
  list(rightIv, DIGEST);
  await fixture.migrate(0, ...ALL);
  expect(rightFiles(fixture)).toEqual(['a.bin']);
});

soakTest('a right result stays valid with an added digest, and with the new manifest', async () => {
  const { fixture, rightIv, list } = await withOneFile();
  list(rightIv);
  await fixture.migrate(0, ...ALL);
  rmSync(join(fixture.dir, 'data/a.bin.original'));
  list(rightIv, DIGEST);
  expect(work(await fixture.migrate(0, ...ALL))).toEqual({});
  fixture.write(MANIFEST, readFile(fixture, `${MANIFEST}.new`));
  expect(work(await fixture.migrate(0, ...ALL))).toEqual({});
  list(WRONG_IV);
  expect(await screenOf(fixture, 'migrate', '--yes', ...ALL)).toMatch(/^exit 3.*undo the change of the row/);
});

test('a changed digest counts, unless an earlier release has written the record', async () => {
  const { fixture, rightIv, list } = await withOneFile();
  list(rightIv, DIGEST);
  await fixture.migrate(0, ...ALL);
  expect(readFile(fixture, 'data/a.bin.reencrypted.json').toString()).not.toContain(DIGEST);
  list(rightIv, 'ab'.repeat(32));
  await fixture.json(5, 'check');
  editFile(fixture, 'data/a.bin.reencrypted.json', /"rowDigest".*/, '');
  await fixture.json(0, 'check');
});

test('a file that an application has written since is left to a person, whose decision ends the migration', async () => {
  const { fixture, rightIv, list } = await withOneFile();
  list(WRONG_IV);
  await fixture.migrate(0, ...ALL);
  const cipher = createCipheriv('aes-256-cbc', newKey(fixture) ?? '', randomBytes(16));
  const written = Buffer.concat([cipher.update('A later version. '.repeat(40)), cipher.final()]);
  fixture.write('data/a.bin', written);
  await fixture.json(0, 'check');
  list(rightIv);
  for (const command of [['migrate', '--yes', ...ALL], ['check']])
    expect(await screenOf(fixture, ...command)).toMatch(/^exit [35].*keeps both files and their keys/);
  expect(readFile(fixture, 'data/a.bin')).toEqual(written);
  renameSync(join(fixture.dir, 'data/a.bin.original'), join(fixture.dir, 'data/a.bin'));
  await fixture.migrate(0, ...ALL);
  expect(rightFiles(fixture)).toEqual(['a.bin']);
});

test.for(everyNth(2, ['vault', 'kms']))(
  'a corrected KEK keeps both old keys until the data key is right in %s',
  async (target) => {
    const fixture = new SimulatedDeks('pkcs11', target);
    fixture.acceptResults();
    await fixture.fill('kek-', 2, { isExportable: false });
    const kek = materialsOn(fixture, 'source').get('kek-0002') ?? Buffer.of();
    const iv = randomBytes(16);
    const row = {
      path: 'a.dek',
      key: 'kek-0001',
      algorithm: 'aes-cbc-nopad',
      iv: `0x${iv.toString('hex')}`,
      sha256: '',
    };
    fixture.add(row, (dataKey) => encryptKey('aes-cbc-nopad', kek, iv, dataKey));
    fixture.describe(
      'deks: deks.csv\ninputs: { elsewhere: "none, says Security office", allow_lost: "sign,verify,wrap,unwrap" }',
    );
    await fixture.migrate(0, ...ALL);
    expect(await fixture.opened()).not.toEqual(fixture.dataKeys);
    editFile(fixture, 'deks.csv', 'kek-0001', 'kek-0002');
    expect(await screenOf(fixture, 'check')).toContain('2 of 2 objects');
    expect(work(await fixture.migrate(4, '--allow-plaintext'))).toEqual({ deks: 1 });
    expect(await screenOf(fixture, 'check')).toContain('2 of 2 objects');
    await fixture.migrate(0, '--cut-over');
    expect(await fixture.opened()).toEqual(fixture.dataKeys);
    expect(fixture.leaks()).toEqual([]);
  },
);

// CI has this protection in "an added digest refutes a damaged result, which stays until a conversion has that digest".
soakTest('a digest counts in the new manifest, and after a later migration has begun', async () => {
  const { fixture, rightIv, list } = await withOneFile();
  list(WRONG_IV);
  await fixture.migrate(0, ...ALL);
  editFile(fixture, `${MANIFEST}.new`, /,\n/, `,${DIGEST}\n`);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*SHA-256 of its row in \S*\.new/);
  editFile(fixture, `${MANIFEST}.new`, DIGEST, '');
  const second = addSecondMigration(fixture, `data: ${MANIFEST}.new`);
  const { runs } = await fixture.migrate(4, ...second, '--allow-plaintext');
  list(WRONG_IV, DIGEST);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*first roll back the cut-over and the conversion/);
  list(rightIv, DIGEST);
  await fixture.json(0, 'rollback', runs.at(-1)?.run ?? '', '--yes');
  await fixture.migrate(0, ...ALL);
  expect(rightFiles(fixture)).toEqual(['a.bin']);
});

test('a key that is corrected to the name of the new key is not taken for a row of the new manifest', async () => {
  const fixture = new SimulatedDeks('pkcs11', 'pkcs11');
  fixture.acceptResults();
  await fixture.fill('kek-', 2, { isExportable: false });
  const kek = materialsOn(fixture, 'source').get('kek-0002') ?? Buffer.of();
  const iv = Buffer.alloc(16, 0xcd);
  const row = {
    path: 'a.dek',
    key: 'kek-0001',
    'new-key': 'kek-0002',
    algorithm: 'aes-cbc-nopad',
    iv: iv.toString('hex'),
    sha256: '',
  };
  fixture.add(row, (dataKey) => encryptKey('aes-cbc-nopad', kek, iv, dataKey));
  fixture.describe('deks: deks.csv\ninputs: { elsewhere: "none, says Security office" }');
  await fixture.migrate(0, ...ALL);
  const dataKey = fixture.dataKeys.get('a.dek') ?? Buffer.of();
  fixture.write('deks.csv', `path,key,algorithm,iv,sha256\na.dek,kek-0002,${row.algorithm},${row.iv},\n`);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*needs a SHA-256/);
  editFile(fixture, 'deks.csv', /,\n/, `,${sha256(dataKey)}\n`);
  await fixture.migrate(0, ...ALL);
  const newKek = materialsOn(fixture, 'target').get('kek-0002') ?? Buffer.of();
  expect(fixture.read('a.dek')).toEqual(encryptKey('aes-cbc-nopad', newKek, iv, dataKey));
});
