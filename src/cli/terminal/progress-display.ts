/**
 * Shows the progress of a plan or a run on stderr. On a terminal of known width, one line is updated at most 10 times a
 * second. Otherwise a line is printed when the work on the items begins, and one every few seconds. With --json
 * there is no progress, because stderr is reserved for the error.
 */

import type { ReadingDisplay } from '../../operations/caller.ts';
import { bytesText, count, duration } from '../../primitives/encoding/quantities.ts';
import type { Progress } from '../../workflows/engine.ts';
import { laidOut, truncate } from './display-width.ts';
import type { Io } from './io.ts';
import { withOptions } from './printed-commands.ts';

export interface ProgressDisplay {
  show(progress: Progress): void;
  /** Prints a line that progress does not overwrite. */
  say(text: string): void;
  stop(): void;
}

/** The methods of `ora` that are used here. */
export interface Spinner {
  text: string;
  clear(): unknown;
  render(): unknown;
  stop(): unknown;
}

const REPAINT_MS = 100;
const PLAIN_MS = 2_000;
/** The other phases are usually short, and get a line only if they take long. */
const MAIN_PHASES: readonly Progress['state'][] = ['moving', 'rolling-back', 'waiting'];
/** The spinner's symbol, the space after it, and one free cell, because some terminals wrap a full line. */
const SPINNER_CELLS = 3;

export class PlainProgress implements ProgressDisplay {
  readonly #write: (line: string) => void;
  readonly #now: () => number;
  #phase: Progress['state'] | null = null;
  #shownAt: number;
  #last = '';

  constructor(write: (line: string) => void, now: () => number) {
    this.#write = write;
    this.#now = now;
    this.#shownAt = now();
  }

  show(progress: Progress): void {
    const isNewPhase = progress.state !== this.#phase && MAIN_PHASES.includes(progress.state);
    if (!isNewPhase && this.#now() - this.#shownAt < PLAIN_MS) return;
    const line = progressLine(progress, null);
    if (line === this.#last) return;
    this.#phase = progress.state;
    this.#shownAt = this.#now();
    this.#last = line;
    this.#write(line);
  }

  say(text: string): void {
    this.#write(text);
  }

  stop(): void {}
}

export interface SpinnerPorts {
  readonly spinner: Spinner;
  readonly write: (line: string) => void;
  readonly columns: () => number | null;
  readonly now: () => number;
}

export class SpinnerProgress implements ProgressDisplay {
  readonly #ports: SpinnerPorts;
  #shownAt = Number.NEGATIVE_INFINITY;
  #phase: Progress['state'] | null = null;
  #isStopped = false;

  constructor(ports: SpinnerPorts) {
    this.#ports = ports;
  }

  show(progress: Progress): void {
    const { spinner, columns, now } = this.#ports;
    if (progress.state === this.#phase && now() - this.#shownAt < REPAINT_MS) return;
    this.#phase = progress.state;
    this.#shownAt = now();
    spinner.text = progressLine(progress, Math.max(1, (columns() ?? 80) - SPINNER_CELLS));
  }

  say(text: string): void {
    const { spinner, write } = this.#ports;
    spinner.clear();
    write(text);
    spinner.render();
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#ports.spinner.stop();
  }
}

const SILENT: ProgressDisplay = { show() {}, say() {}, stop() {} };

export async function progressDisplay(io: Io, isJson: boolean): Promise<ProgressDisplay> {
  if (isJson) return SILENT;
  const write = (text: string): void =>
    void io.stderr.write(`${laidOut(withOptions(text, io), io.stderr.columns())}\n`);
  const now = (): number => performance.now();
  if (!io.stderr.isTerminal || io.stderr.columns() === null) return new PlainProgress(write, now);
  const { default: ora } = await import('ora');
  // ora must not touch stdin, so that Ctrl-C stays a signal. It must not hide the cursor, because a killed process
  // cannot show it again.
  const spinner = ora({
    text: 'Starting',
    stream: io.stderr.stream,
    interval: REPAINT_MS,
    discardStdin: false,
    hideCursor: false,
  });
  spinner.start();
  return new SpinnerProgress({ spinner, write, columns: () => io.stderr.columns(), now });
}

/** Shows how many keys or files were read, and then how many of them the planner has checked. */
export async function readingDisplay(
  io: Io,
  isJson: boolean,
  nouns: 'keys' | 'files' | 'objects',
): Promise<ReadingDisplay> {
  if (isJson) return { show() {}, stop() {} };
  const text = (done: number, total: number | null): string =>
    total === null ? `${count(done)} ${nouns} read` : `${count(done)} of ${count(total)} ${nouns} checked`;
  if (!io.stderr.isTerminal || io.stderr.columns() === null) {
    let shownAt = performance.now();
    return {
      show(done, total) {
        if (performance.now() - shownAt < PLAIN_MS) return;
        shownAt = performance.now();
        void io.stderr.write(`${text(done, total)}\n`);
      },
      stop() {},
    };
  }
  const { default: ora } = await import('ora');
  const spinner = ora({
    text: `Reading ${nouns}`,
    stream: io.stderr.stream,
    interval: REPAINT_MS,
    discardStdin: false,
    hideCursor: false,
  }).start();
  return {
    show(done, total) {
      spinner.text = text(done, total);
    },
    stop: () => void spinner.stop(),
  };
}

const PHASE_WORDS: Readonly<Record<Progress['state'], string>> = {
  planned: 'Starting',
  preparing: 'Preparing',
  proving: 'Prechecks',
  moving: 'Moving keys',
  finishing: 'Cleaning up',
  done: 'Done',
  failed: 'Failed',
  paused: 'Paused',
  waiting: 'Waiting for approval',
  cancelled: 'Cancelled',
  'rolling-back': 'Rolling back',
  'rolled-back': 'Rolled back',
};

export const phaseWords = (state: Progress['state']): string => PHASE_WORDS[state];

/** Formats the progress of a run as one line. Cuts the line to `cells` cells. Null: the line is not cut. */
export function progressLine(progress: Progress, cells: number | null): string {
  const { counts, rate, etaSeconds, bytes, waiting } = progress;
  const finished = counts.total - counts.pending;
  const parts = [progress.state === 'moving' ? progress.work : phaseWords(progress.state)];
  const share = (done: number, total: number): string => ` (${Math.floor((done / total) * 100)} %)`;
  if (counts.total > 0)
    parts.push(`${count(finished)} of ${count(counts.total)}${bytes ? '' : share(finished, counts.total)}`);
  if (bytes !== undefined) {
    const [done, total] = [bytesText(bytes.done), bytesText(bytes.total)];
    const [number, unit] = done.split(' ');
    parts.push(`${total.endsWith(` ${unit}`) ? number : done} of ${total}${share(bytes.done, bytes.total)}`);
  }
  if (counts.failed > 0) parts.push(`${count(counts.failed)} failed`);
  if (counts.needsAttention > 0) parts.push(`${count(counts.needsAttention)} need attention`);
  if (progress.state === 'moving' && rate !== null)
    parts.push(`${bytes ? bytesText(Math.round(rate)) : rate >= 10 ? count(Math.round(rate)) : rate.toFixed(1)}/s`);
  if (progress.state === 'moving' && etaSeconds !== null) parts.push(`${duration(etaSeconds)} left`);
  if (waiting !== undefined)
    parts.push(`${count(waiting.items)} waiting for ${waiting.device}, up to ${duration(waiting.seconds)}`);
  const line = parts.join(' · ');
  return cells === null ? line : truncate(line, cells);
}
