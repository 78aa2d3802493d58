/** Lets this checkout and an earlier release do the same work in turns, and compares the time of each command. */
import { type CaseOptions, type CaseResult, caseResult, median, round } from './case.ts';
import { inPackage } from './compile.ts';
import { type Sample, typicalTimes } from './metered-job.ts';
import type { Times } from './stopwatch.ts';

export interface BaselineOptions extends Omit<CaseOptions, 'keys'> {
  /** The path of the earlier release's command. */
  readonly baseline: string | null;
}

interface Comparison<Command extends string> {
  readonly name: string;
  /** The share of the earlier release's time that each command may take. */
  readonly goals: Readonly<Record<Command, number>>;
}

/** `measure` gets the path of the command that it must run. */
export async function againstBaseline<Command extends string>(
  { name, goals }: Comparison<Command>,
  { baseline, rounds, progress }: BaselineOptions,
  measure: (main: string) => Promise<Readonly<Record<Command, Sample>>>,
): Promise<CaseResult[]> {
  const own: Readonly<Record<Command, Sample>>[] = [];
  const earlier: typeof own = [];
  const turns = [async () => own.push(await measure(inPackage('dist/main.js')))];
  if (baseline !== null) turns.push(async () => earlier.push(await measure(baseline)));
  for (let number = 1; number <= rounds; number += 1) {
    progress(`${name}: round ${number} of ${rounds}`);
    for (const turn of turns) await turn();
    // Neither side is always the first.
    turns.reverse();
  }
  return (Object.keys(goals) as Command[]).map((command) =>
    compare(
      { name: `${name}-${command}`, goal: goals[command] },
      own.map((samples) => samples[command]),
      earlier.map((samples) => samples[command]),
    ),
  );
}

function compare(
  head: Pick<CaseResult, 'name' | 'goal'>,
  own: readonly Sample[],
  earlier: readonly Sample[],
): CaseResult {
  const common = { ...head, keysPerSecond: null, better: 'lower', unit: 'share' } as const;
  const detail = typicalTimes(own);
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
