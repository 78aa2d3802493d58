/**
 * Lets keyferry read its own writes. Standby nodes of OpenBao and Vault Enterprise answer reads themselves, and see a
 * write a moment later. So each key that keyferry has changed has a test for its new state, and a read that fails this
 * test is repeated. https://openbao.org/docs/next/concepts/consistency
 */
import type { KeyferryError } from '../../adapter.ts';
import type { Call, Reply } from './messages.ts';

/** The fields of `GET keys/NAME` that keyferry changes. */
interface KeyState {
  readonly latest_version: number;
  readonly deletion_allowed?: boolean;
  readonly min_decryption_version?: number;
  readonly min_encryption_version?: number;
  readonly auto_rotate_period?: number;
  readonly keys?: Readonly<Record<string, { readonly certificate_chain?: string } | undefined>>;
}

/** Null stands for a missing key. */
type Test = (key: KeyState | null) => boolean;

interface Write {
  readonly isShownBy: Test;
  /** Until this time, a read that fails the test counts as late. */
  readonly lateUntil: number;
  /** The header X-Vault-Index of the reply. A node that gets it back answers only after it has seen the write. */
  readonly index: string | undefined;
  readonly isDeletion: boolean;
  /** True if Vault has confirmed the write. Otherwise it may not have happened. */
  readonly isCertain: boolean;
  isSeen: boolean;
}

interface Connection {
  send(call: Call, index?: string): Promise<Reply>;
  sleep(ms: number, reason?: string): Promise<void>;
  fail(code: KeyferryError['code'], message: string, details: { hint: string; scope?: 'run' }): KeyferryError;
  /** True if a standby has answered a call for the health. */
  isStandby(): boolean;
}

const NUMBERS = ['min_decryption_version', 'min_encryption_version', 'auto_rotate_period'] as const;
const MAX_LAG_MS = 30_000;
/** How long a write without a reply may take to show. A load balancer can hide a standby, so `active` is not zero. */
const DOUBT_MS = { standby: 10_000, active: 700 };
const LAGGING = 'this node does not yet show a change';
/** A node refuses like this to use a key or a version that it does not have. */
const UNKNOWN_TO_NODE = /not (be )?found|no such|too new|higher than the latest|does not exist/;

export class OwnWrites {
  readonly #mount: string;
  readonly #connection: Connection;
  readonly #openedAt = Date.now();
  readonly #writes = new Map<string, Write>();
  /** The latest version of each key, as the last read or write has shown it. */
  readonly #versions = new Map<string, number>();

  constructor(mount: string, connection: Connection) {
    this.#mount = mount;
    this.#connection = connection;
  }

  /** A late list may lack these keys. */
  names(): readonly string[] {
    return [...this.#writes].flatMap(([name, { isDeletion }]) => (isDeletion ? [] : name));
  }

  async send(call: Call): Promise<Reply> {
    const [route = ''] = call.path.split('?');
    const isInMount = route.startsWith(`${this.#mount}/`);
    const [area, name = '', action = ''] = isInMount ? route.slice(this.#mount.length + 1).split('/') : [];
    if (name === '') return await this.#connection.send(call);
    if (area === 'keys' && call.method === 'GET' && action === '') return await this.#read(name);
    if (area === 'keys' && call.isChange === true) return await this.#change(call, name, action);
    return await this.#use(call, area === 'byok-export' ? [name, action] : [name]);
  }

  async #read(name: string): Promise<Reply> {
    const call = { method: 'GET', path: `${this.#mount}/keys/${name}` } as const;
    for (let attempt = 0; ; attempt += 1) {
      const write = this.#writes.get(name);
      const reply = await this.#connection.send(call, write?.index);
      const key = stateIn(reply);
      if (key === undefined) return reply;
      // This read has overlapped with a write.
      if (this.#writes.get(name) !== write) continue;
      const isShown = write?.isShownBy(key) ?? true;
      if (write !== undefined && !isShown) {
        if (await this.#waited(write, attempt)) continue;
        if (write.isCertain && !write.isSeen)
          throw this.#connection.fail('device-busy', `Vault has confirmed a change of ${name}, but does not show it.`, {
            scope: 'run',
            hint: 'Find out whether this node lags or somebody else has changed the key. Use the address of the active node. A run goes on with: keyferry resume',
          });
      }
      if (write !== undefined) write.isSeen = true;
      this.#versions.set(name, key?.latest_version ?? 0);
      return reply;
    }
  }

  /** Returns false at once if the write is too old to explain an answer. */
  async #waited({ lateUntil }: Write, attempt: number): Promise<boolean> {
    const leftMs = lateUntil - Date.now();
    if (leftMs <= 0) return false;
    await this.#connection.sleep(Math.min(25 * 2 ** attempt, 1000, leftMs), attempt > 5 ? LAGGING : undefined);
    return true;
  }

  async #awaitShown(name: string): Promise<void> {
    if (this.#writes.get(name)?.isSeen === false) await this.#read(name);
  }

  async #use(call: Call, names: readonly string[]): Promise<Reply> {
    for (const name of names) await this.#awaitShown(name);
    const write = names.map((name) => this.#writes.get(name)).find((each) => each?.isDeletion === false);
    for (let attempt = 0; ; attempt += 1) {
      const reply = await this.#connection.send(call, write?.index);
      // Behind a load balancer, this call may reach another node than the read before it.
      const mayBeLate = call.isChange !== true && UNKNOWN_TO_NODE.test(String(reply.body.errors));
      if (write === undefined || !mayBeLate || !(await this.#waited(write, attempt))) return reply;
    }
  }

  async #change(call: Call, name: string, action: string): Promise<Reply> {
    const body: Readonly<Record<string, unknown>> = { ...call.body };
    const addsVersion = action === 'rotate' || (action === 'import_version' && body.version === undefined);
    const earlier = this.#writes.get(name);
    if (addsVersion && earlier?.isCertain !== true) await this.#requireUnchanged(name);
    else await this.#awaitShown(name);
    const version = addsVersion ? (this.#versions.get(name) ?? 0) + 1 : 1;
    const isDeletion = call.method === 'DELETE';
    // A key that may be deleted is the old one. Any other key with its name is new.
    const isGone: Test = (key) => key?.deletion_allowed !== true;
    const isShownBy: Test = isDeletion
      ? isGone
      : (key) =>
          key !== null &&
          key.latest_version >= version &&
          (earlier?.isDeletion !== true || action === 'config' || isGone(key)) &&
          (body.deletion_allowed !== true || action !== 'config' || key.deletion_allowed === true) &&
          (action !== 'config' || NUMBERS.every((name) => body[name] === undefined || body[name] === key[name])) &&
          (action !== 'set-certificate' || hasChain(key, Number(body.version ?? key.latest_version)));
    const remember = (isCertain: boolean, index = earlier?.index): void => {
      const lateUntil = Date.now() + (isCertain ? MAX_LAG_MS : this.#doubtMs());
      this.#writes.set(name, { isShownBy, lateUntil, index, isDeletion, isCertain, isSeen: false });
    };
    const reply = await this.#connection.send(call, earlier?.index).catch((error: KeyferryError) => {
      if (error.outcome === 'unknown') remember(false);
      throw error;
    });
    if (reply.status < 300) remember(true, reply.index);
    // A load balancer can answer like this after Vault has done the work.
    else if (reply.status >= 500) remember(false);
    return reply;
  }

  /**
   * Vault adds a version with every call, and cannot remove it. The caller may have decided on a late read, after a
   * lost reply or after a process that was killed in this very call. So the key is read again when a standby has had
   * time to catch up.
   */
  async #requireUnchanged(name: string): Promise<void> {
    const known = this.#versions.get(name);
    const leftMs = this.#openedAt + DOUBT_MS.standby - Date.now();
    if (this.#connection.isStandby() && leftMs > 0) await this.#connection.sleep(leftMs, 'this node is a standby');
    const key = stateIn(await this.#read(name));
    if (key !== undefined && (known === undefined || known === key?.latest_version)) return;
    const problem = key === undefined ? 'cannot be read' : 'has changed a moment ago';
    throw this.#connection.fail('key-stale', `${name} ${problem}, so keyferry has added no version.`, {
      hint: 'Run the command again.',
    });
  }

  #doubtMs(): number {
    return this.#connection.isStandby() ? DOUBT_MS.standby : DOUBT_MS.active;
  }
}

/** Returns undefined if the reply says nothing about the key. */
function stateIn({ status, body: { data, errors } }: Reply): KeyState | null | undefined {
  if (status === 404 && Array.isArray(errors) && errors.length === 0) return null;
  return status === 200 ? (data as KeyState | undefined) : undefined;
}

const hasChain = ({ keys }: KeyState, version: number): boolean => Boolean(keys?.[version]?.certificate_chain);
