/**
 * The engine repeats a call only if its error says that nothing has changed. An adapter that forgets to say what has
 * happened must not cause a second copy, so silence means "unknown" here.
 */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';

/**
 * read: the call changes nothing. change: it may have changed the device. changed: it has, and something else failed.
 */
type Stage = 'read' | 'change' | 'changed';

/** Turns whatever the code of an adapter throws into an error with a safe outcome, and without these secrets. */
export function asKeyferryError(
  error: unknown,
  device: string,
  stage: Stage,
  secrets: readonly string[] = [],
): KeyferryError {
  const hidden = (text: string): string =>
    secrets.reduce((rest, secret) => (secret === '' ? rest : rest.replaceAll(secret, '[redacted]')), text);
  if (error instanceof KeyferryError) {
    const isUnknown = stage === 'changed' || (stage === 'change' && !error.isOutcomeStated);
    return new KeyferryError(error.code, hidden(error.message), {
      ...error.toRecord(),
      hint: hidden(error.hint),
      device: error.device ?? device,
      outcome: isUnknown ? 'unknown' : error.outcome,
    });
  }
  const message = hidden(`${device}: the adapter failed: ${error instanceof Error ? error.message : String(error)}`);
  return stage === 'read'
    ? new KeyferryError('adapter-failed', message, { device, outcome: 'not-applied' })
    : new KeyferryError('outcome-unknown', message, { device, outcome: 'unknown' });
}
