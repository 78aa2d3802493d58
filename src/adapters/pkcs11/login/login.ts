/**
 * Logs in to PKCS#11 tokens without ever locking them. The token's flags are read before each attempt (pkcs11-base
 * §3.2). After a refusal, no process with this state directory tries the same PIN again, until the operator changes it
 * or gives --retry-pin. Each attempt is recorded before it is made. If keyferry crashes then, the token's flags decide,
 * because they show whether a wrong PIN was counted. Some devices do not keep these flags, so the number of attempts
 * without an answer is limited.
 */

import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ErrorCode } from '../../../primitives/errors/codes.ts';
import { type ErrorDetails, KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../../primitives/keys/secret.ts';
import { withLock } from '../../../primitives/storage/lock.ts';
import { RefusedPins, type RememberedPin } from '../../../primitives/storage/refused-pins.ts';
import { statePath } from '../../../primitives/storage/state-records.ts';
import { isLuna, LUNA_ROLE_ADVICE } from '../luna.ts';
import { CKF, CKR, CKU, ckrName } from '../module/constants.ts';
import { type Cryptoki, CryptokiError, type Handle, type TokenInfo } from '../module/cryptoki.ts';
import { demandsLogin, NO_SUCH_LOGIN } from './login-need.ts';

/** Logs in to a token, and remembers refused PINs. */
export interface LoginGuard {
  /**
   * An empty `pin`: somebody enters the PIN at the device. `userType`: CKU.USER by default, or CKU.CONTEXT_SPECIFIC for
   * one operation.
   */
  login(module: Cryptoki, session: Handle, token: TokenInfo, pin: Secret, userType?: number): Promise<void>;
  /** Rejects if the token's flags already rule out a login. Absent: only `login` looks at them. */
  requireAttempt?(module: Cryptoki, token: TokenInfo): Promise<void>;
  /** Absent: no later command knows which keys the token has refused. */
  refusedKeys?(token: TokenInfo): RefusedKeys;
}

/** The keys whose use a token has refused in a way that may lock them. `name` identifies a key in every process. */
export interface RefusedKeys {
  isEmpty(): boolean;
  /** With --retry-pin, the key is forgotten, and the answer is false. */
  has(name: string): Promise<boolean>;
  add(name: string): Promise<void>;
}

export interface LoginGuardOptions {
  /** Absolute path of the state directory. */
  readonly home: string;
  /** Name in the devices file, for errors. */
  readonly device: string;
  /** The adapter in the devices file. If it is absent, only the token says which product this is. */
  readonly adapter?: string;
  /**
   * True with `--retry-pin`: a PIN that was refused before may be tried once more. A token with only one attempt left
   * is still refused.
   */
  readonly retryPin: boolean;
  /** True if somebody is asked for the PIN. */
  readonly isPinAsked?: boolean | undefined;
  /** True if it is certain that nobody has lowered the number of wrong PINs that the device allows. */
  readonly hasDefaultLimit?: boolean;
}

/** A login over a network takes seconds. If a login hangs, the timeout of the device host ends it. */
const LOCK_WAIT_MS = 30_000;

const TOKEN_READ_PATIENCE_MS = 2_000;

const REFUSED: ReadonlySet<number> = new Set([
  CKR.PIN_INCORRECT,
  CKR.PIN_INVALID,
  CKR.PIN_LEN_RANGE,
  CKR.PIN_EXPIRED,
  CKR.PIN_LOCKED,
]);

/**
 * After these errors, the device cannot have checked the PIN. After any other error, the attempt may have been counted.
 */
const NOT_TRIED: ReadonlySet<number> = new Set([
  CKR.SLOT_ID_INVALID,
  CKR.ARGUMENTS_BAD,
  CKR.SESSION_CLOSED,
  CKR.SESSION_HANDLE_INVALID,
  CKR.TOKEN_NOT_PRESENT,
  CKR.TOKEN_NOT_RECOGNIZED,
  ...NO_SUCH_LOGIN,
  CKR.CRYPTOKI_NOT_INITIALIZED,
  0x104, // CKR_USER_ANOTHER_ALREADY_LOGGED_IN
]);

/** The device had no room for the call. CloudHSM's Client SDK 3 uses the first code (user guide, "HSM throttling"). */
const BUSY: ReadonlySet<number> = new Set([CKR.OPERATION_ACTIVE, CKR.SESSION_COUNT, CKR.TOKEN_RESOURCE_EXCEEDED]);

/** Sources: CloudHSM user guide, "Authenticate to the PKCS #11 library"; Yubico, "YubiHSM 2 PKCS#11 module". */
const PIN_FORMS =
  'Write the secret of "pin:" in the form that the module needs. AWS CloudHSM: user:password. YubiHSM: the four hex digits of the ' +
  'authentication key, then its password. Other devices: see the manual.';

export function createLoginGuard(options: LoginGuardOptions): LoginGuard {
  const refusedPins = new RefusedPins(options.home);
  let { retryPin } = options;
  const acceptedPins = new Map<string, Secret>();
  const inTurn = ({ serial }: TokenInfo, work: () => Promise<void>): Promise<void> => {
    const purpose = `the login of device ${options.device}`;
    return withLock({ path: lockPath(options.home, serial), waitMs: LOCK_WAIT_MS, purpose }, work);
  };
  return {
    refusedKeys({ serial }) {
      // One more entry says that the token has any such key.
      const [account, anyKey] = [`${serial} keys`, 'any'];
      return {
        isEmpty: () => refusedPins.recall(account, anyKey) === undefined,
        async has(name) {
          if (refusedPins.recall(account, name) === undefined) return false;
          if (options.retryPin) await refusedPins.forget(account, name);
          return !options.retryPin;
        },
        async add(name) {
          for (const entry of [anyKey, name]) await refusedPins.remember(account, entry, options.device, 'refused');
        },
      };
    },
    async requireAttempt(module, token) {
      // A PIN from a file costs nobody's time, and `login` can say whether it is the one that was refused.
      if (options.isPinAsked !== true) return;
      await inTurn(token, async () => {
        const { flags } = await duringOtherLogins(() => module.C_GetTokenInfo(token.slot));
        checkFlags({ token, options: { ...options, retryPin } }, flags);
      });
    },
    async login(module, session, token, pin, userType = CKU.USER) {
      const memory = pin.reveal() === '' ? NO_MEMORY : refusedPins;
      // A signing key that asks for a PIN at each use (CKU_CONTEXT_SPECIFIC) may have another PIN than the token. So
      // its refusals are remembered separately.
      const account = userType === CKU.USER ? token.serial : `${token.serial} at each use`;
      const attempt = { module, session, token, pin, userType, account, memory, options: { ...options, retryPin } };
      // --retry-pin is only for the first login. A login after a lost connection does not repeat a PIN that was
      // refused.
      retryPin = false;
      // A PIN that the token has accepted before the connection was lost is no wrong one.
      const isRisky = mayLockEarly(token, options) && acceptedPins.get(account) !== pin;
      await inTurn(token, () => guardedLogin(attempt, isRisky ? 1 : UNANSWERED_TRIES));
      acceptedPins.set(account, pin);
    },
  };
}

type PinMemory = Pick<RefusedPins, 'recall' | 'remember' | 'forget' | 'restore'>;

/** For PINs that somebody enters at the device, because keyferry does not know them. */
const NO_MEMORY: PinMemory = {
  recall: () => undefined,
  remember: async () => undefined,
  forget: async () => undefined,
  restore: async () => undefined,
};

/** Fewer attempts than devices allow by default before they lock the PIN: CloudHSM allows five, Luna ten. */
const UNANSWERED_TRIES = 4;

/**
 * The security officer of a Luna can lower its limit with partition policy 20, which PKCS#11 does not show.
 * https://thalesdocs.com/gphsm/luna/7/docs/network/Content/admin_partition/partition_roles/partition_login.htm
 */
const mayLockEarly = ({ model }: TokenInfo, { adapter, hasDefaultLimit }: LoginGuardOptions): boolean =>
  isLuna({ adapter, model }) && hasDefaultLimit !== true;

/**
 * True if a process was probably killed before the device answered. The PIN may be tried again then, unlike a PIN that
 * the device refused.
 */
const mayHaveCrashed = (remembered: RememberedPin, maxTries: number): boolean =>
  remembered.state === 'trying' && (remembered.unanswered ?? 1) < maxTries;

interface Attempt {
  readonly module: Cryptoki;
  readonly session: Handle;
  readonly token: TokenInfo;
  readonly pin: Secret;
  readonly userType: number;
  /** The name under which `memory` has the PIN. */
  readonly account: string;
  readonly memory: PinMemory;
  readonly options: LoginGuardOptions;
}

async function guardedLogin(attempt: Attempt, maxTries: number): Promise<void> {
  const { module, session, token, pin, userType, account, memory, options } = attempt;
  const remembered = memory.recall(account, pin);
  if (remembered !== undefined && !options.retryPin && !mayHaveCrashed(remembered, maxTries))
    throw rememberedError(attempt, remembered);
  // The flags are read again, because another process may have used up attempts since `token` was read.
  const { flags } = await duringOtherLogins(() => module.C_GetTokenInfo(token.slot));
  if (memory === NO_MEMORY && !hasPinPad({ flags }))
    throw loginError(attempt, 'secret-unavailable', 'needs a PIN, and the devices file has none', {
      hint: 'Add it: pin: { env: … }',
    });
  checkFlags(attempt, flags);
  await memory.remember(account, pin, options.device, 'trying');
  try {
    await module.C_Login(session, userType, pin.reveal());
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
    if (error.value !== CKR.USER_ALREADY_LOGGED_IN) throw await reconcileFailure(attempt, error, remembered);
  }
  await memory.forget(account, pin);
}

/**
 * Some tokens with a PIN pad refuse every PIN that a program gives, and others accept one, such as the challenge secret
 * of a Luna.
 */
const PIN_PAD =
  'This token has a PIN pad. If the PIN has to be entered there, delete "pin:" from its entry in the devices file.';

const NO_LOGIN = 'If this token has no login at all, delete "pin:" from its entry in the devices file.';

const hasPinPad = ({ flags }: Pick<TokenInfo, 'flags'>): boolean => (flags & CKF.PROTECTED_AUTHENTICATION_PATH) !== 0;

/** Names the usual mistake with a PIN of this product. The text is empty, or ends with a space. */
function productAdvice({ token: { model }, pin, options: { adapter } }: Attempt): string {
  if (isLuna({ adapter, model })) return `${LUNA_ROLE_ADVICE} `;
  return adapter === 'cloudhsm' && !pin.reveal().includes(':')
    ? 'AWS CloudHSM needs the PIN in the form user:password, and this PIN has no colon. '
    : '';
}

async function reconcileFailure(
  attempt: Attempt,
  error: CryptokiError,
  earlier: RememberedPin | undefined,
): Promise<KeyferryError> {
  const { token, pin, account, memory, options } = attempt;
  const native = { name: ckrName(error.value), value: error.value };
  const isPinUnwanted = memory !== NO_MEMORY && hasPinPad(token);
  if (REFUSED.has(error.value)) {
    await memory.remember(account, pin, options.device, 'refused');
    if (error.value === CKR.PIN_LOCKED) return lockedError(attempt, native);
    return loginError(attempt, 'login-refused', `refused the PIN (${native.name})`, {
      native,
      hint: `${isPinUnwanted ? `${PIN_PAD} ` : ''}${productAdvice(attempt)}Find out how many attempts are left, and correct the secret. Then run "keyferry devices --retry-pin" once. Until then, other machines may not log in to this token either.`,
    });
  }
  if (BUSY.has(error.value)) {
    await memory.restore(account, pin, earlier);
    return loginError(attempt, 'device-busy', `was too busy for a login (${native.name})`, { native });
  }
  if (NOT_TRIED.has(error.value)) {
    await memory.restore(account, pin, earlier);
    if (error.value === CKR.ARGUMENTS_BAD) {
      const what = `does not accept a PIN of this form (${native.name}); the PIN was not tried`;
      return loginError(attempt, 'login-refused', what, { native, hint: isPinUnwanted ? PIN_PAD : PIN_FORMS });
    }
    return loginError(attempt, 'device-unreachable', `refused the login (${native.name}) before it checked the PIN`, {
      native,
      ...(error.value === CKR.USER_PIN_NOT_INITIALIZED
        ? { hint: 'Ask the security officer to set a PIN for this token.' }
        : {}),
    });
  }
  const trying = memory.recall(account, pin);
  // A failure does not take back the refusal that --retry-pin has set aside for one attempt.
  if (earlier?.state === 'refused') await memory.restore(account, pin, earlier);
  // A token that demands no login may refuse one with any code. The PIN then waits for --retry-pin, but is not wrong.
  else if (!demandsLogin(token) && trying !== undefined)
    await memory.restore(account, pin, { ...trying, unanswered: UNANSWERED_TRIES });
  return loginError(
    attempt,
    'device-unreachable',
    `failed during the login (${native.name}); the device may have counted an attempt`,
    {
      native,
      outcome: 'unknown',
      hint: 'The PIN may be right, because a busy device fails like this too. Check that the device works and how many attempts are left, then pass --retry-pin.',
    },
  );
}

type Subject = Pick<Attempt, 'token' | 'options'>;

function checkFlags(attempt: Subject, flags: number): void {
  if ((flags & CKF.USER_PIN_LOCKED) !== 0) throw lockedError(attempt);
  if ((flags & CKF.USER_PIN_FINAL_TRY) !== 0)
    throw loginError(attempt, 'login-risky', 'has one attempt left before its PIN is locked, so keyferry tried no PIN');
  if ((flags & CKF.USER_PIN_COUNT_LOW) !== 0 && !attempt.options.retryPin)
    throw loginError(
      attempt,
      'login-risky',
      'has counted a wrong PIN since the last successful login, perhaps from another machine, so keyferry tried no PIN',
      {
        hint: 'Correct the wrong PIN. Then run "keyferry devices --retry-pin" once on a machine whose PIN is right. This login resets the counter for all machines.',
      },
    );
}

function rememberedError(attempt: Attempt, remembered: RememberedPin): KeyferryError {
  const what =
    remembered.state === 'refused'
      ? `refused this PIN on ${remembered.at}`
      : `did not answer a login with this PIN on ${remembered.at}, so it may have been counted as wrong`;
  const details = hasPinPad(attempt.token) ? { hint: `${PIN_PAD} If the PIN is right now, pass --retry-pin.` } : {};
  return loginError(attempt, 'login-remembered', `${what}; it was not tried again`, details);
}

const lockedError = (attempt: Subject, native?: { readonly name: string; readonly value: number }): KeyferryError =>
  loginError(attempt, 'pin-locked', 'is locked', {
    native,
    hint: 'Ask the security officer to unlock the token. If the PIN stays the same, pass --retry-pin once afterwards.',
  });

function loginError(attempt: Subject, code: ErrorCode, what: string, details: ErrorDetails = {}): KeyferryError {
  const { token, options } = attempt;
  const subject = `Device ${options.device}: token "${token.label}" (serial ${token.serial})`;
  const error = new KeyferryError(code, `${subject} ${what}`, {
    device: options.device,
    operation: 'C_Login',
    ...details,
  });
  if (demandsLogin(token)) return error;
  return new KeyferryError(code, error.message, { ...error.toRecord(), hint: `${error.hint} ${NO_LOGIN}` });
}

/** The file name is a hash, because a serial number can contain any character. */
function lockPath(home: string, serial: string): string {
  const name = createHash('sha256').update(serial).digest('hex').slice(0, 16);
  return statePath(home, 'login-lock', name);
}

/**
 * Repeats `read` for a short time after a general error. A login writes to the token, and SoftHSM cannot read a token
 * that another process is writing.
 */
export async function duringOtherLogins<T>(read: () => Promise<T>): Promise<T> {
  for (const deadline = Date.now() + TOKEN_READ_PATIENCE_MS; ; ) {
    try {
      return await read();
    } catch (error) {
      const mayPass = error instanceof CryptokiError && error.value === CKR.GENERAL_ERROR && Date.now() < deadline;
      if (!mayPass) throw error;
      await sleep(20);
    }
  }
}
