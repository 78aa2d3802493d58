/** The rewrap and the cut-over of many data keys: against a script, and with more keys. */
import { type CaseOptions, type CaseResult, caseResult, median, round, SCRIPT_GOALS } from './case.ts';
import { inPackage } from './compile.ts';
import { type Cost, DataKeyJob } from './data-key-job.ts';

const GOALS = { growth: 11, megabytes: 400 };
const GROWTH = 10;
const WAITS_FOR_CUT_OVER = 4;
const LOWER = { keysPerSecond: null, better: 'lower' } as const;

type Costs = Readonly<Record<'rewrap' | 'cut-over' | 'idle', Cost>>;

interface DataKeyOptions extends CaseOptions {
  readonly module: string;
  readonly delayMs: number;
}

const wholeSeconds = (costs: Costs): number => costs.rewrap.seconds + costs['cut-over'].seconds;

/** The script's work is done by `migrate`, and keyferry's cut-over then puts the files in place. Both count. */
export function dataKeyCase(options: DataKeyOptions): CaseResult {
  const { keys, delayMs, progress } = options;
  const name = delayMs === 0 ? 'data-keys' : 'data-keys-network';
  const rounds = Array.from({ length: options.rounds }, (_, index) => {
    progress(`${name}: round ${index + 1} of ${options.rounds}, ${keys} data keys`);
    return { script: withJob(options, (job) => job.scriptSeconds()), own: migrate(options) };
  });
  const typical = (value: (each: (typeof rounds)[number]) => number): number => round(median(rounds.map(value)), 2);
  const whole = (field: keyof Cost): number => typical(({ own }) => own.rewrap[field] + own['cut-over'][field]);
  const ratios = rounds.map(({ script, own }) => script / wholeSeconds(own));
  return caseResult({
    name,
    keysPerSecond: round(keys / whole('seconds')),
    ratio: median(ratios),
    goal: delayMs === 0 ? SCRIPT_GOALS.local : SCRIPT_GOALS.network,
    better: 'higher',
    unit: 'times',
    detail: {
      keys,
      delayMs,
      ratios: ratios.map((ratio) => round(ratio, 2)),
      scriptSeconds: typical(({ script }) => script),
      rewrapSeconds: typical(({ own }) => own.rewrap.seconds),
      cutOverSeconds: typical(({ own }) => own['cut-over'].seconds),
      idleSeconds: typical(({ own }) => own.idle.seconds),
      deviceShare: round(whole('deviceSeconds') / whole('seconds'), 2),
      callsPerKey: round(whole('calls') / keys, 1),
    },
  });
}

export function dataKeyGrowthCases(options: DataKeyOptions): CaseResult[] {
  const keys = options.keys * GROWTH;
  options.progress(`data-keys-memory: ${options.keys} and ${keys} data keys`);
  const [few, many] = [migrate(options), migrate({ ...options, keys })];
  const megabytes = Object.values(many).map((cost) => round(cost.megabytes));
  return [
    caseResult({
      ...LOWER,
      name: 'data-keys-growth',
      ratio: wholeSeconds(many) / wholeSeconds(few),
      goal: GOALS.growth,
      unit: 'times',
      detail: { keys: [options.keys, keys], seconds: [few, many].map((costs) => round(wholeSeconds(costs), 1)) },
    }),
    caseResult({
      ...LOWER,
      name: 'data-keys-memory',
      ratio: Math.max(...megabytes),
      goal: GOALS.megabytes,
      unit: 'MB',
      detail: { keys, megabytes },
    }),
  ];
}

function migrate(options: DataKeyOptions): Costs {
  const main = inPackage('dist/main.js');
  return withJob(options, (job) => {
    const rewrap = job.measure(main, 'migrate --yes', WAITS_FOR_CUT_OVER);
    const cutOver = job.measure(main, 'migrate --cut-over --yes', 0);
    job.requireAllReplaced();
    return { rewrap, 'cut-over': cutOver, idle: job.measure(main, 'migrate --yes', 0) };
  });
}

function withJob<T>({ dir, module, keys, delayMs }: DataKeyOptions, use: (job: DataKeyJob) => T): T {
  const job = new DataKeyJob(dir, module, keys, delayMs);
  try {
    return use(job);
  } finally {
    job.remove();
  }
}
