/**
 * The abilities that only some devices have. Their methods stand directly on the device, because a device in another
 * process is called by their names.
 */

import type { Fingerprint } from '../primitives/keys/fingerprint.ts';
import type { KeyClass, KeyRecord, KeyRef, Locator } from '../primitives/keys/key-record.ts';
import type { KeyKind } from '../primitives/keys/service-wraps.ts';
import type { CreationRecord } from './action-call.ts';
import type { OtherObject } from './other-object.ts';
import type { SiteAnswer } from './receipts.ts';
import type { CryptRequest, CryptResult, FillRequest } from './requests.ts';
import type { ArrivedKey, SentKey, TrialKind, TrialRequest, Tried } from './trial.ts';
import type { Surroundings } from './twin.ts';

export type Abilities = TestsLimits &
  ShowsContents &
  LogsUse &
  FindsRemains &
  CachesKeys &
  EncryptsData &
  HoldsKeks &
  ReadsSamples &
  ShowsPaddings &
  HasAliases &
  ShowsOrigins &
  ShowsImports &
  ShowsLastUse &
  CarriesKeys &
  TriesRoutes &
  StaysOpen &
  ServesLaboratory;

/** Tests that few plans need, so the device does not run them when it is opened. */
interface TestsLimits {
  /** True if triple-DES keys decrypt on the device, but do not encrypt. Leaves nothing on the device. */
  onlyDecryptsTripleDes?(): Promise<boolean>;
  /**
   * Says why the device is not known to wrap such keys as a key service takes them, or returns null. Leaves nothing on
   * the device. Absent: the mechanisms in its description decide.
   */
  whyNoServiceSource?(kind: KeyKind): Promise<string | null>;
}

/** Helps `check` to see everything that would be lost with the device. */
interface ShowsContents {
  /**
   * Lists all that the device holds besides its secret keys and key pairs, also what keyferry cannot move or see. With
   * this method, a device declares that the two lists are complete. With a salt, content that may be a secret gets a
   * digest. Absent: nobody knows what else the device holds.
   */
  otherObjects?(salt: Uint8Array | null): Promise<readonly OtherObject[]>;
  /** Returns the names of the keys of these classes. It may answer from its last list, and from its own calls since. */
  indexedNames?(classes: readonly KeyClass[]): Promise<readonly Pick<Locator, 'class' | 'label' | 'id'>[]>;
  /** Returns the objects that hold the public key of this private key, without reading the whole device. */
  publicObjectsOf?(key: KeyRef): Promise<readonly KeyRecord[]>;
  /** Returns sentences about what stays behind although the keys move. They block nothing. */
  notes?(): Promise<readonly string[]>;
  /**
   * For a key without a fingerprint: bytes that change if another key gets its name. They mean nothing to another
   * device, and may help to guess a short secret. Null: the device has no such value for this key.
   */
  identity?(key: KeyRef): Promise<Uint8Array | null>;
}

/** The device has an audit log that shows which login has used which key. No method changes the log. */
export interface LogsUse {
  /** Returns the serial number of the device without a call, because each call can overwrite an entry. */
  serialOfLog(): Promise<string>;
  /** Reports on the entries that follow `after`, or on all entries if that is null. */
  readUsageLog(after: LogMark | null): Promise<UsageLog>;
}

export const logsUse = <Device extends Partial<LogsUse>>(device: Device): device is Device & LogsUse =>
  device.readUsageLog !== undefined;

/** Identifies an entry of an audit log. The digest is in hex. */
export interface LogMark {
  readonly number: number;
  readonly digest: string;
}

export interface UsageLog {
  /** Is the same in all reports of one opened device, and differs from that of every other one. */
  readonly session: string;
  /** The newest entry that is known. */
  readonly last: LogMark | null;
  /** The uses that this session has not made itself, oldest first. */
  readonly uses: readonly LoggedUse[];
  /** True if entries may be missing. */
  readonly hasGap: boolean;
  /** The end of a sentence about the log, if it is off for some uses or cannot be read. */
  readonly limit: string | null;
  /** True if the log records no use at all. */
  readonly isOff?: boolean;
}

export interface LoggedUse {
  /** The `handle` in the record of the key. On such a device, it has the key's id, and is the same in every process. */
  readonly handle: string;
  /** A sentence about the key, without its full stop, that names the login and the command. */
  readonly text: string;
  /** True if the entry has the login of keyferry. */
  readonly isOwnLogin?: boolean;
  /** True if keyferry sends this command for old keys too, so another of its sessions may have caused the entry. */
  readonly isOwnCommand?: boolean;
}

/** On a PKCS#11 device, an interrupted or repeated call can leave objects that no list of keys shows. */
export interface FindsRemains {
  /** Finds certificates that a key has more than once. */
  repeatedCertificates(): Promise<readonly StoredCertificate[]>;
  /** True if the device has empty objects without label and id. */
  hasUnnamed(): Promise<boolean>;
}

/** Reading all keys is slow, as in AWS KMS. So the device searches for a key without reading the run's keys again. */
export interface CachesKeys {
  /** Tells the device which keys the run has created on it since the last call, on any machine. Changes nothing. */
  noteCreations(creations: readonly CreationRecord[]): Promise<void>;
}

/** The device serves files whose key is non-exportable. The caller sees the data in plaintext. */
export interface EncryptsData {
  /** Encrypts or decrypts data. Changes nothing. Rejects with `data-invalid` if data cannot be decrypted. */
  crypt(request: CryptRequest): Promise<CryptResult>;
}

/** The keys of the device encrypt data keys (DEKs), which the caller sees in plaintext. No method changes anything. */
export interface HoldsKeks {
  describeKek(key: KeyRef): Promise<KekFacts>;
  /** Removes any padding. Returns null, or rejects with `data-invalid`, if the key does not open the data key. */
  openDataKey(request: DataKeyRequest): Promise<Uint8Array | null>;
  sealDataKey(request: DataKeyRequest): Promise<CryptResult>;
  /** Only for a `serviceFormat`: true if the key decrypts the ciphertext. The service returns no plaintext for this. */
  readsDataKey(key: KeyRef, ciphertext: Uint8Array): Promise<boolean>;
}

export interface KekFacts {
  /** The algorithms, as manifests name them, with which the key decrypts data keys. */
  readonly opens: readonly string[];
  /** Like `opens`, for a login with all rights. Only for devices on which each key permits its own algorithms. */
  readonly permits?: readonly string[];
  /** The algorithms with which the key encrypts data keys and decrypts them again, the best one first. */
  readonly seals: readonly string[];
  /** Further such algorithms. keyferry keeps one of them or takes it from a row, but never chooses it. */
  readonly sealsOnRequest?: readonly string[];
  /** Set if the device has a format of its own. A ciphertext is then a whole file, and is authenticated. */
  readonly serviceFormat?: string;
  /** Says why a list above is shorter than it could be, as the end of a sentence about the key. */
  readonly problem?: string | undefined;
}

export interface DataKeyRequest extends Pick<CryptRequest, 'key' | 'iv' | 'aad'> {
  readonly algorithm: string;
  /** The encrypted data key for `openDataKey`, and the data key itself for `sealDataKey`. */
  readonly bytes: Uint8Array;
}

/** The device shows with throw-away keys what it can decrypt. It uses no real key, and keeps no object. */
interface ReadsSamples {
  /** Returns one result for each algorithm of the request. Rejects only if the device does not answer. */
  readSamples(request: SampleRequest): Promise<readonly SampleResult[]>;
}

/** The throw-away key stands for a key with this type and these restrictions. */
export interface SampleRequest extends Pick<KeyRecord, 'type' | 'restrictions'> {
  /** The names that manifests use. */
  readonly algorithms: readonly string[];
  /** One of these operations must open the sample. */
  readonly operations: readonly ('decrypt' | 'unwrap')[];
  /** The length of the IV of AES-GCM. */
  readonly ivBytes?: number | undefined;
}

export interface SampleResult {
  /** unknown: the device takes no throw-away key, or a call has failed without a reason. */
  readonly state: 'opened' | 'refused' | 'unknown';
  /** The call that has failed, with its error. */
  readonly failure?: string;
}

/** For a device that takes no throw-away key. */
export interface ShowsPaddings {
  /** Returns the paddings with which this RSA key decrypts now, or null if the device does not show them. */
  paddingsOf?(key: KeyRef): Promise<ShownPaddings | null>;
}

export interface ShownPaddings {
  /** The names that manifests use. */
  readonly paddings: readonly string[];
  /** True if the key has opened a sample in each padding. False if the device only reports them as enabled. */
  readonly isTried: boolean;
}

/** Applications name a key by an alias, which people can point to another key. */
export interface HasAliases {
  /** Maps each alias to the id of its key. The map is empty if the login may not list them. */
  listAliases(): Promise<ReadonlyMap<string, string>>;
  /** Returns null if there is no such alias. Looks again for a while if the answer is not `expectedId`. */
  keyOfAlias(alias: string, expectedId: string): Promise<string | null>;
}

export const hasAliases = (device: Partial<HasAliases>): device is HasAliases => device.listAliases !== undefined;

/** A key service that cannot compare most of its keys remembers from which material each of them comes. */
export interface ShowsOrigins {
  /** Leaves out the keys that were given up. `serial` is that of the old device that asks. */
  origins(kind: 'copy' | 'successor', serial: string): Promise<readonly KeyOrigin[]>;
}

export interface KeyOrigin {
  /** The id and the label of the key in the service. The label is in hex. */
  readonly id: string;
  readonly label: string;
  /** The fingerprint of the old key, with its salt in hex, and its check value. */
  readonly fingerprint: Fingerprint;
  readonly salt: string;
  readonly kcv: string | null;
  /** True if the old key was on the device that asks. */
  readonly isOfSameDevice?: boolean;
}

/** A key service whose imported material can expire or get lost. No method changes anything. */
export interface ShowsImports {
  /** Leaves out the keys that never had material, and those that are given up or pending deletion. */
  importedKeys(): Promise<readonly ImportedKey[]>;
  /** Returns the rotated key that has the material of this one. `unlessCopied`: null if it has a key of its own too. */
  ownerOfGeneration(key: KeyRef, unlessCopied: boolean): Promise<Pick<Locator, 'id' | 'label'> | null>;
  /** Says which material of the key with this id would still expire, or still be lost. Null: none. */
  whyUnrenewed(id: string, request: RenewalRequest): Promise<string | null>;
}

export interface ImportedKey {
  readonly record: KeyRecord;
  readonly aliases: readonly string[];
  /** True if keyferry has created the key. */
  readonly isOwn: boolean;
  /** True if some of its material expires or is lost. Null if the caller may not read the key. */
  readonly isAtRisk: boolean | null;
}

export interface RenewalRequest {
  /** The number of different materials that the renewal imports into the key. */
  readonly sources: number;
  /** How many of them are generations. */
  readonly generations: number;
  /** The argument of the import. */
  readonly expires: string | undefined;
}

/** The device records the last use of each key. */
export interface ShowsLastUse {
  lastUse(key: KeyRef): Promise<LastUse>;
  /** For a device that may report a use late. Returns null if the key has no material. */
  pauseOf?(key: KeyRef): Promise<Pause | null>;
  /** Returns the permissions that the login lacks to delete the key, and with `pauses` to pause it first. */
  lackingForRollback?(key: KeyRef, pauses: boolean): Promise<readonly string[]>;
}

/** A rollback keeps a key disabled until each of its uses must have been reported. */
export interface Pause {
  /** Milliseconds since the epoch. Null if the pause has not begun. */
  readonly endsAtMs: number | null;
  /** True if a rollback has disabled the key, so that keyferry may enable it again. */
  readonly isOwn: boolean;
  /** The aliases that point to the key. */
  readonly aliases: readonly string[];
}

export interface LastUse {
  /** Milliseconds since the epoch. It lies in the far future if the device does not say when the key was used. */
  readonly atMs: number;
  /** Continues the sentence "the key …". */
  readonly inWords: string;
  /** True if keyferry makes the same call whenever it compares the key, so that it shows no application. */
  readonly isLikeComparison?: boolean;
}

/** The device is a folder with wrapped keys. It knows only by receipts which keys the other site has. */
export interface CarriesKeys {
  folder(): Promise<FolderFacts>;
  /** Returns null if no file of the folder has the material of this key. */
  answerAbout(key: KeyRef): Promise<SiteAnswer | null>;
}

export const carriesKeys = (device: Partial<CarriesKeys>): device is CarriesKeys => device.folder !== undefined;

/**
 * The device takes part in the trials of src/plan/wrapping/trials.ts. These methods create only session objects, and
 * never use a real key. They reject only if the device is lost.
 */
export interface TriesRoutes {
  /** Returns the public key (SPKI) of a throw-away pair under which this device receives keys. */
  trialPair(bits: number): Promise<Tried<Uint8Array>>;
  /** Generates the throw-away key of `sendTrialKey` ahead, while the other device is busy with its pair. */
  prepareTrialKey(kind: TrialKind): Promise<void>;
  /** Generates a throw-away key, and wraps it for the device that has the pair. */
  sendTrialKey(request: TrialRequest, publicKey: Uint8Array): Promise<Tried<SentKey>>;
  /** Unwraps the key, and uses the copy. Without `sent`, the device gets a test key from keyferry. */
  receiveTrialKey(request: TrialRequest, sent?: SentKey): Promise<Tried<ArrivedKey>>;
  /**
   * Destroys the objects of the trials. RSA pairs stay for the next plan as long as the parts of a command share one
   * reading, which ends before every run, and when the device is closed.
   */
  endTrials(): Promise<void>;
}

export const triesRoutes = (device: Partial<TriesRoutes>): device is TriesRoutes => device.trialPair !== undefined;

/** Lets all parts of a command use one login. See src/operations/devices/device-pool.ts. */
export interface StaysOpen {
  /**
   * Forgets all that was read about objects, and the state and session objects of a run, as if the device had just been
   * opened. Called while no other call is running. Absent: the device is closed and opened again instead.
   */
  dropCaches(): Promise<void>;
  /**
   * After `true`, the device may answer from what it has listed and read since then. No key is changed meanwhile.
   * `false` and `dropCaches` end this. Absent: each part of the command reads the keys again.
   */
  shareReading?(isShared: boolean): Promise<void>;
  /** The shared reading goes on, but the next question searches the device again for the objects that exist. */
  forgetLists?(): Promise<void>;
  /** Lists now what the first question about these would list, so that this overlaps with other work. */
  readAhead?(what: 'keys' | 'other-objects'): Promise<void>;
  /** Does for an open device what `needsJobs` does when it is opened. */
  loadJobs?(): Promise<void>;
  /** Lets the device use keys that have a usage limit. Absent: its keys have no such limit. */
  useLimitedKeys?(): Promise<void>;
}

/** No migration needs these methods. */
interface ServesLaboratory {
  /** Reads what the device holds besides keys, so that a rehearsal can copy it. Reads no key material. */
  surroundings?(): Promise<Surroundings>;
  /** Only simulated devices have this method. It generates sample keys and returns their number. */
  fill?(request: FillRequest): Promise<number>;
}

export interface FolderFacts {
  /** The public key of the pair that opens the folder (SPKI). */
  readonly spki: Uint8Array;
  /** False for a handover. */
  readonly isBackup: boolean;
}

export interface StoredCertificate {
  /** The id of its key, in hex. */
  readonly id: string;
  /** The name in the expectation of the action that stores certificates. */
  readonly name: string;
}
