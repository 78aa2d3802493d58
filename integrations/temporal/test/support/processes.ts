/** Starts programs for the tests, and waits for conditions. */
import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';

export interface Started {
  readonly output: { stdout: string; stderr: string };
  /** Resolves with the exit code or the signal, when the process and its children have closed their output. */
  readonly ended: Promise<number | string>;
  /** Signals the process and its children, as a terminal does. */
  stop(signal: NodeJS.Signals): Promise<number | string>;
}

export function startProcess(command: readonly string[], cwd: string, env: NodeJS.ProcessEnv): Started {
  const [program = '', ...args] = command;
  const child = spawn(program, args, { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  const output = { stdout: '', stderr: '' };
  for (const stream of ['stdout', 'stderr'] as const)
    child[stream].on('data', (chunk) => {
      output[stream] += chunk;
    });
  let hasEnded = false;
  const ended = new Promise<number | string>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code, signal) => {
      hasEnded = true;
      resolve(code ?? signal ?? '');
    });
  });
  const stop = (signal: NodeJS.Signals): Promise<number | string> => {
    try {
      if (!hasEnded && child.pid !== undefined) process.kill(-child.pid, signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
    return ended;
  };
  return { output, ended, stop };
}

const MAX_WAIT_MS = Number(process.env.KEYFERRY_TEST_WAIT_MS ?? 600_000);

export async function until(isTrue: () => unknown, explain: () => string | Promise<string>): Promise<void> {
  const deadline = Date.now() + MAX_WAIT_MS;
  while (!(await isTrue())) {
    if (Date.now() > deadline) throw new Error(`The test has waited in vain.\n${await explain()}`);
    await sleep(250);
  }
}
