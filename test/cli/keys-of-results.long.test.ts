/** A copy or successor stays as long as keyferry has put listed files under it. */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { encryptKey } from '../support/files/data-key-fixture.ts';
import { SimulatedDeks } from '../support/files/kek-fixture.ts';
import {
  addSecondMigration,
  editFile,
  filesReadBy,
  LISTED,
  MANIFEST,
  OLD_KEY,
  STATED,
  screenOf,
  withListedFiles,
} from '../support/files/listed-data.ts';
import { simulated } from '../support/migration/migration-fixture.ts';
import { materialsOn } from '../support/playbooks/playbook-fixture.ts';
import { everyNth } from '../support/runner/sizes.ts';

const ALL = ['--allow-plaintext', '--cut-over'];
const INPUTS = 'inputs: { elsewhere: "none, says Security office", allow_lost: "sign,verify,wrap,unwrap" }';

/** Returns the runs that have moved the KEK, rewrapped its data key, and put the result in place. */
async function moveKek(fixture: SimulatedDeks): Promise<string[]> {
  await fixture.fill('kek-', 1);
  const [kek = Buffer.of(), iv] = [materialsOn(fixture, 'source').get('kek-0001'), randomBytes(16)];
  const row = { path: 'a.dek', key: 'kek-0001', algorithm: 'aes-cbc', iv: `0x${iv.toString('hex')}` };
  fixture.add(row, (dataKey) => encryptKey('aes-cbc', kek, iv, dataKey));
  fixture.describe(`deks: deks.csv\n${INPUTS}`);
  const { stdout } = await fixture.keyferry('migrate', '--yes', '--json', ...ALL);
  return JSON.parse(stdout).runs.map(({ run }: { run: string }) => run);
}

test.for(everyNth(2, ['kms', 'vault']))(
  'a rollback keeps a KEK in %s until its cut-over is rolled back',
  async (target) => {
    const fixture = new SimulatedDeks('pkcs11', target);
    const [move = '', rewrap = '', cutOver = ''] = await moveKek(fixture);
    expect(await screenOf(fixture, 'rollback', move, '--yes')).toMatch(
      new RegExp(`a.dek is encrypted with the copy.*rollback ${cutOver}`),
    );
    expect(await fixture.opened()).toEqual(fixture.dataKeys);
    for (const run of [cutOver, rewrap]) await fixture.json(0, 'rollback', run, '--yes');
    // AWS KMS shows that the KEK has encrypted, but not for whom.
    await fixture.json(
      0,
      'rollback',
      move,
      '--yes',
      ...(target === 'kms' ? ['--override', 'only keyferry used it'] : []),
    );
  },
);

test.for(everyNth(2, ['kms', 'vault'], 1))(
  'a rollback keeps a KEK in %s although the record of its file is deleted',
  async (target) => {
    const fixture = new SimulatedDeks('pkcs11', target);
    const [move = ''] = await moveKek(fixture);
    for (const name of ['a.dek.original', 'a.dek.reencrypted.json']) rmSync(join(fixture.dir, name));
    expect(await screenOf(fixture, 'rollback', move, '--yes')).toContain('a.dek is encrypted with the copy');
    expect(await fixture.opened()).toEqual(fixture.dataKeys);
  },
);

test('a rollback keeps a copy in KMS whose source is disabled', async () => {
  const fixture = new SimulatedDeks('pkcs11', 'kms');
  editFile(fixture, 'devices.yaml', 'approvers:', `${simulated('spare', 'pkcs11')}approvers:`);
  await fixture.fill('kek-', 1);
  fixture.describe(`escrow: spare\n${INPUTS}`);
  const move = (await fixture.migrate(0)).runs.at(-1)?.run ?? '';
  await fixture.retire(0, 1);
  expect(await screenOf(fixture, 'rollback', move, '--yes')).toContain('so applications need the copy');
  await fixture.json(0, 'check');
});

test.for(
  everyNth(2, [
    ['nothing', []],
    ['the records', ['data/a.bin.reencrypted.json', 'data/b.bin.reencrypted.json']],
    ['the journals', ['.keyferry/runs']],
  ] as const),
)('a renamed successor stays for its files after the deletion of %s', async ([, deleted]) => {
  const fixture = await withListedFiles();
  fixture.write('keys.csv', `label,new-label,new-id\n${OLD_KEY},renamed,7f01\n`);
  fixture.describe(`keys: keys.csv\n${LISTED}`);
  await fixture.migrate(0, ...ALL);
  for (const name of ['data/a.bin.original', 'data/b.bin.original', ...deleted])
    rmSync(join(fixture.dir, name), { recursive: true });
  const second = addSecondMigration(fixture, STATED);
  await fixture.migrate(4, ...second);
  expect(await screenOf(fixture, 'check', ...second)).toMatch(/^exit 5.*a\.bin still needs it/);
  await fixture.keyferry('retire', '--step', '1', '--yes', ...second);
  expect(await fixture.labels('target', 'key.encrypt')).toEqual(['renamed']);
  editFile(fixture, 'second.yaml', 'inputs', `data: ${MANIFEST}.new\ninputs`);
  await fixture.migrate(0, ...second, ...ALL);
  const key = materialsOn(fixture, 'third').get('renamed');
  expect(filesReadBy(fixture, key, `${MANIFEST}.new.new`)).toEqual(['a.bin', 'b.bin']);
});

test('the copy of a renamed successor stays for its files too', async () => {
  const fixture = await withListedFiles();
  fixture.write('keys.csv', `label,new-label,extractable\n${OLD_KEY},renamed,true\n`);
  fixture.describe(`keys: keys.csv\n${LISTED}`);
  await fixture.migrate(0, ...ALL);
  await fixture.migrate(0, ...addSecondMigration(fixture, STATED), '-i', 'extractable=false');
  editFile(fixture, 'devices.yaml', 'approvers:', `${simulated('fourth', 'pkcs11')}approvers:`);
  fixture.write('last.yaml', `keyferry: 1\nmigration: last\nfrom: third\nto: fourth\n${STATED}\n`);
  await fixture.migrate(4, '--migration', 'last.yaml');
  expect(await screenOf(fixture, 'check', '--migration', 'last.yaml')).toContain('it is encrypted with this key');
});
