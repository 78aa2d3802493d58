/**
 * Describes the successor of a key without any device, and judges a key that has its name already. A successor needs
 * only the description of the old key. It has the same uses, is never weaker, and is non-exportable by default.
 */
import {
  CURVES,
  type Curve,
  type KeyAttributes,
  type KeyRecord,
  type KeyRef,
  type KeyType,
  keyAttributes,
  USAGE_ATTRIBUTES,
} from '../../../primitives/keys/key-record.ts';
import { CURVE_PARAMETERS, kindOnCurve } from '../../../primitives/keys/key-types.ts';
import type { LastingArgsOf } from '../../../primitives/schema/shape.ts';
import type { Finding, Outputs } from '../../adapter.ts';
import { isConstantSerial } from '../../serial-numbers.ts';
import { block, note, routineNote } from '../action.ts';
import type { GENERATE_SUCCESSOR, GENERATE_SUCCESSOR_PAIR } from '../successor-contract.ts';

export type SecretArgs = LastingArgsOf<typeof GENERATE_SUCCESSOR.input>;
export type PairArgs = LastingArgsOf<typeof GENERATE_SUCCESSOR_PAIR.input>;

/** The device that generates the successor. */
export interface Generator {
  readonly name: string;
  readonly serial: string;
}

export interface Described extends Pick<KeyRecord, 'type' | 'bits' | 'attributes'> {
  readonly curve?: KeyRecord['curve'] | undefined;
  readonly algorithm?: string | undefined;
}

/** Returns what is known about the old key, or the reason why this device cannot have its successor. */
function replaceableKey({ name, serial }: Generator, { locator, record }: KeyRef): KeyRecord | string {
  if (locator.serial === serial && isConstantSerial(serial))
    return `may be on ${name} itself, because both devices show the serial number ${serial}; see docs/devices/pkcs11.md#equal-serial-numbers`;
  if (locator.serial === serial)
    return `is on ${name} itself, where two keys with the same name could not be told apart; choose another device`;
  if (record?.versionOf !== undefined) return `is a later version of ${record.versionOf}, and shares its successor`;
  if (record?.versions !== undefined && record.attributes.extractable === true)
    return `is exportable, so it needs no successor${record.reason === null ? '' : `; ${record.reason}`}`;
  return record ?? 'was not selected with "keys" in the playbook, so keyferry does not know its usage';
}

const usesOf = ({ attributes }: KeyRecord, names: readonly (typeof USAGE_ATTRIBUTES)[number][]): KeyAttributes =>
  Object.fromEntries(names.map((use) => [use, attributes[use] === true]));

/**
 * SoftHSM shows no length for a key that it has unwrapped. The successor of such a key must not be weaker, so it is the
 * longest AES key, or a secret with the full strength of HMAC-SHA-512.
 */
function lengthLike({ type, bits }: KeyRecord): number {
  if (type === 'des3') return 192;
  if (bits > 0) return bits;
  return type === 'aes' ? 256 : 512;
}

/** Returns the secret key to generate, or the reason why the key in `like` gets no successor. */
export function secretSuccessor(
  device: Generator,
  { like, type: requested, attributes }: SecretArgs,
): Described | string {
  const record = replaceableKey(device, like);
  if (typeof record === 'string') return record;
  const { type, id, label } = like.locator;
  if (like.locator.class !== 'secret') return 'is no secret key; for key pairs, use generate-successor-pair';
  const isSame = requested === 'same';
  // A key that only its own service has, such as a ChaCha20 key of Vault, can be replaced by an AES key on request.
  const isCipher = type === 'other' && record.attributes.decrypt === true;
  if (isCipher && isSame)
    return `has the type ${record.algorithm ?? type}, of which keyferry generates no keys; to give it an AES successor, use -i type=aes-256`;
  if (type !== 'aes' && type !== 'des3' && type !== 'generic-secret' && !isCipher)
    return `has the type ${record.algorithm ?? type}, of which keyferry generates no keys; generate its successor with the tool of the vendor`;
  if (id === '' && label === '') return 'has neither an id nor a label, so nobody could find its successor';
  const bits = isSame ? lengthLike(record) : Number(requested.slice('aes-'.length));
  if (!isSame && type === 'generic-secret') return 'a generic secret cannot be replaced by an AES key';
  const oldBits = isCipher ? 256 : type === 'aes' ? record.bits : 0;
  if (bits < oldBits) return `the new key would be weaker: ${bits} bits instead of ${oldBits}`;
  const uses = usesOf(record, USAGE_ATTRIBUTES);
  return {
    type: isSame ? type : 'aes',
    bits,
    attributes: { extractable: false, ...uses, ...keyAttributes(attributes) },
  };
}

const stronger = (old: Curve, least: Curve): Curve =>
  CURVE_PARAMETERS[old].bits < CURVE_PARAMETERS[least].bits ? least : old;

/**
 * Returns the private key to generate, or the reason why the key in `like` gets no successor. The pair keeps its
 * family, so that applications can use the new key as they used the old one.
 */
export function pairSuccessor(device: Generator, args: PairArgs): Described | string {
  const record = replaceableKey(device, args.like);
  if (typeof record === 'string') return record;
  const { class: keyClass, type, bits, curve } = record;
  if (keyClass !== 'private' || (type !== 'rsa' && type !== 'ec' && curve !== 'Ed25519'))
    return 'is not a private RSA, EC or Ed25519 key, so it gets no new key pair';
  const uses = usesOf(record, ['sign', 'decrypt', 'unwrap', 'derive']);
  const attributes = { extractable: false, ...uses, ...keyAttributes(args.attributes) };
  if (type === 'rsa') return { type, bits: Math.max(bits, args['modulus-bits']), attributes };
  if (curve === 'Ed25519') return { ...kindOnCurve(curve), attributes };
  const known = CURVES.find((name) => name === curve);
  if (known === undefined) return `is on ${curve ?? 'an unknown curve'}, on which keyferry generates no keys`;
  return { ...kindOnCurve(stronger(known, args.curve)), attributes };
}

type Kind = Pick<Described, 'type' | 'bits' | 'algorithm'>;

export const kindOf = ({ type, bits, algorithm }: Kind): string => `${algorithm ?? type} with ${bits} bits`;

/** The note of a key that gets its successor from this call. */
export function successorNote(successor: Described): Finding {
  const { type, attributes } = successor;
  const isForData = type === 'rsa' && (attributes.decrypt === true || attributes.unwrap === true);
  const fact = `gets a successor: ${kindOf(successor)}, with new material`;
  return isForData ? note(`${fact}; only the old key can decrypt data that was encrypted for it`) : routineNote(fact);
}

export const RENAME =
  'find out who uses that key, and rename it, or give the successor another name with the columns new-label and new-id in a list of keys';

export const nameTaken = (reason: string): Finding => ({ ...block(reason), isNameTaken: true });

/** In bits. Three-key triple-DES has a strength of 112 bits (NIST SP 800-57 Part 1). */
const strengthOf = ({ type, bits }: Kind): number => (type === 'des3' ? 112 : bits);

const familyOf = ({ type, algorithm }: Kind): KeyType | string =>
  type === 'des3' ? 'aes' : type === 'other' ? (algorithm ?? type) : type;

/**
 * Describes an existing key with the name of the successor. It may be the successor if it is strong enough, because an
 * earlier run may have been asked for a stronger type than this one. src/plan/target/namesakes.ts decides
 * whether it is.
 */
export function namesakeFinding(device: string, existing: Described, successor: Described, outputs: Outputs): Finding {
  const there = `${device} already has a key with this label and id`;
  const isStrongEnough = existing.bits === 0 || strengthOf(existing) >= strengthOf(successor);
  if (familyOf(existing) !== familyOf(successor) || !isStrongEnough)
    return nameTaken(
      `the name of its successor is taken: ${there}, but it is ${kindOf(existing)}, not ${kindOf(successor)}; ${RENAME}`,
    );
  const weakness = weaknessOf(existing, successor);
  return { level: 'duplicate', reason: `${there}, so it gets no successor`, outputs, weakness };
}

/** An attribute that the device does not report counts as the weaker value. */
function weaknessOf(existing: Described, successor: Described): string | undefined {
  const { extractable, sensitive } = existing.attributes;
  if (existing.type !== successor.type) return `is ${kindOf(existing)}, not ${kindOf(successor)}`;
  if (existing.bits === 0 && existing.type !== 'des3') return 'does not show its length';
  if (existing.bits === successor.bits && existing.curve !== successor.curve) return `is not on ${successor.curve}`;
  if (extractable !== false && successor.attributes.extractable !== true) return 'is exportable';
  return sensitive !== true && successor.attributes.sensitive !== false ? 'is not sensitive' : undefined;
}
