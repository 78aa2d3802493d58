/**
 * Reads the attributes of a key object with one call of C_GetAttributeValue. Each class has its own list of attributes.
 * The numbers of the public key come last, because RSA and EC keys have different ones, and some modules stop at the
 * first attribute that an object does not have.
 */

import { curveOfParameters } from '../../../primitives/keys/curve.ts';
import {
  type AttributeName,
  type KeyAttributes,
  type KeyClass,
  type KeyType,
  type NamedCurve,
  USAGE_ATTRIBUTES,
} from '../../../primitives/keys/key-record.ts';
import { CURVE_PARAMETERS } from '../../../primitives/keys/key-types.ts';
import { modulusBits } from '../../../primitives/keys/public-key.ts';
import type { Restrictions } from '../../../primitives/keys/restrictions.ts';
import type { Traits } from '../../../primitives/keys/traits.ts';
import { boolOf, CKA_OF, hexOf, keyTypeOf, ulongOf } from '../module/attribute-codec.ts';
import { CKA, ckrName, LUNA_CKA } from '../module/constants.ts';
import type { AttributeReading, Cryptoki, Handle } from '../module/cryptoki.ts';
import { type PartialReading, partialReadings, readingOf } from '../module/retried-reads.ts';
import { algorithmOf } from './key-algorithms.ts';
import type { ObjectName } from './object-index.ts';
import { restrictionsIn, restrictionTypes } from './restrictions.ts';
import { traitsIn, traitTypes } from './traits.ts';

export interface KeyFacts extends ObjectName {
  readonly handle: Handle;
  readonly type: KeyType;
  /** 0 if the device does not say. */
  readonly bits: number;
  /** For types that `KeyType` does not distinguish, see `KeyRecord`. */
  readonly algorithm?: string;
  /** Only if the device names a curve that keyferry knows. */
  readonly curve?: NamedCurve;
  readonly attributes: KeyAttributes;
  /** Absent if the key has none. */
  readonly restrictions?: Restrictions;
  /** Absent if the key has none. */
  readonly traits?: Traits;
  /** The numbers of the public key, as this object itself shows them. Secret keys have none. */
  readonly numbers?: PublicNumbers;
  /**
   * For a private key: the public key (SPKI) that it belongs to, once the private key has proven that by a signature or
   * by another use.
   */
  readonly provenKey?: Uint8Array;
  /**
   * CKA_CHECK_VALUE of a secret key, or null if it does not have the standard's three bytes. undefined if it was not
   * requested.
   */
  readonly checkValue: string | null | undefined;
  /** CKA_UNIQUE_ID in hex. Absent if the device does not have it, or if it was not requested. */
  readonly uniqueId?: string;
  /** The error of the module if it cannot read the key's type or name, for example `CKR_FUNCTION_FAILED`. */
  readonly failure?: string;
  /** Set if the module keeps failing to read an attribute without which no copy can be made, such as a use. */
  readonly unread?: { readonly name: string; readonly failure: number };
}

/** null: the object does not have the number, or the device does not show it. */
export type PublicNumbers = Readonly<Record<'modulus' | 'exponent' | 'point', Uint8Array | null>>;

/** object-store.ts reads the other objects. */
const forObjects = <Value>(value: Value) => ({ certificate: value, 'public-key': value, data: value });

const OBJECT = ['token', 'private', 'local', 'modifiable', 'copyable', 'destroyable'] as const;
const PROTECTED = ['sensitive', 'extractable', 'alwaysSensitive', 'neverExtractable', 'wrapWithTrusted'] as const;

const BOOLEANS: Readonly<Record<KeyClass, readonly AttributeName[]>> = {
  ...forObjects([]),
  secret: [...OBJECT, ...PROTECTED, 'encrypt', 'decrypt', 'sign', 'verify', 'wrap', 'unwrap', 'derive', 'trusted'],
  public: [...OBJECT, 'encrypt', 'verify', 'wrap', 'derive', 'trusted'],
  private: [...OBJECT, ...PROTECTED, 'decrypt', 'sign', 'unwrap', 'derive'],
};

export const NAMING = [CKA.KEY_TYPE, CKA.ID, CKA.LABEL] as const;
const PUBLIC_NUMBERS = [CKA.MODULUS, CKA.PUBLIC_EXPONENT, CKA.EC_PARAMS, CKA.EC_POINT] as const;
const types = (keyClass: KeyClass): readonly number[] => [
  ...NAMING,
  ...BOOLEANS[keyClass].map((name) => CKA_OF[name]),
  ...(keyClass === 'secret' ? [CKA.VALUE_LEN] : PUBLIC_NUMBERS),
  // The list has the boolean restrictions already, except always-authenticate.
  ...restrictionTypes(keyClass).filter((type) => !BOOLEANS[keyClass].some((name) => CKA_OF[name] === type)),
];
const withTraits = (keyClass: KeyClass): readonly number[] => [
  ...new Set([...types(keyClass), ...traitTypes(keyClass)]),
];
const TYPES: Readonly<Record<KeyClass, readonly number[]>> = {
  ...forObjects(NAMING),
  secret: withTraits('secret'),
  public: withTraits('public'),
  private: withTraits('private'),
};

const valueAt = (readings: readonly AttributeReading[], index: number): Uint8Array | null =>
  readings[index]?.value ?? null;

/**
 * Only secret keys have a useful check value. A device computes it for every read, so it is requested only when needed.
 */
const TYPES_WITH_CHECK_VALUE: readonly number[] = [...TYPES.secret, CKA.CHECK_VALUE];

/** The attributes of an AES key without which a key of any kind can still be named, moved and compared. */
export const DISPENSABLE: readonly number[] = [
  ...restrictionTypes('secret'),
  ...[CKA.CHECK_VALUE, CKA.UNIQUE_ID, CKA.KEY_GEN_MECHANISM, CKA.TRUSTED, LUNA_CKA.USAGE_LIMIT],
];

export interface FactsRequest {
  readonly handle: Handle;
  /** The class in which the object was found. It is not read again. */
  readonly keyClass: KeyClass;
  readonly withCheckValue: boolean;
  /** Attributes that are read with the same call. */
  readonly more?: readonly number[];
}

/** `readings` has all attributes that were read. */
export async function readFacts(
  module: Cryptoki,
  session: Handle,
  { handle, keyClass, withCheckValue, more = [] }: FactsRequest,
): Promise<{ readonly facts: KeyFacts; readonly readings: readonly PartialReading[] }> {
  const isSecret = keyClass === 'secret';
  const factTypes = isSecret && withCheckValue ? TYPES_WITH_CHECK_VALUE : TYPES[keyClass];
  const attributeTypes =
    more.length === 0 ? factTypes : [...factTypes, ...more.filter((type) => !factTypes.includes(type))];
  const readings = await module.C_GetAttributeValue(session, handle, attributeTypes).catch(partialReadings);
  return { facts: factsIn(readings, handle, keyClass, withCheckValue), readings };
}

const DECISIVE: readonly AttributeName[] = [...USAGE_ATTRIBUTES, 'extractable'];

function unreadIn(readings: readonly PartialReading[], keyClass: KeyClass, type: KeyType): KeyFacts['unread'] {
  const size = keyClass === 'secret' ? CKA.VALUE_LEN : type === 'rsa' ? CKA.MODULUS : CKA.EC_PARAMS;
  const hasSize = keyClass === 'secret' ? type !== 'des3' : type !== 'other';
  for (const { type: attribute, failure } of readings) {
    if (failure === undefined) continue;
    const name = attribute === size && hasSize ? 'length' : DECISIVE.find((each) => CKA_OF[each] === attribute);
    if (name !== undefined) return { name, failure };
  }
  return undefined;
}

function factsIn(
  readings: readonly PartialReading[],
  handle: Handle,
  keyClass: KeyClass,
  withCheckValue: boolean,
): KeyFacts {
  const isSecret = keyClass === 'secret';
  const ckk = ulongOf(valueAt(readings, 0));
  const type = keyTypeOf(ckk);
  const names = BOOLEANS[keyClass];
  const numbersAt = NAMING.length + names.length;
  const [size, exponent, parameters, point] = [0, 1, 2, 3].map((place) => valueAt(readings, numbersAt + place));
  const curve = type !== 'rsa' && parameters?.length ? curveOfParameters(parameters) : undefined;
  const attributes: { [name in AttributeName]?: boolean } = {};
  for (let index = 0; index < names.length; index += 1) {
    const name = names[index];
    const value = boolOf(valueAt(readings, NAMING.length + index));
    if (name !== undefined && value !== undefined) attributes[name] = value;
  }
  const restrictions = restrictionsIn(readings);
  const traits = traitsIn(readings, keyClass);
  // Some modules name a mechanism although they have not generated the key.
  const { 'key-gen-mechanism': _mechanism, ...imported } = traits;
  const ownTraits = attributes.local === true ? traits : imported;
  const uniqueId = hexOf(readingOf(readings, CKA.UNIQUE_ID).value);
  const failure = readings.slice(0, NAMING.length).find((reading) => reading.failure !== undefined)?.failure;
  const unread = failure === undefined ? unreadIn(readings, keyClass, type) : undefined;
  return {
    handle,
    class: keyClass,
    type,
    id: hexOf(valueAt(readings, 1)),
    label: hexOf(valueAt(readings, 2)),
    ...(failure === undefined ? {} : { failure: ckrName(failure) }),
    ...(unread === undefined ? {} : { unread }),
    bits: curve === undefined ? bitsOf(keyClass, type, size ?? null) : CURVE_PARAMETERS[curve].bits,
    ...(type === 'other' && !Number.isNaN(ckk) ? { algorithm: algorithmOf(ckk, curve) } : {}),
    curve,
    attributes,
    ...(restrictions === undefined ? {} : { restrictions }),
    ...(Object.keys(ownTraits).length === 0 ? {} : { traits: ownTraits }),
    ...(uniqueId === '' ? {} : { uniqueId }),
    ...(isSecret ? {} : { numbers: { modulus: size ?? null, exponent: exponent ?? null, point: point ?? null } }),
    checkValue: !isSecret ? null : withCheckValue ? checkValueOf(valueAt(readings, TYPES.secret.length)) : undefined,
  };
}

/** `readings` has only CKA_CHECK_VALUE. */
export const checkValueIn = (readings: readonly AttributeReading[]): string | null =>
  checkValueOf(valueAt(readings, 0));

const checkValueOf = (value: Uint8Array | null): string | null => (value?.length === 3 ? hexOf(value) : null);

/** `readings` has the attributes of NAMING. */
export function nameIn(readings: readonly AttributeReading[], keyClass: KeyClass): ObjectName {
  return {
    class: keyClass,
    type: keyTypeOf(ulongOf(valueAt(readings, 0))),
    id: hexOf(valueAt(readings, 1)),
    label: hexOf(valueAt(readings, 2)),
  };
}

export function bitsOf(keyClass: KeyClass, type: KeyType, size: Uint8Array | null): number {
  // Triple-DES keys have only one length, and modules do not store CKA_VALUE_LEN for them.
  if (type === 'des3') return 192;
  if (size === null) return 0;
  if (keyClass !== 'secret') return type === 'rsa' ? modulusBits(size) : 0;
  const value = ulongOf(size);
  return Number.isSafeInteger(value) ? value * 8 : 0;
}

/** Long enough for a run to use the facts that its plan has just read. */
const MAX_AGE_MS = 30_000;
/** Takes about 10 MB. The oldest facts make room for new ones, and are read again when they are needed. */
const MAX_KEYS = 8_192;
/** To find its oldest entry, a Map steps over all deleted ones. That is too slow to do it for each key. */
const FORGOTTEN_AT_ONCE = 256;

/**
 * Attributes of keys that were read a moment ago. Several steps in a row need the attributes of the same key, and on a
 * real device each read is a round trip. This is not a permission check: the device itself decides when the key is
 * used.
 */
export class RecentFacts {
  readonly #now: () => number;
  readonly #facts = new Map<Handle, { readonly facts: KeyFacts; readonly readAtMs: number }>();

  constructor(now: () => number = () => performance.now()) {
    this.#now = now;
  }

  add(facts: KeyFacts): void {
    this.#facts.delete(facts.handle);
    if (this.#facts.size >= MAX_KEYS)
      for (const oldest of this.#facts.keys()) {
        if (this.#facts.size <= MAX_KEYS - FORGOTTEN_AT_ONCE) break;
        this.#facts.delete(oldest);
      }
    this.#facts.set(facts.handle, { facts, readAtMs: this.#now() });
  }

  get(handle: Handle): KeyFacts | undefined {
    const entry = this.#facts.get(handle);
    return entry !== undefined && this.#now() - entry.readAtMs <= MAX_AGE_MS ? entry.facts : undefined;
  }

  forget(handle: Handle): void {
    this.#facts.delete(handle);
  }
}
