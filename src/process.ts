/**
 * The process of a command. Only this file reads the arguments, the environment and the standard streams, and it ends
 * the process. It turns errors into exit codes: each KeyferryError has its own, a signal gives 130, and a bug gives 70
 * and prints its stack.
 */

import { runCommandLine } from './cli/command-line.ts';
import { createShell } from './cli/shell.ts';
import { createInterrupts, INTERRUPTED } from './cli/terminal/interrupts.ts';
import { createOutput, type Io } from './cli/terminal/io.ts';
import { loadFailure } from './operations/project/package-files.ts';
import { ERROR_CODES } from './primitives/errors/codes.ts';
import { Interruption } from './primitives/errors/interruption.ts';
import { KeyferryError } from './primitives/errors/keyferry-error.ts';
import { ownEnvironment } from './primitives/storage/program-environment.ts';
import { delayOptimisation, limitHeapGrowth, loadUsualBuiltIns } from './primitives/v8-settings.ts';

const BUG = 70;
const OUTPUT_LOST = ERROR_CODES['output-unwritable'].exitCode;

/** After a signal, the last output has this long to reach its reader. */
const LAST_OUTPUT_MS = 1_000;

const args = process.argv.slice(2);

loadUsualBuiltIns();
limitHeapGrowth(process.versions.node);
delayOptimisation(process.versions.node);

// The AWS SDK warns on stderr that its later versions need a newer Node.js. keyferry pins the SDK version, so the
// warning is useless.
process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
const env = { ...process.env };
ownEnvironment();
const stdout = createOutput(process.stdout, { env, afterError: 'stop' });
const stderr = createOutput(process.stderr, { env, afterError: 'continue' });
const interrupts = createInterrupts(() => process.exit(INTERRUPTED));
const io: Io = {
  // This is a getter because opening stdin takes time and most commands never read it.
  get stdin() {
    return process.stdin;
  },
  // After a signal has closed the devices, a result would show them as failed.
  stdout: { ...stdout, write: async (text) => (interrupts.isEnding() ? undefined : await stdout.write(text)) },
  stderr,
  env,
};
const shell = createShell(io, interrupts);

function exitCodeOf(error: unknown): number {
  if (error === null) return shell.exitCode;
  if (error instanceof Interruption) return INTERRUPTED;
  if (error instanceof KeyferryError) return error.code === 'interrupted' ? INTERRUPTED : error.exitCode;
  return BUG;
}

async function errorText(error: unknown): Promise<string> {
  const isJson = args.slice(0, args.includes('--') ? args.indexOf('--') : undefined).includes('--json');
  try {
    const [{ failureJson, failureText }, { laidOut }, { withOptions }] = await Promise.all([
      import('./cli/views/failure-view.ts'),
      import('./cli/terminal/display-width.ts'),
      import('./cli/terminal/printed-commands.ts'),
    ]);
    const text = withOptions(isJson ? failureJson(error) : failureText(error, stderr.styles), shell.io);
    return isJson ? text : laidOut(text, stderr.columns());
  } catch {
    // The operator needs the error more than its layout.
    const { code, message, hint } =
      error instanceof KeyferryError ? error : { code: 'bug', message: String(error), hint: '' };
    return isJson ? JSON.stringify({ error: { code, message, hint } }) : `Error: ${message} [${code}] ${hint}`.trim();
  }
}

/** Creates the error for lost output. Its message also contains the command's own error, if there was one. */
function outputError(stream: string, cause: Error, error: unknown): KeyferryError {
  const reason = 'code' in cause ? String(cause.code) : cause.message;
  const ownExitCode = exitCodeOf(error);
  const otherwise = ownExitCode === 0 ? '' : ` Its exit code would have been ${ownExitCode}.`;
  const message = `Output was lost: writing to ${stream} failed (${reason}). The command went on to its end.${otherwise}`;
  if (!(error instanceof KeyferryError)) return new KeyferryError('output-unwritable', message, { cause });
  const details = { ...error.toRecord(), diagnostics: error.diagnostics, cause: error };
  return new KeyferryError('output-unwritable', `${message}\nAlso: ${error.message}`, details);
}

async function lostOutput(): Promise<readonly [stream: string, cause: Error] | null> {
  const [fromStdout, fromStderr] = await Promise.all([stdout.flush(), stderr.flush()]);
  if (fromStdout !== null) return ['standard output', fromStdout];
  return fromStderr === null ? null : ['standard error', fromStderr];
}

/**
 * Ends the process. `error` is the command's error, or null if it succeeded. Must not reject: the handler of rejections
 * calls this function, so the process would never end.
 */
async function end(reason: unknown): Promise<never> {
  // The output may wait for ever for a reader that has stopped reading. A signal must end the process also then.
  interrupts.interrupted.catch(() => setTimeout(() => process.exit(INTERRUPTED), LAST_OUTPUT_MS));
  // The work may fail on a device that the signal has closed, while other devices are still closing.
  const error = interrupts.isEnding()
    ? await interrupts.interrupted.catch((interruption: unknown) => interruption)
    : (loadFailure(reason) ?? reason);
  const exitCode = exitCodeOf(error);
  const lost = await lostOutput();
  const finalError = lost === null || exitCode === BUG ? error : outputError(...lost, error);
  if (finalError !== null && !(finalError instanceof Interruption))
    await stderr.write(`${await errorText(finalError)}\n`);
  // Otherwise the prompt of the shell would follow an open question or a progress line.
  if (finalError instanceof Interruption && stderr.isTerminal) await stderr.write('\nInterrupted.\n');
  // The output is checked again, because the error message itself may have been lost.
  const isLost = (await lostOutput()) !== null;
  if (exitCode === BUG) process.exit(BUG);
  // A run that was almost finished ends as usual, but the script around this command must stop too.
  const isInterrupted = exitCode === INTERRUPTED || interrupts.isEnding() || interrupts.hasSignalledRun();
  process.exit(isInterrupted ? INTERRUPTED : isLost ? OUTPUT_LOST : exitCode);
}

process.on('SIGINT', () => interrupts.signal());
process.on('SIGTERM', () => interrupts.signal());
// A closed terminal pauses a run, although it may send several signals. Without a terminal, the run continues. It was
// probably started with `nohup`, whose protection from this signal Node.js removes.
let hasTerminal = stdout.isTerminal || stderr.isTerminal;
process.on('SIGHUP', () => {
  if (hasTerminal) interrupts.signal();
  hasTerminal = false;
});
process.on('uncaughtException', (error) => void end(error));
process.on('unhandledRejection', (error) => void end(error));

try {
  if (process.platform === 'win32') {
    throw new KeyferryError(
      'platform-unsupported',
      'keyferry does not run on Windows: file modes and signals have no equal there.',
    );
  }
  // A worker thread that is still starting does not keep Node.js alive. Without this timer, the process could end
  // before the command does.
  const keepAlive = setInterval(() => undefined, 60_000);
  await Promise.race([runCommandLine(args, shell), interrupts.interrupted]);
  clearInterval(keepAlive);
  await end(null);
} catch (error) {
  await end(error);
}
