/** Limits how long a step waits for its device. */

import { DEFAULT_TIMEOUT_MS } from '../../device/adapter.ts';
import { quotaWaitMs } from '../../device/quota-waits.ts';
import type { Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';

/** After a timeout, keyferry waits this long for the call to return. Then the item needs attention. */
export const QUARANTINE_MS = 600_000;

/**
 * Rejects with `step-timeout` if the call takes too long. The call itself continues. keyferry asks the device for the
 * result only after the call has returned. The time in which `device` has waited for its quota does not count.
 */
export function withTimeout<T>(step: Step, device: string, call: Promise<T>): Promise<T> {
  const timeoutMs = step.timeoutMs ?? DEFAULT_TIMEOUT_MS;
  return new Promise((resolve, reject) => {
    let waitedMs = quotaWaitMs(device);
    const expire = (): void => {
      const extraMs = quotaWaitMs(device) - waitedMs;
      waitedMs += extraMs;
      if (extraMs > 0) {
        timer = setTimeout(expire, extraMs);
        return;
      }
      reject(
        new KeyferryError('step-timeout', `${step.target} ${step.action} took longer than ${timeoutMs / 1000} s`, {
          device: step.target,
          operation: step.action,
          outcome: step.spec.effect === 'read' ? 'not-applied' : 'unknown',
        }),
      );
    };
    let timer = setTimeout(expire, timeoutMs);
    call.then(
      (value) => {
        clearTimeout(timer);
        resolve(value);
      },
      (error: unknown) => {
        clearTimeout(timer);
        reject(error);
      },
    );
  });
}

/** Resolves when the call settles, whether it succeeds or fails. */
export const whenSettled = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => undefined,
    () => undefined,
  );

/** Resolves with false if the call has not returned within QUARANTINE_MS. */
export async function endsInTime(ended: Promise<unknown>): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<boolean>((resolve) => {
    timer = setTimeout(() => resolve(false), QUARANTINE_MS);
  });
  return Promise.race([ended.then(() => true), late]).finally(() => clearTimeout(timer));
}
