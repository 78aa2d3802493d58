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

  /** Rejects unless the command ends with exit code 0. */
  async time(command: readonly string[], cwd: string, env: NodeJS.ProcessEnv): Promise<Times> {
    const file = join(cwd, 'times');
    await promisify(execFile)(this.#program, [file, ...command], { cwd, env });
    const [seconds = Number.NaN, cpuSeconds = Number.NaN] = readFileSync(file, 'latin1').split(' ').map(Number);
    return { seconds, cpuSeconds };
  }
}
