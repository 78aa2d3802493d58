/**
 * Describes a copy or successor to the needs, wherever it is. on-device.ts answers for an open device, in-receipt.ts
 * for another site, and forecast.ts for a plan. The compiler demands each new fact from all three.
 *
 * Each fact may cost device calls, so it is read only when a need asks for it.
 */
import type { SampleResult } from '../../device/abilities.ts';
import type { BoundDevice, OtherObject } from '../../device/adapter.ts';
import type { KeyRecord, Locator, Usage } from '../../primitives/keys/key-record.ts';
import type { Restrictions } from '../../primitives/keys/restrictions.ts';
import type { Answered, Judged } from '../certificates/certificate-folder.ts';

interface Known<Value> {
  readonly state: 'known';
  readonly value: Value;
}

/** The device has no such thing, so its applications cannot miss it. */
interface CannotHave {
  readonly state: 'cannot-have';
}

/** unknown-facts.ts decides what follows. Except for the two excuses below, an unknown fact keeps the old key. */
export interface Unknown {
  readonly state: 'unknown';
  /**
   * left-to-run: a plan cannot see the fact, and its run asks again. unexamined: a receipt of an earlier release
   * does not record the fact.
   */
  readonly excuse?: 'left-to-run' | 'unexamined';
  /** Says how the fact can become known, as the end of a sentence. */
  readonly wayOn: string;
}

/** For the facts that every key has. */
export type SureFact<Value> = Known<Value> | Unknown;
export type Fact<Value> = SureFact<Value> | CannotHave;

export const known = <Value>(value: Value): Known<Value> => ({ state: 'known', value });
export const CANNOT_HAVE: CannotHave = { state: 'cannot-have' };

/** Returns undefined unless the fact is known. Use it only where a missing value meets no need. */
export const valueIn = <Value>(fact: Fact<Value>): Value | undefined =>
  fact.state === 'known' ? fact.value : undefined;

export type Uses = Pick<
  KeyRecord,
  'attributes' | 'rights' | 'unusableState' | 'pkcs11Name' | 'aliases' | 'hasUnreadAliases'
>;

export interface Users {
  /** Returns the users who own or share the key. */
  list(): Promise<readonly string[]>;
}

/** The search for a copy and `verify` ask only for these facts. */
export interface CopyState {
  uses(): Promise<SureFact<Uses>>;
  restrictions(): Promise<SureFact<Restrictions>>;
  users(): Promise<Fact<Users>>;
  /** True if the key has got the uses that its run asked for. Elsewhere, its type has decided them. */
  hasChosenUses(): Promise<SureFact<boolean>>;
}

export interface CopyDescription extends CopyState {
  /** The device, or the folder of a handover, that answers for the key. */
  readonly holder: BoundDevice;
  readonly witness: 'device' | 'receipt';
  /** Names the device of the key, as the subject of a sentence. */
  readonly deviceName: string;
  /** Says where the key is, for the middle of a sentence. */
  readonly place: string;
  /** Says how keyferry adds a missing part to the key. */
  readonly wayToComplete: string;
  /** Says how keyferry copies the material again, under another name. */
  readonly wayToName: string;
  /** The end of advice to change the key with the tool of its device. It is empty if keyferry sees that by itself. */
  readonly afterChange: string;

  isExportable(): Promise<SureFact<boolean>>;
  /** The time at which the device deletes the material, in ISO 8601. */
  expiry(): Promise<Fact<string>>;
  /** The SHA-256 of the public key (SPKI), in hex. */
  publicKey(): Promise<Fact<string>>;
  /** The uses of the objects that hold the public key, or null if there is no such object. */
  publicObject(): Promise<Fact<readonly Usage[] | null>>;
  certificates(): Promise<SureFact<Certificates>>;
  /** Only a successor has them. */
  newCertificates(): Promise<Fact<NewCertificates>>;
  /** Says whether the key decrypts with an RSA padding. `uses` stands in for the uses of a key that is only stored. */
  padding(name: string, uses?: readonly Usage[]): Promise<SureFact<Padding>>;
  /** The name of the only format of ciphertexts that the key reads. */
  format(): Promise<Fact<string>>;
  name(): Promise<SureFact<Name>>;
  /** A key from elsewhere that a name of this key finds, or null. */
  rival(): Promise<Fact<Rival | null>>;
  /** The only hash with which the key computes HMACs. */
  hash(): Promise<Fact<Purpose>>;
  /** The only usage of the key. */
  usage(): Promise<Fact<Purpose>>;
  /** The id of the key in a service in which people can prepare keys for an import. */
  idInService(): Promise<Fact<string>>;
}

export interface Certificates {
  /** True if applications look for a certificate beside the key. */
  readonly areSought: boolean;
  /** True if a certificate there has the public key of the key. */
  hasOwn(): Promise<boolean>;
  has(certificate: OtherObject): Promise<boolean>;
  /** The folders whose files can stand in. `isLeftOut`: their migration moves keys without certificates. */
  readonly folders: readonly { readonly path: string; readonly isLeftOut: boolean }[];
  /** Returns null if the device can store the certificates of the old key. Otherwise, files stand in for them. */
  refusal(folder: string): Promise<CertificateRefusal | null>;
  /** Says how a certificate gets there if the device can store it. It is empty if the general advice is enough. */
  wayToAdd(isLeftOut: boolean): string;
}

interface CertificateRefusal {
  /** Says how the certificate gets into a folder. */
  readonly wayToFile: string;
}

export interface CountedDemand extends Answered {
  /** The answers that fit, and that are on the device or cannot be stored there. */
  readonly counting: readonly Judged[];
  /** True if an answer fits, but a certificate that does not fit has its place on the device. */
  readonly isTaken: boolean;
}

export interface NewCertificates {
  /** There is at least one demand. */
  readonly demands: readonly CountedDemand[];
  /** Returns the certificates on the device that have the public key of the successor. */
  stored(): Promise<readonly OtherObject[]>;
}

export interface Padding extends SampleResult {
  /** True if the device only reports that the padding is enabled. */
  readonly isReported?: true;
}

/** In hex. The id is absent if the device has chosen it. */
export interface Name {
  readonly label: string;
  readonly id?: string | undefined;
}

/** `id` is the id of the other key. */
export type Rival =
  | { readonly by: 'label-and-id' }
  | { readonly by: 'label' | 'public-label'; readonly id: string }
  /** The new key no longer has the name that applications were given, and `key` has it. `own` is its present name. */
  | { readonly by: 'given-label' | 'given-id'; readonly key: Locator; readonly own: Locator }
  /** usual-alias: no run has recorded an alias, and a migration would give the new key this one. */
  | { readonly by: 'alias' | 'usual-alias'; readonly alias: string; readonly id: string; readonly ownId: string };

/** A property that nobody can change, so that a wrong value needs another key. */
export interface Purpose {
  readonly value: string;
  /** Returns the advice on getting a key with the value `wanted`. */
  wayToAnother(wanted: string): string;
}
