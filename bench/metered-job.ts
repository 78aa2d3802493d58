/** A folder with a migration between two SoftHSM tokens of its own. It times commands, and counts their calls. */

import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { createLockFolder } from '../test/support/runner/lock-folder.ts';
import { median, round } from './case.ts';
import { inPackage } from './compile.ts';
import { METER_HEADER_BYTES, type MeterReading, meterSettings, readMeter } from './metered-module.ts';
import { BENCH_PIN } from './softhsm-tokens.ts';
import { Stopwatch, type Times } from './stopwatch.ts';

export interface JobCommand {
  /** RUN stands for the first run, which has moved the keys. */
  readonly line: string;
  /** Default: the command of keyferry. */
  readonly program?: string;
  /** Default: 0. */
  readonly exitCode?: number;
  /** True if the next command starts from the state before this one. */
  readonly isUndone?: true;
}

export interface JobSetup {
  readonly module: string;
  /** The folder of the tokens, which is copied. */
  readonly tokens: string;
  /** Default: the devices file sets no limit. */
  readonly sessions?: number;
  /** Default: the command of this checkout. */
  readonly main?: string;
  /** Further fields of the devices file and of the migration file. */
  readonly more?: Readonly<Record<'devices' | 'migration', object>>;
}

export class Job {
  readonly dir: string;
  readonly #main: string;
  readonly #stopwatch: Stopwatch;
  readonly #env: NodeJS.ProcessEnv;

  constructor(parent: string, setup: JobSetup, delayMs: number) {
    const { module, tokens, sessions, more, main = inPackage('dist/main.js') } = setup;
    const dir = mkdtempSync(join(parent, 'job-'));
    const write = (name: string, text: string): void => writeFileSync(join(dir, name), text, { mode: 0o600 });
    const device = (token: string): object => ({
      adapter: 'pkcs11',
      driver: 'pkcs11',
      module,
      token,
      pin: { env: 'BENCH_PIN' },
      sessions,
    });
    cpSync(tokens, join(dir, 'tokens'), { recursive: true });
    write('softhsm2.conf', `directories.tokendir = ${join(dir, 'tokens')}\nlog.level = ERROR\n`);
    write(
      'devices.yaml',
      JSON.stringify({ devices: { source: device('source'), target: device('target') }, ...more?.devices }),
    );
    write(
      'migration.yaml',
      JSON.stringify({ keyferry: 1, migration: 'bench', from: 'source', to: 'target', ...more?.migration }),
    );
    this.dir = dir;
    this.#main = main;
    this.#stopwatch = new Stopwatch(dirname(module));
    const meter = meterSettings(join(dir, 'calls'), delayMs);
    // A command that sees another job claim its keys reads its devices again.
    const locks = createLockFolder(dir);
    this.#env = { ...process.env, ...meter, ...locks, BENCH_PIN, HOME: dir, SOFTHSM2_CONF: join(dir, 'softhsm2.conf') };
  }

  /** Later commands believe that this time has passed. */
  wait(days: number): void {
    const clock = pathToFileURL(inPackage('test/support/cli/shifted-clock.mjs'));
    this.#env.NODE_OPTIONS = `${this.#env.NODE_OPTIONS ?? ''} --import=${clock}?now=${Date.now() + days * 86_400_000}`;
  }

  /** Rejects unless the command ends with its exit code. */
  async measure({ line, program = this.#main, exitCode, isUndone }: JobCommand): Promise<Sample> {
    const saved = `${this.dir}-saved`;
    if (isUndone) execFileSync('cp', ['-Rp', this.dir, saved]);
    const file = join(this.dir, 'calls');
    // A command that opens no device leaves the file as it is.
    writeFileSync(file, Buffer.alloc(METER_HEADER_BYTES));
    const args = line.split(' ').flatMap((word) =>
      word === 'RUN'
        ? readdirSync(join(this.dir, '.keyferry', 'runs'))
            .sort()
            .slice(0, 1)
        : word,
    );
    const times = await this.#stopwatch.time([process.execPath, program, ...args], this.dir, this.#env, exitCode);
    const reading = readMeter(file);
    const calls = [...reading.counts.values()].reduce((sum, count) => sum + count, 0);
    if (isUndone) {
      this.remove();
      renameSync(saved, this.dir);
    }
    return { ...times, ...reading, calls };
  }

  remove(): void {
    rmSync(this.dir, { recursive: true, force: true });
  }
}

export interface Sample extends Times, MeterReading {
  readonly calls: number;
}

/** The medians of several samples of one command. */
export function typicalTimes(samples: readonly Sample[]): Record<string, number> {
  const typical = (value: (sample: Sample) => number): number => round(median(samples.map(value)), 2);
  return {
    seconds: typical(({ seconds }) => seconds),
    cpuSeconds: typical(({ cpuSeconds }) => cpuSeconds),
    deviceSeconds: typical(({ deviceSeconds }) => deviceSeconds),
    deviceShare: typical(({ deviceSeconds, seconds }) => deviceSeconds / seconds),
    deviceCpuSeconds: typical(({ deviceCpuSeconds }) => deviceCpuSeconds),
    deviceCpuShare: typical(({ deviceCpuSeconds, cpuSeconds }) => deviceCpuSeconds / cpuSeconds),
    pairs: typical(({ counts }) => counts.get('C_GenerateKeyPair') ?? 0),
    pairCpuSeconds: typical(({ pairCpuSeconds }) => pairCpuSeconds),
  };
}
