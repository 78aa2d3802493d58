/**
 * Starts the commands of a trial in processes of their own, and kills them if the trial wants it. Only processes that
 * this file starts are killed.
 */
import { spawn } from 'node:child_process';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';

/** When a command is killed: after some milliseconds, or at a moment that kill-at-change.ts counts. */
export type Kill = { readonly afterMs: number } | { readonly moment: number };

export interface CommandOptions {
  readonly dir: string;
  /** Contains the secrets of the playbook, if they were given as env:VAR. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Null: the command may end by itself. */
  readonly kill: Kill | null;
  readonly signal: AbortSignal;
}

export interface CommandEnd {
  readonly wasKilled: boolean;
  /** The end of what the command wrote to stderr. */
  readonly message: string;
  /** The moments that `Kill.moment` can name. 0 if the command was to be killed. */
  readonly moments: number;
}

const MAIN = fileURLToPath(new URL('../../main.js', import.meta.url));
const KILL_AT_CHANGE = new URL('./kill-at-change.js', import.meta.url);
const LAST_OUTPUT = 10_000;

/** Rejects only if the process cannot be started. */
export async function runCommand(
  args: readonly string[],
  { dir, env, kill, signal }: CommandOptions,
): Promise<CommandEnd> {
  signal.throwIfAborted();
  const isTimed = kill !== null && 'afterMs' in kill;
  const watch = kill !== null && 'moment' in kill ? `${KILL_AT_CHANGE}?moment=${kill.moment}` : String(KILL_AT_CHANGE);
  const child = spawn(process.execPath, [...(isTimed ? [] : ['--import', watch]), MAIN, ...args], {
    cwd: dir,
    env,
    stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
  });
  const end = (): void => void child.kill('SIGKILL');
  const timer = isTimed ? setTimeout(end, kill.afterMs) : undefined;
  signal.addEventListener('abort', end);
  const [message, count, killedBy] = await Promise.all([
    lastOutput(child.stdio[2] as Readable),
    lastOutput(child.stdio[3] as Readable),
    new Promise<NodeJS.Signals | null>((resolve, reject) => {
      child.on('error', reject);
      child.on('close', (_code, killer) => resolve(killer));
    }),
  ]).finally(() => {
    clearTimeout(timer);
    signal.removeEventListener('abort', end);
  });
  return { wasKilled: killedBy === 'SIGKILL', message: message.trim(), moments: Number(count) };
}

async function lastOutput(stream: Readable): Promise<string> {
  let text = '';
  for await (const part of stream.setEncoding('utf8')) text = (text + part).slice(-LAST_OUTPUT);
  return text;
}
