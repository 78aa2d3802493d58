/** A clock for the engine that passes over every sleep, so that no test waits for minutes. */
import { setImmediate } from 'node:timers/promises';
import type { CallClock } from '../../../src/workflows/clock.ts';

export interface SkippingClock extends CallClock {
  /** All sleeps together. */
  skippedMs: number;
}

/** Each sleep ends as soon as `isReady` says so. */
export function skippingClock(isReady: () => boolean = () => true): SkippingClock {
  const clock: SkippingClock = {
    skippedMs: 0,
    now: () => Date.now() + clock.skippedMs,
    random: () => 0,
    sleep: async (ms) => {
      while (!isReady()) await setImmediate();
      clock.skippedMs += Math.max(0, ms);
    },
  };
  return clock;
}
