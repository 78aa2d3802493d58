/** A key or certificate on a simulated device, and the attribute values that C_GetAttributeValue returns for it. */
import { createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto';
import { CKA, CKK, CKO } from '../../adapters/pkcs11/module/constants.ts';
import { attributeRow, boolValue, CLASS_BIT, FLAG, readUlong, ulongValue, type ValueList } from './attributes.ts';
import { ecb } from './block-cipher.ts';
import { privateComponent, RSA_SECRETS } from './key-components.ts';

export interface SimulatedObject {
  /** Internal identifier of the object. It is the same in every process and never shown. */
  readonly uid: number;
  /** Determines the object's handle in this process. */
  index: number;
  readonly class: number;
  readonly keyType: number;
  /** The boolean attributes, as the bits defined in attributes.ts. */
  flags: number;
  /** CKA_KEY_GEN_MECHANISM. -1 (CK_UNAVAILABLE_INFORMATION) for keys that this device did not generate. */
  readonly keyGenMechanism: number;
  /** True if CKA_CHECK_VALUE has length 0, as SoftHSM shows it for unwrapped keys. */
  readonly isCheckValueEmpty: boolean;
  /**
   * Attributes that are neither boolean nor derived from the key: label, id, modulus, templates and others. Each access
   * may decode them again, so it can be slow.
   */
  readonly values: ValueList;
  /**
   * For secret keys the key bytes, for private keys PKCS#8 DER, for public keys SubjectPublicKeyInfo DER, for
   * certificates their own DER.
   */
  readonly material: Uint8Array;
  /** The parsed `material`, or null before its first use. */
  keyObject: KeyObject | null;
  /** The session that owns a session object. 0 for token objects. */
  readonly session: number;
  /**
   * Returns one of `values` without decoding the others. The result shares memory with the object, so copy it before it
   * leaves the module.
   */
  value(type: number): Uint8Array | undefined;
}

/** An object that is not stored on the token: a session object, or a new object that will be stored later. */
export class UnstoredObject implements SimulatedObject {
  readonly uid: number;
  index: number;
  readonly class: number;
  readonly keyType: number;
  flags: number;
  readonly keyGenMechanism: number;
  readonly isCheckValueEmpty: boolean;
  readonly values: ValueList;
  readonly material: Uint8Array;
  keyObject: KeyObject | null;
  readonly session: number;

  constructor(parts: Omit<SimulatedObject, 'value'>) {
    this.uid = parts.uid;
    this.index = parts.index;
    this.class = parts.class;
    this.keyType = parts.keyType;
    this.flags = parts.flags;
    this.keyGenMechanism = parts.keyGenMechanism;
    this.isCheckValueEmpty = parts.isCheckValueEmpty;
    this.values = parts.values;
    this.material = parts.material;
    this.keyObject = parts.keyObject;
    this.session = parts.session;
  }

  value(type: number): Uint8Array | undefined {
    return this.values.get(type);
  }
}

/** The copy keeps its uid and index unless they are among the changes, so PKCS#11 callers see the same key. */
export function copyOf(
  object: SimulatedObject,
  changes: Partial<Pick<SimulatedObject, 'uid' | 'flags' | 'values' | 'session'>>,
): SimulatedObject {
  // A spread would leave out the getters of a PackedObject.
  const { uid, index, keyType, flags, keyGenMechanism, isCheckValueEmpty, values, material, keyObject, session } =
    object;
  const kept = { uid, index, keyType, flags, keyGenMechanism, isCheckValueEmpty, values, material, keyObject, session };
  return new UnstoredObject({ ...kept, class: object.class, ...changes });
}

const NOTHING = new Uint8Array(0);
const UNAVAILABLE = Uint8Array.of(255, 255, 255, 255, 255, 255, 255, 255);

export const has = (object: SimulatedObject, flag: number): boolean => (object.flags & flag) !== 0;

/** An empty list of mechanisms allows all of them (pkcs11-base v2.40 §4.7). */
export function allows(key: SimulatedObject, mechanism: number): boolean {
  const allowed = key.value(CKA.ALLOWED_MECHANISMS);
  if (allowed === undefined || allowed.length === 0) return true;
  const starts = Array.from({ length: allowed.length / 8 }, (_, index) => index * 8);
  return starts.some((start) => readUlong(allowed.subarray(start, start + 8)) === mechanism);
}

/** Returns the public or private key as a KeyObject. It is parsed only once. */
export function asymmetricKey(object: SimulatedObject): KeyObject {
  if (object.keyObject === null) {
    const der = Buffer.from(object.material);
    object.keyObject =
      object.class === CKO.PUBLIC_KEY
        ? createPublicKey({ key: der, format: 'der', type: 'spki' })
        : createPrivateKey({ key: der, format: 'der', type: 'pkcs8' });
  }
  return object.keyObject;
}

/**
 * The first three bytes of an encrypted block of zeros (pkcs11-base §4.7.2). Null for key types without a check value.
 */
export function checkValue(keyType: number, material: Uint8Array): Uint8Array | null {
  if (keyType === CKK.AES) return new Uint8Array(ecb('aes', 'encrypt', material, Buffer.alloc(16)).subarray(0, 3));
  if (keyType === CKK.DES3) return new Uint8Array(ecb('des3', 'encrypt', material, Buffer.alloc(8)).subarray(0, 3));
  return null;
}

/** Stands for a date that the device has and fails to show. SoftHSM does this with the dates of private objects. */
export const HIDDEN_DATE: Uint8Array = Uint8Array.of(0);

export const isHiddenDate = (type: number, value: Uint8Array): boolean =>
  (type === CKA.START_DATE || type === CKA.END_DATE) && value.length === HIDDEN_DATE.length;

/** Components that cannot be read from a sensitive or unextractable key. */
const GUARDED_COMPONENTS: ReadonlySet<number> = new Set([CKA.VALUE, ...RSA_SECRETS]);

/**
 * Returns a copy of the value, `sensitive` if the key does not reveal it, or null if the object has no such attribute.
 */
export function readAttribute(object: SimulatedObject, type: number): Uint8Array | 'sensitive' | null {
  const row = attributeRow(type);
  if (row === undefined || (row.classes & (CLASS_BIT[object.class] ?? 0)) === 0) return null;
  if (row.bit >= 0) return boolValue((object.flags & (1 << row.bit)) !== 0);
  if (GUARDED_COMPONENTS.has(type)) return readComponent(object, type);
  switch (type) {
    case CKA.CLASS:
      return ulongValue(object.class);
    case CKA.KEY_TYPE:
      return ulongValue(object.keyType);
    case CKA.KEY_GEN_MECHANISM:
      return object.keyGenMechanism < 0 ? UNAVAILABLE.slice() : ulongValue(object.keyGenMechanism);
    case CKA.VALUE_LEN:
      return object.keyType === CKK.DES3 ? null : ulongValue(object.material.length);
    case CKA.CHECK_VALUE:
      return object.isCheckValueEmpty ? NOTHING : checkValue(object.keyType, object.material);
    case CKA.LABEL:
    case CKA.ID:
    case CKA.APPLICATION:
    case CKA.OBJECT_ID:
    case CKA.ALLOWED_MECHANISMS:
    case CKA.START_DATE:
    case CKA.END_DATE:
      return new Uint8Array(object.value(type) ?? NOTHING);
    default:
      return copied(object.value(type));
  }
}

/** Do not use Buffer's slice() here: it returns a view, not a copy. */
const copied = (value: Uint8Array | undefined): Uint8Array | null =>
  value === undefined ? null : new Uint8Array(value);

function readComponent(object: SimulatedObject, type: number): Uint8Array | 'sensitive' | null {
  if (object.class === CKO.CERTIFICATE || object.class === CKO.DATA) return new Uint8Array(object.material);
  if (has(object, FLAG.SENSITIVE) || !has(object, FLAG.EXTRACTABLE)) return 'sensitive';
  if (object.class === CKO.SECRET_KEY) return type === CKA.VALUE ? new Uint8Array(object.material) : null;
  return privateComponent(asymmetricKey(object), type);
}
