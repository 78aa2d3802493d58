/**
 * A run whose journal is in PostgreSQL: another computer sees it, and continues it when the first one dies. The
 * computers are state directories here.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { SharedJournals } from '../../../src/records/journal/postgres/shared-journals.ts';
import { openRunStore } from '../../../src/records/journal/run-store.ts';
import { type CliResult, lastJson, type RunningCli, startCli, untilStopped } from '../../support/cli/built-cli.ts';
import { keyferry } from '../../support/cli/cli-in-process.ts';
import { untilFree } from '../../support/cli/killed-runs.ts';
import { changed } from '../../support/engine/engine-harness.ts';
import { GUARDED, PostgresServer } from '../../support/hosts/postgres.ts';
import {
  COUNT,
  DONE,
  errorOf,
  expectSameReport,
  expectWhole,
  type FixtureOptions,
  finishForDead,
  type Host,
  LONG,
  RUN,
  restartDuringRun,
  restoreDuringRun,
  SHORT,
  type SharedFixture,
  sharedFixture,
  succeeded,
} from '../../support/hosts/shared-fixture.ts';
import { aHead, planItems } from '../../support/journal/journal-fixtures.ts';
import { people } from '../../support/migration/approval-people.ts';
import { keyName } from '../../support/migration/simulated-migration.ts';
import { soakTest } from '../../support/runner/sizes.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.close());

const aFixture = (parameters: Readonly<Record<string, number>>, options?: FixtureOptions): Promise<SharedFixture> =>
  sharedFixture(server, parameters, options);

test('a second computer sees a run, verifies it and writes the same report', async () => {
  const fixture = await aFixture(LONG);
  const [first, second] = [fixture.host('first'), fixture.host('second')];
  const { run } = lastJson(await succeeded(first.run(...RUN)));
  expect(lastJson(await succeeded(second.run('status')))).toMatchObject({ run, ...DONE });
  expect((await succeeded(second.run('runs'))).stdout).toContain(String(run));
  await expectSameReport(first, second);
  expect(JSON.parse((await succeeded(second.run('verify'))).stdout)).toMatchObject({
    summary: { same: COUNT, different: 0 },
  });
  // The result of verify is an entry of the journal, so the first computer knows it too.
  await expectSameReport(second, first);
  await expectWhole(fixture);
});

test('another computer finishes the run if the first one dies during a call to a device', async () => {
  const fixture = await aFixture(SHORT);
  await finishForDead(fixture, { kind: 'intent', action: 'unwrap-key', nth: 5, isStored: true });
});

test('other computers can neither continue a running run nor use its target, and learn where it runs', async () => {
  const fixture = await aFixture(LONG);
  const [first, second] = [fixture.host('first'), fixture.host('second')];
  const running = first.start(RUN, [{ signal: 'SIGSTOP', kind: 'item', nth: 3 }]);
  await untilStopped(running);
  const arrived = async () => (await fixture.migration.keys('cluster')).map(keyName).sort();
  const before = await arrived();
  const refused = await second.run('resume');
  expect(refused.code, refused.stderr).toBe(6);
  const { code, message, outcome } = errorOf(refused);
  expect({ code, outcome }).toEqual({ code: 'run-held', outcome: 'not-applied' });
  expect(message).toContain(hostname());
  expect(message).toContain(String(running.child.pid));
  expect(lastJson(await succeeded(second.run('status')))).toMatchObject({ summary: { total: COUNT } });
  const other = await second.run(...RUN);
  expect(other.code, other.stderr).toBe(6);
  expect(errorOf(other)).toMatchObject({ code: 'target-held', message: expect.stringContaining(hostname()) });
  expect(await arrived()).toEqual(before);
  running.child.kill('SIGCONT');
  expect(lastJson(await succeeded(running.result))).toMatchObject(DONE);
  expect(lastJson(await succeeded(second.run('resume')))).toMatchObject({ summary: { skipped: COUNT, failed: 0 } });
  await expectWhole(fixture);
});

describe('a run that waits for an approval on one computer', () => {
  const { person, dir, remove } = people();
  const auditor = person('auditor');
  afterAll(remove);

  async function untilWaiting(): Promise<{
    readonly fixture: SharedFixture;
    readonly running: RunningCli;
    readonly other: Host;
  }> {
    const fixture = await aFixture(LONG, {
      edit: (text) => changed(text, '  - id: wrapper\n', '  - id: wrapper\n    approval: { quorum: 1 }\n'),
      devices: `approvers: { auditor: { public-key: ${dir}/auditor.pem } }\n`,
    });
    const running = fixture.host('first').start([...RUN, '--wait']);
    const other = fixture.host('second');
    const isWaiting = async (): Promise<boolean> => {
      const status = await other.run('status');
      return status.code === 0 && lastJson(status).state === 'waiting';
    };
    while (!(await isWaiting())) {
      if (running.child.exitCode !== null) throw new Error(`the run ended: ${(await running.result).stderr}`);
      await sleep(100);
    }
    return { fixture, running, other };
  }

  test('continues after an approval on another computer', async () => {
    const { fixture, running, other } = await untilWaiting();
    const asked = await succeeded(other.run('approval-request', '--as', 'auditor', '--out', 'to-sign'));
    const [request] = (JSON.parse(asked.stdout) as { requests: { file: string }[] }).requests;
    const folder = join(fixture.migration.dir, 'second');
    writeFileSync(join(folder, 'signature'), auditor.sign(readFileSync(join(folder, request?.file ?? ''), 'ascii')));
    await succeeded(other.run('approve', '--as', 'auditor', '--signature', 'signature'));
    expect(lastJson(await succeeded(running.result))).toMatchObject(DONE);
    await expectWhole(fixture);
  });

  soakTest('can be cancelled on another computer', async () => {
    const { fixture, running, other } = await untilWaiting();
    expect(lastJson(await succeeded(other.run('cancel', '--yes')))).toMatchObject({ cancel: 'requested' });
    expect(lastJson(await running.result)).toMatchObject({ state: 'cancelled', leftovers: [] });
    expect(lastJson(await succeeded(other.run('status')))).toMatchObject({ state: 'cancelled' });
    expect(await fixture.migration.keys('cluster')).toEqual([]);
  });
});

test('a process that was stopped and has lost its run does not call devices any more', async () => {
  const fixture = await aFixture(SHORT);
  const [first, second] = [fixture.host('first'), fixture.host('second')];
  const running = first.start(RUN, [{ signal: 'SIGSTOP', kind: 'intent', action: 'unwrap-key', nth: 5 }]);
  await untilStopped(running);
  expect(lastJson(await succeeded(untilFree(() => second.run('resume'))))).toMatchObject(DONE);
  const rows = await fixture.database.countRows();
  running.child.kill('SIGCONT');
  const ended = await running.result;
  expect(ended.code, ended.stderr).toBe(6);
  expect(errorOf(ended)).toMatchObject({ code: 'run-taken' });
  expect(await fixture.database.countRows()).toEqual(rows);
  await expectWhole(fixture);
  await expectSameReport(first, second);
});

// CI has a database that loses its state in shared-journal.
soakTest('a run continues after the database server has crashed and started again', async () => {
  await restartDuringRun(server, await aFixture(LONG), 'crash');
});

test('a run stops if the database does not come back within five minutes', async () => {
  // Nothing listens on port 1.
  const journals = new SharedJournals('postgres://keyferry@127.0.0.1:1/gone');
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  onTestFinished(() => clock.mockRestore());
  const notices: string[] = [];
  journals.onOutage((text) => {
    notices.push(text);
    now = 300_001;
  });
  const error = { code: 'journal-unreachable', exitCode: 8 };
  await expect(journals.isOpen({ run: 'r-1', id: 'one' })).rejects.toMatchObject(error);
  expect(notices).toEqual([expect.stringContaining('The run waits up to 5 minutes for it.')]);
});

test('a machine takes only as many keys as it can move in a few seconds, so that few keys wait if it dies', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const store = await openRunStore(folderOfTest(), {}, (await server.createDatabase()).url(LONG));
  const { journal, sharedWork, close } = await store.create({ head: aHead(store.newRunId()), items: planItems(1_000) });
  onTestFinished(close);
  await sharedWork?.open();
  const sizes: number[] = [];
  for await (const { first, last } of sharedWork?.ranges(() => false) ?? []) {
    sizes.push(last - first);
    // The device becomes slow after the third range.
    vi.advanceTimersByTime(sizes.length <= 3 ? 1_000 : 60_000);
    if (sizes.length === 6) break;
  }
  expect(sizes).toEqual([2, 4, 8, 16, 8, 4]);
  expect(journal.counts().pending).toBe(1_000);
});

soakTest('a run waits while the disk of the database is full', async () => {
  const fixture = await aFixture(LONG);
  const running = fixture.host('first').start(RUN, [{ signal: 'SIGSTOP', kind: 'item', nth: 3 }]);
  await untilStopped(running);
  // The sequence counts the attempts. Unlike everything else, it keeps its value when a transaction fails.
  await fixture.database.query('CREATE SEQUENCE attempts');
  await fixture.database.query(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    PERFORM nextval('attempts');
    RAISE EXCEPTION 'No space left on device' USING ERRCODE = 'disk_full';
  END $$`);
  await fixture.database.query(
    'CREATE TRIGGER refuse BEFORE INSERT ON keyferry.entries FOR EACH ROW EXECUTE FUNCTION refuse()',
  );
  running.child.kill('SIGCONT');
  await fixture.database.untilRow('SELECT FROM attempts WHERE last_value >= 2');
  await fixture.database.query('DROP TRIGGER refuse ON keyferry.entries');
  expect(lastJson(await succeeded(running.result))).toMatchObject(DONE);
  await expectWhole(fixture);
});

// CI has this protection in integration/several-computers/shared-journal.long.test.ts.
soakTest('a database that was restored from an older backup gets the last entries back', async () => {
  await restoreDuringRun(await aFixture(LONG), [
    'DELETE FROM keyferry.entries WHERE seq > $1',
    'UPDATE keyferry.runs SET last_seq = $1',
  ]);
});

test('several computers use a new database at the same time', async () => {
  const fixture = await aFixture(LONG);
  const journal = ['--journal', fixture.database.url()];
  const homes = Array.from({ length: 8 }, (_, index) => join(fixture.migration.dir, `home-${index}`));
  const results = await Promise.all(homes.map((home) => keyferry(['runs', '--json', '--home', home, ...journal])));
  expect(results.map(({ code, stderr }) => [code, stderr])).toEqual(homes.map(() => [0, '']));
});

test.each([-3_600_000, 0, 3_600_000])('a clock that is %i ms ahead of the database is noticed', async (ahead) => {
  const journals = new SharedJournals((await server.createDatabase()).url());
  const realNow = Date.now;
  const spy = vi.spyOn(Date, 'now').mockImplementation(() => realNow() + ahead);
  onTestFinished(() => spy.mockRestore());
  await journals.runs();
  await journals.close();
  // However slow this computer is, the answer comes within half an hour.
  expect(Math.abs(journals.clockAheadMs - ahead)).toBeLessThan(1_800_000);
});

test('a new run gives an older database the newest version', async () => {
  const database = await server.createDatabase();
  const journals = new SharedJournals(database.url(LONG));
  onTestFinished(() => journals.close());
  const version = async () => (await database.query('SELECT version FROM keyferry.version'))[0]?.version;
  const holder = { run: 'run', id: 'one' };
  const head = { seq: 1, at: 0, hash: new Uint8Array(32), payload: JSON.stringify(aHead('run')), ticket: 0 };
  await journals.create(holder, [], [head]);
  expect(await version()).toBe(2);

  await database.query('UPDATE keyferry.version SET version = 1');
  await journals.create({ ...holder, run: 'next' }, [], [{ ...head, payload: JSON.stringify(aHead('next')) }]);
  expect(await version()).toBe(2);
});

describe('a jump of the database clock', () => {
  /** Two machines have items of one run. The first one gives no sign of life unless the test asks for it. */
  async function twoMachines(lease: Readonly<Record<string, number>>) {
    const database = await server.createDatabase();
    const journals = new SharedJournals(database.url(lease));
    onTestFinished(() => journals.close());
    const [first, second] = ['first', 'second'].map((id) => ({ run: 'run', id }));
    if (first === undefined || second === undefined) throw new Error('there are two machines');
    const items = Array.from({ length: 20 }, () => '{}');
    await journals.create(first, items, [{ seq: 1, at: 0, hash: new Uint8Array(32), payload: '{}', ticket: 0 }]);
    await journals.open(first);
    await journals.join(second);
    const { range } = await journals.claim(first, null, 10);
    expect(range).toEqual({ first: 0, last: 10 });
    expect(await journals.claim(second, null, 10)).toMatchObject({ range: { first: 10, last: 20 } });
    const jump = (hours: number): Promise<unknown> =>
      // To the processes, it is the same whether the clock or their time changes.
      database.query("UPDATE keyferry.holders SET until = until - $1 * interval '1 hour'", [hours]);
    return { journals, first, second, range, jump };
  }

  test('forward takes no items from a living machine', async () => {
    const { journals, first, second, jump } = await twoMachines(LONG);
    await jump(2);
    expect(await journals.claim(second, { first: 10, last: 20 }, 10)).toMatchObject({ range: 'busy', machines: 2 });
    expect(await journals.renew(first)).toBe(true);
    expect(await journals.runs(true)).toEqual([{ run: 'run', isOpen: true, isHeld: true }]);
  });

  test('back does not delay the items of a dead machine', async () => {
    const { journals, second, range, jump } = await twoMachines(SHORT);
    await jump(-2);
    let claimed = await journals.claim(second, { first: 10, last: 20 }, 10);
    while (claimed.range === 'busy') claimed = await journals.claim(second, null, 10);
    expect(claimed).toMatchObject({ range, machines: 1 });
  });
});

describe('the connection to a journal', () => {
  /** No key has arrived, and no table has changed. */
  async function expectRefused(
    fixture: SharedFixture,
    url: string,
    exitCode: number,
    code: string,
  ): Promise<CliResult> {
    const refused = await fixture.host('first', url).run(...RUN);
    expect(refused.code, refused.stderr).toBe(exitCode);
    expect(errorOf(refused)).toMatchObject({ code, outcome: 'not-applied', hint: expect.stringMatching(/\S/) });
    expect(await fixture.migration.keys('cluster')).toEqual([]);
    expect(await fixture.migration.keys('classic')).toHaveLength(COUNT);
    return refused;
  }

  test('fails if the address is invalid, or names no server or no database', async () => {
    const fixture = await aFixture(LONG);
    const url = fixture.database.url();
    for (const wrong of ['journal.db', url.replace('postgres:', 'mysql:'), `${url}?keyferry_lease=soon`])
      await expectRefused(fixture, wrong, 2, 'usage');
    // Nothing listens on port 1.
    for (const wrong of [url.replace(/:\d+\//, ':1/'), url.replace(/\/\w+$/, '/nowhere')])
      await expectRefused(fixture, wrong, 8, 'journal-unreachable');
  });

  test('fails with a wrong password, which is not shown', async () => {
    const fixture = await aFixture(LONG);
    const password = 'wrong-password-71930462';
    const guarded = fixture.database.url().replace('keyferry@', `${GUARDED.user}@`);
    await expectRefused(fixture, guarded, 8, 'journal-unreachable');
    const inside = await expectRefused(fixture, guarded.replace('@', `:${password}@`), 2, 'usage');
    const cwd = join(fixture.migration.dir, 'first');
    // A process remembers this password, so each command has a process of its own.
    const withPassword = (PGPASSWORD: string) =>
      startCli([...RUN, '--json', '--journal', guarded], { cwd, env: { PGPASSWORD } }).result;
    const wrong = await withPassword(password);
    expect([wrong.code, errorOf(wrong).code]).toEqual([8, 'journal-unreachable']);
    for (const { stdout, stderr } of [inside, wrong]) expect(stdout + stderr).not.toContain(password);
    const right = await withPassword(GUARDED.password);
    expect(right.code, right.stderr).toBe(0);
    expect(right.stdout + right.stderr).not.toContain(GUARDED.password);
  });

  test('fails if nobody has confirmed the certificate of the server', async () => {
    const fixture = await aFixture(LONG);
    const certificate = await server.useTls();
    for (const sslmode of ['require', 'verify-full']) {
      const url = fixture.database.url({ sslmode });
      const refused = await expectRefused(fixture, url, 8, 'journal-unreachable');
      expect(errorOf(refused)).toMatchObject({ hint: expect.stringContaining('sslrootcert=FILE') });
      const trusted = fixture.host('first', `${url}&sslrootcert=${certificate}`);
      expect((await succeeded(trusted.run('runs'))).stderr).toBe('');
    }
  });

  test('fails if the database has a newer version, or belongs to another program', async () => {
    const newer = await aFixture(LONG);
    await succeeded(newer.host('first').run('runs'));
    await newer.database.query('UPDATE keyferry.version SET version = 1000');
    await expectRefused(newer, newer.database.url(), 8, 'journal-newer');

    const foreign = await aFixture(LONG);
    await foreign.database.query('CREATE SCHEMA keyferry');
    await foreign.database.query('CREATE TABLE keyferry.runs (kilometres int)');
    await foreign.database.query('INSERT INTO keyferry.runs VALUES (42)');
    await expectRefused(foreign, foreign.database.url(), 8, 'journal-unreachable');
    expect(await foreign.database.countRows()).toEqual({ runs: 1 });
  });

  test('needs only the right to read and write the tables', async () => {
    const fixture = await aFixture(LONG);
    await succeeded(fixture.host('first').run('runs'));
    const rights = ['SCHEMA keyferry', 'ALL TABLES IN SCHEMA keyferry', 'ALL SEQUENCES IN SCHEMA keyferry'];
    await fixture.database.query(`CREATE ROLE limited LOGIN`);
    for (const [index, on] of rights.entries())
      await fixture.database.query(
        `GRANT ${index === 1 ? 'SELECT, INSERT, UPDATE, DELETE' : 'USAGE'} ON ${on} TO limited`,
      );
    const limited = fixture.database.url(LONG).replace('keyferry@', 'limited@');
    expect(lastJson(await succeeded(fixture.host('second', limited).run(...RUN)))).toMatchObject(DONE);
  });
});
