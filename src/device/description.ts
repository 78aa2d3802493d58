/** Describes an open device: what it is, and what it can do. */
import type { DataCipherName } from '../primitives/formats/encrypted-data/data-cipher.ts';
import type { FingerprintMethod } from '../primitives/keys/fingerprint.ts';
import type { KeyType } from '../primitives/keys/key-record.ts';

export type Trust = 'simulated' | 'software' | 'hardware';

export interface DeviceDescription {
  readonly name: string;
  readonly adapter: string;
  readonly driver: string;
  readonly trust: Trust;
  /** True if `trust` is `software` only because the device does not say what it is. */
  readonly mayBeHardware?: true;
  /** For a folder: the name of the simulator that has its key pair, and that took no real keys when it made it. */
  readonly simulatedOpener?: string | undefined;
  /** Part of the plan's digest and of every locator, so a plan never runs on another device. */
  readonly serial: string;
  readonly label: string;
  readonly manufacturer: string;
  readonly model: string;
  /** Empty for services without a version. */
  readonly firmware: string;
  readonly capabilities: Capabilities;
  /** Set if the device knows fingerprints with one salt only, in hex. A plan with this device uses it. */
  readonly salt?: string;
  /** True if keys with the same name and without a fingerprint are versions, which their `uniqueId` tells apart. */
  readonly keepsVersions?: true;
  /** True for a cluster that cannot show with whom its keys are shared, or whether they need a quorum. */
  readonly hidesUsers?: true;
  /** Set if each login sees only its own keys: the name of this login. See `OtherObject.login`. */
  readonly login?: string;
  /** Set if the login sees only a part of the product: that part, as the end of "This check speaks only for". */
  readonly scope?: string;
  /** Sentences that people must read before they give the device up, about losses that no check can see. */
  readonly lastWarnings?: readonly string[];
  /** Only for a device on another host: the destination of ssh, and the versions there. */
  readonly host?: { readonly name: string; readonly keyferry: string; readonly node: string };
}

export interface Capabilities {
  /** keyferry's names of the wrapping mechanisms that both the device and keyferry support. */
  readonly wrap: readonly string[];
  readonly unwrap: readonly string[];
  /**
   * Mechanisms that only a trial can show to work: those that the device lists but could not prove alone, and the
   * fallbacks of src/primitives/keys/wrap-mechanism.ts whose parts it has.
   */
  readonly fallbacks?: Readonly<Record<'wrap' | 'unwrap', readonly string[]>>;
  readonly generate: readonly KeyType[];
  readonly fingerprints: readonly FingerprintMethod[];
  /**
   * Maps each type of key to the fingerprint methods that work for it. A plan blocks keys of any other type, because
   * nothing could compare them. Without this field, keyferry tries every method on every type.
   */
  readonly fingerprintsByType?: Readonly<Partial<Record<KeyType, readonly FingerprintMethod[]>>>;
  /** The lengths, in bits, of the wrapping key pairs that the device can generate. Absent: 2048 to 4096. */
  readonly wrappingBits?: readonly number[];
  /** True if a wrapping key pair cannot be deleted, and expires instead. */
  readonly wrappingKeysExpire?: true;
  /** True if a deleted key stays on the device for some time, in which nobody can use it. */
  readonly schedulesDeletion?: true;
  /** True if no key can ever get the name of a deleted key. */
  readonly keepsNames?: true;
  /** For each algorithm of `crypt`: how many bytes of data the device can encrypt, or null if there is no limit. */
  readonly ciphers?: Readonly<Partial<Record<DataCipherName, number | null>>>;
  /** True if the device refuses a second object with the same id. */
  readonly uniqueIds: boolean;
  /** True if only the vendor's tool can disable the uses of a key. */
  readonly hasFixedUsage?: true;
  /** True if the device refuses a second key with the same label. */
  readonly hasUniqueLabels?: true;
  /** True if applications and `find-key` cannot name a key by its label, so that manifests get its id. */
  readonly needsKeyIds?: true;
  /** True if the type of a key decides its uses, so that a copy may have other uses than its source. */
  readonly hasNoUsageFlags?: true;
  /** True if AES keys have no fingerprint, so that only a challenge between two devices can compare them. */
  readonly needsChallenges?: true;
  /** True if two devices of this adapter can compare secrets of the type `other` with a challenge of their own. */
  readonly hasOwnChallenges?: true;
  /** True if triple-DES keys decrypt, but do not encrypt, as in FIPS mode. */
  readonly onlyDecryptsTripleDes?: true;
  readonly sessions: number;
  /** How many more keys fit, or null if the device does not say. */
  readonly capacity: number | null;
  /** How many more private and public keys fit, if the device has a limit of its own for them. */
  readonly asymmetricCapacity?: number;
  /**
   * The settle rule: an object counts as absent if `reads` reads in a row do not find it. `intervalMs` is the pause
   * between two reads.
   */
  readonly settle: { readonly reads: number; readonly intervalMs: number };
  /**
   * The quotas of the device: calls per second for each operation in `deviceCalls`. An operation that is not listed has
   * no quota.
   */
  readonly rates: Readonly<Record<string, number>>;
  /**
   * Lower quotas that the device may have in place of `rates`. A run changes to such a quota when the device keeps
   * refusing the operation. `refusals` has the native names of the errors for a call above a quota.
   */
  readonly lowerRates?: { readonly rates: Readonly<Record<string, number>>; readonly refusals: readonly string[] };
}
