/** The option `--trace FILE`: opens the file, and says in it which command ran and how it ended. */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { packageVersion } from '../operations/project/package-files.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { endTrace, startTrace, TRACE_START, trace } from '../primitives/storage/trace.ts';

/** Runs a command with a trace, and returns its exit code. The arguments are left out, because inputs may be secret. */
export async function withTrace(path: string, command: string, run: () => Promise<number>): Promise<number> {
  const descriptor = openTrace(path);
  try {
    startTrace(descriptor);
    const { versions, platform, arch } = process;
    trace({ command, keyferry: packageVersion(), node: versions.node, platform: `${platform} ${arch}` });
    const refusal = endTrace();
    if (refusal !== null) throw unwritable(path, refusal);
    startTrace(descriptor);
    const exitCode = await run();
    trace({ command, exitCode });
    const failure = endTrace();
    if (failure === null) return exitCode;
    throw new KeyferryError(
      'output-unwritable',
      `The trace in ${path} is incomplete: ${failure.message}. The command went on to its end, with exit code ${exitCode}.`,
    );
  } catch (error) {
    trace({ command, error: error instanceof KeyferryError ? error.code : 'other' });
    throw error;
  } finally {
    endTrace();
    closeSync(descriptor);
  }
}

/** Several commands can add to one trace. Any other file stays as it is. */
function openTrace(path: string): number {
  let descriptor: number;
  try {
    descriptor = openSync(path, 'a+', 0o600);
  } catch (error) {
    throw unwritable(path, error as Error);
  }
  if (fstatSync(descriptor).size === 0) return descriptor;
  const start = Buffer.alloc(TRACE_START.length);
  readSync(descriptor, start, 0, start.length, 0);
  if (start.toString() === TRACE_START) return descriptor;
  closeSync(descriptor);
  throw new KeyferryError('usage', `${path} exists and is not a trace. Nothing was changed.`, { hint: OTHER_FILE });
}

const OTHER_FILE = 'Give --trace a new file in a folder that you can write to.';

const unwritable = (path: string, cause: Error): KeyferryError =>
  new KeyferryError(
    'output-unwritable',
    `The trace cannot be written to ${path}: ${cause.message}. Nothing was done.`,
    {
      hint: OTHER_FILE,
      cause,
    },
  );
