/** A folder with a migration between two SoftHSM tokens of its own. It times commands, and counts their calls. */
import { execFile, execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { inPackage, readCallCounts } from './metered-module.ts';
import { BENCH_PIN } from './softhsm-tokens.ts';

const MAIN = inPackage('dist/main.js');

export interface JobCommand {
  /** RUN stands for the run that has moved the keys. */
  readonly line: string;
  /** True if the next command starts from the state before this one. */
  readonly isUndone?: true;
}

export interface JobSetup {
  readonly module: string;
  /** The folder of the tokens, which is copied. */
  readonly tokens: string;
  /** Default: the devices file sets no limit. */
  readonly sessions?: number;
  readonly nodeOptions?: readonly string[] | undefined;
}

export class Job {
  readonly #dir: string;
  readonly #nodeOptions: readonly string[];
  readonly #env: NodeJS.ProcessEnv;

  constructor(parent: string, { module, tokens, sessions, nodeOptions = [] }: JobSetup, delayMs: number) {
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
    write('devices.yaml', JSON.stringify({ devices: { source: device('source'), target: device('target') } }));
    write('migration.yaml', JSON.stringify({ keyferry: 1, migration: 'bench', from: 'source', to: 'target' }));
    this.#dir = dir;
    this.#nodeOptions = nodeOptions;
    const meter = { CALL_DELAY_MS: String(delayMs), CALL_COUNTS: join(dir, 'calls') };
    this.#env = { ...process.env, ...meter, BENCH_PIN, HOME: dir, SOFTHSM2_CONF: join(dir, 'softhsm2.conf') };
  }

  /** Rejects unless the command ends with exit code 0. */
  async measure({ line, isUndone }: JobCommand): Promise<Sample> {
    const saved = `${this.#dir}-saved`;
    if (isUndone) execFileSync('cp', ['-Rp', this.#dir, saved]);
    const file = join(this.#dir, 'calls');
    rmSync(file, { force: true });
    const args = line
      .split(' ')
      .flatMap((word) => (word === 'RUN' ? readdirSync(join(this.#dir, '.keyferry', 'runs')) : word));
    const start = performance.now();
    await promisify(execFile)(process.execPath, [...this.#nodeOptions, MAIN, ...args], {
      cwd: this.#dir,
      env: this.#env,
    });
    const seconds = (performance.now() - start) / 1000;
    const counts = readCallCounts(file);
    const calls = [...counts.values()].reduce((sum, count) => sum + count, 0);
    if (isUndone) {
      this.remove();
      renameSync(saved, this.#dir);
    }
    return { seconds, calls, counts };
  }

  remove(): void {
    rmSync(this.#dir, { recursive: true, force: true });
  }
}

export interface Sample {
  readonly seconds: number;
  readonly calls: number;
  /** How often each PKCS#11 function was called. */
  readonly counts: ReadonlyMap<string, number>;
}
