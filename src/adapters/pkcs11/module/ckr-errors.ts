/**
 * Translates the return values (CKR_…) of PKCS#11 modules. For each value, the table has an error code, words for
 * operators, and whether a changing call that ended with it can have changed the device. Source: pkcs11-base §5.1 of
 * the versions 2.40 to 3.2. Argument, template and permission errors create nothing. After CKR_FUNCTION_FAILED, the
 * call "may not have been a total failure either". The table has all values of the standard. For a vendor's own value,
 * the outcome is unknown, unless the profile of the device explains it (vendor-errors.ts).
 */

import type { ErrorCode, ErrorScope } from '../../../primitives/errors/codes.ts';
import { doubtIf } from '../../../primitives/errors/doubt.ts';
import { type CallOutcome, KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { CKR, ckrName } from './constants.ts';
import { CryptokiError } from './cryptoki.ts';
import { VendorError } from './vendor-errors.ts';

interface Meaning {
  readonly code: ErrorCode;
  /** Says whether a changing call that ended with this value can have changed the device. */
  readonly outcome: Exclude<CallOutcome, 'applied'>;
  readonly words: string;
  readonly scope?: ErrorScope;
}

const refused = (words: string, code: ErrorCode = 'device-refused', scope?: ErrorScope): Meaning => ({
  code,
  outcome: 'not-applied',
  words,
  scope,
});
const unclear = (words: string): Meaning => ({ code: 'outcome-unknown', outcome: 'unknown', words });
const lost = (words: string, outcome: 'not-applied' | 'unknown' = 'unknown'): Meaning => ({
  code: 'device-lost',
  outcome,
  words,
});

const MEANINGS: ReadonlyMap<number, Meaning> = new Map<number, Meaning>([
  [CKR.HOST_MEMORY, unclear('the module ran out of memory')],
  [CKR.GENERAL_ERROR, unclear('the module reports an error that it cannot describe')],
  [CKR.FUNCTION_FAILED, unclear('the device failed and did not say why')],
  [CKR.FUNCTION_CANCELED, unclear('the call was cancelled')],
  [CKR.DEVICE_ERROR, unclear('the device reports an internal problem')],
  [CKR.DEVICE_REMOVED, lost('the device was removed')],
  [CKR.TOKEN_NOT_PRESENT, lost('the token was removed')],
  [CKR.TOKEN_NOT_RECOGNIZED, lost('the token is no longer recognised')],
  [CKR.SESSION_CLOSED, lost('the session was closed during the call')],
  [CKR.SESSION_HANDLE_INVALID, lost('the session is no longer valid')],
  [CKR.CRYPTOKI_NOT_INITIALIZED, lost('the module is no longer initialised', 'not-applied')],
  [
    CKR.USER_NOT_LOGGED_IN,
    refused(
      'the key asks for the PIN at each use (CKA_ALWAYS_AUTHENTICATE); keyferry can enter it only to sign or decrypt, not at a PIN pad, and not if the key has a PIN of its own',
      'key-not-permitted',
    ),
  ],
  [CKR.SLOT_ID_INVALID, lost('the slot no longer exists', 'not-applied')],
  [CKR.SESSION_COUNT, refused('the device has no free session', 'device-busy')],
  [CKR.OPERATION_ACTIVE, refused('another operation is active in the session', 'device-busy')],
  [CKR.DEVICE_MEMORY, refused('the device is full', 'device-refused', 'run')],
  [CKR.TOKEN_WRITE_PROTECTED, refused('the token is write-protected', 'device-refused', 'run')],
  [CKR.SESSION_READ_ONLY, refused('the session can only read', 'device-refused', 'run')],
  [CKR.FUNCTION_NOT_SUPPORTED, refused('the module does not have this function', 'capability-missing')],
  [CKR.ARGUMENTS_BAD, refused('the device does not accept the arguments or mechanism parameters')],
  [CKR.ATTRIBUTE_READ_ONLY, refused('an attribute cannot be set')],
  [CKR.ATTRIBUTE_SENSITIVE, refused('an attribute is not shown because the key is sensitive')],
  [CKR.ATTRIBUTE_TYPE_INVALID, refused('the device does not know one of the attributes')],
  [CKR.ATTRIBUTE_VALUE_INVALID, refused('the device does not accept the value of an attribute')],
  [CKR.TEMPLATE_INCOMPLETE, refused('the device needs another attribute')],
  [CKR.TEMPLATE_INCONSISTENT, refused('the device does not accept this combination of attributes')],
  [CKR.ACTION_PROHIBITED, refused('the device forbids this for the object', 'key-not-permitted')],
  [CKR.DATA_INVALID, refused('the device does not accept the data')],
  [CKR.DATA_LEN_RANGE, refused('the data is too long or too short')],
  [
    CKR.ENCRYPTED_DATA_INVALID,
    refused('the encrypted data cannot be decrypted: it belongs to another key, mechanism or hash'),
  ],
  [CKR.ENCRYPTED_DATA_LEN_RANGE, refused('the encrypted data is too long or too short')],
  [
    CKR.WRAPPED_KEY_INVALID,
    refused('the wrapped key cannot be unwrapped: it belongs to another wrapping key, mechanism or hash'),
  ],
  [CKR.WRAPPED_KEY_LEN_RANGE, refused('the wrapped key is too long or too short for the unwrapping key')],
  [CKR.KEY_HANDLE_INVALID, refused('the key no longer exists', 'key-not-found')],
  [CKR.OBJECT_HANDLE_INVALID, refused('the object no longer exists', 'key-not-found')],
  [CKR.WRAPPING_KEY_HANDLE_INVALID, refused('the wrapping key no longer exists', 'key-not-found')],
  [CKR.UNWRAPPING_KEY_HANDLE_INVALID, refused('the unwrapping key no longer exists', 'key-not-found')],
  [CKR.KEY_SIZE_RANGE, refused('the key is too long or too short for this operation')],
  [CKR.WRAPPING_KEY_SIZE_RANGE, refused('the wrapping key is too short for this key')],
  [CKR.UNWRAPPING_KEY_SIZE_RANGE, refused('the unwrapping key does not have the right size')],
  [CKR.KEY_TYPE_INCONSISTENT, refused('the key is not of the type that the mechanism needs')],
  [CKR.WRAPPING_KEY_TYPE_INCONSISTENT, refused('the wrapping key is not of the type that the mechanism needs')],
  [CKR.UNWRAPPING_KEY_TYPE_INCONSISTENT, refused('the unwrapping key is not of the type that the mechanism needs')],
  [CKR.KEY_FUNCTION_NOT_PERMITTED, refused('an attribute of the key forbids this use', 'key-not-permitted')],
  [CKR.KEY_INDIGESTIBLE, refused('the device does not compute a digest of this key')],
  [CKR.KEY_NOT_WRAPPABLE, refused('the device does not wrap keys of this kind', 'key-not-extractable')],
  [CKR.KEY_UNEXTRACTABLE, refused('the key is not extractable', 'key-not-extractable')],
  [CKR.MECHANISM_INVALID, refused('the device does not have the mechanism', 'mechanism-invalid')],
  [CKR.MECHANISM_PARAM_INVALID, refused('the device does not accept the mechanism parameters', 'mechanism-invalid')],
  [CKR.BUFFER_TOO_SMALL, refused('the answer did not fit')],
  [CKR.PIN_INCORRECT, refused('the PIN is wrong', 'login-refused')],
  [CKR.PIN_INVALID, refused('the PIN is not valid', 'login-refused')],
  [CKR.PIN_LEN_RANGE, refused('the PIN is too long or too short', 'login-refused')],
  [CKR.PIN_EXPIRED, refused('the PIN has expired', 'login-refused')],
  [CKR.PIN_LOCKED, refused('the PIN is locked', 'pin-locked')],

  // Values of the device as a whole
  [CKR.CANT_LOCK, refused('the module does not support several threads', 'capability-missing')],
  [CKR.NEED_TO_CREATE_THREADS, refused('the module cannot work without threads of its own', 'capability-missing')],
  [CKR.LIBRARY_LOAD_FAILED, lost('the module could not load a library that it needs', 'not-applied')],
  [CKR.CRYPTOKI_ALREADY_INITIALIZED, refused('the module is already initialised')],
  [CKR.TOKEN_NOT_INITIALIZED, refused('the token has not been initialised', 'device-refused', 'run')],
  [CKR.TOKEN_RESOURCE_EXCEEDED, refused('the token has no resources left for the call', 'device-busy')],
  [CKR.FIPS_SELF_TEST_FAILED, lost('a self-test of the token failed, and the token refuses all further work')],
  [CKR.OPERATION_NOT_VALIDATED, refused('the validation policy of the token, such as FIPS, forbids the operation')],
  [CKR.PENDING, unclear('the device is still working on the call')],

  // Values for certain keys and data
  [CKR.CURVE_NOT_SUPPORTED, refused('the device does not have the curve of the key', 'capability-missing')],
  [
    CKR.PARAMETER_SET_NOT_SUPPORTED,
    refused('the device does not have the parameter set of the key', 'capability-missing'),
  ],
  [CKR.DOMAIN_PARAMS_INVALID, refused('the device does not accept the domain parameters of the key')],
  [CKR.PUBLIC_KEY_INVALID, refused('the public key is not valid')],
  [CKR.KEY_EXHAUSTED, refused('the key has made all signatures that it can make', 'key-not-permitted')],
  [
    CKR.AEAD_DECRYPT_FAILED,
    refused('the encrypted data cannot be decrypted: it was changed, or it belongs to another key'),
  ],
  [CKR.SIGNATURE_INVALID, refused('the signature is wrong')],
  [CKR.SIGNATURE_LEN_RANGE, refused('the signature is too long or too short')],
  [CKR.INFORMATION_SENSITIVE, refused('the device does not show this information')],
  [CKR.EXCEEDED_MAX_ITERATIONS, refused('the device found no suitable numbers in time', 'device-busy')],
  [CKR.FUNCTION_REJECTED, refused('a person refused the operation at the device')],
  [CKR.RANDOM_NO_RNG, refused('the device has no random number generator', 'capability-missing')],
  [CKR.RANDOM_SEED_NOT_SUPPORTED, refused('the random number generator accepts no seed', 'capability-missing')],
  [CKR.SEED_RANDOM_REQUIRED, refused('the random number generator needs a seed first')],

  // Values that only C_Login and C_SetPIN return
  [CKR.USER_ALREADY_LOGGED_IN, refused('the user is already logged in')],
  [CKR.USER_ANOTHER_ALREADY_LOGGED_IN, refused('another user is logged in', 'login-refused')],
  [CKR.USER_TOO_MANY_TYPES, refused('too many users are logged in', 'login-refused')],
  [CKR.USER_TYPE_INVALID, refused('the device does not have this type of user', 'login-refused')],
  [CKR.USER_PIN_NOT_INITIALIZED, refused('the user has no PIN yet', 'login-refused')],
  [CKR.PIN_TOO_WEAK, refused('the PIN is too easy to guess', 'login-refused')],
  [CKR.NEW_PIN_MODE, refused('the device wants a new PIN first', 'login-refused')],
  [CKR.NEXT_OTP, refused('the device wants the next one-time password', 'login-refused')],

  // Values about sessions and operations that keyferry does not use, and refusals of calls in the wrong order
  ...[
    CKR.CANCEL,
    CKR.NO_EVENT,
    CKR.FUNCTION_NOT_PARALLEL,
    CKR.KEY_NOT_NEEDED,
    CKR.KEY_CHANGED,
    CKR.KEY_NEEDED,
    CKR.MUTEX_BAD,
    CKR.MUTEX_NOT_LOCKED,
    CKR.OPERATION_CANCEL_FAILED,
    CKR.OPERATION_NOT_INITIALIZED,
    CKR.SAVED_STATE_INVALID,
    CKR.SESSION_ASYNC_NOT_SUPPORTED,
    CKR.SESSION_EXISTS,
    CKR.SESSION_PARALLEL_NOT_SUPPORTED,
    CKR.SESSION_READ_ONLY_EXISTS,
    CKR.SESSION_READ_WRITE_SO_EXISTS,
    CKR.STATE_UNSAVEABLE,
  ].map((value): [number, Meaning] => [value, refused('the module does not accept the call in its present state')]),
]);

export interface CallContext {
  readonly device: string;
  /** The purpose of the call, in words: `unwrap the key "payments-1"`. */
  readonly operation: string;
  /**
   * reading: the call changes nothing.
   * changing: the call changes the device.
   * checking: the call reads the device after a change that was applied.
   */
  readonly effect: 'reading' | 'changing' | 'checking';
  /** See `Pkcs11Profile.keyFailureAdvice`. */
  readonly keyFailureAdvice?: string | undefined;
  /** The number of sessions that keyferry may use on the device. */
  readonly sessions?: number;
}

/** The calls that create or use a key. */
const KEY_CALLS = /^C_(GenerateKey|CreateObject|WrapKey|UnwrapKey|DeriveKey|DigestKey|Encrypt|Decrypt|Sign)/;

/** Returns a clause for the message. It is no hint, because the engine replaces the hint of a reconciled call. */
export const adviceFor = (error: CryptokiError, keyFailureAdvice: string | undefined): string =>
  keyFailureAdvice !== undefined && KEY_CALLS.test(error.call) && isUnexplained(error) ? `; ${keyFailureAdvice}` : '';

/** Returns the value that the module itself has returned, with its name. */
export function nativeOf(error: CryptokiError): { readonly name: string; readonly value: number } {
  if (error instanceof VendorError) return { name: error.code.name, value: error.code.value };
  return { name: ckrName(error.value), value: error.value };
}

/** Turns an error of a module into the error that operators see. Any other error is a bug and is returned unchanged. */
export function asKeyferryError(error: unknown, context: CallContext): unknown {
  if (error instanceof KeyferryError) return withOutcome(error, context);
  if (!(error instanceof CryptokiError)) return error;
  const meaning = MEANINGS.get(error.value) ?? unclear('the device returned an unknown error code');
  const isReading = context.effect === 'reading';
  // A read changes nothing, so it can simply be repeated after a failure without a reason.
  const isUnread = error.call === 'C_GetAttributeValue' && isFailedRead(error);
  const code = isReading && (meaning.code === 'outcome-unknown' || isUnread) ? 'device-busy' : meaning.code;
  const outcome = isReading ? 'not-applied' : context.effect === 'checking' ? 'unknown' : meaning.outcome;
  const native = nativeOf(error);
  const words = error instanceof VendorError ? error.code.words : meaning.words;
  const changed = doubtIf(outcome === 'unknown');
  // SoftHSM is such a device.
  const guess =
    error.call === 'C_UnwrapKey' && isUnexplained(error)
      ? '; some devices fail like this if the wrapped key is damaged or belongs to another key'
      : '';
  const mayBeOfOtherSession = meaning.code === 'key-not-found' && (context.sessions ?? 1) > 1;
  const advice = mayBeOfOtherSession ? `; ${ONE_SESSION_ADVICE}` : adviceFor(error, context.keyFailureAdvice);
  return new KeyferryError(
    code,
    `${context.device}: could not ${context.operation}: ${words}${guess}${advice} (${error.call}: ${native.name}).${changed}`,
    {
      outcome,
      device: context.device,
      operation: error.call,
      native,
      cause: error,
      scope: meaning.scope,
    },
  );
}

function withOutcome(error: KeyferryError, context: CallContext): KeyferryError {
  if (context.effect !== 'checking' || error.outcome === 'unknown') return error;
  return new KeyferryError(error.code, error.message, {
    outcome: 'unknown',
    scope: error.scope,
    hint: error.hint,
    cause: error,
    device: error.device,
    operation: error.operation,
    native: error.native,
  });
}

/** True if the call has certainly created and changed nothing. */
export const hadNoEffect = ({ value }: CryptokiError): boolean => MEANINGS.get(value)?.outcome === 'not-applied';

const TEMPLATE_REFUSALS: ReadonlySet<number> = new Set([
  CKR.ATTRIBUTE_TYPE_INVALID,
  CKR.ATTRIBUTE_VALUE_INVALID,
  CKR.ATTRIBUTE_READ_ONLY,
  CKR.TEMPLATE_INCONSISTENT,
  CKR.TEMPLATE_INCOMPLETE,
]);

/** True if the device refused the template. Then it has created nothing. */
export const isTemplateRefusal = (error: unknown): boolean =>
  error instanceof CryptokiError && TEMPLATE_REFUSALS.has(error.value);

const UNABLE: ReadonlySet<number> = new Set([
  CKR.KEY_INDIGESTIBLE,
  CKR.KEY_FUNCTION_NOT_PERMITTED,
  CKR.MECHANISM_INVALID,
  CKR.MECHANISM_PARAM_INVALID,
  CKR.KEY_TYPE_INCONSISTENT,
  CKR.KEY_SIZE_RANGE,
  CKR.WRAPPING_KEY_TYPE_INCONSISTENT,
  CKR.WRAPPING_KEY_SIZE_RANGE,
  CKR.FUNCTION_NOT_SUPPORTED,
  CKR.ARGUMENTS_BAD,
  CKR.KEY_NOT_WRAPPABLE,
  CKR.KEY_UNEXTRACTABLE,
  CKR.USER_NOT_LOGGED_IN,
  CKR.CURVE_NOT_SUPPORTED,
  CKR.PARAMETER_SET_NOT_SUPPORTED,
  CKR.DOMAIN_PARAMS_INVALID,
  CKR.OPERATION_NOT_VALIDATED,
  CKR.KEY_EXHAUSTED,
]);

/** True if this key cannot do this. Another method may work. */
export const isUnable = (error: unknown): boolean => error instanceof CryptokiError && UNABLE.has(error.value);

const UNDECRYPTABLE: ReadonlySet<number> = new Set([
  CKR.WRAPPED_KEY_INVALID,
  CKR.WRAPPED_KEY_LEN_RANGE,
  CKR.ENCRYPTED_DATA_INVALID,
  CKR.ENCRYPTED_DATA_LEN_RANGE,
  CKR.AEAD_DECRYPT_FAILED,
  CKR.DATA_INVALID,
  CKR.DATA_LEN_RANGE,
]);

/** True if the device says that it cannot decrypt the bytes with this key. */
export const isUndecryptable = (error: unknown): error is CryptokiError =>
  error instanceof CryptokiError && UNDECRYPTABLE.has(error.value);

const GONE: ReadonlySet<number> = new Set([CKR.OBJECT_HANDLE_INVALID, CKR.KEY_HANDLE_INVALID]);

const VENDOR_DEFINED = 0x80000000;

/** True if the module failed without a reason. Some objects cause such an error every time. */
export const isUnexplained = (error: unknown): error is CryptokiError =>
  error instanceof CryptokiError &&
  (error.value === CKR.FUNCTION_FAILED ||
    error.value === CKR.GENERAL_ERROR ||
    error.value >= VENDOR_DEFINED ||
    error.value < 0);

/** True if the same call in the same session may succeed a moment later. */
export function mayPass(error: unknown): error is CryptokiError {
  if (!(error instanceof CryptokiError) || error.value === CKR.OPERATION_ACTIVE) return false;
  const code = MEANINGS.get(error.value)?.code ?? 'outcome-unknown';
  return code === 'outcome-unknown' || code === 'device-busy';
}

/**
 * True if C_GetAttributeValue has failed without saying anything about the object, the session or the token. SoftHSM
 * answers CKR_ATTRIBUTE_VALUE_INVALID for an object whose class is not written yet.
 */
export const isFailedRead = (error: unknown): error is CryptokiError =>
  isRefusal(error) && error.value !== CKR.ATTRIBUTE_VALUE_INVALID;

/** True for every failure of a call after which the device, the login and the object still exist. */
export const isRefusal = (error: unknown): error is CryptokiError =>
  error instanceof CryptokiError && !isDoubtful(error) && MEANINGS.get(error.value)?.code !== 'device-lost';

export const isNotLoggedIn = (error: unknown): boolean =>
  error instanceof CryptokiError && error.value === CKR.USER_NOT_LOGGED_IN;

const SESSION_GONE: ReadonlySet<number> = new Set([CKR.SESSION_CLOSED, CKR.SESSION_HANDLE_INVALID]);

/** True if the session no longer exists. Its session objects no longer exist either. */
export const isSessionGone = (error: unknown): boolean =>
  error instanceof CryptokiError && SESSION_GONE.has(error.value);

const DOUBTFUL: ReadonlySet<number> = new Set([
  ...SESSION_GONE,
  ...GONE,
  CKR.WRAPPING_KEY_HANDLE_INVALID,
  CKR.UNWRAPPING_KEY_HANDLE_INVALID,
  CKR.USER_NOT_LOGGED_IN,
]);

/**
 * True if the login may have ended. After that, all handles of private objects are invalid, although the objects exist
 * (pkcs11-base §5.6).
 */
export const isDoubtful = (error: unknown): boolean => error instanceof CryptokiError && DOUBTFUL.has(error.value);

/**
 * True if the object of this handle no longer exists. connection.ts has checked the login before anybody else sees this
 * error.
 */
export const isGone = (error: unknown): boolean => error instanceof CryptokiError && GONE.has(error.value);

export const ONE_SESSION_ADVICE =
  'if the module accepts a handle only in the session that has found it, set sessions: 1 in the devices file';
