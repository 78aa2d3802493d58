/** `migrate` and `check` of five keys on SoftHSM, against an earlier release. This is the time that every job needs. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { type CaseOptions, type CaseResult, caseResult, median, round } from './case.ts';
import { Job, type JobSetup, type Sample, typicalTimes } from './metered-job.ts';
import { makeSoftHsmTokens } from './softhsm-tokens.ts';
import type { Times } from './stopwatch.ts';

const KEYS = 5;
const GOALS = { migrate: 0.6, check: 0.5 };

type Samples = Readonly<Record<'migrate' | 'check', Sample>>;

interface FiveKeysOptions extends Omit<CaseOptions, 'keys'> {
  /** The path of the earlier release's command. */
  readonly baseline: string | null;
}

export async function fiveKeysCases(module: string, options: FiveKeysOptions): Promise<CaseResult[]> {
  const { baseline, rounds, dir, progress } = options;
  const template = mkdtempSync(join(dir, 'five-keys-'));
  makeSoftHsmTokens(template, KEYS);
  const setup = { module, tokens: join(template, 'tokens') };
  const own: Samples[] = [];
  const earlier: Samples[] = [];
  const turns = [async () => own.push(await measure(dir, setup))];
  if (baseline !== null) turns.push(async () => earlier.push(await measure(dir, { ...setup, main: baseline })));
  for (let number = 1; number <= rounds; number += 1) {
    progress(`five-keys: round ${number} of ${rounds}`);
    for (const turn of turns) await turn();
    // Neither side is always the first.
    turns.reverse();
  }
  return (['migrate', 'check'] as const).map((command) =>
    compare(
      command,
      own.map((samples) => samples[command]),
      earlier.map((samples) => samples[command]),
    ),
  );
}

async function measure(dir: string, setup: JobSetup): Promise<Samples> {
  const job = new Job(dir, setup, 0);
  const migrate = await job.measure({ line: 'migrate --yes' });
  const check = await job.measure({ line: 'check' });
  job.remove();
  return { migrate, check };
}

function compare(command: keyof Samples, own: readonly Sample[], earlier: readonly Sample[]): CaseResult {
  const common = {
    name: `five-keys-${command}`,
    keysPerSecond: null,
    goal: GOALS[command],
    better: 'lower',
    unit: 'share',
  } as const;
  const detail = { keys: KEYS, ...typicalTimes(own) };
  if (earlier.length === 0)
    return caseResult({ ...common, ratio: Number.NaN, notMeasured: 'needs --baseline DIR', detail });
  const ratiosOf = (time: keyof Times): number[] =>
    own.map((sample, at) => sample[time] / (earlier[at]?.[time] ?? Number.NaN));
  const ofBaseline = Object.entries(typicalTimes(earlier)).map(([key, value]) => [`baseline.${key}`, value]);
  return caseResult({
    ...common,
    ratio: median(ratiosOf('seconds')),
    detail: {
      ...detail,
      ratios: ratiosOf('seconds').map((ratio) => round(ratio, 2)),
      cpuRatio: round(median(ratiosOf('cpuSeconds')), 2),
      ...Object.fromEntries(ofBaseline),
    },
  });
}
