/** A migration for several machines, whose journal is in PostgreSQL. State directories play the machines. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { type CliOptions, type RunningCli, startCli, untilStopped } from '../cli/built-cli.ts';
import { keyName, type SimulatedMigration, simulatedMigration } from '../migration/simulated-migration.ts';
import type { PostgresServer, TestDatabase } from './postgres.ts';

export const COUNT = 60;
/** One key, and then ten. Only afterwards do other machines get keys. */
export const FIRST_BATCHES = 11;
export const RUN = ['run', 'playbook.yaml', '--yes', '--concurrency', '2'];
export const DONE = {
  state: 'done',
  summary: { total: COUNT, migrated: COUNT, skipped: 0, failed: 0, pending: 0, needsAttention: 0 },
  leftovers: [],
};
/** A killed process keeps its keys for one second. */
export const SHORT = 1;
/** However slow this computer is, a process that lives keeps its keys. */
export const LONG = 3_600;

type Signal = NonNullable<CliOptions['signals']>[0];

export interface WorkerFixture {
  readonly migration: SimulatedMigration;
  readonly database: TestDatabase;
  start(home: string, args: readonly string[], lease: number, signal?: Signal): RunningCli;
  /** Starts a run that is stopped when other machines may take keys. */
  startOwner(...args: readonly string[]): Promise<RunningCli>;
  /** Writes a devices file whose cluster has faults. Returns the arguments that choose it. */
  withFaults(faults: string): readonly string[];
}

export async function workerFixture(
  server: PostgresServer,
  edit?: (playbook: string) => string,
): Promise<WorkerFixture> {
  const migration = await simulatedMigration({ count: COUNT, ...(edit && { edit }) });
  onTestFinished(() => rmSync(migration.dir, { recursive: true, force: true }));
  const database = await server.createDatabase();
  const start: WorkerFixture['start'] = (home, args, lease, signal) => {
    const journal = ['--journal', database.url({ keyferry_lease: lease })];
    const signals = signal === undefined ? undefined : [signal];
    const running = startCli([...args, '--json', '--home', home, ...journal], { cwd: migration.dir, signals });
    onTestFinished(() => void running.child.kill('SIGKILL'));
    return running;
  };
  return {
    migration,
    database,
    start,
    startOwner: async (...args) => {
      const owner = start('owner', [...RUN, ...args], LONG, {
        signal: 'SIGSTOP',
        kind: 'item',
        nth: FIRST_BATCHES + 1,
      });
      await untilStopped(owner);
      return owner;
    },
    withFaults: (faults) => {
      const devices = readFileSync(join(migration.dir, 'devices.yaml'), 'utf8');
      const broken = devices.replace('state: state/cluster', `state: state/cluster, faults: [${faults}]`);
      writeFileSync(join(migration.dir, 'faults.yaml'), broken, { mode: 0o600 });
      return ['--devices', 'faults.yaml'];
    },
  };
}

/** Each key is on the target once, and nothing else is there. */
export async function expectWhole({ migration }: WorkerFixture): Promise<void> {
  const source = await migration.keys('classic');
  expect(source).toHaveLength(COUNT);
  expect((await migration.keys('cluster')).map(keyName).sort()).toEqual(source.map(keyName).sort());
}
