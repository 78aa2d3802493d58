/** Measures how fast a run works, for the display. */
import type { CallClock } from '../clock.ts';

/** The rate is measured over the last 30 seconds. */
const WINDOW_MS = 30_000;
const MINIMUM_CALLS = 30;

export class SlidingRate {
  readonly #marks: { readonly at: number; readonly finished: number }[] = [];
  #finished = 0;
  #calls = 0;

  /** `amount` is the number of items, or of bytes in files. */
  finished(now: number, amount = 1): void {
    this.#finished += amount;
    this.#calls += 1;
    const last = this.#marks.at(-1);
    // Four samples per second are enough, even if items finish faster.
    if (last === undefined || now - last.at >= 250) this.#marks.push({ at: now, finished: this.#finished });
    while (this.#marks.length > 2 && now - (this.#marks[0]?.at ?? now) > WINDOW_MS) this.#marks.shift();
  }

  /**
   * Returns the amount per second. Returns null before the 30th call of `finished`, because a rate from fewer calls is
   * misleading.
   */
  rate(now: number): number | null {
    const first = this.#marks[0];
    if (first === undefined || this.#calls < MINIMUM_CALLS) return null;
    const seconds = (now - first.at) / 1000;
    return seconds <= 0 ? null : (this.#finished - first.finished) / seconds;
  }
}

/** Counts the bytes of the files that a run re-encrypts, because a single file can take hours. */
export class FileBytes {
  readonly #clock: Pick<CallClock, 'now'>;
  readonly #rate = new SlidingRate();
  /** Maps the files in work to the number of bytes that are done. */
  readonly #inWork = new Map<string, number>();
  #total = 0;
  #finished = 0;

  constructor(clock: Pick<CallClock, 'now'>) {
    this.#clock = clock;
  }

  /** Adds a file to the total. */
  expect(size: number): void {
    this.#total += size;
  }

  /** A file may begin again, for example after a device was busy. */
  begin(path: string): void {
    this.#inWork.set(path, 0);
  }

  add(path: string, bytes: number): void {
    this.#inWork.set(path, (this.#inWork.get(path) ?? 0) + bytes);
    this.#rate.finished(this.#clock.now(), bytes);
  }

  /** The file needs no more work, whether it is re-encrypted or has failed. */
  finish(path: string, size: number): void {
    this.#inWork.delete(path);
    this.#finished += size;
  }

  /** Returns null if all files together are so small that people need not see bytes. */
  progress(): { readonly done: number; readonly total: number; readonly rate: number | null } | null {
    if (this.#total < SHOWN_BYTES) return null;
    const done = [...this.#inWork.values()].reduce((sum, bytes) => sum + bytes, this.#finished);
    return { done: Math.floor(done), total: this.#total, rate: this.#rate.rate(this.#clock.now()) };
  }
}

const SHOWN_BYTES = 100_000_000;
