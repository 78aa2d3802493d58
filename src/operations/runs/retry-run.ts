/** Decides whether a run has anything to retry. */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isOver, type RunRecord, retryable } from '../status/run-record.ts';

/** Returns how many keys a retry would repeat. Throws `run-finished` if there are none. */
export function keysToRetry(record: RunRecord): number {
  const again = retryable(record);
  if (again > 0) return again;
  const message = `No key of run ${record.run} failed or needs attention; nothing was done.`;
  throw new KeyferryError('run-finished', message, { hint: hint(record) });
}

function hint({ run, state, counts }: RunRecord): string {
  if (counts.pending === 0) return `See: keyferry status ${run}`;
  return isOver(state)
    ? 'Start a new run for the others: keyferry run PLAYBOOK'
    : `Continue with the others: keyferry resume ${run}`;
}
