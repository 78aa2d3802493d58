/** Connects one call of a session with the callbacks and the signal of the program that has made it. */

import type { Caller } from '../operations/caller.ts';
import type { Follow } from '../operations/runs/start-run.ts';
import { Interruption } from '../primitives/errors/interruption.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { Secret } from '../primitives/keys/secret.ts';
import { forLibrary } from './library-hints.ts';
import type { CallOptions, Progress, SessionSettings } from './session.ts';

export interface LibraryCall {
  readonly caller: Caller;
  readonly follow: Follow;
  /** Waits for an answer of the program, unless the call is aborted first. */
  answer<Answer>(ask: () => Answer | Promise<Answer>): Promise<Answer>;
}

/**
 * The work stops by itself after an abort, so that it closes its devices in order. An exception from a callback stops
 * it in the same way, and is thrown afterwards: inside a timer of the engine it would end the process.
 */
export async function withCaller<Result>(
  settings: SessionSettings,
  options: CallOptions,
  work: (call: LibraryCall) => Promise<Result>,
): Promise<Result> {
  const stop = new AbortController();
  const abort = (): void => stop.abort();
  const failures: unknown[] = [];
  const fail = (error: unknown): void => {
    failures.push(error);
    abort();
  };
  const tell = <Value>(callback: ((value: Value) => unknown) | undefined, value: Value): void => {
    try {
      Promise.resolve(callback?.(value)).catch(fail);
    } catch (error) {
      fail(error);
    }
  };
  let last = '';
  const tellProgress = (progress: Progress): void => {
    // The estimate changes with the clock, also while nothing happens.
    const now = JSON.stringify({ ...progress, etaSeconds: progress.etaSeconds && Math.round(progress.etaSeconds) });
    if (now !== last) tell(options.onProgress, progress);
    last = now;
  };
  if (options.signal?.aborted) abort();
  options.signal?.addEventListener('abort', abort);
  try {
    if (stop.signal.aborted) throw new Interruption();
    const result = await work(
      callOf(settings, stop.signal, {
        notice: (text) => tell(settings.onNotice, text),
        progress: tellProgress,
      }),
    );
    if (failures.length === 0) return result;
  } catch (error) {
    if (!(error instanceof Interruption)) throw forLibrary(error);
  } finally {
    options.signal?.removeEventListener('abort', abort);
  }
  if (failures.length > 0) throw failures[0];
  throw new KeyferryError('interrupted', 'The call was aborted before it changed a device.', {
    hint: 'Make the call again.',
  });
}

interface Listeners {
  readonly notice: (text: string) => void;
  readonly progress: NonNullable<CallOptions['onProgress']>;
}

function callOf(
  { env = process.env, askSecret }: SessionSettings,
  signal: AbortSignal,
  { notice, progress }: Listeners,
): LibraryCall {
  const requireWanted = (): void => {
    if (signal.aborted) throw new Interruption();
  };
  const aborted = new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(new Interruption())));
  aborted.catch(() => undefined);
  const answer: LibraryCall['answer'] = async (ask) => {
    requireWanted();
    return await Promise.race([ask(), aborted]);
  };
  const caller: Caller = {
    env,
    async askSecret(question) {
      const secret: unknown = askSecret === undefined ? '' : await answer(() => askSecret(question));
      if (typeof secret === 'string' && secret !== '') return new Secret(secret);
      throw new KeyferryError('secret-unavailable', `${question}: the session got no answer.`, {
        hint: 'Give openSession a function askSecret, or name another source for this secret.',
      });
    },
    onSecretInputs: () => undefined,
    notice: async (text) => notice(text),
    mention: async (text) => notice(text),
    showReading: async () => ({
      show(done, total) {
        progress({ state: 'reading', run: null, done, total, etaSeconds: null });
        requireWanted();
      },
      stop: () => undefined,
    }),
    onInterrupt: () => () => undefined,
  };
  const follow: Follow = async (begin) => {
    requireWanted();
    let run: string | null = null;
    const handle = await begin({
      notice,
      progress: ({ state, counts: { total, pending }, etaSeconds }) =>
        progress({ state, run, done: total - pending, total, etaSeconds }),
    });
    run = handle.run;
    if (signal.aborted) handle.interrupt();
    signal.addEventListener('abort', () => handle.interrupt());
    return await handle.result;
  };
  return { caller, follow, answer };
}
