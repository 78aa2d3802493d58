/** Commands find the migration of their folder, and use its files. */
import { createHash } from 'node:crypto';
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { STARTER_COPIES } from '../../src/playbook/shipped.ts';
import { labelHex } from '../../src/primitives/keys/key-record.ts';
import { PKCS11_TWIN } from '../../src/simulators/pkcs11/twin.ts';
import { startCli } from '../support/cli/built-cli.ts';
import { runCli, type Said } from '../support/cli/cli-in-process.ts';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { MigrationFixture, simulated, work } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const QUICK = 'inputs: { wrapping_bits: 2048 }';
const REPOSITORY = join(import.meta.dirname, '../..');

function inFolder({ dir }: MigrationFixture, folder: string): (...args: string[]) => Promise<Said> {
  mkdirSync(join(dir, folder), { recursive: true, mode: 0o700 });
  return commandsIn(join(dir, folder)).run;
}

soakTest(
  'a subfolder has the state and the edited playbook of the migration, unless it has devices of its own',
  async () => {
    const fixture = new MigrationFixture();
    await fixture.fill('key-', 1);
    fixture.describe(QUICK);
    const shipped = readFileSync(join(REPOSITORY, 'playbooks/to-hsm.yaml'), 'utf8');
    fixture.write('to-hsm.yaml', shipped.replace(/^prepare:\n(?: *#.*\n)* {2}- /m, '$&approval: { quorum: 2 }\n    '));
    const below = inFolder(fixture, 'a/b');
    expect((await below('run', 'to-hsm', '--yes')).stderr).toContain('lacks approvals that ../../to-hsm.yaml');
    expect(await below('migrate', '--yes', '--json')).toMatchObject({ code: 4, json: { state: 'waiting' } });
    expect((await below('approval-request', '--out', '..')).code).toBe(0);
    await fixture.sign();
    expect((await fixture.keyferry('resume')).stdout).toMatch(/Next: keyferry migrate\n$/);
    for (const command of ['migrate', 'verify', 'check']) expect((await below(command)).code, command).toBe(0);
    expect((await below('evidence')).stderr).toContain('create one: openssl');
    renameSync(join(fixture.dir, 'admin1.key'), join(fixture.dir, 'operator.pem'));
    expect((await below('evidence', '--json')).json).toMatchObject({ run: null, isSigned: true });
    expect((await below('evidence', '--out', '../one', '--json')).json.run).toEqual(expect.any(String));
    expect([existsSync(join(fixture.dir, 'evidence')), readdirSync(join(fixture.dir, 'a/b'))]).toEqual([true, []]);

    fixture.write('a/devices.yaml', `devices:\n${simulated('source', 'pkcs11')}`);
    expect((await below('migrate', '--yes')).stderr).toContain('There is no migration.yaml');
  },
);

test('a plan file is named while it has work, and the rest needs a new plan', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('fixed-', 1, { isExportable: false });
  await fixture.json(0, 'simulator', 'encrypt', 'source', '--count', '1', '--dir', 'data');
  await fixture.fill('key-', 1);
  fixture.write('keys.csv', 'label,wave\nfixed-0001,1\nkey-0001,2\n');
  fixture.describe('keys: keys.csv\ndata: data/files.csv\napproval: { quorum: 2 }\ninputs: { elsewhere: nothing }');
  await fixture.json(0, 'migrate', '--wave', '1', '--out', 'friday.plan');
  const screen = async (...args: string[]): Promise<string> =>
    (await fixture.keyferry('migrate', 'friday.plan', '--yes', ...args)).stdout;
  expect(await screen()).toMatch(/admin2.txt\n.*\n {2}Next: keyferry migrate friday.plan\n$/);
  expect((await fixture.keyferry('approval-request')).stdout).toContain('Next: keyferry approve friday.plan');
  await fixture.sign('friday.plan');
  for (const [given, due] of [
    [[], '--allow-plaintext'],
    [['--allow-plaintext'], '--cut-over'],
  ] as const)
    expect(await screen(...given)).toContain(`\n  Next: keyferry migrate friday.plan ${due}\n`);
  expect(await screen('--cut-over')).toMatch(/\n {2}Next: keyferry migrate --wave 2 --out 2.plan\n$/);
});

soakTest(
  'Next names the file of a migration that has another name, and goes by the uses that the keys have',
  async () => {
    const fixture = new MigrationFixture();
    await fixture.fill('key-', 1);
    fixture.describe(QUICK);
    renameSync(join(fixture.dir, 'migration.yaml'), join(fixture.dir, 'job.yaml'));
    const next = 'keyferry retire --step 1 -m job.yaml';
    expect((await fixture.keyferry('migrate', '--yes', '-m', 'job.yaml')).stdout).toContain(`Next: ${next}\n`);
    const { runs } = await fixture.retire(0, 1, '-m', 'job.yaml');
    expect(await fixture.json(0, 'overview')).toMatchObject({ next: next.replace('1', '2') });
    await fixture.json(0, 'rollback', String(runs[0]?.run), '--yes');
    expect(await fixture.json(0, 'overview')).toMatchObject({ next });
    // Another state directory knows no run that has disabled these uses.
    await fixture.retire(0, 1, '-m', 'job.yaml');
    rmSync(join(fixture.dir, '.keyferry'), { recursive: true });
    const check = async (): Promise<string> => (await fixture.keyferry('check', '-m', 'job.yaml')).stdout;
    // So the copy seems to do more than its old key.
    expect(await check()).toContain('# allow-lost: "purpose"');
    appendFileSync(join(fixture.dir, 'job.yaml'), 'decisions: [{ keys: [key-0001], allow-lost: purpose }]\n');
    expect(await check()).toContain('Next: keyferry retire --step 2');
  },
);

test('a rehearsal has the lists and sample files, and no path leads back to the real ones', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('fixed-', 1, { isExportable: false });
  await fixture.fill('old-', 1, { type: 'des3', isExportable: false });
  await fixture.fill('stays-', 1);
  const state = join(fixture.dir, 'simulated/source');
  const [{ serial }] = (await fixture.json<{ devices: [{ serial: string }] }>(0, 'devices', 'source')).devices;
  const dataObjects = [{ id: '', label: labelHex('config') }];
  await PKCS11_TWIN.furnish?.({ state, serial, surroundings: { dataObjects } }, async () => []);
  const below = inFolder(fixture, 'lists');
  fixture.write('secret.bin', 'real');
  fixture.write(
    'lists/keys.xlsx',
    fixture.workbook([['label', 'new-label'], ['fixed-0001', 'archive'], ['old-0001'], ['config']]),
  );
  fixture.write(
    'lists/leave.csv',
    'label,by,reason\nstays-0001,Security office,the test system was shut down in May\n',
  );
  const rows = [
    `${join(fixture.dir, 'secret.bin')},fixed-0001,aes-gcm,${'0a'.repeat(12)},beef,${'ab'.repeat(32)}`,
    `"../../a, b/secret.bin",fixed-0001,aes-cbc,${'0b'.repeat(16)},,${'cd'.repeat(32)}`,
    `c.bin,old-0001,des3-cbc,0x1234567890123450,,${'ef'.repeat(32)}`,
  ];
  fixture.write('lists/files.csv', `path,key,algorithm,iv,aad,sha256\n${rows.join('\n')}\n`);
  const paths = `keys: lists/keys.xlsx\nleave: lists/leave.csv\ndata: lists/files.csv\nrequests: ${fixture.dir}/csr`;
  fixture.describe(`${paths}\ninputs: { elsewhere: nothing, folder: ../real }`);
  expect((await below('rehearse', '--json')).json.migration).toEqual({
    files: ['migration.yaml', 'keys.xlsx', 'leave.csv'],
    samples: 3,
    withoutInputs: ['folder'],
  });
  expect(readFileSync(join(fixture.dir, 'rehearsal/migration.yaml'), 'utf8')).not.toContain(fixture.dir);
  const { code, json, stdout } = await inFolder(fixture, 'rehearsal/data')(
    'migrate',
    '--yes',
    '--allow-plaintext',
    '--cut-over',
    '--json',
  );
  expect([code, json.check], stdout).toMatchObject([0, { canGo: true }]);
  expect(work(json as never)).toEqual({ replace: 2, objects: 1, data: 3, 'cut-over': 3 });
  expect([readFileSync(join(fixture.dir, 'secret.bin'), 'utf8'), await fixture.labels('target')]).toEqual(['real', []]);
});

soakTest('an unedited copy of an earlier release does not hold back the playbook of today', async () => {
  const fixture = new MigrationFixture(simulated('source', 'luna-classic') + simulated('target', 'cloudhsm'));
  await fixture.fill('payments-', 1);
  fixture.describe(QUICK);
  const name = 'classic-to-cloudhsm.yaml';
  const old = readFileSync(join(REPOSITORY, 'test/stored/samples/c665038d/finished', name), 'utf8');
  const playbookWith = async (text: string): Promise<string | undefined> => {
    fixture.write(name, text);
    return (await fixture.migrate(0, '--dry-run')).stages[0]?.playbook;
  };
  expect(await playbookWith(old)).toBe('to-hsm');
  expect(await playbookWith(old.replace(/concurrency: \d+/, 'concurrency: 3'))).toBe('classic-to-cloudhsm');
});

test('the list of unedited copies is complete, because init copies no playbook', () => {
  const digest = createHash('sha256').update(JSON.stringify(STARTER_COPIES)).digest('hex').slice(0, 16);
  expect(digest).toBe('efbe6943e9900f72');
});

soakTest('the menu of init names a YubiHSM and KMS as such, and their playbook still finds them', async () => {
  const { dir } = new MigrationFixture();
  const { stdout } = await startCli(['init', 'job'], { cwd: dir, hasTerminal: true, answers: [['Number [1]', '5']] })
    .result;
  expect(stdout).toContain('simulator fill yubihsm ');
  const cwd = join(dir, 'job');
  expect(readFileSync(join(cwd, 'migration.yaml'), 'utf8')).toContain('from: yubihsm\nto: kms\n');
  expect(readFileSync(join(cwd, 'devices.yaml'), 'utf8')).not.toMatch(/token|account/);
  expect(await runCli(['plan', 'yubihsm-to-kms'], { cwd })).toMatchObject({ code: 0 });
});
