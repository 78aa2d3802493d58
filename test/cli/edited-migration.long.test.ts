/** An unfinished run of `migrate` leaves out the keys that people have taken out of the migration since. */
import { expect, test } from 'vitest';
import { startCli } from '../support/cli/built-cli.ts';
import { MigrationFixture, preparedOnce, simulated } from '../support/migration/migration-fixture.ts';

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
  fixture.write('leave.csv', 'label,by,reason\npay-0001,Anna Berg,it must stay here\n');

test.each<[string, readonly string[], (fixture: MigrationFixture) => void]>([
  ['left behind by Anna Berg', ['pay-0002'], leaveFirst],
  ['no longer in keys.csv', ['pay-0002'], (fixture) => fixture.write('keys.csv', 'label,wave\npay-0002,1\n')],
  ['in another wave', ['pay-0002'], (fixture) => fixture.write('keys.csv', 'label,wave\npay-0001,2\npay-0002,1\n')],
  [
    'another name now',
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
  ['cannot be read', [], (fixture) => fixture.describe('leave: [')],
  [
    'no longer names target',
    [],
    (fixture) => fixture.write('migration.yaml', 'keyferry: 1\nmigration: leave\nfrom: source\nto: spare\n'),
  ],
])('a resumed run skips a key, and says "%s"', async (reason, moved, edit) => {
  const fixture = await signedMove();
  edit(fixture);
  expect((await fixture.keyferry('resume')).stderr).toMatch(new RegExp(`pay-0001 stays: .*${reason}`));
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
  expect([code, stderr]).toEqual([0, expect.stringMatching(/pay-0001 .*left behind by Anna Berg/)]);
  expect(await objects()).toEqual(labels);
});

test('a command for one wave does not continue the signed destruction of another wave', async () => {
  const fixture = await twoKeys('');
  fixture.write('keys.csv', 'label,wave\npay-0001,1\npay-0002,2\n');
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  const destroy = (code: number, wave: string) =>
    fixture.retire(code, 3, '--skip-wait', '--wave', wave, '-i', 'elsewhere=nothing, says Anna');
  await destroy(4, '2');
  await fixture.sign();
  await destroy(4, '1');
  expect(await fixture.labels('source')).toEqual(['pay-0001', 'pay-0002']);
  await destroy(0, '2');
  expect(await fixture.labels('source')).toEqual(['pay-0001']);
});
