/**
 * The port between rehearsals and devices. An adapter reads what a device holds besides keys. A simulator uses this to
 * look like the device: it becomes the twin of the device. Nothing here is key material of a real device.
 */
import type { Certificate } from '../primitives/formats/certificates/certificates.ts';
import type { KeyClass, KeyRecord } from '../primitives/keys/key-record.ts';
import type { DeviceDescription } from './description.ts';

/**
 * Describes everything that a device holds besides its keys. Each adapter fills in the fields that its devices have.
 */
export interface Surroundings {
  /** Each certificate has its own id. */
  readonly certificates?: readonly Certificate[];
  /** The names of data objects, in hex. A data object has its application as its id. Twins get random content. */
  readonly dataObjects?: readonly { readonly id: string; readonly label: string }[];
  readonly cluster?: ClusterSurroundings;
  readonly kmsKeys?: readonly KmsKeySurroundings[];
  /** The domains of the login on a YubiHSM, as a mask. */
  readonly loginDomains?: number;
  /** Sentences about what could not be read, and what follows from that. */
  readonly unread?: readonly string[];
}

/** The users of a CloudHSM cluster, and what they may do with its keys. User names are in lower case. */
export interface ClusterSurroundings {
  /** The number of HSMs, or null if the device does not say. */
  readonly hsms: number | null;
  /** The users that the devices file names. `admin` is empty if it names none. */
  readonly logins: { readonly user: string; readonly admin: string };
  readonly users: readonly {
    readonly name: string;
    readonly isAdmin: boolean;
    readonly isLocked: boolean;
    readonly hasQuorumKey: boolean;
  }[];
  /** How many officers must approve changes of users, and changes of quorum values. Null if nobody could read it. */
  readonly quorum: { readonly user: number; readonly quorum: number } | null;
  readonly keys: readonly ClusterKeySurroundings[];
}

export interface ClusterKeySurroundings {
  readonly class: KeyClass;
  /** In hex, like in a locator. */
  readonly id: string;
  readonly label: string;
  readonly owner: string;
  readonly sharedWith: readonly string[];
  /** The approvals that the key needs. 0: none. */
  readonly manageQuorum: number;
  readonly useQuorum: number;
}

export interface KmsKeySurroundings {
  readonly id: string;
  readonly description: string;
  readonly tags: Readonly<Record<string, string>>;
  /** Names that begin with `alias/`. */
  readonly aliases: readonly string[];
  /** JSON text. Null if nobody could read it. */
  readonly policy: string | null;
  readonly isMultiRegion: boolean;
  readonly state: 'enabled' | 'disabled' | 'without-material' | 'pending-deletion';
  /** Milliseconds since the epoch. Only for keys that are pending deletion. */
  readonly deletionMs: number | null;
}

/** Makes a simulated device look like a real one, so that people can rehearse a migration. */
export interface TwinBuilder {
  /**
   * A sentence about what the keys of the simulated device lack, and what follows from that. Empty: nothing is missing.
   */
  readonly lacking: string;
  /** The settings of the simulated device without `state`. */
  settings(original: TwinOriginal): Readonly<Record<string, unknown>>;
  /** Adds keys to a simulated device that was opened before and is closed now. */
  store(device: TwinDevice, keys: readonly TwinKey[]): Promise<void>;
  /**
   * Adds what the device holds besides its keys, when all simulated devices have their keys. Returns sentences that
   * people need in the rehearsal. Absent: the device holds nothing else.
   */
  furnish?(device: TwinDevice, copies: () => Promise<readonly TwinCopy[]>): Promise<readonly string[]>;
}

export interface TwinDevice {
  /** The folder of the simulated device. */
  readonly state: string;
  readonly serial: string;
  /** They come from the real device, except that the certificates fit the random keys. */
  readonly surroundings: Surroundings;
}

/** Contains everything that a rehearsal knows about a real device. */
export interface TwinOriginal {
  readonly description: DeviceDescription;
  readonly surroundings: Surroundings;
  /** The number of its keys. */
  readonly keys: number;
  /** How long it took to read a key, in whole milliseconds. */
  readonly callMs: number;
  /** Chooses the calls that go wrong, out of as many as there are keys to move. Null: no call goes wrong. */
  readonly faults: { readonly seed: number; readonly keys: number } | null;
}

/** Stands for a real key in a rehearsal: the same name and attributes, with random bytes. */
export interface TwinKey {
  readonly record: KeyRecord;
  /** The bytes of a secret key. For both halves of a pair: the private key as PKCS#8 (DER). */
  readonly material: Uint8Array;
}

/** A key of any device in the rehearsal, as the simulated device shows it. */
export interface TwinCopy extends TwinKey {
  readonly twin: KeyRecord;
}
