/**
 * Retries the calls that change nothing, because a busy device fails single calls (AWS CloudHSM User Guide, "HSM
 * throttling"). All other code gets an answer or an error from here, and never a failure in place of a value.
 */
import { setTimeout } from 'node:timers/promises';
import { isFailedRead, mayPass } from './ckr-errors.ts';
import { CKA } from './constants.ts';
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

export function withRetriedReads(module: Cryptoki): Cryptoki {
  const reader = new AttributeReader(module);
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

class AttributeReader {
  readonly #module: Cryptoki;
  /** The attributes (CKA_…) that have kept failing for an object. Thousands of keys need not all wait for them. */
  readonly #failing = new Set<number>();

  constructor(module: Cryptoki) {
    this.#module = module;
  }

  /** Rejects with UnreadAttributes, or with the module's error if the object cannot be read at all. */
  async read(session: Handle, object: Handle, types: readonly number[]): Promise<AttributeReading[]> {
    const ask = (asked: readonly number[]) => this.#module.C_GetAttributeValue(session, object, asked);
    const suspects = this.#failing.size === 0 ? [] : types.filter((type) => this.#failing.has(type));
    try {
      return await (suspects.length > 0 ? ask(types) : withRetry(() => ask(types), isFailedRead));
    } catch (error) {
      if (!isFailedRead(error)) throw error;
    }
    // One call for each attribute would add to the load of a busy device. So it must first answer a smaller request.
    const others = types.filter((type) => !suspects.includes(type));
    const first = suspects.length > 0 && others.length > 0 ? others : [CKA.CLASS];
    const known = await (first === others
      ? this.read(session, object, others).catch(partialReadings)
      : withRetry(() => ask(first), isFailedRead));
    const readings: PartialReading[] = [];
    for (const type of types)
      readings.push(known.find((reading) => reading.type === type) ?? (await this.#readSingly(ask, type)));
    const failure = readings.find((reading) => reading.failure !== undefined)?.failure;
    if (failure !== undefined) throw new UnreadAttributes(failure, readings);
    return readings;
  }

  async #readSingly(
    ask: (types: readonly number[]) => Promise<AttributeReading[]>,
    type: number,
  ): Promise<PartialReading> {
    try {
      const [reading] = await withRetry(
        () => ask([type]),
        isFailedRead,
        this.#failing.has(type) ? NO_PAUSES : PAUSES_MS,
      );
      return reading ?? { type, value: null };
    } catch (error) {
      if (!isFailedRead(error)) throw error;
      // If the device has stopped answering in the meantime, the failure says nothing about this attribute.
      await withRetry(() => ask([CKA.CLASS]), isFailedRead, NO_PAUSES);
      this.#failing.add(type);
      return { type, value: null, failure: error.value };
    }
  }
}
