/** Describes what a token can do, as the tests have found it when the device was opened. */
import type { WrapMechanism } from '../../primitives/keys/wrap-mechanism.ts';
import type { Mechanism } from './module/cryptoki.ts';

export interface ResolvedWrap {
  readonly name: string;
  readonly kind: WrapMechanism['kind'] | 'fallback';
  readonly hash?: WrapMechanism['hash'];
  /**
   * Wraps or unwraps the key in one call. If `keyWrap` is set, this is the first of two calls: RSA for an
   * ephemeral AES key.
   */
  readonly mechanism: Mechanism;
  /** The second call, which wraps the payload under the ephemeral key. It is RFC 5649, except in a fallback. */
  readonly keyWrap?: Mechanism;
  readonly valueLenOnUnwrap: boolean;
  /** True if a test has confirmed what the mechanism does. */
  readonly isProven: boolean;
  /** True if only throw-away keys are wrapped or unwrapped with it. */
  readonly isForTest?: true;
}

/**
 * create: the device accepts the value in plaintext.
 * unwrap: the value has to be wrapped first.
 */
export type SessionKeyWay = 'create' | 'unwrap';

/** The results of the tests that run when the device is opened. open-device.ts writes them. */
export interface Abilities {
  wrap: ReadonlyMap<string, ResolvedWrap>;
  unwrap: ReadonlyMap<string, ResolvedWrap>;
  fallbacks: Readonly<Record<'wrap' | 'unwrap', ReadonlyMap<string, ResolvedWrap>>>;
  /** Null if the device cannot create a session key with a known value. */
  sessionKeyWay: SessionKeyWay | null;
  /** True if the device computes digests of keys (C_DigestKey). */
  canDigestKeys: boolean;
  /** True if triple-DES keys decrypt here, but do not encrypt. False until probes/key-limits.ts has tested it. */
  onlyDecryptsTripleDes: boolean;
  /** True if AES-ECB decrypts here, but does not encrypt. Other methods then compare keys, where there is a choice. */
  refusesAesEncryption: boolean;
}
