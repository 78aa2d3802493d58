/**
 * How long `keyferry --help` takes, as a multiple of the time of a Node.js program that does nothing. They alternate,
 * and the median counts. The case needs the built command.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type CaseOptions, type CaseResult, caseResult, median, round } from './case.ts';

const COMMAND = fileURLToPath(new URL('../../dist/main.js', import.meta.url));
const GOAL = 1.5;
const TIMEOUT_MS = 30_000;

function timed(...args: readonly string[]): number {
  const start = performance.now();
  execFileSync(process.execPath, args, { stdio: 'ignore', timeout: TIMEOUT_MS });
  return performance.now() - start;
}

export async function startUpCase({ rounds, dir, progress }: Omit<CaseOptions, 'keys'>): Promise<CaseResult> {
  if (!existsSync(COMMAND)) throw new Error('dist/main.js is missing: npm run build');
  progress(`start-up: ${rounds} rounds`);
  // Like keyferry, the empty program is a file with an ES module.
  const program = join(dir, 'empty.mjs');
  writeFileSync(program, '');
  const measure = () => ({
    empty: timed(program),
    help: timed(COMMAND, '--help'),
    // This loads the whole command line, as every other command does.
    version: timed(COMMAND, '--version'),
  });
  // The first round reads the files from the disk.
  const samples = Array.from({ length: rounds + 1 }, measure).slice(1);
  const msOf = (name: 'empty' | 'help' | 'version'): number => round(median(samples.map((each) => each[name])), 1);
  return caseResult({
    name: 'start-up',
    keysPerSecond: null,
    ratio: median(samples.map(({ empty, help }) => help / empty)),
    goal: GOAL,
    better: 'lower',
    unit: 'times',
    detail: { rounds, bareNodeMs: msOf('empty'), helpMs: msOf('help'), versionMs: msOf('version') },
  });
}
