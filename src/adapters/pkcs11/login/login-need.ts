/**
 * Decides whether keyferry logs in to a token. CKF_LOGIN_REQUIRED cannot decide this alone: a ProtectServer does not
 * set it, and still shows its private objects only after a login (https://github.com/OpenSC/libp11/issues/517).
 */
import { CKF, CKR } from '../module/constants.ts';
import type { TokenInfo } from '../module/cryptoki.ts';

/**
 * logged-in: the token has accepted the PIN.
 * no-login: the token has no login, so it shows all its objects.
 * pin-missing: the token has a user PIN, and the devices file has none. Private objects may be hidden.
 * login-impossible: the token has a user PIN, but accepts no login. Private objects may be hidden too.
 */
export type Access = 'logged-in' | 'no-login' | 'pin-missing' | 'login-impossible';

const hasFlag = ({ flags }: TokenInfo, flag: number): boolean => (flags & flag) !== 0;

export const demandsLogin = (token: TokenInfo): boolean => hasFlag(token, CKF.LOGIN_REQUIRED);

/** For a token that demands no login. Returns null if keyferry logs in nevertheless. */
export function accessWithoutLogin(token: TokenInfo, hasPin: boolean): Access | null {
  // NSS demands a login unless the password is empty. It then calls every PIN incorrect (NSC_Login in its softoken).
  if (token.manufacturer.startsWith('Mozilla')) return 'no-login';
  if (hasPin) return null;
  if (!hasFlag(token, CKF.USER_PIN_INITIALIZED)) return 'no-login';
  return hasFlag(token, CKF.PROTECTED_AUTHENTICATION_PATH) ? null : 'pin-missing';
}

/** With these answers, a token says that nobody can log in to it as a user. */
export const NO_SUCH_LOGIN: ReadonlySet<number> = new Set([
  CKR.FUNCTION_NOT_SUPPORTED,
  CKR.USER_PIN_NOT_INITIALIZED,
  CKR.USER_TYPE_INVALID,
]);

/** For a token that demands no login, and has refused one with `value`. Returns null if that is an error. */
export function accessAfterRefusal(token: TokenInfo, value: number | undefined): Access | null {
  if (value === undefined || !NO_SUCH_LOGIN.has(value)) return null;
  return hasFlag(token, CKF.USER_PIN_INITIALIZED) ? 'login-impossible' : 'no-login';
}
