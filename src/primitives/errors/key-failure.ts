/** Tells the failure of a question about one key from a failure that must stop the command. */
import { KeyferryError } from './keyferry-error.ts';

/**
 * Returns the message as a clause, and throws every error that concerns more than this key. Unknown error codes count
 * as transient, but one key can return them for ever. That must not hold up the other keys.
 */
export function failureOfKey(error: unknown): string {
  if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
  return error.message.replace(/\.$/, '');
}
