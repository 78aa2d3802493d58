/**
 * `npm run bench`: measures speed and memory, as ratios where that is possible. Results go to stdout, progress goes to
 * stderr.
 */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runBareOaepLoop } from './bare-oaep-loop.ts';
import { runByHandLoop } from './by-hand-loop.ts';
import { type CaseOptions, type CaseResult, round } from './case.ts';
import { commandCallsCases } from './command-call-cases.ts';
import { commandMemoryCase, type MemoryCaseName } from './command-memory-case.ts';
import { deviceCallsCase } from './device-call-cases.ts';
import { deadMachineCase, machinesCase } from './machines-cases.ts';
import { memoryCase } from './memory-case.ts';
import { meteredModule } from './metered-module.ts';
import { networkCases } from './network-cases.ts';
import { type BenchOptions, readOptions, USAGE } from './options.ts';
import { otherHostCase } from './other-host-case.ts';
import { reencryptionCase } from './reencryption-case.ts';
import { jsonReport, tableReport } from './report.ts';
import { runBareSoftHsmLoop } from './softhsm-bare-loop.ts';
import { startUpCase } from './start-up-case.ts';
import { transferCase } from './transfer-case.ts';

interface Base extends Pick<CaseOptions, 'dir' | 'progress'> {
  /** A folder in a file system in memory. SoftHSM writes a file for each key, so a disk would decide every ratio. */
  readonly inMemory: string;
}

type Case = (base: Base, options: BenchOptions) => Promise<CaseResult | readonly CaseResult[]>;

const SHARED_MEMORY = '/dev/shm';

const commandMemory =
  (name: MemoryCaseName): Case =>
  (base, { isQuick, keys }) =>
    commandMemoryCase(name, { ...base, keys: keys ?? (isQuick ? 1_500 : 100_000) });

/** The cases whose names end in `memory` take long, and run only with `--only`. */
const CASES: Readonly<Record<string, Case>> = {
  'rsa-oaep-simulators': (base, { isQuick, keys }) =>
    transferCase(
      {
        name: 'rsa-oaep-simulators',
        devices: 'simulated',
        goal: 0.9,
        bare: () => runBareOaepLoop(isQuick ? 500 : 10_000),
      },
      { ...base, keys: keys ?? (isQuick ? 500 : 20_000), rounds: isQuick ? 1 : 3 },
    ),
  softhsm: (base, { isQuick }) => {
    const count = isQuick ? 60 : 600;
    const bare = async (): Promise<number> =>
      (await runBareSoftHsmLoop({ count, parentDir: base.inMemory })).keysPerSecond;
    return transferCase(
      { name: 'softhsm', devices: 'softhsm', goal: 0.8, bare },
      { ...base, dir: base.inMemory, keys: count, rounds: isQuick ? 1 : 3 },
    );
  },
  'by-hand': (base, { isQuick }) => {
    const bare = async (): Promise<number> => runByHandLoop(isQuick ? 20 : 100, base.inMemory);
    return transferCase(
      { name: 'by-hand', devices: 'softhsm', goal: 10, bare },
      { ...base, dir: base.inMemory, keys: isQuick ? 60 : 600, rounds: 1 },
    );
  },
  network: (base, { isQuick }) =>
    networkCases(meteredModule(base.dir), {
      ...base,
      dir: base.inMemory,
      keys: isQuick ? 30 : 400,
      rounds: isQuick ? 1 : 3,
    }),
  'other-host': (base, { isQuick }) => otherHostCase({ ...base, keys: isQuick ? 30 : 300, rounds: isQuick ? 1 : 3 }),
  'device-calls': (base, { isQuick }) =>
    deviceCallsCase({ name: 'device-calls', kind: 'aes', goal: 10 }, { ...base, keys: isQuick ? 60 : 200 }),
  'device-calls-pair': (base, { isQuick }) =>
    deviceCallsCase({ name: 'device-calls-pair', kind: 'ec-pair', goal: 14 }, { ...base, keys: isQuick ? 60 : 200 }),
  'command-calls': (base, { isQuick }) => commandCallsCases({ ...base, dir: base.inMemory, keys: isQuick ? 10 : 50 }),
  reencryption: (base, { isQuick }) =>
    reencryptionCase({ ...base, dir: base.inMemory, megabytes: isQuick ? 8 : 256, rounds: isQuick ? 1 : 3 }),
  machines: (base, { isQuick }) => machinesCase({ ...base, keys: isQuick ? 200 : 600, rounds: 1 }),
  'dead-machine': (base, { isQuick }) => deadMachineCase({ ...base, keys: isQuick ? 200 : 600 }),
  memory: (base, { isQuick, keys }) => memoryCase({ ...base, keys: keys ?? (isQuick ? 1_500 : 100_000) }),
  'command-memory': commandMemory('command-memory'),
  'migration-memory': commandMemory('migration-memory'),
  'saved-plan-memory': commandMemory('saved-plan-memory'),
  'handover-memory': commandMemory('handover-memory'),
  'backup-memory': commandMemory('backup-memory'),
  'start-up': (base, { isQuick }) => startUpCase({ ...base, rounds: isQuick ? 5 : 21 }),
};

async function main(args: readonly string[]): Promise<number> {
  const options = readOptions(args);
  const unknown = options.only.find((name) => !Object.hasOwn(CASES, name));
  if (unknown !== undefined) throw new TypeError(`there is no case ${unknown}`);
  const dir = mkdtempSync(join(tmpdir(), 'keyferry-bench-'));
  const inMemory = mkdtempSync(join(existsSync(SHARED_MEMORY) ? SHARED_MEMORY : dir, 'keyferry-bench-'));
  try {
    const progress = (text: string): void => void process.stderr.write(`${text}\n`);
    if (options.isQuick) progress('quick: counts too small to judge the goals by');
    if (!existsSync(SHARED_MEMORY))
      progress(`There is no ${SHARED_MEMORY}, so the cases with SoftHSM depend on the disk.`);
    const results: CaseResult[] = [];
    for (const [name, run] of Object.entries(CASES)) {
      if (options.only.length > 0 ? !options.only.includes(name) : name.endsWith('memory')) continue;
      const start = performance.now();
      results.push(...[await run({ dir, inMemory, progress }, options)].flat());
      progress(`${name}: finished after ${round((performance.now() - start) / 1000)} s`);
    }
    process.stdout.write(options.isJson ? jsonReport(results, options.isQuick) : tableReport(results));
    return 0;
  } finally {
    for (const folder of [inMemory, dir]) rmSync(folder, { recursive: true, force: true });
  }
}

try {
  process.exitCode = await main(process.argv.slice(2));
} catch (error) {
  if (!(error instanceof TypeError)) throw error;
  process.stderr.write(`${error.message}\n\n${USAGE}`);
  process.exitCode = 2;
}
