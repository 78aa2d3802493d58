/** Turns a KeyferryError into a value, for callers that report it later. Every other error is a bug, and is thrown. */
import { KeyferryError } from './keyferry-error.ts';

export function operatorError(error: unknown): KeyferryError {
  if (error instanceof KeyferryError) return error;
  throw error;
}

export function orError<Result>(read: () => Result): Result | KeyferryError {
  try {
    return read();
  } catch (error) {
    return operatorError(error);
  }
}

export function orNull<Result>(read: () => Result): Result | null {
  const result = orError(read);
  return result instanceof KeyferryError ? null : result;
}
