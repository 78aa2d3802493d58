/** The time of the whole command `migrate`, with its survey, its plan and its check. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type CaseOptions, type CaseResult, caseResult, median, round, SCRIPT_GOALS } from './case.ts';
import { benchProgram, inPackage } from './compile.ts';
import { Job, type JobCommand, type Sample, typicalTimes } from './metered-job.ts';
import { makeSoftHsmTokens } from './softhsm-tokens.ts';

/** `migrate` on SoftHSM, against a script that moves the same keys. Each device call waits `delayMs`. */
export async function migrateCase(
  module: string,
  { keys, delayMs, rounds, dir, progress }: CaseOptions & { readonly delayMs: number },
): Promise<CaseResult> {
  const name = delayMs === 0 ? 'migrate' : 'migrate-network';
  const template = mkdtempSync(join(dir, 'migrate-'));
  makeSoftHsmTokens(template, keys);
  const measure = async (command: JobCommand): Promise<Sample> => {
    const job = new Job(dir, { module, tokens: join(template, 'tokens') }, delayMs);
    const sample = await job.measure(command);
    job.remove();
    return sample;
  };
  const done: Readonly<Record<'script' | 'migrate', Sample>>[] = [];
  for (let number = 1; number <= rounds; number += 1) {
    progress(`${name}: round ${number} of ${rounds}, ${keys} keys`);
    const script = await measure({ program: benchProgram('script'), line: `keys ${module}` });
    done.push({ script, migrate: await measure({ line: 'migrate --yes' }) });
  }
  const ratios = done.map(({ script, migrate }) => script.seconds / migrate.seconds);
  return caseResult({
    name,
    keysPerSecond: round(keys / median(done.map(({ migrate }) => migrate.seconds))),
    ratio: median(ratios),
    goal: delayMs === 0 ? SCRIPT_GOALS.local : SCRIPT_GOALS.network,
    better: 'higher',
    unit: 'times',
    detail: {
      keys,
      delayMs,
      ratios: ratios.map((ratio) => round(ratio, 2)),
      ...typicalTimes(done.map(({ migrate }) => migrate)),
      scriptSeconds: round(median(done.map(({ script }) => script.seconds)), 2),
      scriptCpuSeconds: round(median(done.map(({ script }) => script.cpuSeconds)), 2),
    },
  });
}

/** How much longer `migrate` takes between simulated devices with `keys` keys than with a tenth of them. */
export async function growthCase({ keys, dir, progress }: Omit<CaseOptions, 'rounds'>): Promise<CaseResult> {
  progress(`growth: ${keys / 10} and ${keys} keys`);
  const [few, many] = [await simulatedSeconds(keys / 10, dir), await simulatedSeconds(keys, dir)];
  return caseResult({
    name: 'growth',
    keysPerSecond: round(keys / many),
    ratio: many / few,
    goal: 11,
    better: 'lower',
    unit: 'times',
    detail: { keys: [keys / 10, keys], seconds: [round(few, 1), round(many, 1)] },
  });
}

const SIMULATED = {
  classic: { adapter: 'luna-classic', driver: 'simulated', state: 'classic' },
  cluster: { adapter: 'cloudhsm', driver: 'simulated', state: 'cluster', 'hsm-type': 'unlimited' },
};

async function simulatedSeconds(keys: number, parentDir: string): Promise<number> {
  const cwd = mkdtempSync(join(parentDir, 'growth-'));
  const write = (name: string, content: object): void => writeFileSync(join(cwd, name), JSON.stringify(content));
  const keyferry = (line: string) =>
    promisify(execFile)(process.execPath, [inPackage('dist/main.js'), ...line.split(' ')], { cwd });
  try {
    write('devices.yaml', { devices: SIMULATED });
    write('migration.yaml', { keyferry: 1, migration: 'bench', from: 'classic', to: 'cluster' });
    await keyferry(`simulator fill classic --count ${keys} --prefix payments-`);
    const start = performance.now();
    await keyferry('migrate --yes');
    return (performance.now() - start) / 1000;
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}
