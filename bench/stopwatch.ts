/** Times a program together with all processes that it starts: see stopwatch.c. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { compiled } from './compile.ts';

export interface Times {
  readonly seconds: number;
  readonly cpuSeconds: number;
}

export class Stopwatch {
  readonly #program: string;

  /** The file system of `dir` must allow programs. */
  constructor(dir: string) {
    this.#program = compiled('stopwatch.c', join(dir, 'stopwatch'));
  }

  /** Rejects unless the command ends with this exit code. */
  async time(command: readonly string[], cwd: string, env: NodeJS.ProcessEnv, exitCode = 0): Promise<Times> {
    const file = join(cwd, 'times');
    const { code, stderr } = await promisify(execFile)(this.#program, [file, ...command], {
      cwd,
      env,
      maxBuffer: 1 << 28,
    }).then(
      (output) => ({ ...output, code: 0 }),
      (error: { code: number; stderr: string }) => error,
    );
    if (code !== exitCode) throw new Error(`${command.join(' ')} ended with ${code}:\n${stderr.slice(-2000)}`);
    const [seconds = Number.NaN, cpuSeconds = Number.NaN] = readFileSync(file, 'latin1').split(' ').map(Number);
    return { seconds, cpuSeconds };
  }
}
