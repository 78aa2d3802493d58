/**
 * The ways in which a case ends early. The suite writes every message here itself, and keeps the device's words apart,
 * because they can name other keys and must stay out of the page that operators send on.
 */
import assert from 'node:assert/strict';
import type { ErrorCode } from '../primitives/errors/codes.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';

export class NotApplicable extends Error {
  /** The device's own explanation, or an empty text. */
  readonly detail: string;

  constructor(reason: string, detail = '') {
    super(reason);
    this.detail = detail;
  }
}

export function skip(reason: string, detail?: string): never {
  throw new NotApplicable(reason, detail);
}

/** An assertion of the suite. Other assertions come from the adapter, and their messages can contain anything. */
export class BrokenRule extends assert.AssertionError {
  /** The message without the compared values, which Node.js appends to it. */
  readonly rule: string;

  constructor(rule: string, values?: Readonly<Record<'actual' | 'expected', unknown>>) {
    super({ message: rule, ...(values && { ...values, operator: 'deepStrictEqual' }) });
    this.rule = rule;
  }
}

export function same(actual: unknown, expected: unknown, rule: string): void {
  try {
    assert.deepEqual(actual, expected);
  } catch {
    throw new BrokenRule(rule, { actual, expected });
  }
}

export function holds(condition: boolean, rule: string): asserts condition {
  if (!condition) throw new BrokenRule(rule);
}

/** Requires that `work` rejects with a KeyferryError. With `code`, the error must also say that nothing has changed. */
export async function refusal(work: Promise<unknown>, subject: string, code?: ErrorCode): Promise<KeyferryError> {
  const [result] = await Promise.allSettled([work]);
  holds(result.status === 'rejected', `The device must refuse ${subject}.`);
  const error: unknown = result.reason;
  holds(error instanceof KeyferryError, `The error for ${subject} must be a KeyferryError.`);
  const outcomes = code === undefined ? ['not-applied', 'unknown'] : ['not-applied'];
  holds(outcomes.includes(error.outcome), `The error for ${subject} must have the outcome ${outcomes.join(' or ')}.`);
  if (code !== undefined) same(error.code, code, `The error for ${subject} must have the code ${code}.`);
  return error;
}
