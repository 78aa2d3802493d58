/**
 * Four workers drain a run while processes are killed, one is stopped for longer than its lease, and the database
 * restarts. The journal is in PostgreSQL, and state directories play the computers. Keys are counted through PKCS#11
 * and the API of KMS, without keyferry.
 *
 * CI has this kind of test in worker-command.long.test.ts and sick-workers.long.test.ts.
 */
import { rmSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { seededRandom } from '../../../src/simulators/planned-faults.ts';
import { type CliOptions, lastJson, type RunningCli, startCli, untilStopped } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { withoutEmptyObjects } from '../../support/cli/killed-runs.ts';
import { keysOn } from '../../support/engine/engine-fixture.ts';
import { PostgresServer, type TestDatabase } from '../../support/hosts/postgres.ts';
import { serveAccount, writeKmsPlaybook } from '../../support/kms/kms-route-files.ts';
import { newKmsFixture } from '../../support/kms/kms-route-fixture.ts';
import { expectInKms, keysInKms } from '../../support/kms/kms-route-oracle.ts';
import { CREDENTIALS } from '../../support/kms/kms-service-served.ts';
import { softHsmMigration } from '../../support/modules/softhsm-migration.ts';
import type { SeenKey } from '../../support/modules/token-oracle.ts';
import { sized, soakTest } from '../../support/runner/sizes.ts';

const WORKERS = ['one', 'two', 'three', 'four'];

let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.close());

const done = (count: number) => ({
  state: 'done',
  summary: { total: count, migrated: count, skipped: 0, failed: 0, pending: 0, needsAttention: 0 },
  leftovers: [],
});

interface Drain {
  readonly at: CliOptions;
  readonly count: number;
  /** How many entries the journal gets for each key. */
  readonly entriesPerKey: number;
  /** The action that creates a key on the target. */
  readonly action: string;
  readonly seed: number;
}

/** Each worker is killed so often in the first half of the run. Afterwards it may work in peace. */
const KILLS = sized(1, 2);

/**
 * Starts a run whose owner is killed, and workers that are killed, stopped and started again, as systemd would. Nobody
 * resumes the run. Resolves when it is over.
 */
async function drain({ at, count, entriesPerKey, action, seed }: Drain): Promise<void> {
  const database = await server.createDatabase();
  const random = seededRandom(seed);
  const journal = ['--journal', database.url()];
  const running = new Map<string, RunningCli>();
  let isOver = false;
  const start = (home: string, args: readonly string[], signals: CliOptions['signals']): RunningCli => {
    const process = startCli([...args, '--json', '--home', home, ...journal], { ...at, signals });
    running.set(home, process);
    return process;
  };
  const endAll = (signal: NodeJS.Signals): void => {
    isOver = true;
    for (const { child } of running.values()) child.kill(signal);
  };
  onTestFinished(() => endAll('SIGKILL'));

  const owner = start(
    'owner',
    ['run', 'playbook.yaml', '--yes'],
    [{ signal: 'SIGKILL', kind: 'item', nth: Math.max(16, count / 10) }],
  );
  await untilOpen(database);
  const [stopping = ''] = WORKERS;
  // This worker must reach its stop, even if the other workers are faster and leave it few keys.
  const nth = sized(3, 20);
  const worker = start(stopping, ['worker'], [{ signal: 'SIGSTOP', kind: 'intent', action, nth, isStored: true }]);
  const stopped = untilStopped(worker);
  const entriesPerLife = (count * entriesPerKey) / WORKERS.length / 2 / KILLS;
  const superviseWorker = async (home: string): Promise<void> => {
    if (home === stopping) {
      await stopped;
      await untilLost(database, worker);
      worker.child.kill('SIGCONT');
      // It goes on as a worker.
      expect(await worker.result).toMatchObject({ code: 130, stderr: expect.stringContaining('taken over') });
      return;
    }
    for (let life = 0; !isOver; life += 1) {
      const kill = {
        signal: 'SIGKILL',
        nth: 1 + Math.floor(random() * entriesPerLife),
        afterMs: random() * 20,
      } as const;
      const { code, signal, stderr } = await start(home, ['worker'], life < KILLS ? [kill] : undefined).result;
      // A worker that starts while the database is down ends with 8.
      expect(signal === 'SIGKILL' || code === 130 || code === 8, stderr).toBe(true);
    }
  };
  const workers = Promise.all(WORKERS.map(superviseWorker));
  const untilDone = async (): Promise<void> => {
    expect(await owner.result).toMatchObject({ signal: 'SIGKILL' });
    await stopped;
    await server.stop('crash');
    await server.startAgain();
    await untilOver(database);
    endAll('SIGTERM');
    const status = await runCli(['status', '--json', '--home', 'looking', ...journal], at);
    expect(withoutEmptyObjects(lastJson(status))).toMatchObject(done(count));
  };
  await Promise.all([workers, untilDone()]);
}

/** Resolves when other machines may take keys. */
async function untilOpen(database: TestDatabase): Promise<void> {
  const isOpen = async (): Promise<boolean> => {
    const tables = await database.query("SELECT FROM pg_tables WHERE schemaname = 'keyferry' AND tablename = 'runs'");
    if (tables.length === 0) return false;
    return (await database.query('SELECT FROM keyferry.runs WHERE next_item IS NOT NULL')).length > 0;
  };
  while (!(await isOpen())) await sleep(100);
}

/** Resolves when the run has ended. `status` would read the whole journal each time. */
async function untilOver(database: TestDatabase): Promise<void> {
  // With a join, PostgreSQL would read all entries each time. The database has one run.
  const select = `SELECT FROM keyferry.entries
    WHERE run = (SELECT run FROM keyferry.runs) AND seq > (SELECT last_seq - 100 FROM keyferry.runs)
    AND payload::json ->> 'to' IN ('done', 'failed')`;
  while ((await database.query(select)).length === 0) await sleep(1_000);
}

/** Resolves when another machine has taken the work of this process. */
async function untilLost(database: TestDatabase, { child }: RunningCli): Promise<void> {
  const select = 'SELECT FROM keyferry.holders WHERE starts_with(name, $1)';
  // The database may be restarting.
  while ((await database.query(select, [`process ${child.pid} `]).catch(() => [{}])).length > 0) await sleep(100);
}

test('several workers move keys between SoftHSM tokens', async () => {
  const count = sized(100, 2_000);
  const migration = softHsmMigration();
  onTestFinished(() => rmSync(migration.dir, { recursive: true, force: true }));
  for (let n = 0; n < count; n += 1)
    migration.source.make({ type: 'aes', label: `payments-${n}`, id: Buffer.from(`id-${n}`) });
  const names = (keys: readonly SeenKey[]): readonly string[] =>
    keys.map(({ type, label, id, usage, check }) => [type, label, id, usage, check].join('/')).sort();
  const before = names(migration.reopen().source.see());
  await drain({
    at: { cwd: migration.dir, env: migration.env },
    count,
    entriesPerKey: 3,
    action: 'unwrap-key',
    seed: 20261221,
  });
  const { source, target } = migration.reopen();
  expect(names(target.seeFinished())).toEqual(before);
  expect(names(source.seeFinished())).toEqual(before);
});

// This takes 20 minutes of CPU time.
soakTest(
  'several workers move keys into KMS',
  async () => {
    const count = 20_000;
    const fixture = await newKmsFixture('classic-to-kms', { aes: count });
    const before = keysOn(fixture, fixture.source);
    const close = await serveAccount(fixture);
    // With `re-import`, KMS would compare each key with its source, which doubles the time. This test compares all of
    // them at the end.
    writeKmsPlaybook(fixture, (text) => text.replace('default: re-import', 'default: functional'));
    await drain({
      at: { cwd: fixture.dir, env: CREDENTIALS },
      count,
      entriesPerKey: 11,
      action: 'create-key',
      seed: 20261222,
    });
    await close();
    await expectInKms(fixture, before, 'any');
  },
  7_200_000,
);

/** Passes connections on to the server. Returns the port, and a function that makes the next connection fail. */
async function interruptibleWay(): Promise<{ readonly port: number; readonly interrupt: () => void }> {
  let isInterrupted = false;
  const way = createServer((client) => {
    if (isInterrupted) {
      isInterrupted = false;
      client.destroy();
      return;
    }
    const onward = connect(server.port, '127.0.0.1');
    client.on('error', () => onward.destroy());
    onward.on('error', () => client.destroy());
    client.pipe(onward).pipe(client);
  });
  await new Promise<void>((resolve) => way.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void way.close());
  return {
    port: (way.address() as AddressInfo).port,
    interrupt: () => {
      isInterrupted = true;
    },
  };
}

test('a worker deletes a second key that KMS has created late for it, even if it first has to find the database again', async () => {
  const fixture = await newKmsFixture('classic-to-kms', { aes: 40 });
  let isHolding = false;
  let hold = (): void => undefined;
  let release = (): void => undefined;
  const held = new Promise<void>((resolve) => {
    hold = resolve;
  });
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const close = await serveAccount(fixture, (respond) => async (request) => {
    if (isHolding && request.headers['x-amz-target']?.endsWith('.CreateKey')) {
      isHolding = false;
      hold();
      await released;
    }
    return await respond(request);
  });
  const database = await server.createDatabase();
  const way = await interruptibleWay();
  const start = (home: string, args: readonly string[], lease: number, signals?: CliOptions['signals']) => {
    const url = new URL(database.url({ keyferry_lease: lease }));
    if (home === 'late') url.port = String(way.port);
    const journal = ['--journal', url.href];
    const running = startCli([...args, '--json', '--home', home, ...journal], {
      cwd: fixture.dir,
      env: CREDENTIALS,
      signals,
    });
    onTestFinished(() => void running.child.kill('SIGKILL'));
    return running;
  };
  const owner = start('owner', ['run', 'playbook.yaml', '--yes'], 3_600, [
    { signal: 'SIGSTOP', kind: 'item', nth: 12 },
  ]);
  await untilStopped(owner);
  isHolding = true;
  const late = start('late', ['worker', '--once'], 3);
  await held;
  late.child.kill('SIGSTOP');
  owner.child.kill('SIGCONT');
  expect(lastJson(await owner.result)).toMatchObject(done(40));
  // The worker keeps its old connection, which tells it that the run was taken over.
  way.interrupt();
  release();
  late.child.kill('SIGCONT');
  const ended = await late.result;
  expect(ended.code, ended.stderr).toBe(0);
  expect(ended.stderr).toContain('taken over');
  await close();
  const states = (await keysInKms(fixture.state('account'))).map(({ state }) => state).sort();
  // Other requests of the worker can also have been on their way when it was stopped.
  const extra = states.slice(40);
  expect(extra.length).toBeGreaterThan(0);
  expect(states).toEqual([...Array(40).fill('Enabled'), ...extra.map(() => 'PendingDeletion')]);
});
