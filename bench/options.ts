/** The benchmark's command line. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';

export interface BenchOptions {
  readonly isJson: boolean;
  readonly isQuick: boolean;
  /** Overrides the number of keys in the cases that `usage` names. */
  readonly keys: number | null;
  /** Overrides the number of rounds against the script and the baseline. */
  readonly rounds: number | null;
  /** The path of the command of an earlier release, which five-keys and five-teams compare with. */
  readonly baseline: string | null;
  readonly only: readonly string[];
}

export const usage = (
  cases: readonly string[],
): string => `npm run bench -- [--json] [--quick] [--keys N] [--rounds N] [--baseline DIR] [--only CASE]…

  --json          one line of JSON on stdout
  --quick         small counts, for CI: says that everything works, not how fast it is
  --keys N        keys of rsa-oaep-simulators (default 4000), of migrate and data-keys (2000), of whole-job (5000) and of the cases for memory (100000)
  --rounds N      rounds against the script and in five-teams (default 3), and in five-keys (7)
  --baseline DIR  a built checkout of an earlier release; the goals of five-teams are for 0.8.0, those of five-keys for 0.6.0
  --only CASE     only this case (repeatable); kms-quota, whole-job and the cases for memory and for calls run only like this

The cases:
${cases.map((name) => `  ${name}\n`).join('')}`;

function countIn(option: string, text: string | undefined): number | null {
  if (text === undefined) return null;
  if (!/^[1-9]\d{0,7}$/.test(text)) throw new TypeError(`--${option} takes a whole number, not ${text}`);
  return Number(text);
}

/** Throws TypeError for what it does not know. */
export function readOptions(args: readonly string[], cases: readonly string[]): BenchOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      json: { type: 'boolean', default: false },
      quick: { type: 'boolean', default: false },
      keys: { type: 'string' },
      rounds: { type: 'string' },
      baseline: { type: 'string' },
      only: { type: 'string', multiple: true, default: [] },
    },
  });
  const unknown = values.only.find((name) => !cases.includes(name));
  if (unknown !== undefined) throw new TypeError(`there is no case ${unknown}`);
  const baseline = values.baseline === undefined ? null : resolve(values.baseline, 'dist/main.js');
  if (baseline !== null && !existsSync(baseline))
    throw new TypeError(`--baseline takes a built checkout, but ${baseline} does not exist`);
  return {
    baseline,
    isJson: values.json,
    isQuick: values.quick,
    keys: countIn('keys', values.keys),
    rounds: countIn('rounds', values.rounds),
    only: values.only,
  };
}
