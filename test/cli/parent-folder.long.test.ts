/** A script names its migration from the parent folder. Its later commands find the runs without that option. */
import { chmodSync, cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openSession } from '../../src/index.ts';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { signFile } from '../support/migration/sign-file.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

const named = (job: string): string[] => ['-m', `${job}/migration.yaml`, '-d', `${job}/devices.yaml`];

/** Each job has its own devices, and one key with its name. */
async function parentOf(...jobs: readonly string[]) {
  const dir = folderOfTest();
  for (const job of jobs) {
    const fixture = new MigrationFixture();
    await fixture.fill(`${job}-`, 1);
    cpSync(fixture.dir, join(dir, job), { recursive: true });
  }
  const commands = commandsIn(dir);
  const migrate = async (job: string): Promise<string> => {
    await commands.exitsWith(0, 'migrate', '-y', ...named(job));
    return readdirSync(join(dir, job, '.keyferry/runs')).sort()[0] ?? '';
  };
  const runOf = async (...args: readonly string[]) => (await commands.json(0, 'status', ...args)).run;
  return { dir, ...commands, migrate, runOf };
}

test('every command about runs finds them, and no second state directory arises', async () => {
  const { dir, migrate, exitsWith, runOf, run: type } = await parentOf('job');
  const run = await migrate('job');
  expect([await runOf(), await runOf('-d', 'job/devices.yaml'), await runOf(run.slice(0, 8))]).toEqual([run, run, run]);
  await exitsWith(0, 'report', '-d', 'job/devices.yaml', '--out', 'keys.csv');
  expect(readFileSync(join(dir, 'keys.csv'), 'utf8')).toContain('job-0001');
  expect((await exitsWith(0, 'runs')).stdout).toContain(run);
  expect((await exitsWith(0, 'overview', '--json')).stdout).toContain('source');
  expect((await type('resume')).stderr).toMatch(/No run in\s+\S+job\/.keyferry/);
  await exitsWith(0, 'verify');
  await exitsWith(0, 'check', 'source', 'target', '-d', 'job/devices.yaml');
  await exitsWith(0, 'evidence', '--all', '--key', 'job/anna.key', '--out', 'evidence');
  await commandsIn(join(dir, 'job')).exitsWith(0, 'check');
  await exitsWith(0, 'rollback', run, '--yes');
  expect((await commandsIn(join(dir, 'job')).json(0, 'status', run)).state).toBe('rolled-back');
  expect(existsSync(join(dir, '.keyferry'))).toBe(false);
});

test('of two jobs, the run or the devices file chooses, and otherwise the latest run', async () => {
  const { migrate, exitsWith, runOf } = await parentOf('one', 'two');
  const [first, second] = [await migrate('one'), await migrate('two')];
  await exitsWith(0, 'check', ...named('one'));
  expect([await runOf(first), await runOf('-d', 'one/devices.yaml'), await runOf()]).toEqual([first, first, second]);
  expect((await exitsWith(0, 'overview')).stderr).toMatch(/add\s+--home\s+one\/.keyferry/);
});

test('approvers sign, and resume finds the unfinished run, although another job has a later one', async () => {
  const { dir, migrate, exitsWith, json, runOf } = await parentOf('one', 'two');
  await migrate('one');
  writeFileSync(join(dir, 'one/migration.yaml'), 'inputs: { elsewhere: "no data, says Anna Berg" }\n', { flag: 'a' });
  for (const step of ['1', '2']) await exitsWith(0, 'retire', '-y', '--step', step, ...named('one'));
  await exitsWith(4, 'retire', '-y', '--step', '3', '--skip-wait', ...named('one'));
  const waiting = String((await json(4, 'resume')).run);
  await migrate('two');
  type Requests = { requests: { approver: string; file: string }[] };
  for (const { approver, file } of (await json<Requests>(0, 'approval-request', waiting)).requests) {
    signFile(dir, { key: `one/${approver}.key`, file, signature: 'next.sig' });
    await exitsWith(0, 'approve', waiting, '--as', approver, '--signature', 'next.sig', '-d', 'one/devices.yaml');
  }
  expect(await json(0, 'resume')).toMatchObject({ run: waiting, state: 'done' });
  expect(await runOf()).not.toBe(waiting);
});

test('the signatures of a plan go to the job that has made it', async () => {
  const { dir, exitsWith, json } = await parentOf('one', 'two');
  const devices = ['-d', 'one/devices.yaml'];
  writeFileSync(join(dir, 'one/migration.yaml'), 'approval: { quorum: 2 }\n', { flag: 'a' });
  await exitsWith(0, 'migrate', '--out', 'one.plan', ...named('one'));
  await exitsWith(0, 'migrate', '--out', 'two.plan', '-m', 'two/migration.yaml', ...devices);
  type Requests = { requests: { approver: string; file: string }[] };
  for (const { approver, file } of (await json<Requests>(0, 'approval-request', 'one.plan', ...devices)).requests) {
    signFile(dir, { key: `one/${approver}.key`, file, signature: 'next.sig' });
    await exitsWith(0, 'approve', 'one.plan', '--as', approver, '--signature', 'next.sig', ...devices);
  }
  await exitsWith(0, 'migrate', 'one.plan', '-y', ...named('one'));
});

test('other devices keep the state directory of the working folder', async () => {
  const { dir, migrate, exitsWith, runOf } = await parentOf('job', 'other');
  const run = await migrate('job');
  await exitsWith(0, 'run', 'to-hsm', '-y', '-d', 'other/devices.yaml');
  const [own] = readdirSync(join(dir, '.keyferry/runs'));
  expect([await runOf(), await runOf(run), readdirSync(join(dir, 'job/.keyferry/runs'))]).toEqual([own, run, [run]]);
});

test('the devices file of a job that was run in its own folder does not lead to the runs of another job', async () => {
  const { dir, migrate, exitsWith } = await parentOf('job', 'other');
  await commandsIn(join(dir, 'other')).exitsWith(0, 'migrate', '-y');
  await migrate('job');
  await exitsWith(2, 'status', '-d', 'other/devices.yaml');
});

test('a copy of the folder leads to its own job, and a file that others can write leads nowhere', async () => {
  const { dir, exitsWith } = await parentOf('job');
  await exitsWith(0, 'migrate', '-y', ...named(join(dir, 'job')));
  const copy = folderOfTest();
  cpSync(dir, copy, { recursive: true });
  rmSync(join(copy, 'job/.keyferry'), { recursive: true });
  await commandsIn(copy).exitsWith(2, 'status');
  chmodSync(join(dir, '.keyferry-links'), 0o666);
  await exitsWith(2, 'status');
});

test('a program in the same folder finds the runs', async () => {
  const { dir, migrate } = await parentOf('job');
  const run = await migrate('job');
  const before = process.cwd();
  process.chdir(dir);
  onTestFinished(() => process.chdir(before));
  expect(await (await openSession({ devices: 'job/devices.yaml' })).runs()).toMatchObject([{ run }]);
  expect(await (await openSession({ devices: 'job/devices.yaml', home: '.keyferry' })).runs()).toEqual([]);
});
