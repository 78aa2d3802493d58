/** Repeating a command does not hide what the first one has done, or has left unfinished. */
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { type CliOptions, lastJson, startCli } from '../support/cli/built-cli.ts';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { simulatedMigration } from '../support/migration/simulated-migration.ts';

const RUN = ['run', 'playbook.yaml'];

async function aFixture() {
  const { dir: cwd, keys } = await simulatedMigration({ count: 4 });
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const cli = commandsIn(cwd).run;
  const runs = (): string[] => readdirSync(join(cwd, '.keyferry/runs'));
  return {
    cli,
    keys,
    runs,
    stateOf: async (run: string) => lastJson(await cli('status', run, '--json')).state,
    /** Starts a run, kills it before its first key, and returns its id. */
    async interrupted(...args: string[]): Promise<string> {
      const before = runs();
      const signals = [{ signal: 'SIGKILL', kind: 'intent', nth: 2 }] as const;
      await startCli([...RUN, '--yes', ...args], { cwd, signals }).result;
      return runs().find((run) => !before.includes(run)) ?? '';
    },
    atTerminal: (args: readonly string[], ...answers: NonNullable<CliOptions['answers']>) =>
      startCli(args, { cwd, hasTerminal: true, answers }).result,
  };
}

test('plan and run --yes name an unfinished run over the same keys, and go on', async () => {
  const { cli, interrupted, runs, stateOf } = await aFixture();
  const first = await interrupted('-i', 'prefix=payments-0001');
  const advice = `Continue it with: keyferry resume ${first}`;
  const same = await cli('plan', 'playbook.yaml', '-i', 'prefix=payments-0001');
  expect([same.code, same.stderr]).toEqual([0, expect.stringContaining(`works on the same keys. ${advice}`)]);
  expect((await cli('plan', 'playbook.yaml', '-i', 'prefix=payments-0002')).stderr).not.toContain(first);
  const second = await cli(...RUN, '--yes', '--json');
  expect(JSON.parse(second.stderr.split('\n')[0] ?? '').notice).toContain(`devices or inputs. ${advice}`);
  expect([second.code, runs().length, await stateOf(first)]).toEqual([0, 2, 'paused']);
  await cli('cancel', first, '--yes');
  expect((await cli('plan', 'playbook.yaml')).stderr).not.toContain(first);
});

test('at a terminal, run resumes the unfinished run with its own inputs', async () => {
  const { atTerminal, interrupted, keys, runs, stateOf } = await aFixture();
  const first = await interrupted();
  const { code, stdout } = await atTerminal([...RUN, '-i', 'prefix=payments-0001'], [`Resume run ${first}`, 'y']);
  expect(code, stdout).toBe(0);
  expect([runs(), await stateOf(first), (await keys('cluster')).length]).toEqual([[first], 'done', 4]);
});

test('at a terminal, run asks its usual question if the operator does not want to resume', async () => {
  const { atTerminal, interrupted, runs, stateOf } = await aFixture();
  const first = await interrupted();
  const { code, stdout } = await atTerminal(RUN, ['Resume run', 'n'], ['Move 4 keys?', 'y']);
  expect(code, stdout).toBe(0);
  expect([runs().length, await stateOf(first)]).toEqual([2, 'paused']);
});

test('resume asks which of several runs to continue, and without a terminal names those that it leaves', async () => {
  const { atTerminal, cli, interrupted, stateOf } = await aFixture();
  const ids: string[] = [];
  for (const number of [1, 2, 3]) ids.push(await interrupted('-i', `prefix=payments-000${number}`));
  const [oldest = '', middle = '', latest = ''] = ids.sort();
  const asked = await atTerminal(['resume'], ['Number [1]:', '3']);
  expect(asked.stdout).toContain(`3  ${oldest} (classic-to-cloudhsm, paused, 1 of 1 keys to do)`);
  expect(await Promise.all(ids.map(stateOf))).toEqual(['done', 'paused', 'paused']);
  const { code, stderr } = await cli('resume', '--json');
  expect([code, stderr]).toEqual([0, expect.stringMatching(`"Run ${middle} .* is unfinished too`)]);
  expect([await stateOf(middle), await stateOf(latest)]).toEqual(['paused', 'done']);
});

test('a plan file counts only the keys that are left', async () => {
  const { cli } = await aFixture();
  await cli('plan', 'playbook.yaml', '--out', 'all.plan');
  await cli(...RUN, '--yes', '-i', 'prefix=payments-0001');
  const first = await cli('run', 'all.plan', '--yes');
  expect(first.stdout).toContain('3 of 4 keys will move');
  const second = await cli('run', 'all.plan', '--yes');
  expect(second.stdout).toContain('0 of 4 keys will move.');
  expect(second.stdout).not.toMatch(/^ +move /m);
  expect([second.code, second.stderr]).toEqual([
    0,
    expect.stringContaining('4 of the 4 keys are already on the target'),
  ]);
});
