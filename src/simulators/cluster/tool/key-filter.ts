/** Finds the keys that `--filter` describes, with their attributes. */
import {
  boolOf,
  CKA_OF,
  hexOf,
  keyTypeOf,
  ulongAttribute,
  ulongOf,
} from '../../../adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKO } from '../../../adapters/pkcs11/module/constants.ts';
import type { Handle } from '../../../adapters/pkcs11/module/cryptoki.ts';
import { ATTRIBUTE_NAMES, type AttributeName, kebabName } from '../../../primitives/keys/key-record.ts';
import { HsmRefusal } from '../hsm-refusal.ts';
import type { KeyContext } from './key-context.ts';
import { curveName, flagValues, usage } from './tool-call.ts';

const CLASSES: ReadonlyMap<number, string> = new Map([
  [CKO.SECRET_KEY, 'secret-key'],
  [CKO.PUBLIC_KEY, 'public-key'],
  [CKO.PRIVATE_KEY, 'private-key'],
]);

export type Shown = string | number | boolean;

/** A key with its attributes. First only label, id, type and class are read. `withAllAttributes` adds the others. */
export interface FoundKey {
  readonly handle: number;
  readonly object: Handle;
  readonly attributes: Readonly<Record<string, Shown>>;
}

export const reference = (handle: number): string => `0x${handle.toString(16).padStart(16, '0')}`;

const attributeOf = ({ module, session }: KeyContext, object: Handle, type: number): Uint8Array | null =>
  module.C_GetAttributeValue(session, object, [type])[0]?.value ?? null;

/** Reads only label, id, type and class, because most filters need no more. */
function brief(context: KeyContext, object: Handle, className: string): FoundKey {
  const [label, id, type] = context.module
    .C_GetAttributeValue(context.session, object, [CKA.LABEL, CKA.ID, CKA.KEY_TYPE])
    .map(({ value }) => value);
  const keyType = keyTypeOf(ulongOf(type ?? null));
  return {
    handle: context.cluster.keyHandle(context.session, object),
    object,
    attributes: {
      'key-type': keyType === 'des3' ? '3des' : keyType,
      label: Buffer.from(label ?? []).toString('utf8'),
      id: `0x${hexOf(id ?? null)}`,
      class: className,
    },
  };
}

/**
 * The tool's boolean attributes. Check values of asymmetric keys are not shown, because it is not known how the vendor
 * computes them.
 */
const BOOLEANS: readonly AttributeName[] = ATTRIBUTE_NAMES.filter((name) => name !== 'copyable');

function details(context: KeyContext, object: Handle, keyType: Shown | undefined): Record<string, Shown> {
  if (keyType === 'rsa') {
    const modulus = hexOf(attributeOf(context, object, CKA.MODULUS));
    return {
      'public-exponent': `0x${hexOf(attributeOf(context, object, CKA.PUBLIC_EXPONENT))}`,
      modulus: `0x${modulus}`,
      'modulus-size-bits': modulus.length * 4,
    };
  }
  if (keyType === 'ec') {
    const point = attributeOf(context, object, CKA.EC_POINT);
    return {
      ...(point === null ? {} : { 'ec-point': `0x${hexOf(point)}` }),
      curve: curveName(attributeOf(context, object, CKA.EC_PARAMS)),
    };
  }
  const length = ulongOf(attributeOf(context, object, CKA.VALUE_LEN));
  return Number.isNaN(length) ? {} : { 'key-length-bytes': length };
}

/**
 * Adds every attribute that the tool shows, as it is on the HSM that answers. Boolean attributes that the key's class
 * does not have are false.
 */
export function withAllAttributes(context: KeyContext, key: FoundKey): FoundKey {
  const { object, attributes } = key;
  const { class: className, ...first } = attributes;
  const isSecret = className === 'secret-key';
  const checkValue = isSecret ? hexOf(attributeOf(context, object, CKA.CHECK_VALUE)) : '';
  const booleans = Object.fromEntries(
    BOOLEANS.map((name) => [kebabName(name), boolOf(attributeOf(context, object, CKA_OF[name])) ?? false]),
  );
  return {
    ...key,
    attributes: {
      ...first,
      ...(checkValue === '' ? {} : { 'check-value': `0x${checkValue}` }),
      ...(className === undefined ? {} : { class: className }),
      ...booleans,
      ...details(context, object, attributes['key-type']),
    },
  };
}

export function keyOf(context: KeyContext, object: Handle): FoundKey {
  const number = ulongOf(attributeOf(context, object, CKA.CLASS));
  return withAllAttributes(context, brief(context, object, CLASSES.get(number) ?? 'other'));
}

/** Returns the matching keys that the user can see, sorted by handle. Throws ToolFailure if the filter is not valid. */
export function keysLike(context: KeyContext, filter: readonly string[]): FoundKey[] {
  const { module, session } = context;
  const conditions = filter.map(readCondition);
  const isBrief = conditions.every(({ name }) => ['key-reference', 'label', 'id', 'key-type', 'class'].includes(name));
  const all = [...CLASSES].flatMap(([number, name]) =>
    module
      .findObjects(session, [ulongAttribute(CKA.CLASS, number), { type: CKA.TOKEN, value: new Uint8Array([1]) }])
      .map((object) => brief(context, object, name)),
  );
  return all
    .filter((key) => conditions.every((condition) => fits(isBrief ? key : withAllAttributes(context, key), condition)))
    .sort((one, other) => one.handle - other.handle);
}

interface Condition {
  readonly name: string;
  readonly value: string;
}

const KNOWN: ReadonlySet<string> = new Set([
  ...['label', 'id', 'key-type', 'class', 'check-value', 'key-length-bytes'],
  ...['modulus', 'modulus-size-bits', 'public-exponent', 'curve', 'ec-point'],
  ...BOOLEANS.map(kebabName),
]);

function readCondition(text: string): Condition {
  const at = text.indexOf('=');
  if (at < 0) throw usage(`--filter: ${text} is not a condition`);
  const name = text.slice(0, at);
  const value = text.slice(at + 1);
  if (name === 'key-reference') {
    if (!/^0x[0-9a-f]{1,16}$/i.test(value)) throw usage(`--filter: ${value} is not a key reference`);
    return { name, value };
  }
  const attribute = name.startsWith('attr.') ? name.slice('attr.'.length) : '';
  if (!KNOWN.has(attribute)) throw usage(`--filter: ${name} cannot be searched for on the simulated cluster`);
  return { name: attribute, value };
}

/** Labels are case-sensitive. Hex values and booleans are not. */
function fits(key: FoundKey, { name, value }: Condition): boolean {
  if (name === 'key-reference') return BigInt(value) === BigInt(key.handle);
  const own = key.attributes[name];
  if (own === undefined) return false;
  return name === 'label' ? own === value : String(own).toLowerCase() === value.toLowerCase();
}

/** Returns the one key that the filter selects. Throws HsmRefusal `filter` if there is none or more than one. */
export function keyNamed(context: KeyContext, flag = 'filter'): FoundKey {
  const filter = flagValues(context, flag);
  if (filter.length === 0) throw usage(`${context.command}: --${flag} needs a condition`);
  const matches = keysLike(context, filter);
  const [key] = matches;
  if (key !== undefined && matches.length === 1) return key;
  throw new HsmRefusal(
    'filter',
    null,
    matches.length === 0 ? 'no key matches the filter' : 'more than one key matches the filter',
  );
}
