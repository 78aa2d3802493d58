/**
 * Starts the process of a device host. A command can start it ahead of time, so that it gets ready while the engine
 * still loads. Such a process knows no device, and loads no module until a HostProcess takes it over.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { createRequire } from 'node:module';
import { extname } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { programEnvironment } from '../../../primitives/storage/program-environment.ts';
import { isTracing, traceDescriptor, writeTraceLine } from '../../../primitives/storage/trace.ts';
import { TRACE_DESCRIPTOR } from './host-setup.ts';

const DEFAULT_PROGRAM = new URL(`./joined/host-main${extname(import.meta.url)}`, import.meta.url);

/** Threads for calls without a session, and for Node's own work with files and keys. */
const OTHER_THREADS = 4;

/** Everything in which the processes of two hosts can differ. */
interface Launch {
  readonly program: string;
  readonly threads: number;
  readonly env: NodeJS.ProcessEnv;
  readonly isTraced: boolean;
}

/** Maps the processes that nobody has taken over to their `Launch`, as JSON. */
const waiting = new Map<ChildProcess, string>();

/** Returns a process that was started ahead in exactly the same way, or else a new one. */
export function forkHost(sessions: number, program: URL = DEFAULT_PROGRAM): ChildProcess {
  const launch = launchOf(sessions, program);
  const wanted = JSON.stringify(launch);
  const [child] = [...waiting].find(([each, text]) => text === wanted && each.connected) ?? [start(launch)];
  waiting.delete(child);
  return child;
}

/** Returns a function that ends the process, unless it has been taken over. */
export function forkHostAhead(sessions: number): () => void {
  const launch = launchOf(sessions, DEFAULT_PROGRAM);
  const child = start(launch);
  // If this process fails, the next one fails in the same way, and its HostProcess reports why.
  const forget = (): void => void waiting.delete(child);
  child.on('error', forget).on('exit', forget);
  if (child.pid !== undefined) waiting.set(child, JSON.stringify(launch));
  return () => {
    if (waiting.delete(child)) child.kill('SIGKILL');
  };
}

/**
 * Every session has a thread, so that no call waits for another session. A call that waited could also begin after the
 * engine has ended.
 */
function launchOf(sessions: number, program: URL): Launch {
  const env = programEnvironment();
  return { program: fileURLToPath(program), threads: sessions + OTHER_THREADS, env, isTraced: isTracing() };
}

/**
 * UV_THREADPOOL_SIZE must be in the environment, because the pool is first used before the program's first line. env(1)
 * adds it to the inherited environment. `detached` puts the process into a group of its own, so that signals from the
 * terminal do not reach the module.
 */
function start({ program, threads, env, isTraced }: Launch): ChildProcess {
  // env(1) would take a path with an equals sign for a variable.
  const starter = process.execPath.includes('=') ? ['/bin/sh', '-c', 'exec "$0" "$@"'] : [];
  const execArgv = [`UV_THREADPOOL_SIZE=${threads}`, ...starter, process.execPath, ...loaderOptions(program)];
  const child = fork(program, [String(process.pid)], {
    execPath: '/usr/bin/env',
    execArgv,
    env,
    serialization: 'advanced',
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe', 'ipc', 'pipe', ...(isTraced ? [traceDescriptor() ?? ('pipe' as const)] : [])],
  });
  // On another host, this process has no file, and passes the lines on. A pipe keeps them if the module crashes.
  const lines = child.stdio?.at(TRACE_DESCRIPTOR) as Readable | null | undefined;
  if (lines)
    createInterface(lines)
      .on('line', writeTraceLine)
      .on('error', () => undefined);
  return child;
}

/** In a checkout, the program is TypeScript and needs tsx. In the published package it is JavaScript. */
export const loaderOptions = (program: string): string[] =>
  program.endsWith('.ts') ? ['--import', pathToFileURL(createRequire(import.meta.url).resolve('tsx')).href] : [];
