/**
 * The login to one token, and proof that it still exists. When the connection to an HSM breaks, all sessions end, and
 * the login ends with them. New sessions are public: they find no private object and report no error (pkcs11-base §5.6
 * and §5.7). So everything that says "this object does not exist" passes through this file. It counts only if the same
 * session sees a private object afterwards. Otherwise keyferry logs in again, once for all sessions, and the caller
 * gets a RenewedLogin. Handles carry the number of their login, because a device may give an old number to another
 * object.
 */
import { doubtIf } from '../../../primitives/errors/doubt.ts';
import { type CallOutcome, KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { boolAttribute, boolAttributes, boolOf, ulongAttribute } from '../module/attribute-codec.ts';
import { asKeyferryError, isDoubtful, isGone, isNotLoggedIn, isSessionGone } from '../module/ckr-errors.ts';
import { CKA, CKK, CKM, CKO, CKR } from '../module/constants.ts';
import { type Attribute, type Cryptoki, CryptokiError, type Handle, type SlotId } from '../module/cryptoki.ts';
import { firstAnswer } from '../module/optional-calls.ts';

/**
 * A call that failed because the login had ended. keyferry has logged in again, so the work can be repeated from the
 * names of its objects.
 */
export class RenewedLogin extends KeyferryError {}

export interface ConnectionOptions {
  /** Name in the devices file, for errors. */
  readonly device: string;
  readonly module: Cryptoki;
  readonly slot: SlotId;
  /** Returns false if the token is used without a login. `session` is the module's own handle. */
  readonly logIn: (session: Handle) => Promise<boolean>;
  /** Logs in for one operation with a key that asks for the PIN at each use. */
  readonly authorise: (session: Handle) => Promise<void>;
  /** True if temporary session keys may be created. */
  readonly isProbing: boolean;
  /** The module gets only one of these calls at a time, in whichever session. */
  readonly serialCalls?: readonly string[];
}

/** Functions of the module that use no session. */
const WITHOUT_SESSION: ReadonlySet<string> = new Set([
  'C_Initialize',
  'C_Finalize',
  'C_GetSlotList',
  'C_GetTokenInfo',
  'isHardware',
  'C_GetMechanismList',
  'C_GetMechanismInfo',
]);

/** If the session ends during such a call, the device may have changed. */
const CHANGES: ReadonlySet<string> = new Set([
  'C_CreateObject',
  'C_CopyObject',
  'C_DestroyObject',
  'C_SetAttributeValue',
  'C_GenerateKey',
  'C_GenerateKeyPair',
  'C_UnwrapKey',
  'C_DeriveKey',
]);

/** The functions that accept a login for one operation. */
const AUTHORISED: ReadonlySet<string> = new Set(['sign', 'decrypt']);

const PRIVATE_OBJECTS: readonly Attribute[] = [boolAttribute(CKA.TOKEN, true), boolAttribute(CKA.PRIVATE, true)];
/** Several, because another call may be deleting the first one. */
const WITNESSES = 4;

/** Some devices generate only secret keys that are private and sensitive. */
const PRIVATE_SESSION_KEY: readonly Attribute[] = [
  ulongAttribute(CKA.CLASS, CKO.SECRET_KEY),
  ulongAttribute(CKA.KEY_TYPE, CKK.AES),
  ulongAttribute(CKA.VALUE_LEN, 32),
  ...boolAttributes({ TOKEN: false, PRIVATE: true, SENSITIVE: true, ENCRYPT: true }),
];

/** A module's own handles have 64 bits. The bits above hold the number of the login, which is 0 for the first one. */
const HANDLE_BITS = 64;
const loginOf = (handle: Handle): bigint => handle >> BigInt(HANDLE_BITS);
const numbered = (handle: Handle, login: bigint): Handle => handle | (login << BigInt(HANDLE_BITS));
const withoutLogin = (handle: Handle): Handle => BigInt.asUintN(HANDLE_BITS, handle);
const ownHandle = (value: unknown): unknown => (typeof value === 'bigint' ? withoutLogin(value) : value);

/** Adds the number of the login to each handle in the answer of a module. */
function withLogin(answer: unknown, login: bigint): unknown {
  if (login === 0n) return answer;
  if (typeof answer === 'bigint') return numbered(answer, login);
  if (Array.isArray(answer)) return answer.map((entry) => (typeof entry === 'bigint' ? numbered(entry, login) : entry));
  if (typeof answer !== 'object' || answer === null || !('privateKey' in answer)) return answer;
  return Object.fromEntries(Object.entries(answer).map(([name, handle]) => [name, withLogin(handle, login)]));
}

/** A call that failed because its session has ended, and perhaps the login with it. */
interface Loss {
  readonly isLoginLost: boolean;
  readonly outcome: CallOutcome;
}

type ModuleCall = (...args: readonly unknown[]) => Promise<unknown>;

/** Returns a function that starts each call after the previous one has succeeded or failed. */
function oneAtATime(): (call: () => Promise<unknown>) => Promise<unknown> {
  let last: Promise<unknown> = Promise.resolve();
  return (call) => {
    const result = last.then(call);
    last = result.catch(() => undefined);
    return result;
  };
}

export class Connection {
  /** The module as all other code uses it. */
  readonly module: Cryptoki;
  /** Called when the login has ended. All handles are invalid then. */
  onLoginLost: () => void = () => undefined;
  readonly #options: ConnectionOptions;
  readonly #sessions = new Set<Handle>();
  /**
   * The login is valid for all sessions of the process, and ends with the last one. So this session stays open and does
   * no other work.
   */
  #anchor: Handle = 0n;
  /** Any caller may need the anchor for a proof, but a session takes one call at a time (pkcs11-base §5.6). */
  readonly #anchorCalls = oneAtATime();
  #login = 0n;
  /** A private token object that this login has shown and that keyferry has not deleted. */
  #witness: Handle | null = null;
  /**
   * Settles when the latest login has succeeded or failed. After a failure, every call fails: a PIN is never tried
   * twice.
   */
  #isReady: Promise<void> = Promise.resolve();
  /** The module's handles of all objects that this login has begun to delete. */
  readonly #deleted = new Set<Handle>();
  readonly #serialCalls = oneAtATime();
  #hasLogin = true;
  #searchesByClass = false;
  #callsUnderWay = 0;
  #whenQuiet: () => void = () => undefined;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    const calls = new Map<string | symbol, ModuleCall>();
    this.module = new Proxy<Cryptoki>(options.module, {
      get: (module, name) => {
        if (typeof Reflect.get(module, name) !== 'function') return undefined;
        const call = calls.get(name) ?? this.#guarded(String(name));
        calls.set(name, call);
        return call;
      },
    });
  }

  /** Opens the first session and logs in. */
  async open(): Promise<void> {
    this.#anchor = await this.#openSession();
    this.#hasLogin = await this.#options.logIn(withoutLogin(this.#anchor));
  }

  /** False after the session was closed or lost. */
  hasSession(session: Handle): boolean {
    return this.#sessions.has(session);
  }

  async close(): Promise<void> {
    const sessions = [...this.#sessions];
    this.#sessions.clear();
    // If the device is lost, its sessions are already closed.
    await Promise.all(sessions.map((session) => this.#call('C_CloseSession', session).catch(ignoreCryptokiError)));
  }

  #guarded(name: string): ModuleCall {
    if (name === 'C_OpenSession') return () => this.#isReady.then(() => this.#openSession());
    if (name === 'C_CloseSession') return (session) => this.#closeSession(session as Handle);
    if (WITHOUT_SESSION.has(name)) return (...args) => this.#isReady.then(() => this.#call(name, ...args));
    return (session, ...args) => this.#useSession(name, session as Handle, args);
  }

  async #openSession(): Promise<Handle> {
    const login = this.#login;
    return await this.#counted(async () => {
      const session = numbered((await this.#call('C_OpenSession', this.#options.slot)) as Handle, login);
      this.#sessions.add(session);
      return session;
    });
  }

  /** A session that no longer exists counts as closed. */
  async #closeSession(session: Handle): Promise<void> {
    if (!this.#sessions.delete(session)) return;
    await this.#counted(() => this.#call('C_CloseSession', session)).catch((error: unknown) => {
      if (!isSessionGone(error)) throw error;
    });
  }

  async #call(name: string, ...args: readonly unknown[]): Promise<unknown> {
    const { module, serialCalls } = this.#options;
    const call = (): Promise<unknown> => (Reflect.get(module, name) as ModuleCall).apply(module, args.map(ownHandle));
    const inTurn = serialCalls?.includes(name) === true ? () => this.#serialCalls(call) : call;
    const usesAnchor = args[0] === this.#anchor && name !== 'C_OpenSession' && !WITHOUT_SESSION.has(name);
    return await (usesAnchor ? this.#anchorCalls(inTurn) : inTurn());
  }

  /** Sessions are not closed while `work` is using them, because some modules crash then. */
  async #counted<T>(work: () => Promise<T>): Promise<T> {
    this.#callsUnderWay += 1;
    try {
      return await work();
    } finally {
      this.#callsUnderWay -= 1;
      if (this.#callsUnderWay === 0) this.#whenQuiet();
    }
  }

  async #useSession(name: string, session: Handle, args: readonly unknown[]): Promise<unknown> {
    const login = this.#login;
    const isOutdated = (value: unknown): boolean => typeof value === 'bigint' && loginOf(value) !== login;
    if (isOutdated(session) || args.some(isOutdated)) throw await this.#errorAfterLoss(name, 'not-applied');
    if (name === 'C_DestroyObject') {
      this.#deleted.add(withoutLogin(args[0] as Handle));
      if (args[0] === this.#witness) this.#witness = null;
    }
    const result = await this.#counted(() => this.#tryCall(name, session, args));
    if ('answer' in result) return withLogin(result.answer, login);
    if (result.isLoginLost) this.#logInAgain(login);
    throw await this.#errorAfterLoss(name, result.outcome);
  }

  /**
   * Throws the module's own error if the login still exists. The error is true then: the object does not exist, or the
   * key asks for the PIN at each use. Such a key gets the PIN where PKCS#11 has a place for it.
   */
  async #tryCall(
    name: string,
    session: Handle,
    args: readonly unknown[],
  ): Promise<{ readonly answer: unknown } | Loss> {
    try {
      const answer = await this.#call(name, session, ...args);
      const isTrue = name !== 'findObjects' || (await this.#couldSeeAll(session, answer as readonly Handle[]));
      return isTrue ? { answer } : { isLoginLost: true, outcome: 'not-applied' };
    } catch (error) {
      // No login has an object with the handle 0 (CK_INVALID_HANDLE), which a test of the device uses.
      if (!isDoubtful(error) || (isGone(error) && args.includes(0n))) throw error;
      if (!isSessionGone(error)) {
        if (!(await this.#isLoggedIn(session))) return { isLoginLost: true, outcome: 'not-applied' };
        if (!isNotLoggedIn(error) || !AUTHORISED.has(name)) throw error;
        const authorise = () => this.#options.authorise(withoutLogin(session));
        return { answer: await this.#call(name, session, ...args, authorise) };
      }
      this.#sessions.delete(session);
      const outcome = CHANGES.has(name) ? 'unknown' : 'not-applied';
      // If the device answers the proof with another error, the outcome of the call itself stays unknown.
      const isLoggedIn = await this.#isLoggedIn(this.#anchor).catch(ignoreCryptokiError);
      return { isLoginLost: isLoggedIn !== true, outcome };
    }
  }

  /** The result of a search proves itself if it contains a private object. */
  async #couldSeeAll(session: Handle, found: readonly Handle[]): Promise<boolean> {
    if (!this.#hasLogin) return true;
    return this.#hasWitness(found) || (await this.#isLoggedIn(session, true));
  }

  /** A search by class may miss the witness, and find only keys that are not private. */
  #withWitness(found: readonly Handle[]): readonly Handle[] {
    if (this.#witness === null || !this.#searchesByClass || this.#hasWitness(found)) return found;
    return [...found, withoutLogin(this.#witness)];
  }

  #hasWitness(found: readonly Handle[]): boolean {
    return this.#witness !== null && found.includes(withoutLogin(this.#witness));
  }

  /**
   * True if this session sees a private object, which no public session does. After a search, it is enough that
   * another search finds the witness. After a failed call, the session must also read a private object.
   */
  async #isLoggedIn(session: Handle, isAfterSearch = false): Promise<boolean> {
    try {
      const found = await this.#findWitnesses(session);
      if (!this.#hasLogin || (isAfterSearch && this.#hasWitness(found))) return true;
      const objects = this.#withWitness(found);
      // Some modules cannot read every object, so another one may have to prove the login.
      let failure: unknown = null;
      for (const object of objects) {
        const isPrivate = await this.#hasFlag(session, object, CKA.PRIVATE).catch((error: unknown) => {
          if (isDoubtful(error)) throw error;
          failure = error;
          return false;
        });
        if (!isPrivate) continue;
        if (!this.#deleted.has(object)) this.#witness = numbered(object, loginOf(session));
        return true;
      }
      // During a rollback, other calls may have deleted all these objects since the search.
      if (objects.length > 0 && objects.every((object) => this.#deleted.has(object)))
        return await this.#canCreatePrivateKey(session);
      // This login has shown a private object before, and keyferry did not delete it.
      if (this.#witness !== null && failure !== null) throw failure;
      if (this.#witness !== null) return false;
      return await this.#canCreatePrivateKey(session);
    } catch (error) {
      if (isDoubtful(error)) return false;
      throw error;
    }
  }

  /** Returns some token objects that are probably private. Not every module can search by CKA_PRIVATE or CKA_TOKEN. */
  #findWitnesses(session: Handle): Promise<readonly Handle[]> {
    const find = async (template: readonly Attribute[]): Promise<readonly Handle[]> =>
      (await this.#call('findObjects', session, template, WITNESSES)) as readonly Handle[];
    const findKeys = async (more: readonly Attribute[]): Promise<readonly Handle[]> => {
      this.#searchesByClass = true;
      const objects: Handle[] = [];
      for (const keyClass of [CKO.SECRET_KEY, CKO.PRIVATE_KEY])
        objects.push(...(await find([...more, ulongAttribute(CKA.CLASS, keyClass)])));
      return objects;
    };
    const readKeys = async (): Promise<readonly Handle[]> => {
      const stored: Handle[] = [];
      for (const key of await findKeys([])) if (await this.#hasFlag(session, key, CKA.TOKEN)) stored.push(key);
      return stored;
    };
    return firstAnswer(this, 'witnesses', [
      () => find(PRIVATE_OBJECTS),
      () => findKeys([boolAttribute(CKA.TOKEN, true)]),
      readKeys,
    ]);
  }

  async #hasFlag(session: Handle, object: Handle, type: number): Promise<boolean> {
    try {
      const readings = await this.#call('C_GetAttributeValue', session, object, [type]);
      const [reading] = readings as Awaited<ReturnType<Cryptoki['C_GetAttributeValue']>>;
      return boolOf(reading?.value ?? null) === true;
    } catch (error) {
      if (error instanceof CryptokiError && error.value === CKR.OBJECT_HANDLE_INVALID) return false;
      throw error;
    }
  }

  /**
   * For a token without private objects. A public session cannot create a private session key. An existing one would
   * prove nothing, because some modules keep session keys in their own memory. If the device allows no such key, the
   * session that holds the login must at least still exist.
   */
  async #canCreatePrivateKey(session: Handle): Promise<boolean> {
    if (this.#options.isProbing) {
      try {
        const key = await this.#call('C_GenerateKey', session, { type: CKM.AES_KEY_GEN }, PRIVATE_SESSION_KEY);
        try {
          if (await this.#hasFlag(session, key as Handle, CKA.PRIVATE)) return true;
        } finally {
          await this.#call('C_DestroyObject', session, key);
        }
      } catch (error) {
        if (!(error instanceof CryptokiError) || isDoubtful(error)) throw error;
      }
    }
    await this.#findWitnesses(this.#anchor);
    return true;
  }

  /** Several calls may notice the same loss. Only the first one begins a new login. */
  #logInAgain(lostLogin: bigint): void {
    if (lostLogin !== this.#login) return;
    this.#login += 1n;
    this.#witness = null;
    this.#deleted.clear();
    this.onLoginLost();
    this.#isReady = this.#restore();
    // Each later call reports the failure.
    this.#isReady.catch(() => undefined);
  }

  async #restore(): Promise<void> {
    const { device } = this.#options;
    try {
      const quiet = new Promise<void>((resolve) => {
        this.#whenQuiet = resolve;
      });
      if (this.#callsUnderWay > 0) await quiet;
      // A module may still believe in the old login. That ends when its last session is closed.
      await this.close();
      await this.open();
      if (await this.#isLoggedIn(this.#anchor)) return;
      throw new KeyferryError('device-lost', `${device}: the device accepts the login, but shows no private objects.`);
    } catch (cause) {
      const operation = 'log in again after the connection was lost';
      const error = asKeyferryError(cause, { device, operation, effect: 'reading' });
      if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
      throw new KeyferryError('device-lost', error.message, { device, cause });
    }
  }

  /** Waits for the new login. Returns the error for a call that the loss has stopped. */
  async #errorAfterLoss(call: string, outcome: CallOutcome): Promise<Error> {
    const { device } = this.#options;
    const changed = doubtIf(outcome === 'unknown');
    try {
      await this.#isReady;
    } catch (error) {
      if (!(error instanceof KeyferryError)) return error as Error;
      return new KeyferryError(error.code, `${error.message}${changed}`, {
        ...error.toRecord(),
        outcome,
        cause: error,
      });
    }
    const message = `${device}: the connection was lost (${call}), and keyferry has logged in again.${changed}`;
    return new RenewedLogin('device-busy', message, { device, operation: call, outcome });
  }
}

function ignoreCryptokiError(error: unknown): void {
  if (!(error instanceof CryptokiError)) throw error;
}
