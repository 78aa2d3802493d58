/**
 * The sessions of one token, which decide how many calls it gets at the same time. A session can run one operation at a
 * time (pkcs11-base §5.6), so each call borrows one, and further calls wait in order. A call that never returns keeps
 * its session, so that no other call gets a session in an unknown state. The number of sessions is the smallest of
 * these numbers:
 * - `concurrency` of the playbook, or `--concurrency`
 * - `sessions` in the devices file
 * - the limit of the token. If the token refuses another session later, the pool continues with the sessions that it
 *   has.
 */
import { CKR } from '../module/constants.ts';
import { CryptokiError, type Handle } from '../module/cryptoki.ts';

export interface SessionPoolOptions {
  readonly open: () => Promise<Handle>;
  /** False if the session was closed or lost. The pool opens another one then. */
  readonly isOpen: (session: Handle) => boolean;
  readonly limit: number;
}

export class SessionPool {
  readonly #open: () => Promise<Handle>;
  readonly #isOpen: (session: Handle) => boolean;
  readonly #idle: Handle[] = [];
  /** Calls that wait. Each gets a session, or undefined if it should open one itself. */
  readonly #waiting: ((session: Handle | undefined) => void)[] = [];
  #limit: number;
  /** Includes the sessions that are being opened. */
  #opened = 0;

  constructor({ open, isOpen, limit }: SessionPoolOptions) {
    this.#open = open;
    this.#isOpen = isOpen;
    this.#limit = Math.max(1, limit);
  }

  get limit(): number {
    return this.#limit;
  }

  /** Lends `work` a session. `work` must not borrow a second one, because all others may be waiting for the same. */
  async use<T>(work: (session: Handle) => Promise<T>): Promise<T> {
    const session = this.#idleSession() ?? (await this.#next());
    let isBusy = false;
    try {
      return await work(session);
    } catch (error) {
      // An operation that keyferry cannot end is still active in this session.
      isBusy = error instanceof CryptokiError && error.value === CKR.OPERATION_ACTIVE;
      throw error;
    } finally {
      if (isBusy || !this.#isOpen(session)) this.#drop();
      else this.#giveBack(session);
    }
  }

  /** Removes the sessions that no call is using. The caller closes them. */
  takeIdle(): readonly Handle[] {
    this.#opened -= this.#idle.length;
    return this.#idle.splice(0);
  }

  #idleSession(): Handle | undefined {
    for (;;) {
      const session = this.#idle.pop();
      if (session === undefined || this.#isOpen(session)) return session;
      this.#opened -= 1;
    }
  }

  async #next(): Promise<Handle> {
    for (;;) {
      const session =
        this.#opened < this.#limit
          ? await this.#another()
          : await new Promise<Handle | undefined>((resolve) => this.#waiting.push(resolve));
      if (session !== undefined) return session;
    }
  }

  /** Returns undefined if the device has no more sessions than the pool already uses. */
  async #another(): Promise<Handle | undefined> {
    this.#opened += 1;
    try {
      return await this.#open();
    } catch (error) {
      const isFull = error instanceof CryptokiError && error.value === CKR.SESSION_COUNT;
      if (isFull && this.#opened > 1) {
        this.#opened -= 1;
        this.#limit = this.#opened;
        return undefined;
      }
      this.#drop();
      throw error;
    }
  }

  #giveBack(session: Handle): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#idle.push(session);
    else next(session);
  }

  /**
   * The next call that waits opens a session itself. If that fails, the call fails, and the one after it tries. So no
   * call waits for ever.
   */
  #drop(): void {
    this.#opened -= 1;
    this.#waiting.shift()?.(undefined);
  }
}
