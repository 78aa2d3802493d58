/**
 * Runs that lose their computer again and again. Their journal is in PostgreSQL, state directories play the computers.
 * Keys are counted through PKCS#11 and the API of KMS, without keyferry.
 */
import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import {
  type CliOptions,
  type CliResult,
  type RunningCli,
  startCli,
  untilStopped,
} from '../../support/cli/built-cli.ts';
import { runKilling, statusOfEnded, withoutEmptyObjects } from '../../support/cli/killed-runs.ts';
import { keysOn } from '../../support/engine/engine-fixture.ts';
import { PostgresServer, type TestDatabase } from '../../support/hosts/postgres.ts';
import {
  COUNT,
  finishForDead,
  restartDuringRun,
  restoreDuringRun,
  sharedFixture,
} from '../../support/hosts/shared-fixture.ts';
import { serveAccount } from '../../support/kms/kms-route-files.ts';
import { newKmsFixture } from '../../support/kms/kms-route-fixture.ts';
import { expectInKms } from '../../support/kms/kms-route-oracle.ts';
import { CREDENTIALS } from '../../support/kms/kms-service-served.ts';
import { type SoftHsmMigration, softHsmMigration } from '../../support/modules/softhsm-migration.ts';
import type { SeenKey } from '../../support/modules/token-oracle.ts';
import { everyNth, sized, soakTest } from '../../support/runner/sizes.ts';

const RUN = ['run', 'playbook.yaml', '--yes'];
/** A process that is killed or stopped keeps its run for one second. */
const SHORT = { keyferry_lease: 1 };
const LONG = { keyferry_lease: 3_600 };
const SOFTHSM_KEYS = sized(24, 60);
const KMS_KEYS = sized(20, 60);

let server: PostgresServer;
let database: TestDatabase;
beforeAll(async () => {
  server = await PostgresServer.start();
});
beforeEach(async () => {
  database = await server.createDatabase();
});
afterAll(() => server.close());

const done = (count: number) => ({
  state: 'done',
  summary: { total: count, migrated: count, skipped: 0, failed: 0, pending: 0, needsAttention: 0 },
  leftovers: [],
});

interface LostRun {
  readonly run: readonly string[];
  readonly count: number;
  /** Options of both processes. */
  readonly options?: readonly string[];
  /** When the process of the first computer stops itself. */
  readonly signals?: CliOptions['signals'];
  onStart?(first: RunningCli): void;
  onTaken?(): void;
}

/**
 * The process of the first computer is stopped. A second one takes the run and is far beyond this key when the first
 * one continues. Then the second one finishes the run.
 */
async function loseRun(at: CliOptions, lostRun: LostRun): Promise<void> {
  const { run, count, options = [], signals, onStart, onTaken } = lostRun;
  const start = (args: readonly string[], home: string, lease: typeof SHORT, own: CliOptions['signals']) =>
    startCli([...args, ...options, '--json', '--home', home, '--journal', database.url(lease)], {
      ...at,
      signals: own,
    });
  const first = start(run, 'first', SHORT, signals);
  onStart?.(first);
  await untilStopped(first);
  const stop = [{ signal: 'SIGSTOP', kind: 'item', nth: count / 2 }] as const;
  const second = await untilTaken(() => start(['resume'], 'second', LONG, stop));
  // The server may still be writing what the second process sent before it stopped, so only the entries of the first
  // one are counted.
  const [owner] = await database.query('SELECT writer FROM keyferry.entries ORDER BY seq LIMIT 1');
  const written = () => database.query('SELECT count(*) FROM keyferry.entries WHERE writer = $1', [owner?.writer]);
  const before = await written();
  onTaken?.();
  first.child.kill('SIGCONT');
  const lost = await first.result;
  expect(await written()).toEqual(before);
  second.child.kill('SIGCONT');
  const finished = await second.result;
  expect(withoutEmptyObjects(statusOfEnded(finished))).toMatchObject(done(count));
  expect(lost.code, lost.stderr).toBe(6);
  expect(errorOf(lost)).toMatchObject({ code: 'run-taken' });
}

const errorOf = ({ stderr }: CliResult) => JSON.parse(stderr.trimEnd().split('\n').at(-1) ?? '').error;

/** Starts the command until the run is free. It then stops itself. */
async function untilTaken(start: () => RunningCli): Promise<RunningCli> {
  for (;;) {
    const running = start();
    try {
      await untilStopped(running);
      return running;
    } catch (error) {
      if (!String(error).includes('run-held')) throw error;
      await sleep(200);
    }
  }
}

const MOMENTS = [
  { moment: 'before it announces a call', isStored: undefined },
  { moment: 'between the announcement and the call', isStored: true },
] as const;

describe('a migration between SoftHSM tokens', () => {
  let migration: SoftHsmMigration;
  beforeAll(() => {
    migration = softHsmMigration();
  });
  afterAll(() => rmSync(migration.dir, { recursive: true, force: true }));
  beforeEach(() => {
    for (const home of ['first', 'second', 'third'])
      rmSync(`${migration.dir}/${home}`, { recursive: true, force: true });
  });

  const names = (keys: readonly SeenKey[]): readonly string[] =>
    keys.map(({ type, label, id, usage, check }) => [type, label, id, usage, check].join('/')).sort();

  /**
   * Puts keys on the source. The result checks that each of them has arrived once, and that neither token has anything
   * else that was not there before.
   */
  function fill(prefix: string, count: number): () => void {
    for (let n = 0; n < count; n += 1)
      migration.source.make({ type: 'aes', label: `${prefix}${n}`, id: Buffer.from(`${prefix}${n}`) });
    const before = migration.reopen();
    const source = before.source.seeFinished();
    const moved = source.filter(({ label }) => label.startsWith(prefix));
    const target = [...before.target.seeFinished(), ...moved];
    return () => {
      const after = migration.reopen();
      expect(names(after.target.seeFinished())).toEqual(names(target));
      expect(names(after.source.seeFinished())).toEqual(names(source));
    };
  }

  // CI stops a process with each kind of device, and second-computer.long.test.ts kills one.
  soakTest('moves each key once, although three computers are killed again and again', async () => {
    const count = 400;
    const expectMoved = fill('many-', count);
    const { dir: cwd, env } = migration;
    const shared = { url: database.url(SHORT), homes: ['first', 'first', 'second', 'second', 'third'] };
    const run = [...RUN, '-i', 'prefix=many-'];
    const status = await runKilling({ cwd, env, run, shared, kills: 9, seed: 20261221, concurrency: 4 });
    expect(withoutEmptyObjects(status)).toMatchObject(done(count));
    expectMoved();
  });

  test.each(everyNth(2, MOMENTS, 1))('creates no key twice if a process is stopped $moment', async ({ isStored }) => {
    const prefix = `stopped-${isStored}-`;
    const expectMoved = fill(prefix, SOFTHSM_KEYS);
    const at = { cwd: migration.dir, env: migration.env };
    const signals = [
      { signal: 'SIGSTOP', kind: 'intent', action: 'unwrap-key', nth: SOFTHSM_KEYS / 3, isStored },
    ] as const;
    await loseRun(at, { count: SOFTHSM_KEYS, run: [...RUN, '-i', `prefix=${prefix}`], signals });
    expectMoved();
  });
});

describe('a migration into KMS', () => {
  /** A simulated HSM with keys and a served KMS. Each CreateKey waits for `beforeCreation`. `expectMoved` stops KMS. */
  async function aFixture(beforeCreation?: () => Promise<void>): Promise<{
    readonly at: CliOptions;
    expectMoved(deleted?: number | 'any'): Promise<void>;
  }> {
    const fixture = await newKmsFixture('classic-to-kms', { aes: KMS_KEYS });
    const before = keysOn(fixture, fixture.source);
    const close = await serveAccount(fixture, (respond) => async (request) => {
      if (request.headers['x-amz-target']?.endsWith('.CreateKey')) await beforeCreation?.();
      return await respond(request);
    });
    return {
      at: { cwd: fixture.dir, env: CREDENTIALS },
      expectMoved: async (deleted) => {
        await close();
        await expectInKms(fixture, before, deleted);
      },
    };
  }

  // CI has this kind of test in second-computer.long.test.ts.
  soakTest('moves each key once with its alias, although three computers are killed again and again', async () => {
    const { at, expectMoved } = await aFixture();
    const shared = { url: database.url(SHORT), homes: ['first', 'first', 'second', 'third'] };
    const status = await runKilling({ ...at, run: RUN, shared, kills: sized(2, 7), seed: 20261221, concurrency: 4 });
    expect(status).toMatchObject(done(KMS_KEYS));
    await expectMoved();
  });

  // In CI, the next test stops a process on its way into KMS.
  test.each(sized([], [...MOMENTS]))('creates no key twice if a process is stopped $moment', async ({ isStored }) => {
    const { at, expectMoved } = await aFixture();
    const signals = [{ signal: 'SIGSTOP', kind: 'intent', action: 'create-key', nth: 10, isStored }] as const;
    await loseRun(at, { count: KMS_KEYS, run: RUN, signals });
    // Other calls were on their way to KMS when the process stopped. It schedules the deletion of keys that came too
    // late.
    await expectMoved('any');
  });

  test('deletes the key that KMS has created too late for a stopped process', async () => {
    let first: RunningCli | undefined;
    let release = (): void => undefined;
    let creations = 0;
    const { at, expectMoved } = await aFixture(async () => {
      creations += 1;
      if (creations !== 10) return;
      first?.child.kill('SIGSTOP');
      await new Promise<void>((resolve) => {
        release = resolve;
      });
    });
    await loseRun(at, {
      count: KMS_KEYS,
      run: RUN,
      // With one key at a time, the held request is the only one on its way when the first process stops, and the
      // second process has replaced its key before KMS answers.
      options: ['--concurrency', '1'],
      onStart: (running) => {
        first = running;
      },
      onTaken: () => release(),
    });
    await expectMoved(1);
  });
});

test.each(
  everyNth(
    2,
    [
      { at: 'before a key arrives', signal: { kind: 'intent', action: 'unwrap-key', nth: 5 } },
      { at: 'when its wrapping keys are about to be deleted', signal: { kind: 'item', nth: COUNT } },
    ] as const,
    1,
  ),
)('another computer finishes the run if the first one dies $at', async ({ signal }) => {
  await finishForDead(await sharedFixture(server, SHORT), signal);
});

// In CI, second-computer.long.test.ts lets the server crash.
soakTest('a run continues after the database server was restarted', async () => {
  await restartDuringRun(server, await sharedFixture(server, LONG), 'fast');
});

test('a database that was restored from an older backup gets the whole run back', async () => {
  await restoreDuringRun(await sharedFixture(server, LONG), ['DELETE FROM keyferry.runs WHERE last_seq > $1']);
});
