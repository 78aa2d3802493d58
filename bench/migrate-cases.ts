/** The time of the whole command `migrate`, with its survey, its plan and its check. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { runByHandLoop } from './by-hand-loop.ts';
import { type CaseOptions, type CaseResult, caseResult, median, round } from './case.ts';
import { inPackage } from './compile.ts';
import { Job, type Sample, typicalTimes } from './metered-job.ts';
import { makeSoftHsmTokens } from './softhsm-tokens.ts';
import { Stopwatch, type Times } from './stopwatch.ts';

/** `migrate` on SoftHSM, against a shell loop that moves `loopKeys` keys. */
export async function migrateCase(
  module: string,
  { keys, loopKeys, rounds, dir, progress }: CaseOptions & { readonly loopKeys: number },
): Promise<CaseResult> {
  const template = mkdtempSync(join(dir, 'migrate-'));
  makeSoftHsmTokens(template, keys);
  const stopwatch = new Stopwatch(dirname(module));
  const done: { readonly loop: Times; readonly migrate: Sample }[] = [];
  for (let number = 1; number <= rounds; number += 1) {
    progress(`migrate: round ${number} of ${rounds}, ${keys} keys`);
    const loop = await runByHandLoop(loopKeys, dir, stopwatch);
    const job = new Job(dir, { module, tokens: join(template, 'tokens') }, 0);
    done.push({ loop, migrate: await job.measure({ line: 'migrate --yes' }) });
    job.remove();
  }
  const ratiosOf = (time: keyof Times): number[] =>
    done.map(({ loop, migrate }) => loop[time] / loopKeys / (migrate[time] / keys));
  return caseResult({
    name: 'migrate',
    keysPerSecond: round(keys / median(done.map(({ migrate }) => migrate.seconds))),
    ratio: median(ratiosOf('seconds')),
    goal: 5,
    better: 'higher',
    unit: 'times',
    detail: {
      keys,
      ratios: ratiosOf('seconds').map((ratio) => round(ratio, 2)),
      cpuRatio: round(median(ratiosOf('cpuSeconds')), 2),
      ...typicalTimes(done.map(({ migrate }) => migrate)),
      loopKeys,
      loopSeconds: round(median(done.map(({ loop }) => loop.seconds)), 2),
      loopCpuSeconds: round(median(done.map(({ loop }) => loop.cpuSeconds)), 2),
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
