/** Tries a login of cloudhsm-cli without locking the user, and tells a busy cluster from a wrong password. */
import { setTimeout as sleep } from 'node:timers/promises';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../../primitives/keys/secret.ts';
import { RefusedPins } from '../../../primitives/storage/refused-pins.ts';
import {
  type AdminTool,
  isBusy,
  lacksSecondHsm,
  readUsers,
  sameUser,
  ToolRefusal,
  type ToolRole,
  userOfPin,
} from './admin-tool.ts';

/** The client has repeated the request three times by itself (user guide, `pkcs11-library-configs-retry`). */
const BUSY_PAUSES_MS: readonly number[] = [300, 1_500];

/** Repeats a command that changes nothing while the cluster is busy. Rejects with the last error. */
export async function withBusyRetry<T>(run: () => Promise<T>): Promise<T> {
  for (const pauseMs of BUSY_PAUSES_MS) {
    try {
      return await run();
    } catch (error) {
      if (!isBusy(error)) throw error;
      await sleep(pauseMs);
    }
  }
  return await run();
}

export interface ToolLoginOptions {
  readonly tool: AdminTool;
  /** Name in the devices file, for errors. */
  readonly device: string;
  /** Serial number of the token. Refused passwords are remembered for each token. */
  readonly serial: string;
  readonly role: ToolRole;
  readonly pin: Secret;
  /** Absolute path of the state directory. */
  readonly home: string;
  readonly retryPin: boolean;
}

/** A command that every logged-in user can run and that changes nothing. */
const TRIAL = ['key', 'list', '--max-items', '1'];

/**
 * The password is not tried again after this many logins without an answer, because each of them may have counted as a
 * wrong attempt.
 */
const UNANSWERED_TRIES = 4;

/**
 * Tries a login once, before the first real command. The tool logs in again with every command, and five wrong
 * passwords lock the user. So this function first checks that the user is not locked, and then runs one harmless
 * command. If the tool refuses it, no process with this state directory tries the password again, until the secret
 * changes or the operator gives --retry-pin. The tool does not say whether the password was the reason, so every
 * refusal counts, except those of a busy HSM and of the key availability check. Rejects with `login-refused`,
 * `login-remembered`, `login-risky` or `pin-locked`, or with a ToolFailure or ToolRefusal.
 */
export async function tryLogin(options: ToolLoginOptions): Promise<void> {
  const { tool, device, serial, pin, role } = options;
  const who = `${role} ${userOfPin(pin)}`;
  const fail = (code: 'login-refused' | 'login-remembered' | 'login-risky' | 'pin-locked', message: string) =>
    new KeyferryError(code, `${device}: ${message}`, { device, operation: 'login' });
  const memory = new RefusedPins(options.home);
  const name = `${serial}/${role}`;
  const earlier = memory.recall(name, pin);
  const remembered = options.retryPin ? undefined : earlier;
  if (remembered?.state === 'refused') {
    throw fail('login-remembered', `the login of the ${who} failed at ${remembered.at} and was not tried again.`);
  }
  if ((remembered?.unanswered ?? 0) >= UNANSWERED_TRIES) {
    throw fail('login-risky', `the last ${UNANSWERED_TRIES} logins of the ${who} were never answered.`);
  }
  const users = readUsers(await withBusyRetry(() => tool.run(['user', 'list'], { login: null }))) ?? [];
  const user = users.find((each) => sameUser(each.name, userOfPin(pin)) && each.role === role);
  if (user?.isLocked === true) throw fail('pin-locked', `the ${who} is locked.`);
  if (user === undefined) throw fail('login-refused', `the cluster has no ${who}; no password was tried.`);
  await memory.remember(name, pin, device, 'trying');
  try {
    await withBusyRetry(() => tool.run(TRIAL, { login: { role, pin } }));
  } catch (error) {
    if (isBusy(error)) await memory.restore(name, pin, earlier);
    if (isBusy(error) || !(error instanceof ToolRefusal)) throw error;
    // Only a user who has logged in gets an answer about a key.
    if (!lacksSecondHsm(error)) {
      await memory.remember(name, pin, device, 'refused');
      throw fail('login-refused', `the first command as ${who} was refused: ${error.message}.`);
    }
  }
  await memory.forget(name, pin);
}
