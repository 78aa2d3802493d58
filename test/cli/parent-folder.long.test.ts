/** A script names its migration from the parent folder. No command begins a second state directory. */
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openSession } from '../../src/index.ts';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { signFile } from '../support/migration/sign-file.ts';
import { soakTest } from '../support/runner/sizes.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

const named = (job: string): string[] => ['-m', `${job}/migration.yaml`];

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
  const [run, job] = [await migrate('job'), named('job')];
  expect([await runOf(...job), await runOf(run.slice(0, 8), ...job)]).toEqual([run, run]);
  await exitsWith(0, 'report', '--out', 'keys.csv', ...job);
  expect(readFileSync(join(dir, 'keys.csv'), 'utf8')).toContain('job-0001');
  expect((await exitsWith(0, 'runs', ...job)).stdout).toContain(run);
  expect((await exitsWith(0, 'overview', '--json', ...job)).stdout).toContain('source');
  expect((await type('resume', ...job)).stderr).toMatch(/No run in\s+\S+job\/.keyferry/);
  await exitsWith(0, 'verify', ...job);
  await exitsWith(0, 'plan', 'job/migration.yaml');
  await exitsWith(0, 'plan', 'to-hsm', ...job);
  await exitsWith(0, 'check', 'source', 'target', ...job);
  await exitsWith(0, 'evidence', '--all', '--key', 'job/admin1.key', '--out', 'evidence', ...job);
  await commandsIn(join(dir, 'job')).exitsWith(0, 'check');
  await exitsWith(0, 'rollback', run, '--yes', ...job);
  expect((await commandsIn(join(dir, 'job')).json(0, 'status', run)).state).toBe('rolled-back');
  expect(readdirSync(dir).sort()).toEqual(['evidence', 'job', 'keys.csv']);
});

soakTest('each suggested command names the migration once, and works as printed', async () => {
  const { migrate, exitsWith, run } = await parentOf('job');
  await migrate('job');
  for (const command of ['migrate', 'check', 'survey', 'status', 'overview', 'retire']) {
    const { stdout } = await exitsWith(0, command, ...named('job'));
    const suggested = [...stdout.matchAll(/: keyferry (.*)$/gm)].map(([, words = '']) => words);
    expect(suggested).not.toEqual([]);
    for (const words of suggested) {
      expect(words.match(/ -m .*/)?.[0]).toBe(' -m job/migration.yaml');
      const { code, stderr } = await run(...words.split(' '));
      expect(code === 0 || stderr.includes('[confirmation-required]'), `${words}\n${stderr}`).toBe(true);
    }
  }
});

test('a mistyped migration or its folder is refused, and nothing is written', async () => {
  const { dir, migrate, exitsWith } = await parentOf('job');
  await migrate('job');
  expect((await exitsWith(2, 'status', '-m', 'job/migraton.yaml')).stderr).toContain('There is no job/migraton.yaml');
  expect((await exitsWith(2, 'status', '-m', 'job')).stderr).toContain('--migration job/migration.yaml');
  expect(readdirSync(dir)).toEqual(['job']);
});

soakTest('approvers sign, and resume finds the unfinished run, although another job has a later one', async () => {
  const { dir, migrate, exitsWith, json, runOf } = await parentOf('one', 'two');
  const one = named('one');
  await migrate('one');
  writeFileSync(join(dir, 'one/migration.yaml'), 'inputs: { elsewhere: "no data, says Security office" }\n', {
    flag: 'a',
  });
  for (const step of ['1', '2']) await exitsWith(0, 'retire', '-y', '--step', step, ...one);
  const { stdout } = await exitsWith(4, 'retire', '-y', '--step', '3', '--skip-wait', ...one);
  expect(stdout).toMatch(/Next: keyferry retire --step 3[^\n/]* -m one\/migration.yaml\n/);
  const waiting = String((await json(4, 'resume', ...one)).run);
  const later = await migrate('two');
  type Requests = { requests: { approver: string; file: string }[] };
  for (const { approver, file } of (await json<Requests>(0, 'approval-request', waiting, ...one)).requests) {
    signFile(dir, { key: `one/${approver}.key`, file, signature: 'next.sig' });
    await exitsWith(0, 'approve', waiting, '--as', approver, '--signature', 'next.sig', ...one);
  }
  expect(await json(0, 'resume', ...one)).toMatchObject({ run: waiting, state: 'done' });
  expect([await runOf(...one), await runOf(...named('two'))]).toEqual([waiting, later]);
});

soakTest('the signatures of a plan go to the job that has made it', async () => {
  const { dir, exitsWith, json } = await parentOf('one', 'two');
  const one = named('one');
  writeFileSync(join(dir, 'one/migration.yaml'), 'approval: { quorum: 2 }\n', { flag: 'a' });
  await exitsWith(0, 'migrate', '--out', 'one.plan', ...one);
  await exitsWith(0, 'migrate', '--out', 'two.plan', ...named('two'));
  type Requests = { requests: { approver: string; file: string }[] };
  for (const { approver, file } of (await json<Requests>(0, 'approval-request', 'one.plan', ...one)).requests) {
    signFile(dir, { key: `one/${approver}.key`, file, signature: 'next.sig' });
    await exitsWith(0, 'approve', 'one.plan', '--as', approver, '--signature', 'next.sig', ...one);
  }
  await exitsWith(0, 'migrate', 'one.plan', '-y', ...one);
});

test('other devices keep the state directory of the working folder, and no job starts afresh beside it', async () => {
  const { dir, migrate, exitsWith, runOf } = await parentOf('job', 'other');
  const run = await migrate('job');
  await exitsWith(0, 'run', 'to-hsm', '-y', '-d', 'other/devices.yaml');
  const [own] = readdirSync(join(dir, '.keyferry/runs'));
  expect([await runOf(), await runOf(...named('job'))]).toEqual([own, run]);
  expect(readdirSync(join(dir, 'job/.keyferry/runs'))).toEqual([run]);
  expect((await exitsWith(2, 'migrate', '-y', ...named('other'))).stderr).toMatch(/records,\s+add --home .keyferry/);
  expect(existsSync(join(dir, 'other/.keyferry/migrations'))).toBe(false);
});

test('the devices file of a job starts no second state directory in the working folder', async () => {
  const { dir, migrate, exitsWith } = await parentOf('job');
  await migrate('job');
  const { stderr } = await exitsWith(2, 'run', 'to-hsm', '-y', '-d', 'job/devices.yaml');
  expect(stderr).toContain('add --home job/.keyferry');
  expect(readdirSync(dir)).toEqual(['job']);
});

const LINK = '{"home":"job/.keyferry","devices":"job/devices.yaml"}\n';

test('beside a links file, a command that uses records must name its migration or its state directory', async () => {
  const { dir, migrate, exitsWith, runOf } = await parentOf('job');
  const run = await migrate('job');
  writeFileSync(join(dir, '.keyferry-links'), LINK);
  for (const command of ['status', 'resume', 'overview', 'graph'])
    expect((await exitsWith(2, command)).stderr).toContain('Add --migration FILE, or --home');
  await exitsWith(0, 'validate', 'to-hsm');
  await exitsWith(0, 'graph', 'to-hsm');
  expect([await runOf(...named('job')), await runOf('--home', 'job/.keyferry')]).toEqual([run, run]);
  expect(readdirSync(dir).sort()).toEqual(['.keyferry-links', 'job']);
});

// CI has this protection in "every command about runs finds them, and no second state directory arises".
soakTest('a program in the same folder has the same rule and the same refusals', async () => {
  const { dir } = await parentOf('job', 'other');
  const before = process.cwd();
  process.chdir(dir);
  onTestFinished(() => process.chdir(before));
  const refusal = (text: string) => ({ code: 'usage', hint: expect.stringContaining(text) });
  const session = await openSession({ devices: 'job/devices.yaml' });
  expect(await session.migrate('job/migration.yaml')).toMatchObject({ exitCode: 0 });
  await expect(session.runs()).rejects.toMatchObject(refusal('add --home job/.keyferry'));
  await expect(session.migrate('other/migration.yaml')).rejects.toMatchObject(refusal('the option home'));
  writeFileSync('.keyferry-links', LINK);
  await expect(session.runs()).rejects.toMatchObject(refusal('.keyferry-links'));
  expect(await session.migrate('job/migration.yaml')).toMatchObject({ exitCode: 0 });
  expect(await (await openSession({ devices: 'job/devices.yaml', home: 'job/.keyferry' })).runs()).toHaveLength(1);
  expect(existsSync('.keyferry')).toBe(false);
});
