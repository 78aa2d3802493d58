/** Counts the logins of whole commands on two SoftHSM tokens, and their device calls for each further AES key. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { type CaseOptions, type CaseResult, caseResult, round } from './case.ts';
import { Job, type JobCommand, type Sample } from './metered-job.ts';
import { meteredModule } from './metered-module.ts';
import { makeSoftHsmTokens } from './softhsm-tokens.ts';

/** The commands run in this order. */
const COMMANDS: readonly (JobCommand & { readonly name: string; readonly goal: number })[] = [
  { line: 'run to-hsm --yes -i wrapping_bits=2048', name: 'run', goal: 10, isUndone: true },
  { line: 'migrate --yes -i wrapping_bits=2048', name: 'migrate', goal: 18 },
  { line: 'migrate --yes', name: 'migrate-again', goal: 9 },
  { line: 'check', name: 'check', goal: 8 },
  { line: 'retire --step 1 --yes', name: 'retire', goal: 20 },
];

/** One login for each token. */
const LOGINS = 2;

interface Options extends Omit<CaseOptions, 'rounds'> {
  /** Delays every call, so that a command outlasts the 30 seconds for which the adapter keeps what it has read. */
  readonly delayMs?: number;
}

async function samplesOf(keys: number, module: string, { dir, delayMs = 0 }: Options): Promise<readonly Sample[]> {
  const template = mkdtempSync(join(dir, 'calls-'));
  makeSoftHsmTokens(template, keys);
  // With more sessions, the timing would decide how many of them are opened.
  const job = new Job(dir, { module, tokens: join(template, 'tokens'), sessions: 1 }, delayMs);
  const samples: Sample[] = [];
  for (const command of COMMANDS) samples.push(await job.measure(command));
  job.remove();
  return samples;
}

/**
 * Each command runs with `keys` keys and with twice as many, so that the calls for opening and for the canary cancel
 * out. That needs at least five keys, because a search of a nearly empty token takes other calls.
 */
export async function commandCallsCases(options: Options): Promise<CaseResult[]> {
  const { keys, progress } = options;
  progress(`command-calls: ${keys} and ${2 * keys} keys`);
  const module = meteredModule(options.dir);
  const [few, many] = await Promise.all([samplesOf(keys, module, options), samplesOf(2 * keys, module, options)]);
  const prefix = options.delayMs === undefined ? '' : 'long-';
  const common = { keysPerSecond: null, better: 'lower', unit: 'calls' } as const;
  return COMMANDS.flatMap(({ name, goal }, at) => {
    const [first, second] = [few[at]?.calls ?? Number.NaN, many[at]?.calls ?? Number.NaN];
    const logins = many[at]?.counts.get('C_Login') ?? Number.NaN;
    const detail = { keys, callsOfFirstKeys: first, secondsOfFirstKeys: round(few[at]?.seconds ?? Number.NaN) };
    return [
      caseResult({ ...common, name: `${prefix}calls-${name}`, ratio: (second - first) / keys, goal, detail }),
      caseResult({
        ...common,
        name: `${prefix}logins-${name}`,
        ratio: logins,
        goal: LOGINS,
        detail: { devices: LOGINS },
      }),
    ];
  });
}
