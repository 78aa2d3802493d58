/** Runs the programs that a release needs. */
import { spawnSync } from 'node:child_process';

/** An error that the builder can correct. Its message says how. */
export class Refusal extends Error {}

/** Returns the stdout of the program. If the program fails, the refusal has its output. */
export function run(cwd: string, [program = '', ...args]: readonly string[], env = process.env): string {
  const { error, status, signal, stdout, stderr } = spawnSync(program, args, {
    cwd,
    env,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
    maxBuffer: 64 * 2 ** 20,
  });
  if (error !== undefined) throw new Refusal(`${program} cannot be started: ${error.message}`);
  if (signal !== null) throw new Refusal(`${program} ${args[0]} was stopped by ${signal}.`);
  if (status !== 0) throw new Refusal(`${program} ${args[0]} has failed.\n${stdout}${stderr}`.trim());
  return stdout;
}
