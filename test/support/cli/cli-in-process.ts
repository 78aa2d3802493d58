/**
 * Runs the command line inside the test process. A command then takes milliseconds. `startCli` in built-cli.ts starts a
 * new process instead.
 */
import { PassThrough, Readable, Writable } from 'node:stream';
import { runCommandLine } from '../../../src/cli/command-line.ts';
import { createShell } from '../../../src/cli/shell.ts';
import { createInterrupts } from '../../../src/cli/terminal/interrupts.ts';
import type { Io, Output } from '../../../src/cli/terminal/io.ts';
import { withOptions } from '../../../src/cli/terminal/printed-commands.ts';
import { createStyles, wantsColour } from '../../../src/cli/terminal/styles.ts';
import { failureJson, failureText } from '../../../src/cli/views/failure-view.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import type { CliOptions, CliResult } from './built-cli.ts';
import { requireSelections, withSamplePrefix } from './sample-prefix.ts';

/** The exit code of src/main.ts for an error that is a bug. */
const BUG = 70;

type Environment = Readonly<Record<string, string | undefined>>;

type KeptOutput = Output & { text(): string };
type Streams = Pick<Io, 'stdin'> & { readonly stdout: KeptOutput; readonly stderr: KeptOutput };

export interface Said extends CliResult {
  /** With --json the result: all of stdout, or its last line. */
  readonly json: Readonly<Record<string, unknown>>;
}

/**
 * An output without a terminal that keeps its text. With `columns`, views lay out their lines as for a terminal of that
 * width.
 */
function keeping(env: Environment, columns: number | null): KeptOutput {
  let kept = '';
  return {
    stream: process.stderr,
    isTerminal: false,
    styles: createStyles(wantsColour(env, false)),
    columns: () => columns,
    write: async (text) => {
      kept += text;
    },
    flush: async () => null,
    text: () => kept,
  };
}

/**
 * A terminal whose user gives one answer to each question. stdout and stderr share its text, in their order. The text
 * has no progress, because a terminal erases that line.
 */
function terminal(env: Environment, columns: number | null, answer: string): Streams {
  const stdin = Object.assign(new PassThrough(), { isTTY: true }) as unknown as NodeJS.ReadStream;
  const screen = keeping(env, columns);
  const stream = new Writable({ write: (_chunk, _encoding, done) => done() }) as NodeJS.WriteStream;
  const write = async (text: string): Promise<void> => {
    const isYesOrNo = /\[y\/n\] $/i.test(text);
    await screen.write(isYesOrNo ? `${text}${answer}\n` : text);
    if (isYesOrNo) setImmediate(() => stdin.push(`${answer}\n`));
    // No answer comes to another question.
    else if (/[:?] $/.test(text)) setImmediate(() => stdin.push(null));
  };
  const output = { ...screen, stream, isTerminal: true, write };
  return { stdin, stdout: output, stderr: { ...output, text: () => '' } };
}

function pipes(env: Environment, columns: number | null): Streams {
  const stdin = Readable.from([]) as NodeJS.ReadStream;
  return { stdin, stdout: keeping(env, columns), stderr: keeping(env, columns) };
}

/** Gives this process exactly these variables. */
function setEnvironment(env: Environment): void {
  for (const name of Object.keys(process.env)) if (env[name] === undefined) delete process.env[name];
  Object.assign(process.env, env);
}

/**
 * Runs a command as src/main.ts does. Commands may run at the same time, so name the devices file and the state
 * directory absolutely.
 */
export const keyferry = (args: readonly string[], columns: number | null = null): Promise<Said> =>
  runVerbatim(withSamplePrefix(args, '.'), columns, pipes);

async function runVerbatim(args: readonly string[], columns: number | null, open: typeof pipes): Promise<Said> {
  const env = { ...process.env };
  const { stdin, stdout, stderr } = open(env, columns);
  const shell = createShell(
    { stdin, stdout, stderr, env },
    createInterrupts(() => undefined),
  );
  let code: number;
  try {
    await runCommandLine(args, shell);
    code = shell.exitCode;
  } catch (error) {
    const text = args.includes('--json') ? failureJson(error) : failureText(error, stderr.styles);
    await stderr.write(`${withOptions(text, shell.io)}\n`);
    code = error instanceof KeyferryError ? error.exitCode : BUG;
  } finally {
    // The next command expects the variables that this one has hidden.
    Object.assign(process.env, env);
  }
  requireSelections(stdout.text() + stderr.text(), '.');
  return { code, signal: null, stdout: stdout.text(), stderr: stderr.text(), json: resultIn(stdout.text()) };
}

interface ScreenOptions {
  readonly columns?: number;
  readonly isOnScreen?: boolean;
  /** The answer to each question on the terminal. Default: y. */
  readonly answer?: string;
}

let lastCommand: Promise<unknown> = Promise.resolve();

/**
 * Runs a command in a folder. A process has one working directory and one environment, so such commands wait for each
 * other. With `isOnScreen`, the command runs on a terminal, and `stdout` is all that the terminal shows.
 */
export function runCli(
  args: readonly string[],
  { cwd, env, columns, isOnScreen, isVerbatim, answer = 'y' }: CliOptions & ScreenOptions,
): Promise<Said> {
  const result = lastCommand.then(async () => {
    const before = { cwd: process.cwd(), env: { ...process.env } };
    process.chdir(cwd);
    setEnvironment({ ...before.env, NO_COLOR: '1', ...env });
    try {
      const typed = isVerbatim ? args : withSamplePrefix(args, cwd);
      return await runVerbatim(
        typed,
        columns ?? null,
        isOnScreen === true ? (...streams) => terminal(...streams, answer) : pipes,
      );
    } finally {
      process.chdir(before.cwd);
      setEnvironment(before.env);
    }
  });
  lastCommand = result.catch(() => undefined);
  return result;
}

function resultIn(stdout: string): Said['json'] {
  for (const text of [stdout, stdout.trimEnd().split('\n').at(-1) ?? '']) {
    try {
      return JSON.parse(text) as Said['json'];
    } catch {
      // Text for people, or lines before the result.
    }
  }
  return {};
}
