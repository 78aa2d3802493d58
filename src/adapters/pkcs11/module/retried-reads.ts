/**
 * Retries the calls that change nothing, because a busy device fails single calls (AWS CloudHSM User Guide, "HSM
 * throttling"). All other code gets an answer or an error from here, and never a failure in place of a value.
 */
import { setTimeout } from 'node:timers/promises';
import { sessionKeyTemplate, ulongAttribute } from './attribute-codec.ts';
import { isFailedRead, mayPass } from './ckr-errors.ts';
import { CKA, CKK, CKM, CKO } from './constants.ts';
import { type AttributeReading, type Cryptoki, CryptokiError, type Handle } from './cryptoki.ts';

/** The pauses before the second and each later attempt. */
const PAUSES_MS: readonly number[] = [10, 30, 90, 270];
const NO_PAUSES: readonly number[] = PAUSES_MS.map(() => 0);

/** Errors that have outlasted all attempts. An outer `withRetry` does not multiply the attempts of an inner one. */
const PERSISTENT = new WeakSet<CryptokiError>();

/** Rejects with the last error. `call` must not create or change an object on the token. */
export async function withRetry<T>(
  call: () => Promise<T>,
  isRetried: (error: unknown) => error is CryptokiError = mayPass,
  pausesMs = PAUSES_MS,
): Promise<T> {
  for (let attempt = 0; ; attempt += 1) {
    try {
      return await call();
    } catch (error) {
      if (!isRetried(error) || PERSISTENT.has(error)) throw error;
      const pauseMs = pausesMs[attempt];
      if (pauseMs === undefined) {
        PERSISTENT.add(error);
        throw error;
      }
      // Sessions that were throttled together must not all come back together.
      if (pauseMs > 0) await setTimeout(pauseMs * (0.5 + Math.random()));
    }
  }
}

/** A reading of an attribute that the module keeps failing to read. Its value is unknown, and not absent. */
export type PartialReading = AttributeReading & { readonly failure?: number };

/**
 * Some attributes of an object keep failing while the others can be read. For example, p11-kit fails for nested
 * templates, and SoftHSM for the dates of a private object. It is an error, so no caller can overlook it.
 */
export class UnreadAttributes extends CryptokiError {
  readonly readings: readonly PartialReading[];

  constructor(failure: number, readings: readonly PartialReading[]) {
    super('C_GetAttributeValue', failure);
    this.readings = readings;
    PERSISTENT.add(this);
  }
}

/** For callers that can say which attributes are unknown: `read(…).catch(partialReadings)`. */
export function partialReadings(error: unknown): readonly PartialReading[] {
  if (error instanceof UnreadAttributes) return error.readings;
  throw error;
}

/** An attribute that was not requested has no value. */
export function readingOf(readings: readonly PartialReading[], type: number): PartialReading {
  for (const reading of readings) if (reading.type === type) return reading;
  return { type, value: null };
}

const READING_CALLS = [
  'C_GetSlotList',
  'C_GetTokenInfo',
  'isHardware',
  'isReadOnly',
  'C_GetMechanismList',
  'C_GetMechanismInfo',
  'findObjects',
  'encrypt',
  'decrypt',
  'sign',
  'digestKey',
  'C_WrapKey',
] as const satisfies readonly (keyof Cryptoki)[];

type ModuleCall = (...args: readonly unknown[]) => Promise<unknown>;

/** If one of the attributes (CKA_…) in `testable` fails on a throw-away AES key too, it is not asked for again. */
export function withRetriedReads(module: Cryptoki, testable: readonly number[]): Cryptoki {
  const reader = new AttributeReader(module, testable);
  const calls = new Map<string | symbol, unknown>([['C_GetAttributeValue', reader.read.bind(reader)]]);
  for (const name of READING_CALLS) {
    const call: ModuleCall = (...args) => withRetry(() => (module[name] as ModuleCall).apply(module, [...args]));
    calls.set(name, call);
  }
  return new Proxy(module, {
    get: (_module, name) => {
      const member: unknown = calls.get(name) ?? Reflect.get(module, name);
      return typeof member === 'function' && !calls.has(name) ? member.bind(module) : member;
    },
  });
}

const THROW_AWAY_KEY = [
  ...sessionKeyTemplate(CKO.SECRET_KEY, CKK.AES, { PRIVATE: true, SENSITIVE: true, ENCRYPT: true }),
  ulongAttribute(CKA.VALUE_LEN, 32),
];

type Ask = (types: readonly number[]) => Promise<AttributeReading[]>;

class AttributeReader {
  readonly #module: Cryptoki;
  /** The attributes (CKA_…) that may still be read from a throw-away key. */
  readonly #untested: Set<number>;
  /** The attributes that have kept failing for an object. Thousands of keys need not all wait for them. */
  readonly #failing = new Set<number>();
  /** The attributes that have failed for a throw-away key too, with their errors. */
  readonly #unreadable = new Map<number, number>();
  /** The first examination of each failed request. It waits only for the very first one, and for shorter requests. */
  readonly #examinations = new Map<string, Promise<unknown>>();

  constructor(module: Cryptoki, testable: readonly number[]) {
    this.#module = module;
    this.#untested = new Set(testable);
  }

  /** Rejects with UnreadAttributes, or with the module's error if the object cannot be read at all. */
  async read(session: Handle, object: Handle, types: readonly number[]): Promise<AttributeReading[]> {
    const readings = await this.#readPartly(session, object, types);
    const failure = readings.find((reading) => reading.failure !== undefined)?.failure;
    if (failure !== undefined) throw new UnreadAttributes(failure, readings);
    return readings;
  }

  async #readPartly(session: Handle, object: Handle, types: readonly number[]): Promise<PartialReading[]> {
    if (this.#unreadable.size > 0 && types.some((type) => this.#unreadable.has(type))) {
      const others = types.filter((type) => !this.#unreadable.has(type));
      const readings = others.length === 0 ? [] : await this.#readPartly(session, object, others);
      return types.map((type) => readings[others.indexOf(type)] ?? unread(type, this.#unreadable.get(type)));
    }
    const ask = this.#asker(session, object);
    const suspects = this.#failing.size === 0 ? [] : types.filter((type) => this.#failing.has(type));
    try {
      return await (suspects.length > 0 ? ask(types) : withRetry(() => ask(types), isFailedRead));
    } catch (error) {
      if (!isFailedRead(error)) throw error;
    }
    // Many keys fail at the same time, and the first one shows what the others need not ask for.
    const [first] = this.#examinations.values();
    if (first !== undefined) await first;
    // The very first one may have been about a key of another class, which has other attributes.
    const request = types.join();
    if (this.#examinations.has(request)) await this.#examinations.get(request);
    if (types.some((type) => this.#unreadable.has(type))) return await this.#readPartly(session, object, types);
    const readings = this.#examine(session, object, types, suspects);
    const examination = readings.catch(() => undefined);
    if (!this.#examinations.has(request)) this.#examinations.set(request, examination);
    return await readings;
  }

  #asker(session: Handle, object: Handle): Ask {
    return (types) => this.#module.C_GetAttributeValue(session, object, types);
  }

  /** Finds out which attributes of a request fail. */
  async #examine(
    session: Handle,
    object: Handle,
    types: readonly number[],
    suspects: readonly number[],
  ): Promise<PartialReading[]> {
    const ask = this.#asker(session, object);
    // One call for each attribute would add to the load of a busy device. So it must first answer a smaller request.
    const others = types.filter((type) => !suspects.includes(type));
    const known = await (suspects.length > 0 && others.length > 0
      ? this.#readPartly(session, object, others)
      : withRetry(() => ask([CKA.CLASS]), isFailedRead));
    const readings: PartialReading[] = [];
    for (const type of types) {
      const pausesMs = this.#failing.has(type) ? NO_PAUSES : PAUSES_MS;
      const reading: PartialReading =
        known.find((each) => each.type === type) ?? (await readSingly(ask, type, pausesMs));
      if (reading.failure !== undefined) this.#failing.add(type);
      readings.push(reading);
    }
    const tested = readings.filter(({ type, failure }) => failure !== undefined && this.#untested.delete(type));
    if (tested.length > 0) await this.#test(session, tested);
    return readings;
  }

  /** If the test itself fails, it shows nothing, and every key is still asked. */
  async #test(session: Handle, failed: readonly PartialReading[]): Promise<void> {
    try {
      const key = await this.#module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, THROW_AWAY_KEY);
      try {
        for (const { type } of failed) {
          const { failure } = await readSingly(this.#asker(session, key), type, PAUSES_MS);
          if (failure !== undefined) this.#unreadable.set(type, failure);
        }
      } finally {
        await withRetry(() => this.#module.C_DestroyObject(session, key));
      }
    } catch (error) {
      if (!(error instanceof CryptokiError)) throw error;
    }
  }
}

const unread = (type: number, failure: number | undefined): PartialReading => ({ type, value: null, failure });

async function readSingly(ask: Ask, type: number, pausesMs: readonly number[]): Promise<PartialReading> {
  try {
    const [reading] = await withRetry(() => ask([type]), isFailedRead, pausesMs);
    return reading ?? { type, value: null };
  } catch (error) {
    if (!isFailedRead(error)) throw error;
    // If the device has stopped answering in the meantime, the failure says nothing about this attribute.
    await withRetry(() => ask([CKA.CLASS]), isFailedRead, NO_PAUSES);
    return unread(type, error.value);
  }
}
