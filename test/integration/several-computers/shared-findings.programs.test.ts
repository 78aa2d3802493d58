/** What one computer has found holds on the others. Each computer has its own folder, and the same devices. */

import { cpSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { LogsUse } from '../../../src/device/abilities.ts';
import { openSession } from '../../../src/index.ts';
import { ledgerIn } from '../../../src/operations/project/read-ledger.ts';
import { askedObject, recordedName, wordsOf } from '../../../src/records/decisions/answer.ts';
import { recordUsage } from '../../../src/records/ledger/usage-record.ts';
import { deleteFromHsm, storeInHsm, switchOffInHsm, switchOnInHsm } from '../../sequences/device-keys.ts';
import { killedAt } from '../../sequences/laws/killed.ts';
import { MAIN } from '../../support/cli/built-cli.ts';
import {
  editFile,
  encryptFile,
  HEADING,
  LISTED,
  MANIFEST,
  OLD_KEY,
  STATED,
  screenOf,
} from '../../support/files/listed-data.ts';
import { PostgresServer } from '../../support/hosts/postgres.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';
import { atDay } from '../../support/playbooks/playbook-fixture.ts';
import { openSample } from '../../support/repository/stored-sample.ts';

let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.close());

const FIXED = { isExportable: false };
const EVIDENCE = ['evidence', '--all', '--key', 'admin1.key', '--out', 'evidence'];
const homeOf = ({ dir }: MigrationFixture): string => join(dir, '.keyferry');
const nameOf = (computer: MigrationFixture): string => `${hostname()}:${homeOf(computer)}`;

function computerLike(first: MigrationFixture): MigrationFixture {
  const other = MigrationFixture.copyOf(first.dir);
  for (const name of ['.keyferry', 'simulated']) rmSync(join(other.dir, name), { recursive: true, force: true });
  symlinkSync(join(first.dir, 'simulated'), join(other.dir, 'simulated'));
  return other;
}

/** The old device has one key that is not exportable. */
async function twoComputers(lines: string, left = OLD_KEY) {
  const one = new MigrationFixture();
  await one.fill('archive-', 1, FIXED);
  one.write('leave.csv', `label,by,reason\n${left},Security office,never used\n`);
  one.describe(lines);
  const database = await server.createDatabase();
  const source = join(one.dir, 'simulated/source');
  return { one, two: computerLike(one), source, database, journal: ['--journal', database.url()] };
}

/** Only the first computer lists a file under the replaced key. */
async function withObjection(before?: (two: MigrationFixture, journal: string[]) => Promise<unknown>) {
  const computers = await twoComputers(STATED);
  const { one, two, journal } = computers;
  await two.migrate(0, ...journal);
  await before?.(two, journal);
  one.write(MANIFEST, HEADING + encryptFile(one, 'a.bin') + encryptFile(one, 'b.bin'));
  one.describe(LISTED);
  await one.json(5, 'check', ...journal);
  return computers;
}

test('a decision stays bound to its key on a computer that has never checked', async () => {
  const { one, two, source, journal } = await twoComputers('leave: leave.csv');
  await one.json(0, 'check', ...journal);
  deleteFromHsm(source, OLD_KEY);
  await one.fill('archive-', 1, FIXED);
  expect(await screenOf(two, 'check', ...journal)).toMatch(/^exit 5.*has changed since the decision/);
  two.write('leave.csv', `label,by,reason\n${OLD_KEY},Security office,the second key is unused too\n`);
  await two.json(0, 'check', ...journal);
});

test.each([
  ['the same secret', 'first', 0],
  ['another secret', 'second', 5],
])('local decisions of two computers are taken over, if the later one is about %s', async (_name, content, code) => {
  const { one, two, source, journal } = await twoComputers('leave: leave.csv', 'secret');
  deleteFromHsm(source, OLD_KEY);
  await storeInHsm(source, 'secret', Buffer.from('first'));
  await one.json(0, 'check');
  await storeInHsm(source, 'secret', Buffer.from(content));
  await two.json(0, 'check');
  for (const computer of [two, one]) await computer.json(0, 'runs', ...journal);
  for (const computer of [two, one]) await computer.json(code, 'check', ...journal);
});

test('a statement about trust stays bound to its successor', async () => {
  const { one, two, journal } = await twoComputers('');
  const statement = { kind: 'trust-statement', value: 'confirmed' } as const;
  const key = askedObject('1', { kind: 'data', id: '', label: '6361' });
  const keys = (publicKey: string) => ({
    old: { publicKey: 'old', name: 'ca' },
    successor: { publicKey, name: 'run' },
  });
  await one.json(0, 'runs');
  const first = await ledgerIn(homeOf(one));
  const line = { is: 'trust', words: wordsOf(statement), object: recordedName(key.locator), ...keys('first') } as const;
  first.answers.add({ serial: '1', isSimulated: true }, [line]);
  await first.saveAnswers();
  for (const computer of [one, two]) await computer.json(0, 'runs', ...journal);
  const { statements } = await ledgerIn(homeOf(two));
  const standings = ['second', 'first'].map((each) => statements.standingOf(statement, key, { trusted: keys(each) }));
  expect(standings).toEqual(['other-successor', 'counts']);
});

test('a computer continues what another one has read in an audit log', async () => {
  const { one, two, journal } = await twoComputers('');
  const logWith = (...handles: string[]): LogsUse => ({
    serialOfLog: async () => '1',
    readUsageLog: async () => ({
      session: 'one',
      last: null,
      uses: handles.map((handle) => ({ handle, text: 'used' })),
      hasGap: false,
      limit: null,
    }),
  });
  await one.json(0, 'runs');
  const { start, uses } = await recordUsage(homeOf(one), logWith('signer'));
  for (const computer of [one, two]) await computer.json(0, 'runs', ...journal);
  expect(await recordUsage(homeOf(two), logWith())).toMatchObject({ start, uses });
});

test('no command continues a run in the folder of another computer', async () => {
  const { one, journal } = await twoComputers('leave: leave.csv');
  await one.fill('web-', 1, { type: 'ec-p256', ...FIXED });
  await one.migrate(0, '--out', 'saved.plan');
  const command = ['migrate', 'saved.plan', '--yes', ...journal];
  expect(await killedAt(1, MAIN)(command, { cwd: one.dir })).toMatchObject({ signal: 'SIGKILL' });
  const copy = MigrationFixture.copyOf(one.dir);
  for (const args of [command, ['migrate', '--yes', ...journal], ['resume', ...journal]])
    expect(await screenOf(copy, ...args)).toMatch(/^exit 2.*would write.*keyferry cancel/);
  await copy.keyferry('cancel', 'latest', '--yes', ...journal);
  await copy.migrate(4, ...journal);
  expect(readdirSync(join(copy.dir, 'requests'))).toContainEqual(expect.stringMatching(/\.csr$/));
});

test('a cancellation in a copy does not write the new manifest of the original', async () => {
  const { one, journal } = await withObjection();
  await one.migrate(4, '--allow-plaintext', ...journal);
  const cutOver = ['migrate', '--yes', '--cut-over', ...journal];
  expect(await killedAt(1, MAIN)(cutOver, { cwd: one.dir })).toMatchObject({ signal: 'SIGKILL' });
  const cancel = ['cancel', 'latest', '--yes', ...journal];
  expect(await screenOf(MigrationFixture.copyOf(one.dir), ...cancel)).toMatch(/^exit 2.*would write.*Repeat this/);
  await one.json(0, ...cancel);
});

test('a rollback restores the files of another folder only if this migration names them', async () => {
  const { one, two, journal } = await withObjection();
  const screen = await screenOf(one, 'migrate', '--yes', '--allow-plaintext', '--cut-over', ...journal);
  const rollback = ['rollback', /replaced files run (\S+)/.exec(screen)?.[1] ?? '', '--yes', ...journal];
  expect(await screenOf(MigrationFixture.copyOf(one.dir), ...rollback)).toMatch(/^exit 2.*would write/);
  two.describe(`data: ${join(one.dir, MANIFEST)}`);
  await two.json(0, ...rollback);
});

test('a run that is under way learns of a new objection', async () => {
  const { one, two, journal } = await twoComputers(STATED);
  await two.migrate(0, ...journal);
  const session = await openSession({ devices: join(two.dir, 'devices.yaml'), home: homeOf(two), journal: journal[1] });
  one.describe('');
  const confirm = async () => (await one.keyferry('check', ...journal)).code === 5;
  const { runs } = await session.retire(join(two.dir, 'migration.yaml'), 1, { confirm });
  expect(runs).toMatchObject([{ summary: { skipped: 1 } }]);
});

test('the overview and the evidence have the newest check of any computer', async () => {
  const { one, two, journal } = await withObjection();
  for (const command of [['overview'], EVIDENCE]) {
    const screen = await screenOf(two, ...command, ...journal);
    expect(screen).toContain('found 1 of 1 object');
    expect(screen).toContain(nameOf(one));
  }
  expect(readdirSync(join(two.dir, 'evidence/checks'))).toHaveLength(1);
});

test('of two checks that have not known each other, the objection counts', async () => {
  const { one, two, journal } = await twoComputers('leave: leave.csv');
  one.describe('');
  await one.json(5, 'check');
  await two.json(0, 'check', ...journal);
  for (const each of [one, two]) expect(await screenOf(each, 'overview', ...journal)).toContain('found 1 of 1 object');
});

test('a copy from before the database does not take back the check of its original', async () => {
  const { one, journal } = await twoComputers(STATED);
  await one.migrate(0);
  one.write(MANIFEST, HEADING + encryptFile(one, 'a.bin'));
  one.describe(LISTED);
  await one.json(5, 'check');
  const copy = MigrationFixture.copyOf(one.dir);
  copy.describe(STATED);
  await copy.json(0, 'check', ...journal);
  await one.json(0, 'runs', ...journal);
  expect(await copy.json(5, 'check', ...journal)).toMatchObject({ counts: { objected: 1 } });
});

test('a signed destruction keeps the key of a file that only another computer lists', async () => {
  const { one, two } = await withObjection(async (computer, journal) => {
    for (const step of [1, 2]) await computer.retire(0, step, ...journal);
    await computer.retire(4, 3, '--skip-wait', ...journal);
    await computer.sign();
  });
  // The state directory remembers its database.
  expect(await screenOf(two, 'retire', '--step', '3', '--skip-wait', '--yes')).toContain(nameOf(one));
  expect(await two.labels('source')).toEqual([OLD_KEY]);
});

test('a key that one computer has seen working waits again on the other', async () => {
  const { one, two, source, journal } = await twoComputers(STATED);
  await two.migrate(0, ...journal);
  for (const step of [1, 2]) await two.retire(0, step, ...journal);
  switchOnInHsm(source, OLD_KEY, 'encrypt');
  await atDay(20, () => one.keyferry('check', ...journal));
  switchOffInHsm(source, OLD_KEY, 'encrypt');
  await atDay(70, async () => {
    await two.json(0, 'check', ...journal);
    const inputs = ['-i', 'prefix=', '-i', 'elsewhere=none, says Operations'];
    expect(await screenOf(two, 'plan', 'retire-keys-3-destroy', ...inputs)).toContain('it was seen working on');
  });
});

test('an objection stands through other checks, and ends at its origin', async () => {
  const { one, two, journal } = await withObjection();
  const copy = MigrationFixture.copyOf(one.dir);
  copy.describe(STATED);
  for (const computer of [two, copy, two])
    expect(await computer.json(5, 'check', ...journal)).toMatchObject({ counts: { objected: 1 } });
  one.describe(STATED);
  for (const computer of [one, two]) await computer.json(0, 'check', ...journal);
});

test.each([
  ['the same files', 0, () => undefined],
  [
    'other content',
    5,
    (two: MigrationFixture) => two.write(MANIFEST, HEADING + encryptFile(two, 'a.bin') + encryptFile(two, 'b.bin')),
  ],
  [
    'other content in the second file',
    5,
    (two: MigrationFixture) => editFile(two, MANIFEST, /b\.bin.*\n/, encryptFile(two, 'b.bin')),
  ],
  ['only the first file', 5, (two: MigrationFixture) => editFile(two, MANIFEST, /b\.bin.*\n/, '')],
])('a check after the conversion of %s exits with %i', async (_name, code, change) => {
  const { one, two, journal } = await withObjection();
  cpSync(join(one.dir, 'data'), join(two.dir, 'data'), { recursive: true });
  change(two);
  two.acceptResults();
  two.describe(LISTED);
  await two.migrate(code === 0 ? 0 : 4, '--allow-plaintext', '--cut-over', ...journal);
  await two.json(code, 'check', ...journal);
});

test('a check before the first run objects with all its files', async () => {
  const { one, journal } = await twoComputers(LISTED);
  one.write(MANIFEST, HEADING + encryptFile(one, 'a.bin') + encryptFile(one, 'b.bin'));
  const two = computerLike(one);
  editFile(two, MANIFEST, /b\.bin.*\n/, '');
  await one.json(5, 'check', ...journal);
  const screen = await screenOf(two, 'migrate', '--yes', '--allow-plaintext', '--cut-over', ...journal);
  expect(screen).toMatch(/^exit 4.*has not examined \S+b\.bin/);
});

test('the objections of a computer that is gone can be set aside, and the evidence keeps that', async () => {
  const { one, two, journal } = await withObjection();
  expect(await screenOf(two, 'check', ...journal)).toContain(`--without-computer ${nameOf(one)}`);
  await two.json(2, 'check', '--without-computer', 'mistyped', ...journal);
  await two.json(0, 'check', '--without-computer', nameOf(one), ...journal);
  await two.json(0, 'check', ...journal);
  expect(await screenOf(two, ...EVIDENCE, ...journal)).toContain(`set aside 1 objection of ${nameOf(one)}`);
  await one.json(5, 'check', ...journal);
  await two.json(5, 'check', ...journal);
});

test('an object that only another computer has seen keeps the device', async () => {
  const { one, two, source, journal } = await twoComputers('');
  await one.json(5, 'check', ...journal);
  deleteFromHsm(source, OLD_KEY);
  expect(await screenOf(two, 'check', ...journal)).toMatch(/^exit 5.*this login does not see it/);
  await two.migrate(4, ...journal);
  for (const computer of [one, two]) await computer.json(0, 'check', ...journal);
});

test('a restored database gets the records back from any computer', async () => {
  const { two, database, journal } = await withObjection();
  await two.json(0, 'runs', ...journal);
  await database.query('DELETE FROM keyferry.records');
  await two.json(0, 'runs', ...journal);
  await computerLike(two).json(5, 'check', ...journal);
});

test('without the database there is no verdict, and the evidence warns', async () => {
  const { two, database, journal } = await twoComputers(STATED);
  await two.migrate(0, ...journal);
  await (await server.createDatabase()).query(`DROP DATABASE ${database.name} WITH (FORCE)`);
  expect(await screenOf(two, 'check')).toMatch(/^exit 8.*If it is given up, delete \S+address/);
  for (const command of [['overview'], EVIDENCE])
    expect(await screenOf(two, ...command)).toContain("may not know each other's findings");
  rmSync(join(homeOf(two), 'shared/address'));
  await two.json(0, 'check');
});

test('a database of release 0f64ddba opens whole, also for a user who may not create tables', async () => {
  const sample = await openSample('0f64ddba/postgres');
  const database = await server.createDatabase();
  await database.load(join(sample.dir, 'journal.sql'));
  await database.query(`CREATE ROLE clerk LOGIN; GRANT USAGE ON SCHEMA keyferry TO clerk;
    GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA keyferry TO clerk`);
  const rows = await database.countRows();
  const version = async () => (await database.query('SELECT version FROM keyferry.version'))[0]?.version;
  const journal = ['--journal', database.url().replace('keyferry@', 'clerk@')];
  const second = [...journal, '--home', 'second'];

  expect((await sample.json('runs', ...second)).runs).toHaveLength(2);
  expect(await sample.run('check', ...second)).toMatchObject({ code: 8, stderr: expect.stringContaining('the owner') });
  await sample.json('runs', '--journal', database.url(), '--home', 'owner');
  expect(await version()).toBe(2);

  // The first computer has the ledger of that release, which has bound the key under leave.
  await sample.json('runs', ...journal);
  expect(await database.countRows()).toEqual({
    ...rows,
    records: readdirSync(join(sample.dir, '.keyferry/ledger')).length,
  });
  expect(await version()).toBe(3);
  await sample.json('check', ...second);
  deleteFromHsm(join(sample.dir, 'simulated/source'), 'test-0001');
  await sample.json('simulator', 'fill', 'source', '--count', '1', '--prefix', 'test-');
  expect((await sample.run('check', ...second)).stdout).toContain('has changed since the decision');
  expect((await sample.json('verify', '--all', ...second)).summary).toMatchObject({ same: 2, different: 0 });
});
