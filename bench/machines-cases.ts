/**
 * How several machines share a run whose journal is in PostgreSQL. Each machine is a process with a state directory of
 * its own. The target needs some time for each key, as an HSM does. Otherwise the cores of this computer would be the
 * limit, and not keyferry.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { PostgresServer, type TestDatabase } from '../test/support/hosts/postgres.ts';
import { type CaseOptions, type CaseResult, caseResult, median, round } from './case.ts';

const REPOSITORY = fileURLToPath(new URL('../../', import.meta.url));
const DELAY_MS = 200;
/** Keys that a machine moves at the same time. */
const CONCURRENCY = 4;
const MIN_KEYS_TOGETHER = 64;
const MAX_KEYS = 5_000;

const DEVICES = {
  classic: { adapter: 'luna-classic', driver: 'simulated', state: 'classic' },
  cluster: {
    ...{ adapter: 'cloudhsm', driver: 'simulated', state: 'cluster' },
    faults: [{ call: 'C_UnwrapKey', kind: 'latency', ms: DELAY_MS }],
  },
};

interface SharedMigration {
  readonly database: TestDatabase;
  readonly workers: readonly ChildProcess[];
  /** Resolves when the run is done. */
  readonly isDone: Promise<void>;
}

/** Starts a run, with `machines - 1` workers that help. */
async function onMachines<T>(
  machines: number,
  { keys, dir }: Pick<CaseOptions, 'keys' | 'dir'>,
  measure: (migration: SharedMigration) => Promise<T>,
): Promise<T> {
  const server = await PostgresServer.start();
  const cwd = mkdtempSync(join(dir, 'machines-'));
  const started: ChildProcess[] = [];
  const keyferry = (...args: readonly string[]): ChildProcess => {
    const child = spawn(process.execPath, [join(REPOSITORY, 'dist/main.js'), ...args], { cwd, stdio: 'ignore' });
    started.push(child);
    return child;
  };
  const ended = (child: ChildProcess): Promise<void> =>
    new Promise((resolve, reject) => {
      child.once('exit', (code) => (code === 0 ? resolve() : reject(new Error(`keyferry ended with ${code}`))));
    });
  try {
    writeFileSync(join(cwd, 'devices.yaml'), JSON.stringify({ devices: DEVICES }));
    const playbook = readFileSync(join(REPOSITORY, 'playbooks/classic-to-cloudhsm.yaml'), 'utf8');
    writeFileSync(join(cwd, 'playbook.yaml'), playbook.replace(/concurrency: \d+/, `concurrency: ${CONCURRENCY}`));
    await ended(keyferry('simulator', 'fill', 'classic', '--count', String(keys), '--prefix', 'payments-'));
    const database = await server.createDatabase();
    const journal = ['--journal', database.url()];
    const workers = Array.from({ length: machines - 1 }, (_, index) =>
      keyferry('worker', '--home', `worker-${index}`, ...journal),
    );
    const isDone = ended(
      keyferry('run', 'playbook.yaml', '-i', 'prefix=payments-', '--yes', '--home', 'owner', ...journal),
    );
    return await measure({ database, workers, isDone });
  } finally {
    for (const child of started) child.kill('SIGKILL');
    await server.close();
    rmSync(cwd, { recursive: true, force: true });
  }
}

/**
 * Returns keys per second while all machines were at work. Their start is left out, because it does not matter for a
 * migration of hours. On slow cores, a short run can end before all machines work. It is repeated with more keys.
 */
async function speedOf(machines: number, options: Pick<CaseOptions, 'keys' | 'dir'>): Promise<number> {
  const speed = await onMachines(machines, options, async ({ database, isDone }) => {
    await isDone;
    const select = "SELECT at, writer FROM keyferry.entries WHERE payload::json ->> 'kind' = 'item' ORDER BY at";
    const ends = (await database.query(select)).map(({ at, writer }) => ({ at: Number(at), writer }));
    const writers = [...new Set(ends.map(({ writer }) => writer))];
    if (writers.length < machines) return null;
    const from = Math.max(...writers.map((each) => ends.find(({ writer }) => writer === each)?.at ?? 0));
    const to = Math.min(...writers.map((each) => ends.findLast(({ writer }) => writer === each)?.at ?? 0));
    const together = ends.filter(({ at }) => at > from && at <= to).length;
    // Keys end in batches, so a short overlap would give any speed.
    return together < MIN_KEYS_TOGETHER ? null : (1000 * together) / (to - from);
  });
  if (speed !== null) return speed;
  const keys = 2 * options.keys;
  if (keys > MAX_KEYS) throw new Error(`the ${machines} machines worked together for too few keys`);
  return await speedOf(machines, { ...options, keys });
}

/** The speed of four machines, as a multiple of that of one. */
export async function machinesCase({ keys, rounds, dir, progress }: CaseOptions): Promise<CaseResult> {
  const speeds: { readonly one: number; readonly four: number }[] = [];
  for (let number = 1; number <= rounds; number += 1) {
    progress(`machines: round ${number} of ${rounds}, ${keys} keys`);
    speeds.push({ one: await speedOf(1, { keys, dir }), four: await speedOf(4, { keys, dir }) });
  }
  const ratios = speeds.map(({ one, four }) => four / one);
  return caseResult({
    name: 'machines',
    keysPerSecond: round(median(speeds.map(({ four }) => four))),
    ratio: median(ratios),
    goal: 3,
    better: 'higher',
    unit: 'times',
    detail: {
      keys,
      delayMs: DELAY_MS,
      ratios: ratios.map((ratio) => round(ratio, 2)),
    },
  });
}

/** The longest time between two entries of a key that belong to different machines. */
const LONGEST_WAIT = `
  SELECT max(at - before) AS ms FROM (
    SELECT at, writer, lag(at) OVER same AS before, lag(writer) OVER same AS writer_before FROM (
      SELECT seq, at, writer, coalesce(payload::json #>> '{call,item}', payload::json ->> 'item') AS item FROM keyferry.entries
    ) AS e WHERE item IS NOT NULL WINDOW same AS (PARTITION BY item ORDER BY seq)
  ) AS steps WHERE writer <> writer_before`;

/** How long the keys of a machine lie still after it was killed, until another one goes on with them. */
export async function deadMachineCase({ keys, dir, progress }: Omit<CaseOptions, 'rounds'>): Promise<CaseResult> {
  progress(`dead-machine: ${keys} keys`);
  const ms = await onMachines(2, { keys, dir }, async ({ database, workers, isDone }) => {
    const isHelping = async (): Promise<boolean> => {
      const [row] = await database
        .query(
          "SELECT count(DISTINCT writer) AS writers FROM keyferry.entries WHERE payload::json #>> '{call,item}' IS NOT NULL",
        )
        .catch(() => []);
      return Number(row?.writers) > 1;
    };
    while (!(await isHelping())) await sleep(100);
    workers[0]?.kill('SIGKILL');
    await isDone;
    const [wait] = await database.query(LONGEST_WAIT);
    if (typeof wait?.ms !== 'string' && typeof wait?.ms !== 'number')
      throw new Error('the killed machine was not working on any key');
    return Number(wait.ms);
  });
  return caseResult({
    ...{ name: 'dead-machine', keysPerSecond: null, ratio: ms, goal: 60_000, better: 'lower', unit: 'ms' },
    detail: { keys, delayMs: DELAY_MS },
  });
}
