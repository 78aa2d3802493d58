/**
 * The part of a token in the trial of a route (src/plan/wrapping/trials.ts). It uses the calls and templates of a real
 * move, but only session objects, which the device deletes itself if this process is killed. It never uses a real key.
 */

import { createPublicKey, randomBytes } from 'node:crypto';
import { allOf } from '../../../device/in-parallel.ts';
import {
  type ArrivedKey,
  isTooLongToTry,
  kindName,
  type Obstacle,
  type SentKey,
  TRIAL_LABEL,
  type TrialKind,
  type TrialRequest,
  type Tried,
} from '../../../device/trial.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { parametersOf } from '../../../primitives/keys/curve.ts';
import type { Fingerprint } from '../../../primitives/keys/fingerprint.ts';
import { type KeyAttributes, type KeyClass, labelHex } from '../../../primitives/keys/key-record.ts';
import { testKey, wrapUnderAes, wrapUnderRsa } from '../../../primitives/keys/test-key.ts';
import { FALLBACKS } from '../../../primitives/keys/wrap-mechanism.ts';
import type { WrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import type { ResolvedWrap } from '../abilities.ts';
import { pairAttributes, pairAttributesFor, publicUsageFor, rsaKind } from '../actions/key-pair.ts';
import { usageIn } from '../actions/unwrap-key.ts';
import { boolAttribute, KEY_GENERATION, ulongAttribute } from '../module/attribute-codec.ts';
import {
  asKeyferryError,
  isRefusal,
  isTemplateRefusal,
  mayPass,
  nativeOf,
  ONE_SESSION_ADVICE,
} from '../module/ckr-errors.ts';
import { isAnswering } from '../module/confirmed-failure.ts';
import { CKA, CKF_MECHANISM, CKM, CKR } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../module/cryptoki.ts';
import { attempt, discard } from '../module/optional-calls.ts';
import { withRetry } from '../module/retried-reads.ts';
import { numbersOfCurve } from '../objects/key-algorithms.ts';
import type { KeyFacts } from '../objects/key-facts.ts';
import { marksLocalKeys } from '../objects/local-keys.ts';
import { publicNumbers, requireNumbers, spkiAt } from '../objects/public-half.ts';
import { createObject, differencesAfterSetting, makeWith, type Template, templateOf } from '../objects/template.ts';
import { TRANSIT_KEK, WRAPPING_PUBLIC } from '../objects/wrapping-attributes.ts';
import { mechanismOn, type Verb } from '../operations/fallbacks.ts';
import { fingerprintKey } from '../operations/fingerprints.ts';
import { wrapBy } from '../operations/hybrid-wrap.ts';
import { isPair } from '../operations/pair-proof.ts';
import { unwrap } from '../operations/unwrap.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { doubtedTypes } from './generation-trial.ts';
import { dropRefusedAttributes } from './optional-attributes.ts';
import { lacksSessionKeys } from './session-objects.ts';
import { whyReadOnly } from './write-protection.ts';

const LABEL = labelHex(TRIAL_LABEL);
const KEK: TrialKind = { class: 'secret', type: 'aes', bits: 256, usage: TRANSIT_KEK };
const EXPORTABLE: KeyAttributes = { private: true, sensitive: true, extractable: true };

const CREATIONS: ReadonlySet<string> = new Set(['C_CreateObject', 'C_GenerateKey', 'C_GenerateKeyPair', 'C_UnwrapKey']);

/** Ends a trial early. */
class Stopped extends Error {
  readonly obstacle: Obstacle;

  constructor(obstacle: Obstacle, cause?: unknown) {
    super(obstacle.reason, { cause });
    this.obstacle = obstacle;
  }
}

interface SessionKey {
  readonly handle: Handle;
  readonly spki?: Uint8Array | undefined;
  /** Only for an RSA pair, which can take a device many seconds to generate: the handles of its two halves. */
  readonly rsaHalves?: readonly Handle[] | undefined;
}

const TRIALS = new WeakMap<Token['login'], RouteTrials>();

/** Handles are valid for one login only. */
export function trialsOf(token: Token): RouteTrials {
  const trials = TRIALS.get(token.login) ?? new RouteTrials(token);
  TRIALS.set(token.login, trials);
  return trials;
}

/** Destroys all that the trials have left on the token. */
export const endAllTrials = async (token: Token): Promise<void> => await TRIALS.get(token.login)?.end(false);

/** The trials of one login. They share their wrapping keys and throw-away keys until `end` destroys them. */
export class RouteTrials {
  readonly #token: Token;
  #keys = new Answers<Tried<SessionKey>>();
  readonly #rsaPairs = new Map<string, SessionKey>();
  #handles: Handle[] = [];

  constructor(token: Token) {
    this.#token = token;
  }

  /** Returns the public key (SPKI) of the pair under which this token receives keys. */
  pair(bits: number): Promise<Tried<Uint8Array>> {
    return this.#part(async () => (await this.#wrappingPair(bits)).spki ?? new Uint8Array());
  }

  /** Generates the throw-away key before `send` needs it. `send` reports a refusal. */
  async prepare(kind: TrialKind): Promise<void> {
    await this.#part(() => this.#throwAwayKey(kind));
  }

  send(request: TrialRequest, publicKey: Uint8Array): Promise<Tried<SentKey>> {
    const { kind, mechanism, kekMechanism, salt, methods } = request;
    return this.#part(async () => {
      let wrapping = await this.#orFlags('wrap', mechanism, this.#wrappingKey(publicKey));
      let kek: WrappedKey | undefined;
      if (kekMechanism !== undefined) {
        const transit = await this.#throwAwayKey(KEK);
        kek = await this.#wrap(KEK, kekMechanism, wrapping, transit);
        wrapping = transit;
      }
      const key = await this.#throwAwayKey(kind);
      const wrapped = await this.#wrap(kind, mechanism, wrapping, key);
      const secret = { ...kind, handle: key.handle, id: '', label: '', attributes: kind.usage, checkValue: null };
      const fingerprint = kind.class === 'secret' ? await this.#fingerprint(secret, salt, methods) : null;
      return { kek, wrapped, fingerprint, spki: key.spki };
    });
  }

  /** Unwraps the key, and uses the copy. Without `given`, this process sends a test key. */
  receive(request: TrialRequest, given?: SentKey): Promise<Tried<ArrivedKey>> {
    const { kind, mechanism, kekMechanism, salt } = request;
    const token = this.#token;
    return this.#part(async () => {
      const pair = await this.#orFlags('unwrap', mechanism, this.#wrappingPair(request.pairBits));
      const sent = given ?? (await this.#testKey(request, pair));
      let unwrapping = pair.handle;
      if (sent.kek !== undefined)
        unwrapping = await this.#unwrap(
          KEK,
          kekMechanism ?? '',
          unwrapping,
          { ...sent, wrapped: sent.kek },
          TRANSIT_KEK,
        );
      const attributes = { ...usageIn(sent.wrapped.payload), ...request.arriving };
      const copy = await token.recentFacts(
        await this.#unwrap(kind, mechanism, unwrapping, sent, attributes),
        kind.class,
      );
      const isPadded = kind.class === 'secret' && kind.bits % 64 !== 0 && copy.bits !== 0 && copy.bits !== kind.bits;
      const use = `use ${kindName(kind)} keys that have arrived with ${mechanism}`;
      const isOfPair = await this.#call(use, () => isPair(token, copy, sent.spki));
      if (isPadded || isOfPair === false)
        throw this.#stop(
          'refused',
          `${kindName(kind)} keys arrive on ${token.name} with other material under ${mechanism}`,
        );
      if (sent.spki !== undefined) await this.#publicHalf(kind, sent.spki);
      const fingerprint = sent.fingerprint && (await this.#fingerprint(copy, salt, [sent.fingerprint.method]));
      return { fingerprint, isPair: isOfPair === true };
    });
  }

  /** With `keepsRsaPairs`, these pairs stay for the trials of later plans. */
  async end(keepsRsaPairs: boolean): Promise<void> {
    const token = this.#token;
    if (!keepsRsaPairs) this.#rsaPairs.clear();
    const kept = [...this.#rsaPairs.values()].flatMap(({ rsaHalves = [] }) => rsaHalves);
    const ended = this.#handles.filter((handle) => !kept.includes(handle));
    this.#handles = kept;
    this.#keys = new Answers();
    await allOf(ended.map((handle) => discard(token, handle).finally(() => token.cache.forget(handle))));
  }

  async #part<Value>(work: () => Promise<Value>): Promise<Tried<Value>> {
    try {
      const { name, isProbing } = this.#token;
      if (!isProbing) throw this.#stop('not-tried', `${name} has probe: false`);
      return { result: 'works', value: await work() };
    } catch (error) {
      if (error instanceof Stopped) return error.obstacle;
      throw error;
    }
  }

  #stop(result: Obstacle['result'], reason: string, more: Partial<Obstacle> = {}, cause?: unknown): Stopped {
    return new Stopped({ ...more, result, device: this.#token.name, reason }, cause);
  }

  /**
   * Repeats a call that fails for a reason that may pass. If the device keeps failing without a reason, that counts as
   * a refusal only while the device answers other calls. Throws the error of a device that is lost.
   */
  async #call<Value>(what: string, call: () => Promise<Value>): Promise<Value> {
    const token = this.#token;
    const failureOf = (error: unknown): unknown => (error instanceof KeyferryError && error.cause) || error;
    const once = (): Promise<Value> =>
      call().catch((error: unknown) => Promise.reject(mayPass(failureOf(error)) ? failureOf(error) : error));
    try {
      return await withRetry(once).catch(async (error: unknown) => {
        const mayBeOfAttribute = isRefusal(error) && CREATIONS.has(error.call) && !isTemplateRefusal(error);
        if (mayPass(error) && !(await isAnswering(token, 'searches')))
          throw this.#stop('not-tried', `${token.name} kept failing`);
        const hasNewTemplate = mayBeOfAttribute && (await dropRefusedAttributes(token));
        if (!mayPass(error) && !hasNewTemplate) throw error;
        return await once();
      });
    } catch (cause) {
      const error = asKeyferryError(cause, { device: token.name, operation: what, effect: 'changing' });
      if (!(error instanceof KeyferryError) || error.code === 'device-lost' || error.code === 'login-refused')
        throw cause;
      const failure = failureOf(cause);
      const native = failure instanceof CryptokiError ? { call: failure.call, code: nativeOf(failure).name } : {};
      const isFull = failure instanceof CryptokiError && failure.value === CKR.DEVICE_MEMORY;
      if (isFull || error.code === 'device-busy')
        throw this.#stop('not-tried', `${token.name} is busy or full`, native);
      if (error.code === 'wrapping-key-widened')
        throw this.#stop('refused', `${token.name} gives the ephemeral key more rights than requested`);
      if (error.code === 'key-not-found' && token.parallel > 1)
        throw this.#stop('refused', `${token.name} has lost a throw-away key; ${ONE_SESSION_ADVICE}`, native);
      throw this.#stop('refused', `${token.name} does not ${what}`, native, failure);
    }
  }

  /** Creates each key once. Its refusal holds for all trials that need the key. */
  async #once(name: string, create: () => Promise<SessionKey>): Promise<SessionKey> {
    const pair = this.#rsaPairs.get(name);
    if (pair !== undefined) return pair;
    const answer = await this.#keys.get(this, name, () => this.#part(create));
    if (answer.result !== 'works') throw new Stopped(answer);
    if (answer.value.rsaHalves !== undefined) this.#rsaPairs.set(name, answer.value);
    return answer.value;
  }

  #keep(handle: Handle): Handle {
    this.#handles.push(handle);
    return handle;
  }

  #template(
    kind: Omit<TrialKind, 'usage'> & { readonly isGenerated?: true },
    attributes: KeyAttributes,
    more: readonly Attribute[] = [],
    id = newId(),
  ): Template {
    const template = templateOf(this.#token, { ...kind, id, label: LABEL, attributes, more });
    const required = template.required.map((each) =>
      each.type === CKA.TOKEN ? boolAttribute(CKA.TOKEN, false) : each,
    );
    return { ...template, required };
  }

  /**
   * Creates a key of the run. A refusal holds for the run too, unless the device takes no session object of this
   * class, not even one with a harmless use.
   */
  async #runKey(
    keyClass: KeyClass,
    what: string,
    create: (isHarmless: boolean) => Promise<SessionKey>,
  ): Promise<SessionKey> {
    const token = this.#token;
    try {
      return await this.#call(what, () => create(false));
    } catch (error) {
      if (!(error instanceof Stopped) || error.obstacle.result !== 'refused') throw error;
      if ((await whyReadOnly(token)) !== null) throw this.#stop('not-tried', `${token.name} is read-only`);
      if ((await attempt(() => create(true))) !== null) throw error;
      const { cause } = error;
      if (!(cause instanceof CryptokiError) || !(await lacksSessionKeys(token, keyClass, cause))) throw error;
      throw this.#stop('not-tried', `${token.name} has no session objects for wrapping keys`, error.obstacle);
    }
  }

  /**
   * Without a wrapping key there is no trial, and then the flags of a fallback decide. Many devices list
   * RSA PKCS#1 v1.5 and AES-CBC-PAD only for data.
   */
  async #orFlags(verb: Verb, name: string, key: Promise<SessionKey>): Promise<SessionKey> {
    try {
      return await key;
    } catch (error) {
      if (!(error instanceof Stopped) || error.obstacle.result !== 'not-tried' || !FALLBACKS.has(name)) throw error;
      const { mechanism, keyWrap = mechanism } = this.#mechanism(verb, name);
      const flag = verb === 'wrap' ? CKF_MECHANISM.WRAP : CKF_MECHANISM.UNWRAP;
      for (const { type } of new Set([mechanism, keyWrap])) {
        const { flags = 0 } = (await this.#token.mechanismInfo(type)) ?? {};
        if ((flags & flag) === 0) throw this.#stop('refused', `${this.#token.name} cannot ${verb} keys with ${name}`);
      }
      throw error;
    }
  }

  #wrappingPair(bits: number): Promise<SessionKey> {
    return this.#once(`pair ${bits}`, () =>
      this.#runKey('private', 'generate an RSA pair that only unwraps', async (isHarmless) => {
        const attributes = pairAttributes(isHarmless ? 'signing' : 'wrapping', false);
        const readOrigin = (handle: Handle) => attempt(() => marksLocalKeys(this.#token, handle));
        return await this.#generatePair({ class: 'private', type: 'rsa', bits }, attributes, readOrigin);
      }),
    );
  }

  #wrappingKey(spki: Uint8Array): Promise<SessionKey> {
    return this.#once(Buffer.from(spki).toString('hex'), () =>
      this.#runKey('public', 'take a public key that wraps', async (isHarmless) => {
        const attributes = isHarmless ? { verify: true, wrap: false } : WRAPPING_PUBLIC;
        const template = this.#template(
          { class: 'public', type: 'rsa', bits: 0 },
          attributes,
          publicNumbers('rsa', spki),
        );
        return { handle: this.#keep(await createObject(this.#token, template)) };
      }),
    );
  }

  /** A private key moves together with its public key. */
  async #publicHalf(kind: TrialKind, spki: Uint8Array): Promise<void> {
    const token = this.#token;
    const create = async (): Promise<SessionKey> => {
      const template = this.#template(
        { ...kind, class: 'public' },
        publicUsageFor(kind.usage),
        publicNumbers(kind.type, spki),
      );
      const handle = this.#keep(await createObject(token, template));
      await requireNumbers(token, { handle, type: kind.type });
      return { handle };
    };
    const what = `take the public keys of ${kindName(kind)} pairs`;
    await this.#once(`public ${JSON.stringify(kind)}`, () => this.#runKey('public', what, create)).catch(
      (error: unknown) => {
        // The private key has arrived, so the trial counts even on a device without public session keys.
        if (!(error instanceof Stopped) || error.obstacle.result === 'refused') throw error;
      },
    );
  }

  #throwAwayKey(kind: TrialKind): Promise<SessionKey> {
    return this.#once(JSON.stringify(kind), async () => {
      if (isTooLongToTry(kind))
        throw this.#stop('not-tried', `an ${kindName(kind)} key would take minutes to generate`);
      const attributes = { ...kind.usage, ...EXPORTABLE };
      const generate = (): Promise<SessionKey> =>
        kind.class === 'secret'
          ? this.#generateSecret(kind, attributes)
          : this.#generatePair(kind, pairAttributesFor(kind.usage, EXPORTABLE));
      return await this.#call('generate it', generate).catch((error: unknown) => {
        throw error instanceof Stopped && error.obstacle.result === 'refused'
          ? this.#lacksKey(kind, error.obstacle)
          : error;
      });
    });
  }

  #lacksKey(kind: TrialKind, more: Partial<Obstacle> = {}): Stopped {
    doubtedTypes(this.#token).add(kind.type);
    const reason = `${this.#token.name} cannot generate such a key`;
    return this.#stop('not-tried', reason, kind === KEK ? more : { ...more, lacksKey: true });
  }

  async #generateSecret(kind: TrialKind, attributes: KeyAttributes): Promise<SessionKey> {
    const { module, pool, mechanisms } = this.#token;
    const type = KEY_GENERATION[kind.type] ?? CKM.GENERIC_SECRET_KEY_GEN;
    if (!mechanisms.has(type)) throw this.#lacksKey(kind);
    const length = kind.type === 'des3' ? [] : [ulongAttribute(CKA.VALUE_LEN, (kind.bits || 256) / 8)];
    const handle = await makeWith(
      this.#token,
      [this.#template({ ...kind, isGenerated: true }, attributes, length)],
      ([template = []]) => pool.use((session) => module.C_GenerateKey(session, { type }, template)),
    );
    return { handle: this.#keep(handle) };
  }

  async #generatePair(
    kind: Omit<TrialKind, 'usage'>,
    attributes: Readonly<Record<Extract<KeyClass, 'public' | 'private'>, KeyAttributes>>,
    alsoRead?: (privateKey: Handle) => Promise<unknown>,
  ): Promise<SessionKey> {
    const token = this.#token;
    const { curve } = kind;
    const numbers = kind.type === 'rsa' ? token.profile.rsaKeyPairGen : curve ? [numbersOfCurve(curve).generator] : [];
    const type = numbers.find((number) => token.mechanisms.has(number));
    if (type === undefined) throw this.#lacksKey({ ...kind, usage: {} });
    const domain = curve ? [{ type: CKA.EC_PARAMS, value: parametersOf(curve) }] : rsaKind(kind.bits).domain;
    const id = newId();
    const templates = [
      this.#template({ ...kind, class: 'public' }, attributes.public, domain, id),
      this.#template({ ...kind, isGenerated: true }, attributes.private, [], id),
    ];
    const pair = await makeWith(token, templates, ([publicPart = [], privatePart = []]) =>
      token.pool.use((session) => token.module.C_GenerateKeyPair(session, { type }, publicPart, privatePart)),
    );
    const handle = this.#keep(pair.privateKey);
    const [spki] = await allOf([spkiAt(token, this.#keep(pair.publicKey), 'public'), alsoRead?.(handle)]);
    return { handle, spki, rsaHalves: kind.type === 'rsa' ? [handle, pair.publicKey] : undefined };
  }

  #mechanism(verb: Verb, name: string): ResolvedWrap {
    const wrap = mechanismOn(this.#token, verb, name, { plannedMechanism: name });
    if (wrap === undefined) throw this.#stop('refused', `${this.#token.name} cannot ${verb} keys with ${name}`);
    return { ...wrap, isForTest: true };
  }

  async #wrap(kind: TrialKind, mechanism: string, wrapping: SessionKey, key: SessionKey): Promise<WrappedKey> {
    const token = this.#token;
    const wrap = this.#mechanism('wrap', mechanism);
    const handles = { wrapping: wrapping.handle, payload: key.handle };
    const bytes = await this.#call(`wrap ${kindName(kind)} keys with ${mechanism}`, () =>
      wrapBy(token, wrap, handles),
    ).catch(async (error: unknown) => {
      // Some devices generate only non-exportable keys, but wrap those that were imported.
      const isFixed =
        error instanceof Stopped && (await token.facts(key.handle, kind.class)).attributes.extractable !== true;
      throw isFixed ? this.#lacksKey(kind) : error;
    });
    return { kind: 'wrapped-key', mechanism, bytes, payload: kind };
  }

  async #unwrap(
    kind: TrialKind,
    mechanism: string,
    unwrapping: Handle,
    sent: SentKey,
    attributes: KeyAttributes,
  ): Promise<Handle> {
    const token = this.#token;
    const wrap = this.#mechanism('unwrap', mechanism);
    const [handle, violation] = await this.#call(`unwrap ${kindName(kind)} keys with ${mechanism}`, async () => {
      const template = this.#template(kind, attributes);
      const copy = this.#keep(await unwrap(token, wrap, sent.wrapped, unwrapping, template, { spki: sent.spki }));
      return [copy, ...(await differencesAfterSetting(token, copy, template))] as const;
    });
    if (violation === undefined) return handle;
    throw this.#stop(
      'refused',
      `${kindName(kind)} keys arrive with other attributes; ${violation.message.slice(0, -1)}`,
    );
  }

  #fingerprint(key: KeyFacts, ...request: [Uint8Array, TrialRequest['methods']]): Promise<Fingerprint | null> {
    return this.#call(`use ${kindName(key)} keys`, () => fingerprintKey(this.#token, key, ...request));
  }

  async #testKey({ kind, mechanism, kekMechanism }: TrialRequest, pair: SessionKey): Promise<SentKey> {
    const publicKey = createPublicKey({ key: Buffer.from(pair.spki ?? []), format: 'der', type: 'spki' });
    const wrappedKey = (payload: TrialKind, name: string, bytes: Uint8Array | null): WrappedKey => {
      if (bytes === null) throw this.#stop('refused', `${kindName(payload)} keys do not fit ${name}`);
      return { kind: 'wrapped-key', mechanism: name, bytes, payload };
    };
    const { bytes, spki } = await testKey({ ...kind, bits: kind.bits || 256 });
    if (kekMechanism === undefined)
      return {
        wrapped: wrappedKey(kind, mechanism, wrapUnderRsa(mechanism, publicKey, bytes)),
        fingerprint: null,
        spki,
      };
    const transit = randomBytes(32);
    const kek = wrappedKey(KEK, kekMechanism, wrapUnderRsa(kekMechanism, publicKey, transit));
    return {
      kek,
      wrapped: wrappedKey(kind, mechanism, wrapUnderAes(mechanism, transit, bytes)),
      fingerprint: null,
      spki,
    };
  }
}

/** Some devices refuse a second object with the same id. */
const newId = (): string => randomBytes(16).toString('hex');
