/**
 * A wrapped key, as steps pass it on from one device to another. It describes how it was wrapped, so the unwrapping
 * step needs no further arguments.
 */
import type { Fingerprint } from './fingerprint.ts';
import type { KeyAttributes, KeyClass, KeyType, NamedCurve } from './key-record.ts';
import { hasKind } from './key-record.ts';
import type { PublicKey } from './public-key.ts';
import type { Restrictions } from './restrictions.ts';
import type { SealedFingerprint } from './sealed-fingerprint.ts';

export interface WrappedPayload {
  readonly class: KeyClass;
  readonly type: KeyType;
  /** Key length in bits, or 0 if the source device does not report it. */
  readonly bits: number;
  /**
   * The permitted uses of the source key, which the new key gets too. They are absent if unknown, for example for a key
   * from a file.
   */
  readonly usage?: KeyAttributes;
  /** Absent if the source key has none, or if its device knows none. */
  readonly restrictions?: Restrictions;
  /** Only for an HMAC key with a type for its hash, for example `hmac-sha256`. */
  readonly algorithm?: string;
  /** Only for keys on a curve, and only if the wrapping step knows it. */
  readonly curve?: NamedCurve;
  /** The rights of the source key in the format of its device. Only devices of the same kind can read it. */
  readonly rights?: string;
}

export interface WrappedKey {
  readonly kind: 'wrapped-key';
  /** One of the names in WRAP_MECHANISMS, or for a data key in DATA_KEY_ALGORITHMS. */
  readonly mechanism: string;
  /** The ciphertext exactly as the device returned it, without a container format. */
  readonly bytes: Uint8Array;
  /** Null if the bytes came from a file. */
  readonly payload: WrappedPayload | null;
  /** Only for data keys whose algorithm has an IV. */
  readonly iv?: Uint8Array;
  /** Only for data keys on their way between two devices: the next device compares the key that it unwraps. */
  readonly fingerprint?: Fingerprint | null;
  /**
   * Only for keys from a parcel: the public key of a private key, or the sealed fingerprint of a secret. The device
   * compares the key with it.
   */
  readonly proof?: PublicKey | SealedFingerprint | undefined;
  /** Only for data keys: the length of the key that encrypts them, in bits. */
  readonly wrappingBits?: number;
}

export function isWrappedKey(value: unknown): value is WrappedKey {
  return hasKind(value, 'wrapped-key') && (value as { bytes?: unknown }).bytes instanceof Uint8Array;
}
