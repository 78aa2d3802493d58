/**
 * The administration of one cluster through cloudhsm-cli. Administration logs in when necessary and translates the
 * tool's messages into errors for operators. After a refused change it looks at the cluster again, because the other
 * HSMs keep a change that one HSM refused.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { actionsOver } from '../../../device/kit/action.ts';
import type { ErrorCode } from '../../../primitives/errors/codes.ts';
import { type ErrorDetails, KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { inWords, type KeyRef, labelText } from '../../../primitives/keys/key-record.ts';
import type { Secret } from '../../../primitives/keys/secret.ts';
import { SECOND_HSM_ADVICE } from '../profile.ts';
import {
  type AdminTool,
  DoubtedLogin,
  isBusy,
  isFields,
  type KeyAttestation,
  lacksSecondHsm,
  readKeys,
  readUsers,
  sameUser,
  ToolFailure,
  type ToolKey,
  ToolRefusal,
  type ToolRole,
  type ToolUser,
  userOfPin,
} from './admin-tool.ts';

import { tryLogin, withBusyRetry } from './tool-login.ts';
import { tracedTool } from './traced-tool.ts';

export interface AdministrationOptions {
  /** Name in the devices file. */
  readonly device: string;
  /** Serial number of the token that PKCS#11 shows. Keys of other tokens are refused. */
  readonly serial: string;
  readonly tool: AdminTool;
  /** The command with which a person opens an interactive session of the tool on this cluster. */
  readonly sessionCommand: string;
  /** null if the devices file has no PIN for the role. */
  readonly pins: Readonly<Record<ToolRole, Secret | null>>;
  readonly home: string;
  readonly retryPin: boolean;
  /**
   * An object counts as absent if `reads` reads in a row do not find it. `intervalMs` is the pause between two reads.
   */
  readonly settle: { readonly reads: number; readonly intervalMs: number };
  /** Access to the single HSMs. null for a real cluster: only a simulated cluster offers this. */
  readonly nodes: NodeAgreement | null;
  /** Absent if keyferry does not know how this cluster attests keys. */
  readonly attestation?: KeyAttestation;
}

export interface NodeAgreement {
  /** The number of HSMs, including those that do not answer. */
  readonly count: number;
  /** Returns one line for each difference between the HSMs. */
  check(): readonly string[];
  /** Returns the ids of the HSMs that do not answer. */
  down(): readonly number[];
  /**
   * Copies the state of one HSM to the others; null means the first HSM that is up. Returns the differences that
   * remain. Throws ToolRefusal.
   */
  repair(node: number | null): readonly string[];
}

export interface Command {
  readonly args: readonly string[];
  readonly as: ToolRole | 'nobody';
  readonly newPassword?: Secret;
}

/**
 * The tool's message when a quorum token is missing. Nothing has changed then. Source: user guide,
 * `quorum-auth-chsm-cli`.
 */
export const QUORUM_SENTENCE = 'Quorum approval is required for this operation';

/** The tool's message when a key needs approvals, as users of the tool report it. Nothing has changed then. */
export const KEY_QUORUM_SENTENCE = 'Quorum Failed';

const HINTS: Readonly<Record<string, string>> = {
  [QUORUM_SENTENCE]: 'Get a quorum token, have it signed, and give the step its approval: argument.',
  [KEY_QUORUM_SENTENCE]:
    'The key needs approvals of crypto users, but no action can submit them. Use cloudhsm-cli with a token for key-management.',
};

const NO_LOGIN: readonly ErrorCode[] = ['login-refused', 'login-remembered', 'pin-locked'];

const PAGE = 1000;

export class Administration {
  readonly device: string;
  readonly nodes: NodeAgreement | null;
  readonly attestation: KeyAttestation | null;
  readonly sessionCommand: string;
  readonly #options: AdministrationOptions;
  readonly #logins = new Map<ToolRole, Promise<void>>();

  constructor(options: AdministrationOptions) {
    this.#options = { ...options, tool: tracedTool(options.device, options.tool) };
    this.device = options.device;
    this.nodes = options.nodes;
    this.sessionCommand = options.sessionCommand;
    this.attestation = options.attestation ?? null;
  }

  has(role: ToolRole): boolean {
    return this.#options.pins[role] !== null;
  }

  /** Returns the user that the tool logs in as, or an empty string if there is none. */
  userName(role: ToolRole): string {
    const pin = this.#options.pins[role];
    return pin === null ? '' : userOfPin(pin);
  }

  /** Runs a command that changes nothing. */
  async read(what: string, command: Command): Promise<unknown> {
    try {
      return await withBusyRetry(() => this.#run(command));
    } catch (error) {
      throw this.#explained(error, what, 'not-applied');
    }
  }

  /**
   * Runs a command that changes the cluster. After a refusal, `hasChanged` must return true if something is different
   * or if it cannot tell.
   */
  async change(what: string, command: Command, hasChanged: () => Promise<boolean>): Promise<unknown> {
    this.#requireAllUp(what);
    try {
      return await this.#run(command);
    } catch (error) {
      if (
        error instanceof ToolRefusal &&
        HINTS[error.message] === undefined &&
        (await this.#mayHaveChanged(hasChanged))
      ) {
        throw this.#explained(error, what, 'unknown');
      }
      throw this.#explained(error, what, error instanceof ToolFailure && error.hasStarted ? 'unknown' : 'not-applied');
    }
  }

  async users(): Promise<readonly ToolUser[]> {
    const users = readUsers(await this.read('list the users', { args: ['user', 'list'], as: 'nobody' }));
    if (users === null) throw this.unreadable('list the users');
    return users;
  }

  async user(name: string, role: ToolRole): Promise<ToolUser | undefined> {
    return (await this.users()).find((user) => sameUser(user.name, name) && user.role === role);
  }

  /** Returns every key that matches the filter and that this user can see. */
  async keys(filter: readonly string[], as: ToolRole = 'crypto-user'): Promise<readonly ToolKey[]> {
    const allKeys: ToolKey[] = [];
    let next: string | null = null;
    for (;;) {
      const args = ['key', 'list', '--verbose', '--max-items', String(PAGE)];
      if (next !== null) args.push('--starting-token', next);
      if (filter.length > 0) args.push('--filter', ...filter);
      const page = readKeys(await this.read('list the keys', { args, as }));
      if (page === null) throw this.unreadable('list the keys');
      allKeys.push(...page.keys);
      if (page.next === null || page.keys.length === 0) {
        if (page.total !== null && page.total > allKeys.length) throw this.unreadable('list all of the keys');
        return allKeys;
      }
      next = page.next;
    }
  }

  /** Returns the one key that `ref` names. Rejects with `key-not-found` or `key-ambiguous`. */
  async key(ref: KeyRef): Promise<ToolKey> {
    const matches = await this.keysLike(ref);
    const [only] = matches;
    const what = inWords(ref.locator);
    if (only === undefined) throw this.fail('key-not-found', `the cluster has no ${what}.`);
    if (matches.length > 1) throw this.fail('key-ambiguous', `${matches.length} keys on the cluster are a ${what}.`);
    return only;
  }

  /**
   * Returns the keys with this class, id and label. The tool searches only by id, which is unique in a cluster, because
   * a label may contain characters that a filter cannot express.
   */
  async keysLike({ locator }: KeyRef): Promise<readonly ToolKey[]> {
    if (locator.serial !== this.#options.serial) {
      throw this.fail('key-not-found', `the ${inWords(locator)} is on the token ${locator.serial}, not here.`);
    }
    const label = labelText(locator.label);
    if (label === undefined)
      throw this.fail('capability-missing', 'the tool cannot name keys whose label is not text.');
    const candidates = await this.keys(locator.id === '' ? [] : [`attr.id=0x${locator.id}`]);
    return candidates.filter(
      ({ attributes }) =>
        idOf(attributes.id) === locator.id &&
        attributes.label === label &&
        String(attributes.class).startsWith(locator.class),
    );
  }

  /** Tries one login. A PIN that was refused is not tried again for the same `occasion`. */
  async accepts(role: ToolRole, pin: Secret, occasion: string): Promise<boolean> {
    const { tool, device, serial, home } = this.#options;
    try {
      await tryLogin({ tool, device, serial: `${serial}/${occasion}`, home, retryPin: false, role, pin });
      return true;
    } catch (error) {
      if (error instanceof KeyferryError && NO_LOGIN.includes(error.code)) return false;
      throw this.#explained(error, 'try the new password', 'not-applied');
    }
  }

  /** Calls `look` until it returns something, or until enough reads have shown that there is nothing. */
  async lookRepeatedly<T>(look: () => Promise<T | undefined>): Promise<T | undefined> {
    const { reads, intervalMs } = this.#options.settle;
    for (let read = 1; ; read += 1) {
      const result = await look();
      if (result !== undefined || read >= reads) return result;
      await sleep(intervalMs);
    }
  }

  fail(code: ErrorCode, message: string, details: ErrorDetails = {}): KeyferryError {
    return new KeyferryError(code, `${this.device}: ${message}`, { device: this.device, ...details });
  }

  unreadable(what: string): KeyferryError {
    const message = `could not ${what}: cloudhsm-cli answered something that is not known.`;
    return this.fail('device-refused', message, { hint: 'Check the output of this version of cloudhsm-cli.' });
  }

  async #run(command: Command): Promise<unknown> {
    const { args, as, newPassword } = command;
    const { tool, pins } = this.#options;
    if (as === 'nobody') return await tool.run(args, { login: null });
    const pin = pins[as];
    if (pin === null) {
      const setting = as === 'admin' ? 'admin-pin' : 'pin';
      throw this.fail('capability-missing', `administration needs ${setting} in the devices file.`, {
        hint: `Add it: ${setting}: { env: … }, as user:password.`,
      });
    }
    for (;;) {
      const login = this.#loggedIn(as, pin);
      try {
        await login;
      } catch (error) {
        // The login failed, so the command itself did not run.
        throw this.#explained(error, 'log in', 'not-applied');
      }
      try {
        return await tool.run(args, { login: { role: as, pin }, newPassword, needsAcceptedLogin: true });
      } catch (error) {
        if (!(error instanceof DoubtedLogin)) throw error;
        // All commands that have waited share one new trial.
        if (this.#logins.get(as) === login) this.#logins.delete(as);
      }
    }
  }

  /**
   * The tool changes only the HSMs that answer. An HSM that is down would miss the change and later differ from the
   * others, and nobody would notice.
   */
  #requireAllUp(what: string): void {
    const down = this.nodes?.down() ?? [];
    if (down.length === 0) return;
    const which = down.length === 1 ? `HSM ${down[0]} does` : `HSMs ${down.join(', ')} do`;
    throw this.fail(
      'out-of-sync',
      `could not ${what}: ${which} not answer, and the change would reach the others only.`,
      {
        outcome: 'not-applied',
        hint: 'Nothing was changed. See that every HSM of the cluster answers, then try again.',
      },
    );
  }

  #loggedIn(role: ToolRole, pin: Secret): Promise<void> {
    const { tool, device, serial, home, retryPin } = this.#options;
    const earlierLogin = this.#logins.get(role);
    if (earlierLogin !== undefined) return earlierLogin;
    const login = tryLogin({ tool, device, serial, home, retryPin, role, pin });
    this.#logins.set(role, login);
    // If the password was not judged, the next command may log in again. A refused login stays refused.
    login.catch((error) => {
      if (error instanceof ToolFailure || error instanceof ToolRefusal) this.#logins.delete(role);
    });
    return login;
  }

  /** If the check itself fails, the answer is true: the cluster may have changed. */
  async #mayHaveChanged(hasChanged: () => Promise<boolean>): Promise<boolean> {
    try {
      return await hasChanged();
    } catch (error) {
      if (error instanceof KeyferryError) return true;
      throw error;
    }
  }

  #explained(error: unknown, what: string, outcome: 'not-applied' | 'unknown'): unknown {
    const changed = outcome === 'unknown' ? ' The cluster may have changed.' : '';
    if (error instanceof Error && isBusy(error)) {
      const message = `could not ${what}: the cluster is busy (cloudhsm-cli: ${error.message}).${changed}`;
      return this.fail(outcome === 'unknown' ? 'outcome-unknown' : 'device-busy', message, { outcome, cause: error });
    }
    if (error instanceof ToolRefusal) {
      const hint = lacksSecondHsm(error)
        ? `Check the cluster. If it has one HSM, ${SECOND_HSM_ADVICE}.`
        : HINTS[error.message];
      return this.fail('device-refused', `could not ${what}: cloudhsm-cli says: ${error.message}.${changed}`, {
        outcome,
        cause: error,
        native: { name: error.message },
        hint,
      });
    }
    if (error instanceof ToolFailure) {
      const code = !error.hasStarted ? 'device-unreachable' : outcome === 'unknown' ? 'outcome-unknown' : 'device-busy';
      return this.fail(code, `could not ${what}: cloudhsm-cli: ${error.message}.${changed}`, { outcome, cause: error });
    }
    return error;
  }
}

/** Removes the `0x` from an id such as `0x0a`. The tool shows a missing id as an empty string. */
export const idOf = (id: unknown): string =>
  typeof id === 'string' ? id.toLowerCase().replace(/^0x/, '') : isFields(id) ? '?' : '';

/** Declares an action of the administration tool. */
export const adminAction = actionsOver<Administration>();
