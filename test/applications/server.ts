/** Runs the daemon of an application in the foreground, for as long as a test needs it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { onTestFinished } from 'vitest';
import type { ApplicationFixture } from './fixture.ts';

const POLL_MS = 50;

/** Resolves once the daemon has created the file `ready`, with a function that ends the daemon. */
export async function startServer(
  { dir, env }: ApplicationFixture,
  [program = '', ...args]: readonly string[],
  ready: string,
): Promise<() => Promise<void>> {
  const server = spawn(program, args, { cwd: dir, env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] });
  const output: Buffer[] = [];
  for (const stream of [server.stdout, server.stderr]) stream.on('data', (chunk: Buffer) => output.push(chunk));
  const closed = once(server, 'close');
  const stop = async (): Promise<void> => {
    server.kill('SIGKILL');
    await closed;
  };
  onTestFinished(stop);
  while (!existsSync(join(dir, ready))) {
    if (server.exitCode !== null || server.signalCode !== null) {
      await closed;
      throw new Error(`${program} ended before it created ${ready}: ${Buffer.concat(output)}`);
    }
    await sleep(POLL_MS);
  }
  return stop;
}
