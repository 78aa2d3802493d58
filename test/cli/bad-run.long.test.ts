/**
 * Tests runs that cannot continue as requested: they have ended, belong to another process, have failed keys, show keys
 * in plaintext, or have a damaged journal.
 */
import { randomBytes } from 'node:crypto';
import { cpSync, mkdirSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { openSqlite } from '../../src/primitives/storage/sqlite.ts';
import { lastJson, REPOSITORY, startCli, untilStopped } from '../support/cli/built-cli.ts';
import { keyferry, migrationBenches, runsOf } from '../support/migration/migration-benches.ts';
import { copyHome, keyName, type SimulatedMigration } from '../support/migration/simulated-migration.ts';
import { everyNth, soakGroup } from '../support/runner/sizes.ts';
import { expectRefused } from '../support/secrets/canary-refusals.ts';

const aBench = migrationBenches();

describe('a run', () => {
  let bench: SimulatedMigration;
  let run = '';
  beforeAll(async () => {
    bench = await aBench({ count: 6 });
    const ended = await keyferry(bench, 'run', 'playbook.yaml', '--yes', '--json');
    expect(ended.code, ended.stderr).toBe(0);
    run = String(lastJson(ended).run);
    copyHome(bench, '.keyferry', 'good-home');
  });

  test('that has ended cannot be resumed, retried or cancelled', async () => {
    const says = new RegExp(`[Rr]un ${run}`);
    for (const command of [['resume'], ['retry', '--yes'], ['cancel', '--yes']])
      await expectRefused(bench, [...command, run], { exit: 2, code: 'run-finished', says });
  });

  test('is suggested when its name is mistyped', async () => {
    const mistyped = `${run.slice(0, -1)}${run.endsWith('0') ? '1' : '0'}`;
    const refusal = {
      exit: 2,
      code: 'run-unknown',
      says: new RegExp(`no run "${mistyped}"`),
      hint: new RegExp(`Did you mean ${run}\\?`),
    };
    for (const command of [['resume'], ['status'], ['retry', '--yes']])
      await expectRefused(bench, [...command, mistyped], refusal);
  });

  /** Restores the state directory, then damages its journal. */
  const spoil = (change: (runDir: string) => void | Promise<void>) => async (): Promise<void> => {
    rmSync(join(bench.dir, '.keyferry'), { recursive: true });
    copyHome(bench, 'good-home', '.keyferry');
    const dir = join(bench.dir, '.keyferry/runs', run);
    // The checkpoint puts all data into one file. Otherwise, the write-ahead log would repair the damage.
    const database = openSqlite({ path: join(dir, 'journal.db') });
    database.exec('PRAGMA wal_checkpoint(TRUNCATE)');
    database.close();
    await change(dir);
  };
  const inJournal =
    (sql: string) =>
    async (dir: string): Promise<void> => {
      const database = openSqlite({ path: join(dir, 'journal.db') });
      database.exec(sql);
      database.close();
    };
  test.each<[string, () => Promise<void>, string, RegExp]>(
    everyNth(3, [
      [
        'is cut off',
        spoil((dir) => truncateSync(join(dir, 'journal.db'), 9_000)),
        'journal-damaged',
        /damaged: journal\.db has 9000 of its \d+ bytes/,
      ],
      [
        'is nearly empty',
        spoil((dir) => truncateSync(join(dir, 'journal.db'), 50)),
        'journal-damaged',
        /damaged: journal\.db is cut off after 50 bytes/,
      ],
      [
        'is missing',
        spoil((dir) => rmSync(join(dir, 'journal.db'))),
        'journal-damaged',
        /damaged: there is no journal\.db/,
      ],
      [
        'is not a database',
        spoil((dir) => writeFileSync(join(dir, 'journal.db'), 'x'.repeat(9_000))),
        'journal-damaged',
        /journal\.db is not an SQLite database/,
      ],
      [
        'belongs to another program',
        spoil(inJournal('PRAGMA application_id = 7')),
        'journal-foreign',
        /was not created by keyferry/,
      ],
      [
        'has a newer format',
        spoil(inJournal('PRAGMA user_version = 99')),
        'journal-newer',
        /format 99; this version of keyferry knows/,
      ],
      [
        'lost its last entry',
        spoil(inJournal('DELETE FROM entries WHERE seq = (SELECT max(seq) - 1 FROM entries)')),
        'journal-damaged',
        /journal of run .* is damaged/,
      ],
    ]),
  )('is refused if its journal %s', async (_name, prepare, code, says) => {
    await prepare();
    for (const command of ['resume', 'status', 'verify'])
      await expectRefused(bench, [command, run], { exit: 8, code, says });
    const list = await keyferry(bench, 'runs');
    expect(list.code).toBe(0);
    if (code !== 'journal-damaged' || !says.source.includes('there is no'))
      expect(list.stdout).toContain(`unreadable (${code})`);
  });

  test('is refused if its folder holds the journal of another run', async () => {
    const other = '20261122-000000-abcdef';
    await spoil((dir) => renameSync(dir, join(bench.dir, '.keyferry/runs', other)))();
    const says = new RegExp(`folder of run ${other} holds the journal of run ${run}`);
    await expectRefused(bench, ['resume', other], { exit: 8, code: 'journal-foreign', says });
  });

  test('creates no key twice when it continues from an older copy of its journal', async () => {
    const late = await aBench({ count: 200 });
    const signals = [{ signal: 'SIGKILL', kind: 'item', nth: 15 }] as const;
    await startCli(['run', 'playbook.yaml', '--yes', '--concurrency', '2'], { cwd: late.dir, signals }).result;
    copyHome(late, '.keyferry', 'older');
    expect((await keyferry(late, 'resume', '--json')).code).toBe(0);
    const before = (await late.keys('cluster')).map(keyName).sort();
    rmSync(join(late.dir, '.keyferry'), { recursive: true });
    cpSync(join(late.dir, 'older'), join(late.dir, '.keyferry'), { recursive: true });
    // The run deleted its wrapping keys when it ended, and the older journal does not know that. They are created
    // again.
    const resumed = await keyferry(late, 'resume', '--json');
    expect(resumed.code, resumed.stderr).toBe(0);
    expect(lastJson(resumed)).toMatchObject({
      state: 'done',
      summary: { total: 200, failed: 0, pending: 0, needsAttention: 0 },
      leftovers: [],
    });
    expect((await late.keys('cluster')).map(keyName).sort()).toEqual(before);
    expect(before).toHaveLength(200);
  });
});

soakGroup('a run with failed keys', () => {
  // CI has this protection in library/session.long.test.ts.
  test('exits with 1 and gives each reason, and retry moves the keys after the cause is fixed', async () => {
    const bench = await aBench({
      count: 12,
      edit: (text) =>
        text
          .replace(/(do: cluster\.unwrap-key[\s\S]*?retry:) .*/, '$1 { attempts: 1 }')
          .replace(/stop-when: .*/, 'stop-when: failed > 10'),
    });
    bench.devices({ cluster: 'faults: [{ call: C_UnwrapKey, kind: busy, probability: 0.3 }], fault-seed: 2' });
    const failed = await keyferry(bench, 'run', 'playbook.yaml', '--yes', '--json');
    const { run, state, summary } = lastJson(failed) as {
      run: string;
      state: string;
      summary: Record<'migrated' | 'failed', number>;
    };
    expect([failed.code, state]).toEqual([1, 'done']);
    expect(summary.failed).toBeGreaterThan(0);
    expect(summary.migrated + summary.failed).toBe(12);
    expect(await bench.keys('cluster')).toHaveLength(summary.migrated);
    const items = (await keyferry(bench, 'status', run, '--items', '--json')).stdout.trimEnd().split('\n').slice(0, -1);
    const lost = items.map((line) => JSON.parse(line)).filter((item) => item.state === 'failed');
    expect(lost).toHaveLength(summary.failed);
    for (const { error, target } of lost) {
      expect(error).toMatchObject({ device: 'cluster', outcome: 'not-applied', hint: expect.stringMatching(/\w/) });
      expect(error.message).toMatch(/could not unwrap.*CKR_FUNCTION_FAILED/);
      expect(target).toBeNull();
    }
    const human = await keyferry(bench, 'status', run);
    expect(human.stdout).toContain(`${summary.failed} failed`);
    expect(human.stdout).toContain('Next: keyferry retry latest');

    const asked = { exit: 2, code: 'confirmation-required', says: /"Retry (1 key|\d+ keys)\?" needs an answer/ };
    await expectRefused(bench, ['retry', run], asked);
    bench.devices({});
    const retried = await keyferry(bench, 'retry', run, '--yes', '--json');
    expect([retried.code, retried.stderr]).toEqual([0, '']);
    expect(lastJson(retried)).toMatchObject({
      run,
      state: 'done',
      summary: { total: 12, migrated: 12, failed: 0 },
      leftovers: [],
    });
    const labels = (await bench.keys('cluster')).map(({ label }) => label);
    expect([labels.length, new Set(labels).size]).toEqual([12, 12]);
  });
});

soakGroup('a run that belongs to another process', () => {
  // CI has this protection in recovery/kill.long.test.ts.
  test('cannot be resumed or retried; the message says which process owns it, and since when', async () => {
    const bench = await aBench({ count: 60 });
    const signals = [{ signal: 'SIGSTOP', kind: 'item', nth: 5 }] as const;
    const running = startCli(['run', 'playbook.yaml', '--yes', '--concurrency', '1'], { cwd: bench.dir, signals });
    await untilStopped(running);
    const [{ run } = { run: '' }] = await runsOf(bench);
    const refusal = {
      exit: 6,
      code: 'run-held',
      says: new RegExp(`Process ${running.child.pid} on .* owns the run in .*${run} since 20`),
    };
    await expectRefused(bench, ['resume', run], refusal);
    await expectRefused(bench, ['resume'], refusal);
    running.child.kill('SIGKILL');
    await running.result;
    const resumed = await keyferry(bench, 'resume', '--json');
    expect([resumed.code, resumed.stderr]).toEqual([0, '']);
    expect(await bench.keys('cluster')).toHaveLength(60);
  });
});

describe('a playbook that exposes keys in plaintext', () => {
  test('shows a warning in its plan, and runs only with --allow-plaintext', async () => {
    const bench = await aBench({ count: 2 });
    cpSync(join(REPOSITORY, 'playbooks/import-plaintext-key.yaml'), join(bench.dir, 'import.yaml'));
    mkdirSync(join(bench.dir, 'keys'), { mode: 0o700 });
    writeFileSync(join(bench.dir, 'keys/one.key'), randomBytes(32), { mode: 0o600 });
    const run = ['run', 'import.yaml', '--yes', '-i', 'files=keys/*.key', '-i', 'after=keep'];
    const refusal = {
      exit: 2,
      code: 'plaintext-not-allowed',
      says: /exposes key bytes in plaintext.*nothing was changed/,
      hint: /--allow-plaintext/,
    };
    await expectRefused(bench, run, refusal);
    const plan = await keyferry(bench, 'plan', 'import.yaml', '-i', 'files=keys/*.key');
    expect(plan.stdout).toContain('run needs --allow-plaintext');
    const json = await keyferry(bench, 'plan', 'import.yaml', '-i', 'files=keys/*.key', '--json');
    expect(JSON.parse(json.stdout).exposesPlaintext).toBe(true);
    const ended = await keyferry(bench, ...run, '--allow-plaintext', '--json');
    expect([ended.code, ended.stderr]).toEqual([0, '']);
    expect(await bench.keys('cluster')).toHaveLength(1);
  });
});
