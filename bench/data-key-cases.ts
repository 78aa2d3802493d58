/** The rewrap and the cut-over of many data keys: against a loop, against an earlier release, and with more keys. */
import { type CaseOptions, type CaseResult, caseResult, median, round } from './case.ts';
import { inPackage } from './compile.ts';
import { type Cost, DataKeyJob } from './data-key-job.ts';

const GOALS = { loop: 2, earlier: 0.7, growth: 11, megabytes: 400 };
const GROWTH = 10;
const WAITS_FOR_CUT_OVER = 4;
const LOWER = { keysPerSecond: null, better: 'lower' } as const;

type Costs = Readonly<Record<'rewrap' | 'cut-over' | 'idle', Cost>>;

interface DataKeyOptions extends CaseOptions {
  readonly module: string;
  /** The path of the earlier release's command. */
  readonly baseline?: string | null;
}

const wholeSeconds = (costs: Costs): number => costs.rewrap.seconds + costs['cut-over'].seconds;

export function dataKeyCases(options: DataKeyOptions): CaseResult[] {
  const { keys, baseline, progress } = options;
  const rounds = Array.from({ length: options.rounds }, (_, index) => {
    progress(`data-keys: round ${index + 1} of ${options.rounds}, ${keys} data keys`);
    const loop = withJob(options, (job) => job.loopSeconds());
    const ofBaseline = (): Costs | null => (baseline ? migrate(options, baseline) : null);
    // Neither side is always the first.
    const before = index % 2 === 1 ? ofBaseline() : null;
    return { loop, own: migrate(options), earlier: before ?? ofBaseline() };
  });
  const typical = (value: (each: (typeof rounds)[number]) => number): number => round(median(rounds.map(value)), 2);
  const detailOf = (...commands: readonly (keyof Costs)[]): CaseResult['detail'] => {
    const sum = (field: keyof Cost): number =>
      typical(({ own }) => commands.reduce((total, command) => total + own[command][field], 0));
    const deviceShare = round(sum('deviceSeconds') / sum('seconds'), 2);
    return { keys, seconds: sum('seconds'), deviceShare, callsPerKey: round(sum('calls') / keys, 1) };
  };
  const proving = caseResult({
    ...LOWER,
    name: 'data-keys-proving',
    ratio: typical(({ own, loop }) => wholeSeconds(own) / loop),
    goal: GOALS.loop,
    unit: 'times',
    detail: { ...detailOf('rewrap', 'cut-over'), loopSeconds: typical(({ loop }) => loop) },
  });
  const againstBaseline = caseResult({
    ...LOWER,
    name: 'data-keys-earlier',
    ratio: typical(({ own, earlier }) => wholeSeconds(own) / (earlier ? wholeSeconds(earlier) : Number.NaN)),
    goal: GOALS.earlier,
    unit: 'share',
    ...(baseline ? {} : { notMeasured: 'needs --baseline DIR' }),
    detail: { keys, cutOverSeconds: detailOf('cut-over').seconds ?? 0, idleSeconds: detailOf('idle').seconds ?? 0 },
  });
  return [proving, againstBaseline];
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

function migrate(options: DataKeyOptions, main = inPackage('dist/main.js')): Costs {
  return withJob(options, (job) => {
    const rewrap = job.measure(main, 'migrate --yes', WAITS_FOR_CUT_OVER);
    const cutOver = job.measure(main, 'migrate --cut-over --yes', 0);
    job.requireAllReplaced();
    return { rewrap, 'cut-over': cutOver, idle: job.measure(main, 'migrate --yes', 0) };
  });
}

function withJob<T>({ dir, module, keys }: DataKeyOptions, use: (job: DataKeyJob) => T): T {
  const job = new DataKeyJob(dir, module, keys);
  try {
    return use(job);
  } finally {
    job.remove();
  }
}
