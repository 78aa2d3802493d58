/** Says how often a call is repeated while its device is busy, and how long keyferry waits in between. */

import type { Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { CallClock } from '../clock.ts';

/** Default number of attempts for a call that a busy device refuses. A step can set its own number with `retry`. */
export const TRANSIENT_ATTEMPTS = 6;
/** The same on a service with request quotas, which other programs use too. */
export const QUOTA_ATTEMPTS = 2 * TRANSIENT_ATTEMPTS;
export const MAX_BACKOFF_MS = 60_000;
export const BACKOFF = { backoff: 'exponential', delayMs: 100 } as const;

/**
 * Returns the delay before the next attempt in milliseconds: between half of the backoff time and all of it, and never
 * more than a minute. `attempt` counts from 1. `random` is between 0 and 1.
 */
export function backoffMs(
  retry: { readonly backoff: 'exponential' | 'fixed'; readonly delayMs: number },
  attempt: number,
  random: number,
): number {
  const base = retry.backoff === 'fixed' ? retry.delayMs : retry.delayMs * 2 ** (attempt - 1);
  const capped = Math.min(base, MAX_BACKOFF_MS);
  return Math.round(capped / 2 + (capped / 2) * random);
}

/**
 * Repeats a read while the device is busy. Rejects with the error of the last attempt. Use it only for reads outside of
 * a step: steps have their own retry policy, and a call that changes a device must not be repeated blindly.
 */
export async function withRetry<T>(clock: Pick<CallClock, 'sleep' | 'random'>, read: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await read();
    } catch (error) {
      const isTransient = error instanceof KeyferryError && error.scope === 'transient';
      if (!isTransient || attempt >= TRANSIENT_ATTEMPTS) throw error;
      await clock.sleep(backoffMs(BACKOFF, attempt, clock.random()));
    }
  }
}

/**
 * Returns the number of attempts from the playbook. The default is higher for a service with quotas, because it refuses
 * calls for a longer time than a busy HSM.
 */
export const attemptsOf = ({ retry, spec }: Step): number =>
  retry.attempts ?? (spec.deviceCalls === undefined ? TRANSIENT_ATTEMPTS : QUOTA_ATTEMPTS);
