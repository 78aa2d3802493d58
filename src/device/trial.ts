/** The values of a trial, in which a plan sends a throw-away key from one PKCS#11 device to another. */
import type { Fingerprint, FingerprintMethod } from '../primitives/keys/fingerprint.ts';
import { type KeyAttributes, type KeyRecord, keyKind } from '../primitives/keys/key-record.ts';
import type { WrappedKey } from '../primitives/keys/wrapped-key.ts';

/** The label of all objects of a trial, except for ephemeral AES keys. */
export const TRIAL_LABEL = 'keyferry-trial';

/** Keys of one kind get the same calls and templates when they move. */
export interface TrialKind extends Pick<KeyRecord, 'class' | 'type' | 'bits' | 'curve' | 'algorithm'> {
  readonly usage: KeyAttributes;
}

/** For example `aes-256`, `ec P-384` or `Ed25519`. */
export const kindName = (kind: Omit<TrialKind, 'usage'>): string =>
  kind.type === 'ec' && kind.curve !== undefined ? `ec ${kind.curve}` : (kind.curve ?? keyKind(kind));

/** A longer RSA key can take a device minutes to generate. */
export const isTooLongToTry = ({ type, bits }: Pick<TrialKind, 'type' | 'bits'>): boolean =>
  type === 'rsa' && bits > 4096;

export interface TrialRequest {
  readonly kind: TrialKind;
  readonly mechanism: string;
  /** Set if `mechanism` needs an AES key: the mechanism with which that key travels first. */
  readonly kekMechanism?: string | undefined;
  /** The length of the RSA pair that the target generates. */
  readonly pairBits: number;
  /** The protection and the uses that the playbook asks for the copy. */
  readonly arriving: KeyAttributes;
  readonly salt: Uint8Array;
  /** A secret is compared with the first of these methods that works on the source. */
  readonly methods: readonly FingerprintMethod[];
}

export interface SentKey {
  readonly kek?: WrappedKey | undefined;
  readonly wrapped: WrappedKey;
  /** Only for a secret key. */
  readonly fingerprint: Fingerprint | null;
  /** Only for a private key: its public key (SPKI). */
  readonly spki?: Uint8Array | undefined;
}

export interface ArrivedKey {
  /** Only for a secret key, and only by the method of its source. */
  readonly fingerprint: Fingerprint | null;
  /** True if the copy of a private key has shown that it belongs to the public key. */
  readonly isPair: boolean;
}

/** Says why a device has not done its part of a trial. `reason` is a sentence without codes or times. */
export interface Obstacle {
  readonly result: 'refused' | 'not-tried';
  readonly device: string;
  readonly reason: string;
  /** For example `C_UnwrapKey`. Absent if no call has failed. */
  readonly call?: string | undefined;
  /** For example `CKR_MECHANISM_INVALID`. */
  readonly code?: string | undefined;
  /** True if the key has arrived, but the target has no way to compare it. Another mechanism cannot help then. */
  readonly isUncompared?: true;
  /** True if only the throw-away key is missing, so that a test key of keyferry can still try the target. */
  readonly lacksKey?: true;
}

export type Tried<Value> = { readonly result: 'works'; readonly value: Value } | Obstacle;

/** The result for one kind of key and one mechanism, as a plan stores it. */
export type Trial = { readonly kind: string; readonly mechanism: string } & (
  | {
      readonly result: 'works';
      /** True if the key has only arrived, because the devices have no way to compare it. */
      readonly isUncompared?: true;
    }
  | Omit<Obstacle, 'lacksKey'>
);
