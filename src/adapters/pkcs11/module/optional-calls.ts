/**
 * The one rule for calls that are not essential. A module may refuse any call with any code, and CKR_FUNCTION_FAILED is
 * often final. So after a short retry, every failure counts as a refusal, and keyferry takes another way. A refusal
 * never shows that something is absent. The calls here must not create or change an object on the token.
 */

import { scopedState } from '../token-cache.ts';
import type { TokenCalls } from '../token-calls.ts';
import { isRefusal, mayPass } from './ckr-errors.ts';
import { CryptokiError, type Handle } from './cryptoki.ts';
import { withRetry } from './retried-reads.ts';

/** Returns the answer of the call, or its refusal. Rejects if the device, the login or the object is lost. */
export async function answerOrRefusal<T>(call: () => Promise<T>): Promise<T | CryptokiError> {
  try {
    return await withRetry(call);
  } catch (error) {
    if (isRefusal(error)) return error;
    throw error;
  }
}

/** For tests of a device, whose failure only leaves a question open. Returns null if the call keeps failing. */
export async function attempt<T>(call: () => Promise<T>): Promise<T | null> {
  try {
    return await withRetry(call);
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
    return null;
  }
}

/**
 * Returns the refusal of `call`, but only if the device does the similar call `control`. A failure without a reason
 * must also come again afterwards, because the device may have been busy. Returns null in all other cases.
 */
export async function provenRefusal(
  call: () => Promise<unknown>,
  control: () => Promise<unknown>,
): Promise<CryptokiError | null> {
  const first = await answerOrRefusal(call);
  if (!(first instanceof CryptokiError) || (await attempt(control)) === null) return null;
  const second = mayPass(first) ? await answerOrRefusal(call) : first;
  return second instanceof CryptokiError ? second : null;
}

/** For each purpose, the position of the way that has worked last. */
const workingWays = scopedState(() => new Map<string, number>());

/**
 * Returns the answer of the first way that the device does not refuse. That way comes first from then on, so that
 * thousands of keys do not wait for the same retries. If all are refused, rejects with the refusal of the usual way,
 * or with a failure that may pass.
 */
export async function firstAnswer<T>(scope: object, purpose: string, ways: readonly (() => Promise<T>)[]): Promise<T> {
  const working = workingWays(scope);
  const refusals: CryptokiError[] = [];
  for (const position of new Set([working.get(purpose) ?? 0, ...ways.keys()])) {
    const way = ways[position];
    if (way === undefined) continue;
    const answer = await answerOrRefusal(way);
    if (!(answer instanceof CryptokiError)) {
      working.set(purpose, position);
      return answer;
    }
    refusals[position] = answer;
  }
  throw refusals.find(mayPass) ?? refusals[0];
}

/** If a session object cannot be destroyed, it is deleted when its session ends. */
export async function discard(token: TokenCalls, ...objects: readonly Handle[]): Promise<void> {
  for (const object of objects) {
    try {
      await token.destroy(object);
    } catch (error) {
      if (!(error instanceof CryptokiError)) throw error;
    }
  }
}
