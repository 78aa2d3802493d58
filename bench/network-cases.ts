/**
 * How much a network slows each command down. The commands run as a user runs them, on two SoftHSM tokens, once with a
 * delay in every device call and once without.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { type CaseOptions, type CaseResult, caseResult, median, round } from './case.ts';
import { Job, type JobCommand, type Sample, typicalTimes } from './metered-job.ts';
import { makeSoftHsmTokens } from './softhsm-tokens.ts';

export const DELAY_MS = 5;

interface Command extends JobCommand {
  readonly name: string;
  readonly goal: number;
  /** True if the command runs in every round, and the worst one counts. Otherwise it runs only in the first. */
  readonly isForEveryRound?: true;
}

/** The commands run in this order. */
const COMMANDS: readonly Command[] = [
  { line: 'survey source --to target', name: 'network-survey', goal: 0.8 },
  { line: 'migrate --yes', name: 'network-whole-migrate', goal: 0.85, isForEveryRound: true, isUndone: true },
  { line: 'run hsm-to-hsm --yes', name: 'network', goal: 0.85 },
  { line: 'verify', name: 'network-verify', goal: 0.8 },
  { line: 'check', name: 'network-check', goal: 0.8 },
  { line: 'migrate --yes', name: 'network-migrate', goal: 0.8 },
  {
    line: 'run retire-keys-1-stop-encrypting -i prefix=payments- --yes',
    name: 'network-retire',
    goal: 0.7,
    isUndone: true,
  },
  { line: 'rollback RUN --yes', name: 'network-rollback', goal: 0.8 },
];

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
      if (number === 1 || command.isForEveryRound)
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
      ratio: Math.min(...ratios),
      goal,
      better: 'higher',
      unit: 'share',
      detail: {
        keys,
        delayMs: DELAY_MS,
        calls: median(pairs.map(({ remote }) => remote.calls)),
        ratios: ratios.map((ratio) => round(ratio, 2)),
        ...typicalTimes(pairs.map(({ remote }) => remote)),
        secondsWithoutDelay: round(secondsOf('local'), 2),
      },
    });
  });
}
