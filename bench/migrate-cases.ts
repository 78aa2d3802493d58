/** The time of the whole command `migrate`, with its survey, its plan and its check. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { runByHandLoop } from './by-hand-loop.ts';
import { type CaseOptions, type CaseResult, caseResult, median, round } from './case.ts';
import { Job } from './metered-job.ts';
import { inPackage, meteredModule } from './metered-module.ts';
import { makeSoftHsmTokens } from './softhsm-tokens.ts';

/** `migrate` on SoftHSM, against a shell loop that moves `loopKeys` keys, and against the playbook that it runs. */
export async function migrateCases(options: CaseOptions & { readonly loopKeys: number }): Promise<CaseResult[]> {
  const { keys, loopKeys, rounds, dir, progress } = options;
  const template = mkdtempSync(join(dir, 'migrate-'));
  makeSoftHsmTokens(template, keys);
  const secondsOf = async (line: string): Promise<number> => {
    const job = new Job(dir, { module: meteredModule(template), tokens: join(template, 'tokens') }, 0);
    const { seconds } = await job.measure({ line });
    job.remove();
    return seconds;
  };
  const done: Readonly<Record<'loop' | 'migrate' | 'run', number>>[] = [];
  for (let number = 1; number <= rounds; number += 1) {
    progress(`migrate: round ${number} of ${rounds}, ${keys} keys`);
    const loop = loopKeys / runByHandLoop(loopKeys, dir);
    done.push({ loop, migrate: await secondsOf('migrate --yes'), run: await secondsOf('run to-hsm --yes') });
  }
  const seconds = (of: 'loop' | 'migrate' | 'run'): number[] => done.map((each) => round(each[of], 1));
  const common = { keysPerSecond: round(keys / median(done.map(({ migrate }) => migrate))), unit: 'times' } as const;
  return [
    caseResult({
      ...common,
      name: 'migrate',
      ratio: median(done.map(({ loop, migrate }) => loop / loopKeys / (migrate / keys))),
      goal: 4,
      better: 'higher',
      detail: { keys, seconds: seconds('migrate'), loopKeys, loopSeconds: seconds('loop') },
    }),
    caseResult({
      ...common,
      name: 'migrate-against-run',
      ratio: median(done.map(({ migrate, run }) => migrate / run)),
      goal: 1.5,
      better: 'lower',
      detail: { keys, seconds: seconds('migrate'), runSeconds: seconds('run') },
    }),
  ];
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
