/**
 * The small port for the authors of adapters. They write a KeyStore, and `defineAdapter` derives the whole KeyDevice
 * from it: the inventory, the search by locator and by mark, and the proof of what a lost call has done.
 */
import type { EcbSample, FingerprintMethod } from '../../primitives/keys/fingerprint.ts';
import type { KeyAttributes, KeyType, NamedCurve, Versions } from '../../primitives/keys/key-record.ts';
import type { Restrictions } from '../../primitives/keys/restrictions.ts';
import type { Capabilities, Trust } from '../adapter.ts';

/** No two keys of a store may have the same class, label and id. */
export interface KeyName {
  readonly class: 'secret' | 'private' | 'public';
  readonly label: string;
  /** Lower-case hex, or empty. keyferry recognises its temporary keys by the ids that it gives them. */
  readonly id: string;
}

/**
 * The states in which a key service lists a key that nobody can use.
 * empty: `KeyTarget.create` has created the key, and it has no material. Never say this of a key of somebody else.
 * pending: the device is still generating or importing the key. keyferry waits for it.
 * deletion-scheduled: the device will destroy the key.
 * ended: the key is destroyed or has expired, and only its name is still taken.
 */
export type KeyState = 'empty' | 'pending' | 'deletion-scheduled' | 'ended';

/** A key pair is one key of the class `private`. A store may add fields of its own, and gets them back. */
export interface StoredKey extends KeyName {
  readonly type: KeyType;
  /** 0 if the device does not report the length. */
  readonly bits: number;
  readonly curve?: NamedCurve | undefined;
  /** Only for the type `other`: the exact type, for example `ed25519`. */
  readonly algorithm?: string | undefined;
  /** The uses of the key, `extractable`, and `local` if the device has generated it. Leave out what is unknown. */
  readonly attributes: KeyAttributes;
  /** Why the key is non-exportable. Absent: `attributes.extractable` decides. */
  readonly reason?: string | undefined;
  /** Set if the device lets nobody use the key: its state, in a few words. keyferry then does not try the key. */
  readonly unusableState?: string | undefined;
  readonly declared?: KeyDeclarations | undefined;
}

/** These have a field of their own, because many stores have fields such as `state` with another meaning. */
export interface KeyDeclarations {
  /** Set for a later version of a key that has several: the label of its oldest version. */
  readonly versionOf?: string | undefined;
  /** Set for a later version: when it was created, in any form. The oldest version has this in `versions`. */
  readonly versionCreatedAt?: string | undefined;
  /** Set for the oldest version of a key that can have several. */
  readonly versions?: Versions | undefined;
  /** Set for a generic secret that is meant for HMACs with one hash, for example `sha256`. */
  readonly hmacHash?: string | undefined;
  /** The result of `restrictionsBy`. For a key that is to arrive, these are the restrictions of its old key. */
  readonly restrictions?: Restrictions | undefined;
  /** Absent: the key is in none of these states. */
  readonly state?: KeyState | undefined;
  /** In ISO 8601: when a wrapping key expires, or when a scheduled deletion takes place. */
  readonly endsAt?: string | undefined;
}

/** Something that a device holds besides its secret keys and key pairs. */
export interface StoredObject {
  /** `data` is everything that is neither a certificate nor a public key. */
  readonly kind: 'certificate' | 'public-key' | 'data';
  /** People name the object by this label when they leave it behind. */
  readonly label: string;
  /** Lower-case hex. */
  readonly id?: string | undefined;
  /** The DER of a certificate, the SubjectPublicKeyInfo of a public key, or the value. Null if the device hides it. */
  readonly content: Uint8Array | null;
  /** For a certificate: the ids of the private keys that it belongs to, or whose chain it is part of. */
  readonly owners?: readonly string[] | undefined;
  /** True for a certificate that the device marks as trusted. No copy gets the mark, so people must accept its loss. */
  readonly isTrusted?: boolean | undefined;
}

export interface StoreFacts {
  /** Identifies the device for ever. A plan runs only on the device with this serial number. */
  readonly serial: string;
  readonly trust: Trust;
  readonly manufacturer: string;
  readonly model: string;
  readonly label?: string;
  readonly firmware?: string;
  /** Set if the login sees only a part of the product: that part, as the end of "This check speaks only for". */
  readonly scope?: string;
  /** By default, a device has no mechanisms, no quotas and one session, and shows every change at once. */
  readonly capabilities: Partial<Capabilities> & Pick<Capabilities, 'fingerprints'>;
}

/** The methods with which a secret key proves its material. `public-key` needs only `KeyStore.publicKey`. */
export type ProbeMethod = Exclude<FingerprintMethod, 'public-key'>;

/**
 * One opened device. A method that fails throws. It never answers "no such key" for a call that has failed. Throw a
 * KeyferryError to choose the code and the hint.
 */
export interface KeyStore<Key extends StoredKey = StoredKey> {
  /** Asks the device each time, because keyferry also uses it to see that the device still answers. */
  describe(): Promise<StoreFacts>;
  /** Reads the keys from the device, never from a cache. With a label and an id, the other keys may be left out. */
  keys(label?: string, id?: string): Promise<readonly Key[]>;
  /**
   * Lists all that the device holds besides `keys`, also what keyferry cannot move. With this method, the adapter
   * declares that the two lists are complete, so return an empty list if the device holds only keys. Absent: `check`
   * says that it has seen only keys.
   */
  otherObjects?(): Promise<readonly StoredObject[]>;
  /**
   * For a key for which `probe` has no method: bytes that change if another key gets its name, such as its time of
   * creation. A decision to leave the key behind then ends with the key. Null if there is no such value.
   */
  identity?(key: Key): Promise<Uint8Array | null>;
  /**
   * Uses a secret key on fixed public data, and returns the result: for example, `encrypt-ecb` encrypts PROBE_BLOCKS.
   * Null if the key cannot do this.
   */
  probe(key: Key, method: ProbeMethod): Promise<Uint8Array | null>;
  /** The public key of a pair as SubjectPublicKeyInfo (DER). */
  publicKey(key: Key): Promise<Uint8Array>;
  /** Uses a private key once. False if the device has only its public key. Absent: there are no such keys. */
  hasPrivateKey?(key: Key): Promise<boolean>;
  /**
   * Encrypts `data` with an AES key in ECB mode, or other blocks if the device must choose them. This compares the key
   * with a copy on a device that has `needsChallenges`. With `hasOwnChallenges`, the method also gets secrets of the
   * type `other`, and their sample may have any form. Null if the key cannot do this.
   */
  challenge?(key: Key, data: Uint8Array): Promise<EcbSample | null>;
  /** True if this key has produced the sample. Null if the key cannot check that. */
  answer?(key: Key, sample: EcbSample): Promise<boolean | null>;
  /** Afterwards, `keys` leaves the key out, or lists it in the state `deletion-scheduled` or `ended`. */
  delete(key: Key): Promise<void>;
  /**
   * Forgets all that the store has read about keys and objects. With this method, the store stays open for a whole
   * command, and logs in once. If it keeps nothing, the method is empty. Absent: the store is closed and opened again
   * for each plan, run and check.
   */
  dropCaches?(): Promise<void>;
  close?(): Promise<void>;
}

export type KeyOf<Store extends KeyStore> = Awaited<ReturnType<Store['keys']>>[number];
