/** The screens stay true after ordinary accidents around a migration, such as a renamed device or a wrong clock. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKM } from '../../src/adapters/pkcs11/module/constants.ts';
import { MigrationFixture, preparedOnce } from '../support/migration/migration-fixture.ts';
import { generateSecret, onToken } from '../support/pkcs11/application-keys.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { atDay } from '../support/playbooks/playbook-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const INPUTS = 'inputs: { wrapping_bits: 2048, after_days: 1, elsewhere: "nothing, says Operations" }';

/** The key `mail` is copied. The key `orders` has a successor, and its file is in place. */
const migrated = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await generateSecret(fixture, 'mail');
  await generateSecret(fixture, 'orders', { attributes: { EXTRACTABLE: false } });
  const iv = Buffer.alloc(16, 7);
  await onToken(fixture, 'source', async ({ module, session }) => {
    const mechanism = { type: CKM.AES_CBC_PAD, parameter: { kind: 'bytes', value: iv } } as const;
    const [key = 0n] = module.findObjects(session, template({ LABEL: 'orders' }));
    fixture.write('a.enc', await module.encrypt(session, mechanism, key, Buffer.from('an order\n'.repeat(200))));
  });
  fixture.write('files.csv', `path,key,algorithm,iv\na.enc,orders,aes-cbc,${iv.toString('hex')}\n`);
  fixture.describe(`data: files.csv\n${INPUTS}`);
  fixture.acceptResults();
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  return fixture;
});

const screenOf = async (fixture: MigrationFixture, ...args: readonly string[]): Promise<string> =>
  (await fixture.keyferry(...args)).stdout;

function edit(fixture: MigrationFixture, file: string, from: string, to: string): void {
  fixture.write(file, readFileSync(join(fixture.dir, file), 'utf8').replace(from, to));
}

function renameSource(fixture: MigrationFixture): void {
  edit(fixture, 'devices.yaml', '  source:', '  luna:');
  edit(fixture, 'migration.yaml', 'from: source', 'from: luna');
}

const replaceDevice = (fixture: MigrationFixture, name: string): void =>
  edit(fixture, 'devices.yaml', `simulated/${name}`, 'simulated/another');

soakTest.each<[string, (fixture: MigrationFixture) => void, string, readonly string[]]>([
  ['has another name', renameSource, '--device source=NAME', ['--device', 'source=luna']],
  [
    'has another serial number',
    (fixture) => replaceDevice(fixture, 'source'),
    '--without source',
    ['--without', 'source'],
  ],
])('verify --all names a way on that works if the old device %s', async (_, accident, hint, options) => {
  const fixture = await migrated();
  accident(fixture);
  const { code, stdout } = await fixture.keyferry('verify', '--all');
  expect([code, stdout]).toEqual([5, expect.stringContaining(hint)]);
  expect(await fixture.json(0, 'verify', '--all', ...options)).toMatchObject({ unverified: [] });
});

soakTest('verify --all names only the check if the new device has another serial number', async () => {
  const fixture = await migrated();
  replaceDevice(fixture, 'target');
  const screen = await screenOf(fixture, 'verify', '--all');
  expect(screen).toContain('keyferry check');
  expect(screen).not.toContain('--without');
});

soakTest('a run that is dated in the future is named, and no screen suggests migrate for ever', async () => {
  const fixture = new MigrationFixture();
  await generateSecret(fixture, 'mail');
  fixture.describe(INPUTS);
  await atDay(365, () => fixture.migrate(0));
  await fixture.migrate(0);
  const future = /Run \S+ is dated \d{4}-\d\d-\d\d, which is in the future/;
  expect(await screenOf(fixture, 'overview')).toMatch(future);
  expect(await fixture.json(0, 'overview')).toMatchObject({ next: 'keyferry retire --step 1' });
  for (const step of [1, 2]) await fixture.retire(0, step);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  expect(await fixture.json(0, 'overview')).toMatchObject({ next: expect.stringContaining('evidence --all') });
  expect(await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence')).toMatchObject({
    warnings: expect.arrayContaining([expect.stringMatching(future)]),
  });
  expect(readFileSync(join(fixture.dir, 'evidence/report.html'), 'utf8')).toMatch(future);
  expect(await fixture.json(0, 'overview')).toMatchObject({ next: null });
});

test('a new key under the name of a destroyed key does not take its place in the overview', async () => {
  const fixture = await migrated();
  for (const step of [1, 2]) await fixture.retire(0, step);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  await generateSecret(fixture, 'mail');
  await fixture.json(5, 'check');
  expect(await fixture.json(0, 'overview')).toMatchObject({
    sentence: expect.stringMatching(/^1 of 3 keys is on the target.* 2 old keys were destroyed/),
    counts: { destroyed: 2, toDo: 1 },
  });
  const { stdout } = await fixture.keyferry('retire', '--json');
  expect(JSON.parse(stdout).standing).toMatchObject({ destroyed: 2 });
});

soakTest('the checks of two devices that have had one name are told apart by their serial numbers', async () => {
  const fixture = await migrated();
  replaceDevice(fixture, 'source');
  await fixture.json(0, 'check');
  const serials = ['source', 'another'].map((name) =>
    readFileSync(join(fixture.dir, 'simulated', name, 'serial'), 'utf8').trim(),
  );
  const evidence = await screenOf(fixture, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
  const page = readFileSync(join(fixture.dir, 'evidence/report.html'), 'utf8');
  for (const text of [evidence, page, await screenOf(fixture, 'overview')])
    for (const serial of serials)
      expect(text).toMatch(new RegExp(`for which source \\(serial number \\S*${serial}\\S*\\) was`));
});

soakTest('a manifest that cannot be read is no reason to roll back the retirement', async () => {
  const fixture = await migrated();
  for (const step of [1, 2]) await fixture.retire(0, step);
  rmSync(join(fixture.dir, 'files.csv'));
  const { stdout, stderr } = await fixture.keyferry('check', 'source', 'target');
  expect(stdout).toContain('the manifest may list files that need it');
  expect(stdout + stderr).not.toContain('keyferry rollback');
});

soakTest('the overview keeps the waiting time of the migration after its old device was renamed', async () => {
  const fixture = await migrated();
  for (const step of [1, 2]) await fixture.retire(0, step);
  const { waitingTimeEnds } = await fixture.json(0, 'overview');
  renameSource(fixture);
  expect(await fixture.json(0, 'overview')).toMatchObject({
    waitingTimeEnds,
    sentence: expect.stringContaining('their day of waiting ends'),
  });
});
