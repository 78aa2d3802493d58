/** Turns refused commands, missing replies and invalid replies of a YubiHSM into errors for operators. */

import type { ErrorCode, ErrorScope } from '../../../primitives/errors/codes.ts';
import { doubtIf } from '../../../primitives/errors/doubt.ts';
import { type CallOutcome, KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { Command } from '../commands/command.ts';
import type { ConnectorFailure } from '../connector/connector.ts';
import type { WireError } from '../wire/bytes.ts';
import { commandName, DEVICE_ERROR, deviceErrorName } from '../wire/frame.ts';

/** Describes a call for its error messages. */
export interface CallContext {
  /** Name of the device in the devices file. */
  readonly device: string;
  /** The name of the command, for example `put-symmetric-key`. */
  readonly operation: string;
  readonly effect: Command<unknown, unknown>['effect'];
}

export const contextOf = (device: string, command: Pick<Command<never, unknown>, 'code' | 'effect'>): CallContext => ({
  device,
  operation: commandName(command.code),
  effect: command.effect,
});

/** For a request that cannot be encoded. Nothing was sent. */
export function encodingError(context: CallContext, cause: WireError): KeyferryError {
  return new KeyferryError(
    'argument-invalid',
    `${context.device}: could not ${context.operation}: ${cause.message}. Nothing was sent.`,
    { device: context.device, operation: context.operation, cause },
  );
}

/** For a missing reply: the connector cannot be reached, or it did not answer in time. */
export function noReplyError(context: CallContext, failure: ConnectorFailure): KeyferryError {
  const mayHaveChanged = failure.wasSent && context.effect !== 'read';
  return new KeyferryError(
    failure.code,
    `${context.device}: could not ${context.operation}: ${failure.message}.${doubtIf(mayHaveChanged)}`,
    {
      outcome: mayHaveChanged ? 'unknown' : 'not-applied',
      device: context.device,
      operation: context.operation,
      cause: failure,
      hint: failure.hint,
    },
  );
}

/** For a reply that breaks the protocol, or that is not proven to come from the device. The session has been closed. */
export function invalidReplyError(context: CallContext, what: string, cause?: unknown): KeyferryError {
  const mayHaveChanged = context.effect !== 'read';
  return new KeyferryError(
    'reply-malformed',
    `${context.device}: could not ${context.operation}: ${what}. The session was closed.${doubtIf(mayHaveChanged)}`,
    {
      outcome: mayHaveChanged ? 'unknown' : 'not-applied',
      // keyferry finds out whether the device has changed by reading it, never by sending the command again.
      ...(mayHaveChanged ? { scope: 'item' } : {}),
      device: context.device,
      operation: context.operation,
      cause,
    },
  );
}

/**
 * For an error message outside the session's protection. Anybody on the way can have written it, so it says nothing
 * about objects. The session is over, and nobody knows what happened to the command.
 */
export function sessionLostError(context: CallContext, errorName: string): KeyferryError {
  const mayHaveChanged = context.effect !== 'read';
  return new KeyferryError(
    mayHaveChanged ? 'outcome-unknown' : 'device-busy',
    `${context.device}: could not ${context.operation}: the session ended (${errorName}, without proof that the device said so).` +
      doubtIf(mayHaveChanged),
    {
      outcome: mayHaveChanged ? 'unknown' : 'not-applied',
      device: context.device,
      operation: context.operation,
    },
  );
}

export function plainRefusal(context: CallContext, error: number): KeyferryError {
  const name = deviceErrorName(error);
  const isUnknown = error === DEVICE_ERROR['invalid-command'];
  const why = isUnknown ? 'its firmware does not have the command' : 'the device refused it';
  return new KeyferryError(
    isUnknown ? 'capability-missing' : 'device-refused',
    `${context.device}: could not ${context.operation}: ${why} (${name})`,
    { scope: 'run', device: context.device, operation: context.operation, native: { name, value: error } },
  );
}

/**
 * The meaning of an error byte inside a session, where errors are authenticated. `outcome` says whether a changing
 * command may have changed the device. Yubico documents only the names of the errors, so the outcome is `unknown` where
 * the name does not make it clear.
 */
interface Meaning {
  readonly code: ErrorCode;
  readonly outcome: Exclude<CallOutcome, 'applied'>;
  readonly words: string;
  readonly scope?: ErrorScope;
  readonly hint?: string;
}

const refused = (words: string, details: Partial<Omit<Meaning, 'words'>> = {}): Meaning => ({
  code: 'device-refused',
  outcome: 'not-applied',
  words,
  ...details,
});
const unclear = (words: string, scope?: ErrorScope): Meaning => ({
  code: 'outcome-unknown',
  outcome: 'unknown',
  words,
  scope,
});

/**
 * The value disables the entries for sessions (03, 04, 40) and for reading objects and options (41, 43, 48, 4e, 50,
 * 54). Source: YubiHSM 2 user guide, "Set Command Audit Option".
 */
const LOG_FILLS_AGAIN =
  'If the log is full again before a key has moved, its 62 entries are too few for the commands that the option command-audit records. ' +
  'Ask your auditor to stop recording sessions and reads during the migration:\n' +
  '  yubihsm-shell -a put-option --opt-name command-audit --opt-value 0300040040004100430048004e0050005400\n' +
  'If that is not enough, force-audit must be off meanwhile. Only a reset changes an option that was set to 02.';

const MEANINGS: ReadonlyMap<number, Meaning> = new Map<number, Meaning>([
  [
    DEVICE_ERROR['invalid-command'],
    refused('its firmware does not have the command', {
      code: 'capability-missing',
      hint: 'keyferry devices shows the firmware; choose a route that it can do.',
    }),
  ],
  [DEVICE_ERROR['invalid-data'], refused('it does not accept the values, or a wrapped object could not be opened')],
  [DEVICE_ERROR['invalid-session'], refused('the session is not valid', { code: 'device-busy' })],
  [DEVICE_ERROR['authentication-failed'], refused('the encrypted data is damaged, or belongs to another key')],
  [DEVICE_ERROR['sessions-full'], refused('it has no session left', { code: 'device-busy' })],
  [DEVICE_ERROR['session-failed'], refused('the session could not be made', { code: 'device-busy' })],
  [DEVICE_ERROR['storage-failed'], unclear('its storage failed or is full', 'run')],
  [DEVICE_ERROR['wrong-length'], refused('a value does not have the length that it expects')],
  [
    DEVICE_ERROR['insufficient-permissions'],
    refused('a capability or a domain is missing', {
      code: 'key-not-permitted',
      hint: 'Compare the capabilities of the authentication key, of the object and (delegated) of the wrap key.',
    }),
  ],
  [
    DEVICE_ERROR['log-full'],
    refused('its audit log is full and force-audit is on', {
      scope: 'run',
      hint:
        'Save the log with the action read-log, and free it with acknowledge-log. If the full log stops these too, use "audit get" and "audit set" in yubihsm-shell. Then try again. ' +
        LOG_FILLS_AGAIN,
    }),
  ],
  [
    DEVICE_ERROR['object-not-found'],
    refused("the object does not exist in the session's domains", { code: 'key-not-found' }),
  ],
  [DEVICE_ERROR['invalid-id'], refused('an object cannot have this id')],
  [DEVICE_ERROR['ssh-ca-constraint-violation'], refused('the template of the SSH certificate forbids it')],
  [DEVICE_ERROR['invalid-otp'], refused('the one-time password is not valid')],
  [
    DEVICE_ERROR['demo-mode'],
    refused('it is in demo mode and must be unplugged and plugged in again', { scope: 'run' }),
  ],
  [DEVICE_ERROR['object-exists'], refused('an object of this type and id already exists')],
  [
    DEVICE_ERROR['algorithm-disabled'],
    refused('the algorithm is disabled on this device', { code: 'capability-missing' }),
  ],
  [DEVICE_ERROR['command-unexecuted'], unclear('it says that the command did not end')],
]);

export function deviceRefusal(error: number, context: CallContext): KeyferryError {
  const meaning = MEANINGS.get(error) ?? unclear('the device returned an unknown error code');
  const isReading = context.effect === 'read';
  const outcome = isReading ? 'not-applied' : meaning.outcome;
  // A read that failed for an unknown reason has changed nothing, so it may be repeated.
  const code = isReading && meaning.code === 'outcome-unknown' ? 'device-busy' : meaning.code;
  const name = deviceErrorName(error);
  const changed = doubtIf(outcome === 'unknown');
  return new KeyferryError(
    code,
    `${context.device}: could not ${context.operation}: ${meaning.words} (${name}).${changed}`,
    {
      outcome,
      device: context.device,
      operation: context.operation,
      native: { name, value: error },
      scope: meaning.scope,
      hint: meaning.hint,
    },
  );
}
