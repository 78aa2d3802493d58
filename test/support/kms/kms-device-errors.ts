/**
 * Returns the error with which a device call rejects. The test fails if the call succeeds, or if the error is a bug.
 */
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';

export async function caught(call: Promise<unknown>): Promise<KeyferryError> {
  try {
    await call;
  } catch (error) {
    if (error instanceof KeyferryError) return error;
    throw error;
  }
  throw new Error('the call was expected to fail');
}
