/**
 * A YubiHSM has room for an id of two bytes and a label of 40, and neither can change. Yubico's PKCS#11 module keeps
 * any other CKA_ID or CKA_LABEL in an opaque "meta object", whose label names its key.
 * https://github.com/Yubico/yubihsm-shell/blob/master/pkcs11/util_pkcs11.c
 */
import { type Locator, labelText } from '../../primitives/keys/key-record.ts';

/** The device counts the sequence itself: it is 0 for the first object with a type and id. */
export interface MetaTarget {
  readonly sequence: number;
  readonly type: number;
  readonly id: number;
}

const LABEL = /^Meta object for 0x([0-9a-f]{2})([0-9a-f]{2})([0-9a-f]{4})$/i;

/** Returns the object that a meta object is for, or undefined if this is no meta object. */
export function metaTargetOf({ type: kind, label }: Pick<Locator, 'type' | 'label'>): MetaTarget | undefined {
  const match = kind === 'other' ? LABEL.exec(labelText(label.replace(/^((?:..)*?)00.*$/, '$1')) ?? '') : null;
  if (match === null) return undefined;
  const [sequence = 0, type = 0, id = 0] = match.slice(1).map((digits) => Number.parseInt(digits, 16));
  return { sequence, type, id };
}

/** The end of a sentence about a meta object that gives no key its name. */
export const UNUSED_META_OBJECT =
  "is a meta object with a name for Yubico's PKCS#11 module, but it fits no present key, or keyferry cannot read it";
