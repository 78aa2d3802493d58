/** The errors of a journal that cannot be read, or whose content is wrong. */
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { sqliteCode, stateError } from '../../../primitives/storage/sqlite.ts';

/**
 * The error for a journal with unexpected content. `what` is a clause without a full stop, such as "entry 17 was
 * altered".
 */
export function journalDamaged(run: string, what: string, cause?: unknown): KeyferryError {
  return new KeyferryError('journal-damaged', `The journal of run ${run} is damaged: ${what}. Nothing was changed.`, {
    cause,
  });
}

/**
 * Runs `read` and converts SQLite errors. An error about the content of the file means that the journal is damaged.
 * Other errors mean that the file cannot be read.
 */
export function readingJournal<T>(run: string, dir: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw readError(run, dir, error);
  }
}

export function readError(run: string, dir: string, error: unknown): unknown {
  const native = sqliteCode(error);
  if (native === undefined) return error;
  const reason = (error as Error).message;
  const isOtherSchema = native === 'SQLITE_ERROR' && /^no such (?:table|column|index)/.test(reason);
  if (native === 'SQLITE_CORRUPT' || native === 'SQLITE_NOTADB' || isOtherSchema)
    return journalDamaged(run, reason, error);
  return stateError(error, { what: `The journal of run ${run} could not be read`, dir });
}
