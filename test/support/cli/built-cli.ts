/** Runs the built command line as users do: in its own process, with arguments, environment and streams. */

import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { OWN_LOCK_FOLDER } from '../runner/lock-folder.ts';
import { withSamplePrefix } from './sample-prefix.ts';

export const MAIN = fileURLToPath(new URL('../../../dist/main.js', import.meta.url));
export const REPOSITORY = fileURLToPath(new URL('../../../', import.meta.url));

export interface CliResult {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** The process sends itself this signal when its run writes the nth entry that fits to its journal. */
export interface SignalAtEntry {
  readonly signal: NodeJS.Signals;
  readonly nth: number;
  /** Counts only entries of this kind. */
  readonly kind?: 'intent' | 'outcome' | 'item' | 'helper' | 'owner';
  /** Counts only intents of this action. */
  readonly action?: string;
  /** Delays the signal. Without it, no call to a device and no other entry comes between the entry and the signal. */
  readonly afterMs?: number;
  /**
   * Sends the signal when the entry is stored. After an intent this is the last moment before its call to the device.
   */
  readonly isStored?: true | undefined;
}

export interface CliOptions {
  /** True if the command must run as it is written, even if it selects no keys. See sample-prefix.ts. */
  readonly isVerbatim?: boolean;
  readonly cwd: string;
  readonly env?: Readonly<Record<string, string>>;
  /** Another program than the command line, such as one that calls the library. */
  readonly main?: string;
  readonly signals?: readonly SignalAtEntry[];
  /** True: runs from other state directories cannot see this process, as if it ran on another computer. */
  readonly isElsewhere?: boolean;
  /** A program with its arguments that starts the process, such as `nsenter`. */
  readonly launcher?: readonly string[];
  /** Gives the process a terminal of its own. Its whole output is then in `stdout`. */
  readonly hasTerminal?: boolean;
  /** For a process with a terminal: each answer is typed when its question appears, in this order. */
  readonly answers?: readonly (readonly [question: string, answer: string])[];
}

/** Python can create a terminal, and Node.js cannot. */
const IN_TERMINAL = [
  '/usr/bin/python3',
  '-c',
  'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))',
];

export interface RunningCli {
  readonly child: ChildProcess;
  readonly result: Promise<CliResult>;
}

/** Ends processes that a failed test left behind. */
const LONGEST_MS = 7_200_000;

/**
 * Creates the program `keyferry`, as an installation does, and returns its path. `first` is a line of shell that runs
 * before it.
 */
export function installCli(folder: string, first = ''): string {
  mkdirSync(folder, { recursive: true });
  const path = join(folder, 'keyferry');
  writeFileSync(path, `#!/bin/sh\n${first}\nexec ${process.execPath} ${MAIN} "$@"\n`, { mode: 0o755 });
  return path;
}

let commands = 0;

export function startCli(args: readonly string[], options: CliOptions): RunningCli {
  if (!existsSync(MAIN)) throw new Error('dist/main.js is missing: npm run build');
  const keys = new URL(`../runner/costly-crypto.mjs?command=${commands}`, import.meta.url);
  commands += 1;
  const preload = new URL('./signal-at-entry.mjs', import.meta.url);
  preload.searchParams.set('signals', JSON.stringify(options.signals));
  const elsewhere = new URL('./other-computer.mjs', import.meta.url);
  const loaded = [
    // Some tests replace NODE_OPTIONS.
    OWN_LOCK_FOLDER,
    ...['--import', keys.href],
    ...(options.signals === undefined ? [] : ['--import', preload.href]),
    ...(options.isElsewhere === true ? ['--import', elsewhere.href] : []),
  ];
  const typed = options.isVerbatim ? args : withSamplePrefix(args, options.cwd);
  const launcher = [...(options.launcher ?? []), ...(options.hasTerminal ? IN_TERMINAL : [])];
  const command = [...launcher, process.execPath, ...loaded, options.main ?? MAIN, ...typed];
  const child = spawn(command[0] ?? '', command.slice(1), {
    cwd: options.cwd,
    env: { ...process.env, NO_COLOR: '1', ...options.env },
    stdio: [options.answers === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
  });
  const answers = [...(options.answers ?? [])];
  const timer = setTimeout(() => child.kill('SIGKILL'), LONGEST_MS);
  let stdout = '';
  let stderr = '';
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    stdout += text;
    if (answers[0] !== undefined && stdout.includes(answers[0][0])) child.stdin?.write(`${answers.shift()?.[1]}\n`);
  });
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  const result = new Promise<CliResult>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code, signal) => {
      clearTimeout(timer);
      resolve({ code, signal, stdout, stderr });
    });
  });
  return { child, result };
}

/** The last line of stdout, which is the result with --json. */
export function lastJson(result: CliResult): Record<string, unknown> {
  const line = result.stdout.trimEnd().split('\n').at(-1) ?? '';
  try {
    return JSON.parse(line) as Record<string, unknown>;
  } catch {
    throw new Error(`not JSON: ${line}\nexit ${result.code}\nstderr: ${result.stderr}`);
  }
}

/** Resolves when the process is stopped by SIGSTOP (Linux only). */
export async function untilStopped({ child, result }: RunningCli): Promise<void> {
  let isOver = false;
  void result.finally(() => {
    isOver = true;
  });
  while (!isOver) {
    if (stateOf(child.pid) === 'T') return;
    await sleep(10);
  }
  const { code, stderr } = await result;
  throw new Error(`the command ended with ${code} instead of stopping\n${stderr}`);
}

/** The state is the first word behind the program's name, which is in brackets. A process that ended has none. */
function stateOf(pid: number | undefined): string | undefined {
  try {
    return /\) (\w)/.exec(readFileSync(`/proc/${pid}/stat`, 'latin1'))?.[1];
  } catch {
    return undefined;
  }
}
