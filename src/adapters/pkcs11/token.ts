/**
 * One token that is logged in, as the actions see it: its module, its sessions, its objects and its abilities. A
 * module that learns more about the token keeps that knowledge itself (token-cache.ts).
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { allOf, inParallel } from '../../device/in-parallel.ts';
import { actionsOver } from '../../device/kit/action.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import { KEY_CLASSES, type KeyClass, type KeyRef } from '../../primitives/keys/key-record.ts';
import type { Abilities } from './abilities.ts';
import { RenewedLogin } from './login/connection.ts';
import type { Access } from './login/login-need.ts';
import type { SessionPool } from './login/session-pool.ts';
import { boolAttribute, CKO_OF, hexOf, ulongAttribute } from './module/attribute-codec.ts';
import { asKeyferryError, type CallContext, isGone, isUnexplained, ONE_SESSION_ADVICE } from './module/ckr-errors.ts';
import { confirmed } from './module/confirmed-failure.ts';
import { CKA, CKR, ckrName, LUNA_CKA } from './module/constants.ts';
import {
  type Attribute,
  type AttributeReading,
  type Cryptoki,
  CryptokiError,
  type Handle,
  type MechanismInfo,
  type TokenInfo,
} from './module/cryptoki.ts';
import { answerOrRefusal, attempt } from './module/optional-calls.ts';
import { type PartialReading, partialReadings, UnreadAttributes } from './module/retried-reads.ts';
import type { UnauthorisedKeys } from './module/unauthorised-keys.ts';
import type { UsageLimits } from './module/usage-limits.ts';
import { KeyCache } from './objects/key-cache.ts';
import { checkValueIn, type FactsRequest, type KeyFacts, NAMING, nameIn, readFacts } from './objects/key-facts.ts';
import { ObjectIndex, type ObjectName, parseName, put } from './objects/object-index.ts';
import { searchObjects } from './objects/search.ts';
import type { RestrictionMemory } from './probes/restriction-memory.ts';
import type { Pkcs11Profile } from './profile.ts';
import { Answers } from './token-cache.ts';
import type { TokenCalls } from './token-calls.ts';

const NAMELESS = { type: 'other', id: '', label: '' } as const;

/** Nothing may be copied or judged while a use or the length of the key is unknown. */
function whole(facts: KeyFacts): KeyFacts {
  if (facts.unread !== undefined) throw new CryptokiError('C_GetAttributeValue', facts.unread.failure);
  return facts;
}

export type TokenOptions = Pick<
  Token,
  | 'name'
  | 'module'
  | 'info'
  | 'profile'
  | 'pool'
  | 'mechanisms'
  | 'uniqueIds'
  | 'settle'
  | 'isProbing'
  | 'restrictionMemory'
  | 'isPinTyped'
  | 'access'
  | 'storesCertificates'
  | 'canSwitchOff'
  | 'usageLimits'
  | 'unauthorisedKeys'
  | 'abilities'
>;

export class Token implements TokenCalls {
  readonly name: string;
  readonly module: Cryptoki;
  readonly info: TokenInfo;
  readonly profile: Pkcs11Profile;
  readonly pool: SessionPool;
  readonly mechanisms: ReadonlySet<number>;
  readonly uniqueIds: boolean;
  readonly settle: { readonly reads: number; readonly intervalMs: number };
  /** True if temporary session keys may be created to test what the mechanisms do. */
  readonly isProbing: boolean;
  readonly restrictionMemory: RestrictionMemory;
  /** The actions of a token give the restrictions of a source key to its copy. */
  readonly keepsRestrictions = true;
  readonly index = new ObjectIndex();
  readonly cache = new KeyCache();
  /** True if somebody has entered the PIN at the device. keyferry cannot use keys then that ask for it at each use. */
  readonly isPinTyped: boolean;
  readonly access: Access;
  /** Whether the device stores certificates. Undefined: only a test can show it. */
  readonly storesCertificates: boolean | undefined;
  /** Whether the uses of keys can be disabled, according to the devices file. */
  readonly canSwitchOff?: boolean | undefined;
  /** Only for a Luna. */
  readonly usageLimits?: UsageLimits | undefined;
  /** Only on a Luna. */
  readonly unauthorisedKeys?: UnauthorisedKeys | undefined;
  readonly abilities: Readonly<Omit<Abilities, 'onlyDecryptsTripleDes'>> & Pick<Abilities, 'onlyDecryptsTripleDes'>;
  /** The latest salt of a call, which Pkcs11Device sets. With it, fingerprints distinguish keys with the same name. */
  salt: Uint8Array | null = null;
  /** The mark of the latest call that had one, which Pkcs11Device sets. It begins the ids of the run's own keys. */
  mark: string | null = null;
  readonly #mechanismInfos = new Answers<MechanismInfo | null>();
  #login: object = {};
  #hasUniqueIds: boolean | null = null;
  #refreshing: Promise<void> | null = null;
  #nextUpdate: Promise<void> | null = null;

  constructor(options: TokenOptions) {
    this.name = options.name;
    this.module = options.module;
    this.info = options.info;
    this.profile = options.profile;
    this.pool = options.pool;
    this.mechanisms = options.mechanisms;
    this.uniqueIds = options.uniqueIds;
    this.settle = options.settle;
    this.isProbing = options.isProbing;
    this.restrictionMemory = options.restrictionMemory;
    this.isPinTyped = options.isPinTyped;
    this.access = options.access;
    this.storesCertificates = options.storesCertificates;
    this.canSwitchOff = options.canSwitchOff;
    this.usageLimits = options.usageLimits;
    this.unauthorisedKeys = options.unauthorisedKeys;
    this.abilities = options.abilities;
  }

  /** Changes with each login and with `dropCaches`. It is the scope of caches that have handles or objects. */
  get login(): object {
    return this.#login;
  }

  /** How many keys are read at the same time. */
  get parallel(): number {
    return this.pool.limit;
  }

  get serial(): string {
    return this.info.serial;
  }

  /** Asks the device once about each mechanism. Returns null if it refuses to answer. Throws CryptokiError. */
  mechanismInfo(type: number): Promise<MechanismInfo | null> {
    return this.#mechanismInfos.get(this, String(type), async () => {
      const answer = await answerOrRefusal(() => this.module.C_GetMechanismInfo(this.info.slot, type));
      return answer instanceof CryptokiError ? null : answer;
    });
  }

  /** CKA_UNIQUE_ID in hex, or null. Devices can have it from PKCS#11 3.0 on. */
  async uniqueIdOf(handle: Handle): Promise<string | null> {
    const [reading] = await this.read(handle, [CKA.UNIQUE_ID]);
    return hexOf(reading?.value ?? null) || null;
  }

  /**
   * Finds out with one object whether the device has unique ids. If it has, all facts of keys contain them from then
   * on.
   */
  async noticeUniqueIds(handle: Handle | undefined): Promise<void> {
    if (this.#hasUniqueIds !== null || handle === undefined) return;
    const id = await this.#listed(
      () => this.uniqueIdOf(handle),
      () => null,
    );
    // If the object was deleted in the meantime, another one shows it.
    if (id !== undefined) this.#hasUniqueIds = id !== null;
    // The facts that were read so far lack the id.
    if (this.#hasUniqueIds === true) this.cache.restartReading();
  }

  /** Calls C_GetAttributeValue, with the caller's own session if it has one. */
  read(handle: Handle, types: readonly number[], ownSession?: Handle): Promise<AttributeReading[]> {
    const readIn = (session: Handle) => this.module.C_GetAttributeValue(session, handle, types);
    return ownSession === undefined ? this.pool.use(readIn) : readIn(ownSession);
  }

  /** Like `read`, but an attribute in `more` that the module keeps failing to read is returned with its failure. */
  async readPartly(
    handle: Handle,
    needed: readonly number[],
    more: readonly number[],
  ): Promise<readonly PartialReading[]> {
    const readings: readonly PartialReading[] = await this.read(handle, [...needed, ...more]).catch(partialReadings);
    const failure = readings.slice(0, needed.length).find((reading) => reading.failure !== undefined)?.failure;
    if (failure !== undefined) throw new UnreadAttributes(failure, readings);
    return readings;
  }

  destroy(handle: Handle): Promise<void> {
    return this.pool.use((session) => this.module.C_DestroyObject(session, handle));
  }

  async facts(handle: Handle, keyClass: KeyClass, withCheckValue = false): Promise<KeyFacts> {
    return whole((await this.#readFacts({ handle, keyClass, withCheckValue })).facts);
  }

  /**
   * Like `read`. The same call also reads the facts of the key, so that the next steps find them with `recentFacts`.
   */
  async readWithFacts(handle: Handle, keyClass: KeyClass, types: readonly number[]): Promise<AttributeReading[]> {
    const { facts, readings } = await this.#readFacts({ handle, keyClass, withCheckValue: false, more: types });
    whole(facts);
    const readingOf = new Map(readings.map((reading) => [reading.type, reading]));
    return types.map((type) => readingOf.get(type) ?? { type, value: null });
  }

  async #readFacts(request: FactsRequest): ReturnType<typeof readFacts> {
    const { version, shared } = this.cache;
    const known = request.more === undefined ? shared?.facts(request.handle) : undefined;
    const lacksCheckValue = request.withCheckValue && known?.class === 'secret' && known.checkValue === undefined;
    if (known?.class === request.keyClass && !lacksCheckValue) return { facts: known, readings: [] };
    const more = [...(request.more ?? [])];
    if (this.#hasUniqueIds === true) more.push(CKA.UNIQUE_ID);
    if (this.usageLimits !== undefined) more.push(LUNA_CKA.USAGE_LIMIT);
    const result = await this.pool.use((session) => readFacts(this.module, session, { ...request, more }));
    this.cache.addFacts(result.facts, version);
    return result;
  }

  /**
   * Returns facts that were read a moment ago, or reads them now. Used by steps that follow each other with the same
   * key.
   */
  async recentFacts(handle: Handle, keyClass: KeyClass): Promise<KeyFacts> {
    return this.cache.recentFacts(handle) ?? (await this.facts(handle, keyClass));
  }

  /** Returns CKA_CHECK_VALUE. It is read now if it was not read with the other facts. Null if it cannot be read. */
  async shownCheckValue(facts: KeyFacts): Promise<string | null> {
    return facts.checkValue === undefined
      ? checkValueIn(await this.read(facts.handle, [CKA.CHECK_VALUE]).catch(partialReadings))
      : facts.checkValue;
  }

  async nameAt(handle: Handle, keyClass: KeyClass): Promise<ObjectName> {
    return nameIn(await this.read(handle, NAMING).catch(partialReadings), keyClass);
  }

  /** Searches the device for token objects of a class, and returns their handles. */
  find(keyClass: KeyClass, searchTemplate: readonly Attribute[] = []): Promise<Handle[]> {
    const template = [ulongAttribute(CKA.CLASS, CKO_OF[keyClass]), boolAttribute(CKA.TOKEN, true), ...searchTemplate];
    return searchObjects(this, template);
  }

  /**
   * Called if the module has called these listed keys invalid. They count as deleted only if a new search no longer
   * finds them, because an inventory would otherwise lack keys that exist.
   */
  async requireDeleted(keyClass: KeyClass, handles: readonly Handle[]): Promise<void> {
    if (handles.length === 0) return;
    const listed = new Set(await this.find(keyClass));
    if (!handles.some((handle) => listed.has(handle))) return;
    const problem = 'the module lists a key, but calls its handle invalid (C_GetAttributeValue)';
    throw this.fail('device-busy', `${problem}; ${ONE_SESSION_ADVICE}.`);
  }

  /**
   * Lists the keys of each class. The searches run at the same time, because each takes up to ten calls, and every call
   * waits for the network. `mayShare`: the lists of a shared reading are good enough.
   */
  async findAll(mayShare = false): Promise<ReadonlyMap<KeyClass, readonly Handle[]>> {
    const list = async (keyClass: KeyClass) =>
      [keyClass, await this.list(keyClass, () => this.find(keyClass), mayShare)] as const;
    return new Map(await allOf(KEY_CLASSES.map(list)));
  }

  /** Returns the result of `search`, which lists a whole class. A shared reading keeps it for later questions. */
  async list(name: string, search: () => Promise<readonly Handle[]>, mayShare = true): Promise<readonly Handle[]> {
    const lists = this.cache.shared?.lists;
    const handles = (mayShare ? lists?.get(name) : undefined) ?? (await search());
    lists?.set(name, handles);
    return handles;
  }

  /** Reads the whole token if that has not happened yet. Later calls cost nothing. */
  async ensureIndexed(): Promise<void> {
    // The login can end while the token is read.
    while (!this.index.isLoaded) await this.refresh();
  }

  /**
   * Updates the index with objects that other programs have created or deleted. Reads only objects that are not in the
   * index yet. Callers share an update only while it has not begun, so each sees everything from before its call.
   */
  catchUp(): Promise<void> {
    this.#nextUpdate ??= nextTurn().then(() => {
      this.#nextUpdate = null;
      return this.#updateIndex();
    });
    return this.#nextUpdate;
  }

  async #updateIndex(): Promise<void> {
    if (!this.index.isLoaded) return await this.refresh();
    const indexed = new Map([...this.index.entries()].map(([name, handle]) => [handle, name]));
    for (const [keyClass, handles] of await this.findAll()) {
      const newHandles = handles.filter((handle) => !indexed.delete(handle));
      await inParallel(newHandles, this.parallel, async (handle) => {
        const object = await this.nameIfThere(handle, keyClass);
        if (object === undefined) return;
        this.index.hasDiffered = true;
        this.index.add(object, handle);
      });
    }
    if (indexed.size > 0) this.index.hasDiffered = true;
    for (const [handle, name] of indexed) this.index.remove(parseName(name), handle);
  }

  refresh(): Promise<void> {
    this.#refreshing ??= this.#enumerate().finally(() => {
      this.#refreshing = null;
    });
    return this.#refreshing;
  }

  async #enumerate(): Promise<void> {
    const build = this.index.begin();
    try {
      for (const [keyClass, handles] of await this.findAll()) {
        const invalid: Handle[] = [];
        await inParallel(handles, this.parallel, async (handle) => {
          const name = await this.#nameForIndex(handle, keyClass);
          if (name === undefined) invalid.push(handle);
          else put(build, name, handle);
        });
        await this.requireDeleted(keyClass, invalid);
        if (keyClass === 'public') this.index.publishPublicKeys(build);
      }
      this.index.finish(build);
    } catch (error) {
      this.index.abandon(build);
      throw error;
    }
  }

  /** A shared reading takes all facts with the same call, because its next question needs them. */
  async #nameForIndex(handle: Handle, keyClass: KeyClass): Promise<ObjectName | undefined> {
    if (this.cache.shared === undefined) return await this.nameIfThere(handle, keyClass);
    const facts = await this.factsIfThere(handle, keyClass, true);
    return facts?.failure === undefined ? facts : await this.nameIfThere(handle, keyClass);
  }

  /** For lists of many objects. Returns undefined if the object was deleted in the meantime. */
  nameIfThere(handle: Handle, keyClass: KeyClass): Promise<ObjectName | undefined> {
    return this.#listed(
      () => this.nameAt(handle, keyClass),
      () => ({ class: keyClass, ...NAMELESS }),
    );
  }

  /** Like `nameIfThere`, but returns all facts about the object. */
  factsIfThere(handle: Handle, keyClass: KeyClass, withCheckValue = false): Promise<KeyFacts | undefined> {
    return this.#listed(
      async () => (await this.#readFacts({ handle, keyClass, withCheckValue })).facts,
      ({ value }) => ({
        handle,
        class: keyClass,
        ...NAMELESS,
        bits: 0,
        attributes: {},
        checkValue: null,
        failure: ckrName(value),
      }),
    );
  }

  /** Lists an object that the module cannot read without a name, so that one such object does not hide all others. */
  async #listed<T>(read: () => Promise<T>, nameless: (failure: CryptokiError) => T): Promise<T | undefined> {
    try {
      // SoftHSM finds no class in an object that is being destroyed. The next read then reports that it is gone.
      return await confirmed(this, 'attributes', read).catch((error: unknown) => {
        if (!(error instanceof CryptokiError) || error.value !== CKR.ATTRIBUTE_VALUE_INVALID) throw error;
        return confirmed(this, 'attributes', read);
      });
    } catch (error) {
      if (isGone(error)) return undefined;
      if (error instanceof UnreadAttributes || isUnexplained(error)) return nameless(error);
      throw error;
    }
  }

  /** For lists of many keys. Returns null if the module fails with this key only. */
  async tryUse<T>(use: () => Promise<T | null>): Promise<T | null> {
    try {
      return await confirmed(this, 'keys', use);
    } catch (error) {
      if (isUnexplained(error)) return null;
      throw error;
    }
  }

  /** Called when the login has ended, because all handles are invalid then. */
  dropHandles(): void {
    this.#login = {};
    this.cache.dropHandles();
    this.index.expire();
  }

  /** Only the login stays, and the results of the tests of what the token can do. */
  async dropCaches(): Promise<void> {
    this.cache.shareReading(false);
    this.dropHandles();
    this.index.clear();
    this.salt = null;
    this.mark = null;
    // Session objects end with their sessions (pkcs11-base §5.6). The login has a session of its own.
    await Promise.all(this.pool.takeIdle().map((session) => attempt(() => this.module.C_CloseSession(session))));
  }

  ref(object: ObjectName, fingerprint: Fingerprint | null = null): KeyRef {
    const { class: keyClass, type, id, label } = object;
    return {
      kind: 'key',
      device: this.name,
      locator: { serial: this.serial, class: keyClass, type, id, label, fingerprint },
    };
  }

  /**
   * Runs `work` and turns errors of the module into errors for operators. If `operation` is a function, it is called
   * only after an error. Work that only reads is repeated once if the login had to be renewed.
   */
  guard<T>(effect: CallContext['effect'], operation: string | (() => string), work: () => Promise<T> | T): Promise<T> {
    const translate = (error: unknown): never => {
      const words = typeof operation === 'string' ? operation : operation();
      const { keyFailureAdvice } = this.profile;
      throw asKeyferryError(error, {
        device: this.name,
        operation: words,
        effect,
        keyFailureAdvice,
        sessions: this.parallel,
      });
    };
    try {
      const result = work();
      if (!(result instanceof Promise)) return Promise.resolve(result);
      return result.catch(async (error: unknown) => {
        if (effect !== 'reading' || !(error instanceof RenewedLogin)) return translate(error);
        return await Promise.resolve(work()).catch(translate);
      });
    } catch (error) {
      return Promise.reject(error).catch(translate);
    }
  }

  fail(code: ConstructorParameters<typeof KeyferryError>[0], message: string, hint?: string): KeyferryError {
    return new KeyferryError(code, `${this.name}: ${message}`, {
      device: this.name,
      hint,
    });
  }
}

/** Declares an action that works on a token. All PKCS#11 adapters share these actions. */
export const pkcs11Action = actionsOver<Token>();
