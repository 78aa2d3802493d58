/** A key as an application finds it, and what the search can do to a device without keyferry. */
import type { KeyObject } from 'node:crypto';
import type { DeviceKey } from '../device-keys.ts';
import type { Device, Fixture } from '../fixture.ts';
import type { KeySpec } from '../themes.ts';

export interface Name {
  /** In AWS KMS, this is the first alias of the key, or empty. */
  readonly label: string;
  /** In hex, or the id of a KMS key. */
  readonly id: string;
}

/** A secret key or a private key. */
export interface NamedKey extends DeviceKey, Name {
  /** Only in AWS KMS. */
  readonly aliases?: readonly string[];
}

export interface PublicKey extends Name {
  readonly key: KeyObject;
}

export interface NamedStore {
  keys(dir: string): readonly NamedKey[];
  /** Only a token has public keys with names of their own. */
  publicKeys?(dir: string): readonly PublicKey[];
  /** The public key of a pair keeps its label, and follows the id. */
  rename(dir: string, key: NamedKey, name: Name): void;
  /** Makes the material available under a second name, with the uses of a new key. */
  duplicate(dir: string, key: NamedKey, name: Name): void;
  remove(dir: string, key: NamedKey): void;
  generate(fixture: Fixture, device: Device, label: string, spec: KeySpec, publicLabel: string): Promise<void>;
  /** Gives the device another serial number, as a restore on other hardware does. */
  restore?(dir: string): void;
}

export const isSameName = (one: Name, other: Name): boolean => one.label === other.label && one.id === other.id;

/** Each public key has a label of its own, as with applications that search for it first. */
export const publicLabelFor = (label: string): string => `${label}.pub`;
