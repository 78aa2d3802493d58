/**
 * A migration whose journal is in PostgreSQL, so that other computers can see and continue it. State directories play
 * the computers.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import {
  type CliOptions,
  type CliResult,
  lastJson,
  type RunningCli,
  type SignalAtEntry,
  startCli,
  untilStopped,
} from '../cli/built-cli.ts';
import { runCli } from '../cli/cli-in-process.ts';
import { untilFree } from '../cli/killed-runs.ts';
import { keyName, type SimulatedMigration, simulatedMigration } from '../migration/simulated-migration.ts';
import type { PostgresServer, Shutdown, TestDatabase } from './postgres.ts';

export const COUNT = 12;
export const RUN = ['run', '../playbook.yaml', '--yes', '--concurrency', '2'];
/** A killed process keeps its run for one second. */
export const SHORT = { keyferry_lease: 1 };
/** However slow this machine is, a process that lives keeps its run. */
export const LONG = { keyferry_lease: 3_600 };

/** One computer. Its folder holds nothing but a devices file, which reaches the same devices as that of the others. */
export interface Host {
  start(args: readonly string[], signals?: CliOptions['signals']): RunningCli;
  /** In this process. */
  run(...args: readonly string[]): Promise<CliResult>;
}

export interface SharedFixture {
  readonly migration: SimulatedMigration;
  readonly database: TestDatabase;
  host(name: string, url?: string): Host;
}

export interface FixtureOptions {
  readonly edit?: (playbook: string) => string;
  /** More lines of the devices files. */
  readonly devices?: string;
}

export async function sharedFixture(
  server: PostgresServer,
  parameters: Readonly<Record<string, number>>,
  options: FixtureOptions = {},
): Promise<SharedFixture> {
  const migration = await simulatedMigration({ count: COUNT, ...(options.edit && { edit: options.edit }) });
  onTestFinished(() => rmSync(migration.dir, { recursive: true, force: true }));
  const database = await server.createDatabase();
  const devices = readFileSync(join(migration.dir, 'devices.yaml'), 'utf8');
  return {
    migration,
    database,
    host: (name, url = database.url(parameters)) => {
      const cwd = join(migration.dir, name);
      mkdirSync(cwd, { recursive: true });
      const reaching = devices.replaceAll('state: state/', `state: ${migration.dir}/state/`);
      writeFileSync(join(cwd, 'devices.yaml'), `${reaching}${options.devices ?? ''}`, { mode: 0o600 });
      const common = ['--json', '--journal', url];
      return {
        start: (args, signals) => startCli([...args, ...common], { cwd, signals }),
        run: (...args) => runCli([...args, ...common], { cwd }),
      };
    },
  };
}

export const errorOf = ({ stderr }: CliResult) => JSON.parse(stderr.trimEnd().split('\n').at(-1) ?? '').error;

export async function succeeded(result: Promise<CliResult>): Promise<CliResult> {
  const ended = await result;
  expect(ended.code, ended.stderr).toBe(0);
  return ended;
}

export const DONE = {
  state: 'done',
  summary: { total: COUNT, migrated: COUNT, skipped: 0, failed: 0, pending: 0, needsAttention: 0 },
  leftovers: [],
};

/** Every key is on the target once, and nothing else is on either device. */
export async function expectWhole({ migration }: SharedFixture): Promise<void> {
  const source = await migration.keys('classic');
  expect(source.map(({ class: kind }) => kind)).toEqual(Array(COUNT).fill('secret'));
  expect((await migration.keys('cluster')).map(keyName).sort()).toEqual(source.map(keyName).sort());
}

/** The whole report, as each of the computers writes it. */
export async function expectSameReport(...hosts: readonly Host[]): Promise<void> {
  const reports: string[] = [];
  for (const host of hosts) reports.push((await succeeded(host.run('report', '--format', 'json'))).stdout);
  expect(reports[0]).toContain('payments-');
  expect(new Set(reports).size).toBe(1);
}

/** The first computer dies at this entry of its journal. The second one finishes the run. */
export async function finishForDead(fixture: SharedFixture, signal: Omit<SignalAtEntry, 'signal'>): Promise<void> {
  const [first, second] = [fixture.host('first'), fixture.host('second')];
  const killed = await first.start(RUN, [{ signal: 'SIGKILL', ...signal }]).result;
  expect(killed.signal, killed.stderr).toBe('SIGKILL');
  const resumed = await succeeded(untilFree(() => second.run('resume')));
  expect(lastJson(resumed)).toMatchObject(DONE);
  await expectWhole(fixture);
  await expectSameReport(first, second);
}

/** The database server stops and starts again while a run moves its fifth key. */
export async function restartDuringRun(server: PostgresServer, fixture: SharedFixture, how: Shutdown): Promise<void> {
  const running = fixture
    .host('first')
    .start(RUN, [{ signal: 'SIGSTOP', kind: 'intent', action: 'unwrap-key', nth: 5 }]);
  await untilStopped(running);
  await server.stop(how);
  running.child.kill('SIGCONT');
  await server.startAgain();
  expect(lastJson(await succeeded(running.result))).toMatchObject(DONE);
  await expectWhole(fixture);
}

/** During a run, these statements take the database back to an earlier state. `$1` is the last entry that is kept. */
export async function restoreDuringRun(fixture: SharedFixture, statements: readonly string[]): Promise<void> {
  const [first, second] = [fixture.host('first'), fixture.host('second')];
  const running = first.start(RUN, [{ signal: 'SIGSTOP', kind: 'item', nth: 6 }]);
  await untilStopped(running);
  const [{ seq = 0 } = {}] = await fixture.database.query('SELECT last_seq - 9 AS seq FROM keyferry.runs');
  for (const statement of statements) await fixture.database.query(statement, [seq]);
  const rows = await fixture.database.countRows();
  running.child.kill('SIGCONT');
  const ended = await running.result;
  expect(ended.code, ended.stderr).toBe(8);
  expect(errorOf(ended)).toMatchObject({ code: 'journal-foreign', hint: expect.stringContaining('resume') });
  expect((await fixture.database.countRows()).entries).toBe(rows.entries);
  expect(lastJson(await succeeded(first.run('resume')))).toMatchObject(DONE);
  await expectWhole(fixture);
  await expectSameReport(first, second);
}
