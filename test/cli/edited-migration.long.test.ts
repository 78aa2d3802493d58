/** An unfinished run of `migrate` leaves out the keys that people have taken out of the migration since. */
import { cpSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { startCli } from '../support/cli/built-cli.ts';
import { MigrationFixture, preparedOnce, simulated } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const LISTS = 'keys: keys.csv\nleave: leave.csv\ninputs: { wrapping_bits: 2048 }';
const QUORUM = 'approval: { quorum: 2 }';

async function twoKeys(lines: string, kind = {}): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(['source', 'target', 'spare'].map((name) => simulated(name, 'pkcs11')).join(''));
  await fixture.fill('pay-', 2, kind);
  fixture.write('keys.csv', 'label,wave\npay-0001,1\npay-0002,1\n');
  fixture.write('leave.csv', 'label,by,reason\n');
  fixture.describe(`${LISTS}\n${lines}`);
  return fixture;
}

async function signedRun(lines = '', kind = {}): Promise<MigrationFixture> {
  const fixture = await twoKeys(`${QUORUM}\n${lines}`, kind);
  await fixture.migrate(4);
  await fixture.sign();
  return fixture;
}

const signedMove = preparedOnce(signedRun);

const leaveFirst = (fixture: MigrationFixture): void =>
  fixture.write('leave.csv', 'label,by,reason\npay-0001,Security office,it must stay here\n');

test.each<[string, readonly string[], (fixture: MigrationFixture) => void]>([
  ['left behind by Security office', ['pay-0002'], leaveFirst],
  ['no longer in keys.csv', ['pay-0002'], (fixture) => fixture.write('keys.csv', 'label,wave\npay-0002,1\n')],
  ['in another wave', ['pay-0002'], (fixture) => fixture.write('keys.csv', 'label,wave\npay-0001,2\npay-0002,1\n')],
  [
    'it now becomes "first',
    ['pay-0002'],
    (fixture) => fixture.write('keys.csv', 'label,wave,new-label\npay-0001,1,first\npay-0002,1,\n'),
  ],
  ['input extractable has changed', [], (fixture) => fixture.describe(LISTS.replace(' }', ', extractable: true }'))],
  [
    'it must stay here',
    ['pay-0002'],
    (fixture) => {
      fixture.write('migration.yaml', `keyferry: 1\nmigration: renamed\nfrom: source\nto: target\n${LISTS}\n`);
      leaveFirst(fixture);
    },
  ],
  ['a quorum of 3', [], (fixture) => fixture.describe(`${LISTS}\napproval: { quorum: 3 }`)],
  [
    'no longer names target',
    [],
    (fixture) => fixture.write('migration.yaml', 'keyferry: 1\nmigration: leave\nfrom: source\nto: spare\n'),
  ],
])('a resumed run skips a key, and says "%s"', async (reason, moved, edit) => {
  const fixture = await signedMove();
  edit(fixture);
  const { code, stderr } = await fixture.keyferry('resume');
  expect([code, stderr]).toEqual([1, expect.stringMatching(`pay-0001 stays: .*${reason}`)]);
  expect(await fixture.labels('target')).toEqual(moved);
});

test.each([
  ['escrow copy', 'spare', () => signedRun('escrow: spare')],
  ['successor', 'target', () => signedRun('', { isExportable: false })],
])('a key that is left behind gets no %s', async (_, device, prepare) => {
  const fixture = await prepare();
  leaveFirst(fixture);
  await fixture.migrate(4);
  expect(await fixture.labels(device)).toEqual(['pay-0002']);
});

test.each([
  [
    'takes back half of a pair',
    'ec-p256',
    { kind: 'intent', action: 'unwrap-key', nth: 2, isStored: true },
    ['pay-0002', 'pay-0002'],
  ],
  ['finishes a key that has arrived', 'aes-256', { kind: 'item', nth: 1 }, ['pay-0001', 'pay-0002']],
] as const)('after a kill, migrate %s', async (_, type, entry, labels) => {
  const fixture = await twoKeys('', { type });
  const signals = [{ signal: 'SIGKILL', ...entry }] as const;
  expect((await startCli(['migrate', '--yes'], { cwd: fixture.dir, signals }).result).signal).toBe('SIGKILL');
  const objects = async (): Promise<string[]> =>
    (await fixture.json<{ keys: { label: string }[] }>(0, 'keys', 'target')).keys.map(({ label }) => label).sort();
  expect(await objects()).toContain('pay-0001');
  leaveFirst(fixture);
  const { code, stderr } = await fixture.keyferry('migrate', '--yes');
  expect([code, stderr]).toEqual([0, expect.stringMatching(/pay-0001 .*left behind by Security office/)]);
  expect(await objects()).toEqual(labels);
});

test('a command for one wave does not continue the signed destruction of another wave', async () => {
  const fixture = await twoKeys('');
  fixture.write('keys.csv', 'label,wave\npay-0001,1\npay-0002,2\n');
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  const destroy = (code: number, wave: string) =>
    fixture.retire(code, 3, '--skip-wait', '--wave', wave, '-i', 'elsewhere=nothing, says Operations');
  await destroy(4, '2');
  await fixture.sign();
  await destroy(4, '1');
  expect(await fixture.labels('source')).toEqual(['pay-0001', 'pay-0002']);
  await destroy(0, '2');
  expect(await fixture.labels('source')).toEqual(['pay-0001']);
});

test.each([
  ['label and id', 'copy', /pay-0001 stays: .*could not tell the two apart/],
  ['label', 'copy', /pay-0001 stays: .*already has another key with the label/],
  ['label', 'successor', /pay-0001 stays: .*already has another key with the label/],
])('while a run waits, an application takes the %s of a %s', async (name, kind, reason) => {
  const fixture = await (kind === 'copy' ? signedMove() : signedRun('', { isExportable: false }));
  const { keys } = await fixture.json<{ keys: { label: string; id: string }[] }>(0, 'keys', 'source');
  const id = name === 'label' ? 'a7' : keys.find(({ label }) => label === 'pay-0001')?.id;
  const step = `{ do: target.generate-key, with: { type: aes, bits: 256, label: pay-0001, id: "${id}" } }`;
  fixture.write('make.yaml', `keyferry: 1\nplaybook: make\ndevices: { target: pkcs11 }\nprepare: [${step}]\n`);
  await fixture.json(0, 'run', 'make.yaml', '--yes', '--home', 'maker');
  const { code, stderr } = await fixture.keyferry('migrate', '--yes');
  expect(await fixture.labels('target')).toEqual(['pay-0001', 'pay-0002']);
  expect([code, stderr]).toEqual([3, expect.stringMatching(reason)]);
});

/** Lets two entries of the devices file lead to each other's token. */
function swapDevices(fixture: MigrationFixture, one: string, other: string): void {
  const text = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  const swapped = text.replace(
    new RegExp(`^  (${one}|${other}):`, 'gm'),
    (_, name) => `  ${name === one ? other : one}:`,
  );
  fixture.write('devices.yaml', swapped);
}

test('a signed plan creates no successor for a key that has lost the disposition replace', async () => {
  const fixture = await signedRun('decisions: [{ keys: [pay-0001, pay-0002], disposition: replace }]');
  fixture.describe(`${LISTS}\n${QUORUM}\ndecisions: [{ keys: [pay-0002], disposition: replace }]`);
  await fixture.keyferry('migrate', '--yes');
  expect(await fixture.labels('target')).toEqual(['pay-0002']);
});

test('an empty token cannot go in the name of an old device that is still needed', async () => {
  const fixture = await twoKeys('');
  await fixture.json(5, 'check');
  swapDevices(fixture, 'source', 'spare');
  const { code, stderr } = await fixture.keyferry('check');
  expect([code, stderr]).toEqual([2, expect.stringMatching(/source shows no object.*still needed/s)]);
});

soakTest('a second old device can go under the name of a first one that is still needed', async () => {
  const fixture = await twoKeys('');
  await fixture.json(5, 'check');
  swapDevices(fixture, 'source', 'spare');
  await fixture.fill('next-', 1);
  fixture.describe('inputs: { wrapping_bits: 2048, elsewhere: "nothing, says Operations" }');
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  await fixture.json(0, 'check');
});

test('after a migration to a wrong token, owners are sent to the token of the last check', async () => {
  const fixture = await twoKeys('');
  // The page also lists the work of each run, with the URIs in quotes.
  const places = async (format: string): Promise<readonly string[]> =>
    (await fixture.keyferry('report', '--all', '--format', format)).stdout.match(/(?<!")pkcs11:serial[^,<]*/g) ?? [];
  await fixture.migrate(0);
  const right = [await places('mapping'), await places('html')];
  swapDevices(fixture, 'target', 'spare');
  await fixture.migrate(0);
  expect(await places('mapping')).not.toEqual(right[0]);
  swapDevices(fixture, 'target', 'spare');
  await fixture.json(0, 'check');
  expect([await places('mapping'), await places('html')]).toEqual(right);
});

test('retire takes the copies only with consent if from and to are swapped', async () => {
  const fixture = await twoKeys('');
  const step = async (...args: string[]) => (await fixture.keyferry('retire', '--step', '1', ...args)).stdout;
  await fixture.migrate(0);
  fixture.write('migration.yaml', 'keyferry: 1\nmigration: leave\nfrom: target\nto: source\n');
  for (const home of ['.keyferry', 'empty'])
    expect(await step('--dry-run', '--home', home)).toMatch(/it\s+is\s+the\s+copy.*allow_lost/s);
  await fixture.retire(3, 1);
  const devices = ['--device', 'source=target', '--device', 'target=source'];
  await fixture.json(3, 'run', 'retire-keys-1-stop-encrypting', ...devices, '-i', 'prefix=', '--yes');
  await fixture.retire(0, 1, '-i', 'allow_lost=copy');
  await fixture.json(0, 'rollback', (await fixture.json<{ run: string }>(0, 'status')).run, '--yes');
  fixture.describe('');
  expect(await step('--dry-run')).toMatch(/restrict +2 keys/);
});

soakTest('migrate says how to finish a run whose device was renamed', async () => {
  const fixture = await signedMove();
  for (const file of ['devices.yaml', 'migration.yaml'])
    fixture.write(file, readFileSync(join(fixture.dir, file), 'utf8').replace(/(?<= )source(?=:|$)/m, 'luna'));
  expect((await fixture.keyferry('migrate', '--yes')).stderr).toMatch(/no device source.*their former names/s);
});

soakTest('the screens say what to do if the data was copied to another folder', async () => {
  const fixture = new MigrationFixture();
  const describe = (folder: string): void =>
    fixture.describe(`data: ${folder}/files.csv\ninputs: { elsewhere: "nothing, says Operations" }`);
  await fixture.fill('archive-', 1, { isExportable: false });
  await fixture.json(0, 'simulator', 'encrypt', 'source', '--count', '1');
  describe('data');
  await fixture.migrate(4, '--allow-plaintext');
  cpSync(join(fixture.dir, 'data'), join(fixture.dir, 'mount'), { recursive: true });
  describe('mount');
  expect((await fixture.keyferry('rollback', '--dry-run')).stderr).toMatch(/NOT on those of \S*mount/);
  expect((await fixture.keyferry('migrate', '--yes', '--cut-over')).stdout).toMatch(/move \S*data away/);
  renameSync(join(fixture.dir, 'data'), join(fixture.dir, 'outdated'));
  await fixture.json(0, 'check');
});
