/**
 * Handles Ctrl-C, SIGTERM and a closed terminal. During a run, the first signal lets the current device calls finish,
 * the second stops the run at once, and the third ends the process. Without a run, the first signal closes the open
 * devices and ends the command.
 */
import { Interruption } from '../../primitives/errors/interruption.ts';

/** The exit code of interrupted commands. */
export const INTERRUPTED = 130;

export interface Interruptible {
  readonly run: string;
  /** Says how the work goes on after an interruption. Default: with `keyferry resume`. */
  readonly afterwards?: string;
  interrupt(): void;
  abort(): void;
}

export interface Interrupts {
  /** Call this for every signal that arrives. */
  signal(): void;
  /**
   * Sends signals to this run from now on, until the returned function is called. `say` prints a line for the operator.
   */
  hold(run: Interruptible, say: (text: string) => void): () => void;
  /**
   * Keeps a signal back until the returned function is called, because a run that is beginning must not lose its
   * devices. A second signal ends the process. Throws Interruption if a signal is ending the command already.
   */
  defer(): () => void;
  /** True once a signal has begun to close the devices. All later failures and results are only effects of that. */
  isEnding(): boolean;
  /**
   * True if a run has received a signal. A run that had nothing left to do ends as usual, so a command with several
   * runs must look here before it goes on.
   */
  hasSignalledRun(): boolean;
  /** Registers a function to be called when the command is interrupted. Call the returned function to remove it. */
  onInterrupt(close: () => Promise<void>): () => void;
  /** Rejects with Interruption after the `onInterrupt` functions have finished. Never resolves. */
  readonly interrupted: Promise<never>;
}

/** After a signal, devices have this long to close. */
const CLOSE_TIMEOUT_MS = 3_000;

export function createInterrupts(endNow: () => void): Interrupts {
  const closers = new Set<() => Promise<void>>();
  let current: { readonly run: Interruptible; readonly say: (text: string) => void; signals: number } | null = null;
  let isEnding = false;
  let hasSignalledRun = false;
  let deferred: { hasSignal: boolean } | null = null;
  let reject: (reason: Interruption) => void = () => undefined;
  const interrupted = new Promise<never>((_resolve, rejectPromise) => {
    reject = rejectPromise;
  });
  interrupted.catch(() => undefined);

  const end = async (): Promise<void> => {
    const timeout = new Promise<void>((resolve) => setTimeout(resolve, CLOSE_TIMEOUT_MS).unref());
    await Promise.race([Promise.allSettled([...closers].map((close) => close())), timeout]);
    reject(new Interruption());
  };

  const signal = (): void => {
    if (deferred !== null) {
      if (deferred.hasSignal) endNow();
      deferred.hasSignal = true;
      return;
    }
    if (current === null) {
      if (isEnding) endNow();
      else {
        isEnding = true;
        void end();
      }
      return;
    }
    hasSignalledRun = true;
    current.signals += 1;
    if (current.signals === 1) {
      const { run, afterwards = `Resume with: keyferry resume ${run}` } = current.run;
      current.say(`Interrupted: waiting for the running device calls. Press Ctrl-C again to stop now. ${afterwards}`);
      current.run.interrupt();
    } else if (current.signals === 2) {
      current.say('Stopping now. On resume, keyferry asks the devices about the interrupted calls.');
      current.run.abort();
    } else endNow();
  };

  return {
    interrupted,
    signal,
    isEnding: () => isEnding,
    hasSignalledRun: () => hasSignalledRun,
    defer() {
      if (isEnding) throw new Interruption();
      const mine = { hasSignal: false };
      deferred = mine;
      return () => {
        deferred = null;
        if (mine.hasSignal) signal();
      };
    },
    hold(run, say) {
      const mine = { run, say, signals: 0 };
      current = mine;
      return () => {
        if (current === mine) current = null;
      };
    },
    onInterrupt(close) {
      closers.add(close);
      return () => {
        closers.delete(close);
      };
    },
  };
}
