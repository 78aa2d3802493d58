/**
 * `npm run bench`: measures speed and memory, as ratios where that is possible. Results go to stdout, progress goes to
 * stderr.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runBareOaepLoop } from './bare-oaep-loop.ts';
import { runByHandLoop } from './by-hand-loop.ts';
import type { CaseOptions, CaseResult } from './case.ts';
import { commandMemoryCase, type MemoryCaseName } from './command-memory-case.ts';
import { deviceCallsCase, networkCase } from './device-call-cases.ts';
import { deadMachineCase, machinesCase } from './machines-cases.ts';
import { memoryCase } from './memory-case.ts';
import { type BenchOptions, readOptions, USAGE } from './options.ts';
import { otherHostCase } from './other-host-case.ts';
import { reencryptionCase } from './reencryption-case.ts';
import { jsonReport, tableReport } from './report.ts';
import { runBareSoftHsmLoop } from './softhsm-bare-loop.ts';
import { startUpCase } from './start-up-case.ts';
import { transferCase } from './transfer-case.ts';

type Case = (base: Pick<CaseOptions, 'dir' | 'progress'>, options: BenchOptions) => Promise<CaseResult>;

const commandMemory =
  (name: MemoryCaseName): Case =>
  (base, { isQuick, keys }) =>
    commandMemoryCase(name, { ...base, keys: keys ?? (isQuick ? 1_500 : 100_000) });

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
    const bare = async (): Promise<number> => (await runBareSoftHsmLoop({ count })).keysPerSecond;
    return transferCase(
      { name: 'softhsm', devices: 'softhsm', goal: 1.5, bare },
      { ...base, keys: count, rounds: isQuick ? 1 : 3 },
    );
  },
  'by-hand': (base, { isQuick }) => {
    const bare = async (): Promise<number> => runByHandLoop(isQuick ? 20 : 200, base.dir);
    return transferCase(
      { name: 'by-hand', devices: 'softhsm', goal: 10, bare },
      { ...base, keys: isQuick ? 60 : 600, rounds: isQuick ? 1 : 3 },
    );
  },
  network: (base, { isQuick }) => networkCase({ ...base, keys: isQuick ? 60 : 600, rounds: isQuick ? 1 : 11 }),
  'other-host': (base, { isQuick }) => otherHostCase({ ...base, keys: isQuick ? 30 : 300, rounds: isQuick ? 1 : 5 }),
  'device-calls': (base, { isQuick }) =>
    deviceCallsCase({ name: 'device-calls', kind: 'aes', goal: 10 }, { ...base, keys: isQuick ? 60 : 200 }),
  'device-calls-pair': (base, { isQuick }) =>
    deviceCallsCase({ name: 'device-calls-pair', kind: 'ec-pair', goal: 14 }, { ...base, keys: isQuick ? 60 : 200 }),
  reencryption: (base, { isQuick }) =>
    reencryptionCase({ ...base, megabytes: isQuick ? 8 : 256, rounds: isQuick ? 1 : 3 }),
  machines: (base, { isQuick }) => machinesCase({ ...base, keys: isQuick ? 200 : 600, rounds: isQuick ? 1 : 3 }),
  'dead-machine': (base, { isQuick }) => deadMachineCase({ ...base, keys: isQuick ? 200 : 600 }),
  memory: (base, { isQuick, keys }) => memoryCase({ ...base, keys: keys ?? (isQuick ? 1_500 : 100_000) }),
  'command-memory': commandMemory('command-memory'),
  'migration-memory': commandMemory('migration-memory'),
  'handover-memory': commandMemory('handover-memory'),
  'backup-memory': commandMemory('backup-memory'),
  'start-up': (base, { isQuick }) => startUpCase({ ...base, rounds: isQuick ? 5 : 21 }),
};

async function main(args: readonly string[]): Promise<number> {
  const options = readOptions(args);
  const unknown = options.only.find((name) => !Object.hasOwn(CASES, name));
  if (unknown !== undefined) throw new TypeError(`there is no case ${unknown}`);
  const dir = mkdtempSync(join(tmpdir(), 'keyferry-bench-'));
  try {
    const progress = (text: string): void => void process.stderr.write(`${text}\n`);
    if (options.isQuick) progress('quick: counts too small to judge the goals by');
    const results: CaseResult[] = [];
    for (const [name, run] of Object.entries(CASES)) {
      if (options.only.length > 0 && !options.only.includes(name)) continue;
      results.push(await run({ dir, progress }, options));
    }
    process.stdout.write(options.isJson ? jsonReport(results, options.isQuick) : tableReport(results));
    return 0;
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

try {
  process.exitCode = await main(process.argv.slice(2));
} catch (error) {
  if (!(error instanceof TypeError)) throw error;
  process.stderr.write(`${error.message}\n\n${USAGE}`);
  process.exitCode = 2;
}
