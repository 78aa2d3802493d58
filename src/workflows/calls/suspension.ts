/** Stops the whole run from inside a step or a call. */
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';

/** Thrown when the whole run has to stop, not only one item. The item stays pending and continues on resume. */
export class Suspension extends Error {
  /** The event that the run's state machine receives. */
  readonly event: 'stopped' | 'refused' | 'approval.missing' | 'cancel';
  /** null: the operator stopped the run. */
  readonly error: KeyferryError | null;

  constructor(event: Suspension['event'], error: KeyferryError | null) {
    super(error?.message ?? 'interrupted');
    this.name = 'Suspension';
    this.event = event;
    this.error = error;
  }
}

const REFUSALS: ReadonlySet<string> = new Set([
  'wrapping-key-widened',
  'wrapping-key-swapped',
  'wrapping-key-not-local',
  'canary-failed',
]);

/**
 * Converts an error that stops the whole run. If a later attempt cannot succeed, the run is refused. Otherwise it
 * pauses or waits for an approval.
 */
export function suspensionOf(error: KeyferryError): Suspension {
  if (REFUSALS.has(error.code)) return new Suspension('refused', error);
  return new Suspension(error.code === 'approval-waiting' ? 'approval.missing' : 'stopped', error);
}
