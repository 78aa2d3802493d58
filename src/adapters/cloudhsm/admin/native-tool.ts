/**
 * Runs `cloudhsm-cli` as a process in single-command mode. Role and PIN are in its environment, because every user of
 * the computer can read the arguments of a process. The process has no terminal. If the tool needs one to ask for a new
 * password, it fails and changes nothing.
 */
import { spawn } from 'node:child_process';
import { asQuotaWait } from '../../../device/quota-waits.ts';
import type { Secret } from '../../../primitives/keys/secret.ts';
import {
  type AdminTool,
  DoubtedLogin,
  isBusy,
  lacksSecondHsm,
  ToolFailure,
  type ToolOptions,
  ToolRefusal,
} from './admin-tool.ts';

export interface NativeToolOptions {
  /** Name in the devices file. */
  readonly device: string;
  /** Absolute path of the program. */
  readonly path: string;
  readonly timeoutMs: number;
}

/** In bytes. A list of 16,666 keys with all attributes is about this long. */
const LONGEST_ANSWER = 64 * 1024 * 1024;
const SHOWN_CHARACTERS = 400;

/** A command waits behind at most this many commands that get no answer. Each of them can take the whole timeout. */
const MAX_UNANSWERED_AHEAD = 2;

/**
 * Runs one command at a time, because each command logs in, and parallel logins slow an hsm2m.medium down (user guide,
 * `ki-hsm2m-medium`). The time in the queue counts neither for the timeout of the command nor for that of its step.
 */
export function nativeTool(options: NativeToolOptions): AdminTool {
  let queue: Promise<unknown> = Promise.resolve();
  let unanswered = 0;
  /** Each command in the queue would otherwise count as a wrong attempt after a password was changed. */
  const doubtedPins = new WeakSet<Secret>();
  const runAfter = async (earlier: Promise<unknown>, args: readonly string[], call: ToolOptions): Promise<unknown> => {
    const unansweredBefore = unanswered;
    await asQuotaWait(options.device, earlier);
    if (unanswered - unansweredBefore >= MAX_UNANSWERED_AHEAD)
      throw new ToolFailure('it was not started, because earlier commands got no answer', false);
    const pin = call.login?.pin;
    if (call.needsAcceptedLogin && pin !== undefined && doubtedPins.has(pin)) throw new DoubtedLogin();
    const result = await runProcess(options, args, call).catch((error: unknown) => {
      unanswered += 1;
      throw error;
    });
    if (pin === undefined) return readAnswer(result, call);
    doubtedPins.delete(pin);
    try {
      return readAnswer(result, call);
    } catch (error) {
      if (error instanceof ToolRefusal && !isBusy(error) && !lacksSecondHsm(error)) doubtedPins.add(pin);
      throw error;
    }
  };
  return {
    run(args, call) {
      const answer = runAfter(queue, args, call);
      queue = answer.then(
        () => undefined,
        () => undefined,
      );
      return answer;
    },
  };
}

interface ProcessResult {
  readonly stdout: string;
  readonly stderr: string;
  readonly how: string;
}

function runProcess(options: NativeToolOptions, args: readonly string[], call: ToolOptions): Promise<ProcessResult> {
  const { promise, resolve, reject } = deferred<ProcessResult>();
  const child = spawn(options.path, [...args], {
    // The tool gets nothing else from keyferry's environment, which may contain the PINs of other devices.
    env: call.login === null ? {} : { CLOUDHSM_ROLE: call.login.role, CLOUDHSM_PIN: call.login.pin.reveal() },
    stdio: ['pipe', 'pipe', 'pipe'],
    // `detached` starts a new session without a terminal, so the tool cannot ask the operator for anything.
    detached: true,
  });
  let hasStarted = false;
  let size = 0;
  const output: Record<'stdout' | 'stderr', Buffer[]> = { stdout: [], stderr: [] };
  const giveUp = (why: string): void => {
    child.kill('SIGKILL');
    reject(new ToolFailure(why, hasStarted));
  };
  const timer = setTimeout(() => giveUp(`no answer within ${options.timeoutMs / 1000} s`), options.timeoutMs);
  for (const stream of ['stdout', 'stderr'] as const) {
    child[stream].on('data', (chunk: Buffer) => {
      size += chunk.length;
      if (size > LONGEST_ANSWER) giveUp('the answer is longer than any that is known');
      else output[stream].push(chunk);
    });
  }
  child.once('spawn', () => {
    hasStarted = true;
  });
  child.once('error', (error) => {
    clearTimeout(timer);
    reject(new ToolFailure(`it could not be started: ${error.message}`, hasStarted));
  });
  child.once('close', (code, signal) => {
    clearTimeout(timer);
    resolve({
      stdout: Buffer.concat(output.stdout).toString('utf8'),
      stderr: Buffer.concat(output.stderr).toString('utf8'),
      how: signal === null ? `exit code ${code}` : `signal ${signal}`,
    });
  });
  // A tool that ends without reading its input closes the pipe. This is not an error.
  child.stdin.on('error', () => undefined);
  const password = call.newPassword?.reveal();
  child.stdin.end(password === undefined ? '' : `${password}\n${password}\n`);
  return promise;
}

function readAnswer(result: ProcessResult, call: ToolOptions): unknown {
  const answer = envelope(result.stdout) ?? envelope(result.stderr);
  if (answer === undefined) {
    const words = redacted(result.stderr.trim() || result.stdout.trim(), call).slice(0, SHOWN_CHARACTERS);
    throw new ToolFailure(`no JSON in its answer (${result.how})${words === '' ? '' : `: ${words}`}`, true);
  }
  if (answer.code === 0) return answer.data;
  const sentence = typeof answer.data === 'string' ? answer.data : JSON.stringify(answer.data);
  throw new ToolRefusal(redacted(sentence ?? '', call).slice(0, SHOWN_CHARACTERS));
}

/** Prompts may stand before the JSON answer. */
function envelope(text: string): { readonly code: number; readonly data: unknown } | undefined {
  const start = text.indexOf('{');
  const end = text.lastIndexOf('}');
  if (start < 0 || end < start) return undefined;
  try {
    const parsed: unknown = JSON.parse(text.slice(start, end + 1));
    if (typeof parsed !== 'object' || parsed === null || !('error_code' in parsed)) return undefined;
    return typeof parsed.error_code === 'number'
      ? { code: parsed.error_code, data: 'data' in parsed ? parsed.data : null }
      : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Removes secrets from the tool's output, which goes into errors and into the journal. In JSON, quotes and backslashes
 * of a secret are escaped.
 */
function redacted(text: string, { login, newPassword }: ToolOptions): string {
  const pin = login?.pin.reveal();
  const secrets = [pin, pin?.slice(pin.indexOf(':') + 1), newPassword?.reveal()];
  return secrets
    .flatMap((secret) => (secret === undefined || secret === '' ? [] : [secret, JSON.stringify(secret).slice(1, -1)]))
    .reduce((rest, secret) => rest.replaceAll(secret, '[redacted]'), text);
}

function deferred<T>(): {
  readonly promise: Promise<T>;
  readonly resolve: (value: T) => void;
  readonly reject: (error: Error) => void;
} {
  let resolve: (value: T) => void = () => undefined;
  let reject: (error: Error) => void = () => undefined;
  const promise = new Promise<T>((onResolve, onReject) => {
    resolve = onResolve;
    reject = onReject;
  });
  return { promise, resolve, reject };
}
