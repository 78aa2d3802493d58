/**
 * How much a network slows each command down. The commands run as a user runs them, on two SoftHSM tokens, once with a
 * delay in every device call and once without.
 */
import { execFile, execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { type CaseOptions, type CaseResult, caseResult, median, round } from './case.ts';
import { readCallCounts } from './metered-module.ts';
import { BENCH_PIN, makeSoftHsmTokens } from './softhsm-tokens.ts';

const MAIN = fileURLToPath(new URL('../../dist/main.js', import.meta.url));
const DELAY_MS = 5;

interface Command {
  /** RUN stands for the run that has moved the keys. */
  readonly line: string;
  readonly name: string;
  readonly goal: number;
  /** True if the next command starts from the state before this one. */
  readonly isUndone?: true;
}

/** The commands run in this order. */
const COMMANDS: readonly Command[] = [
  { line: 'survey source --to target', name: 'network-survey', goal: 0.8 },
  { line: 'run hsm-to-hsm --yes', name: 'network', goal: 0.85 },
  { line: 'verify', name: 'network-verify', goal: 0.8 },
  { line: 'check', name: 'network-check', goal: 0.8 },
  { line: 'migrate --yes', name: 'network-migrate', goal: 0.8 },
  { line: 'run retire-keys-1-stop-encrypting --yes', name: 'network-retire', goal: 0.7, isUndone: true },
  { line: 'rollback RUN --yes', name: 'network-rollback', goal: 0.8 },
];

/** A folder with a migration between two tokens of its own. */
class Job {
  readonly #dir: string;
  readonly #env: NodeJS.ProcessEnv;

  constructor(parent: string, { module, tokens }: Readonly<Record<'module' | 'tokens', string>>, delayMs: number) {
    const dir = mkdtempSync(join(parent, 'job-'));
    const write = (name: string, text: string): void => writeFileSync(join(dir, name), text, { mode: 0o600 });
    const device = (token: string): object => ({
      adapter: 'pkcs11',
      driver: 'pkcs11',
      module,
      token,
      pin: { env: 'BENCH_PIN' },
    });
    cpSync(tokens, join(dir, 'tokens'), { recursive: true });
    write('softhsm2.conf', `directories.tokendir = ${join(dir, 'tokens')}\nlog.level = ERROR\n`);
    write('devices.yaml', JSON.stringify({ devices: { source: device('source'), target: device('target') } }));
    write('migration.yaml', JSON.stringify({ keyferry: 1, migration: 'bench', from: 'source', to: 'target' }));
    this.#dir = dir;
    const meter = { CALL_DELAY_MS: String(delayMs), CALL_COUNTS: join(dir, 'calls') };
    this.#env = { ...process.env, ...meter, BENCH_PIN, HOME: dir, SOFTHSM2_CONF: join(dir, 'softhsm2.conf') };
  }

  /** Rejects unless the command ends with exit code 0. */
  async measure({ line, isUndone }: Command): Promise<Sample> {
    const saved = `${this.#dir}-saved`;
    if (isUndone) execFileSync('cp', ['-Rp', this.#dir, saved]);
    const counts = join(this.#dir, 'calls');
    rmSync(counts, { force: true });
    const args = line
      .split(' ')
      .flatMap((word) => (word === 'RUN' ? readdirSync(join(this.#dir, '.keyferry', 'runs')) : word));
    const start = performance.now();
    await promisify(execFile)(process.execPath, [MAIN, ...args], { cwd: this.#dir, env: this.#env });
    const seconds = (performance.now() - start) / 1000;
    const calls = [...readCallCounts(counts).values()].reduce((sum, count) => sum + count, 0);
    if (isUndone) {
      this.remove();
      renameSync(saved, this.#dir);
    }
    return { seconds, calls };
  }

  remove(): void {
    rmSync(this.#dir, { recursive: true, force: true });
  }
}

interface Sample {
  readonly seconds: number;
  readonly calls: number;
}

/**
 * Each command runs without the delay and then with it, because the speed of a computer changes from minute to minute.
 */
export async function networkCases(
  module: string,
  { keys, rounds, dir, progress }: CaseOptions,
): Promise<CaseResult[]> {
  const template = join(dir, 'network');
  mkdirSync(template);
  makeSoftHsmTokens(template, keys);
  const tokens = join(template, 'tokens');
  const samples = COMMANDS.map((): { readonly local: Sample; readonly remote: Sample }[] => []);
  for (let number = 1; number <= rounds; number += 1) {
    progress(`network: round ${number} of ${rounds}, ${keys} keys`);
    const [local, remote] = [new Job(dir, { module, tokens }, 0), new Job(dir, { module, tokens }, DELAY_MS)];
    for (const [at, command] of COMMANDS.entries())
      samples[at]?.push({ local: await local.measure(command), remote: await remote.measure(command) });
    local.remove();
    remote.remove();
  }
  return COMMANDS.map(({ name, goal }, at) => {
    const pairs = samples[at] ?? [];
    const ratios = pairs.map(({ local, remote }) => local.seconds / remote.seconds);
    const secondsOf = (place: 'local' | 'remote'): number => median(pairs.map((pair) => pair[place].seconds));
    return caseResult({
      name,
      keysPerSecond: round(keys / secondsOf('remote')),
      ratio: median(ratios),
      goal,
      better: 'higher',
      unit: 'share',
      detail: {
        keys,
        delayMs: DELAY_MS,
        calls: median(pairs.map(({ remote }) => remote.calls)),
        ratios: ratios.map((ratio) => round(ratio, 2)),
        seconds: [round(secondsOf('local'), 2), round(secondsOf('remote'), 2)],
      },
    });
  });
}
