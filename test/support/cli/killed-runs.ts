/**
 * Kills runs of the built command line again and again. The journal decides when a run is killed, so the tests do not
 * depend on the machine's speed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../../src/simulators/planned-faults.ts';
import { type CliOptions, type CliResult, lastJson, startCli } from './built-cli.ts';
import { runCli } from './cli-in-process.ts';

export interface Killing extends CliOptions {
  /** Arguments of the first command. The later ones are `resume`. */
  readonly run: readonly string[];
  readonly home?: string;
  readonly concurrency: number;
  readonly kills: number;
  /** Chooses the moments of the kills, so that a sequence that fails can be repeated. */
  readonly seed: number;
  /**
   * The journal is in the database at `url`. The commands use these state directories in turn, as if they ran on
   * several computers.
   */
  readonly shared?: { readonly url: string; readonly homes: readonly string[] };
}

/**
 * The status of a run without what SoftHSM leaves behind if it is killed at the wrong moment: an empty object, which
 * the run must report. A test whose processes are killed cannot know whether there is one.
 */
export function withoutEmptyObjects(status: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const leftovers = status.leftovers as readonly { readonly object: string }[];
  return {
    ...status,
    leftovers: leftovers.filter(({ object }) => object !== 'unfinished objects without label and id'),
  };
}

/**
 * Checks that the command ended with the exit code that belongs to what its run has left behind, and returns the status
 * of the run.
 */
export function statusOfEnded(result: CliResult): Record<string, unknown> {
  const status = lastJson(result);
  const isClean = Array.isArray(status.leftovers) && status.leftovers.length === 0;
  if (result.code !== (isClean ? 0 : 1))
    throw new Error(`exit code ${result.code}\n${result.stderr}\n${result.stdout}`);
  return status;
}

/**
 * Starts a run that is killed, resumes it until it is killed again, and so on. At last it lets the run finish, and
 * returns its status.
 */
export async function runKilling(killing: Killing): Promise<Record<string, unknown>> {
  const { run, home = '.keyferry', concurrency, kills, seed, shared, ...at } = killing;
  const random = seededRandom(seed);
  const journal = shared === undefined ? [] : ['--journal', shared.url];
  const homes = shared?.homes ?? [home];
  const commonOf = (turn: number) => ['--json', '--home', homes[turn % homes.length] ?? home, ...journal];
  const limit = ['--concurrency', String(concurrency)];
  for (let kill = 1; kill <= kills; kill += 1) {
    const args = kill === 1 ? run : ['resume'];
    const moment = { nth: 1 + Math.floor(random() * 40), afterMs: random() * 10 };
    const signals = [{ signal: 'SIGKILL', ...moment }] as const;
    const start = () => startCli([...args, ...commonOf(kill - 1), ...limit], { ...at, signals }).result;
    const { signal, code, stderr } = await untilFree(start);
    if (signal !== 'SIGKILL') throw new Error(`${args[0]} ended with ${code} before kill ${kill}\n${stderr}`);
  }
  const last = await untilFree(() => runCli(['resume', ...commonOf(kills), ...limit], at));
  statusOfEnded(last);
  return lastJson(await runCli(['status', ...commonOf(kills)], at));
}

/** Repeats a command while the run belongs to a killed process of another computer, which still has its lease. */
export async function untilFree<Result extends CliResult>(command: () => Promise<Result>): Promise<Result> {
  for (;;) {
    const result = await command();
    if (result.code !== 6 || !result.stderr.includes('run-held')) return result;
    await sleep(200);
  }
}
