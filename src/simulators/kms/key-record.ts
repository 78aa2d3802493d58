/**
 * The records of KMS keys, aliases and grants, and the rules that depend on the state of a key. Records are immutable
 * and stored as JSON. Values such as the key state are computed from them and not stored.
 */

import { type AccountRegion, keyArn } from './arn.ts';
import { type KeySpec, type KeyUsage, rulesOf } from './key-specs.ts';
import { refuse, type ServiceErrorName } from './service-error.ts';

export type KeyState = 'Enabled' | 'Disabled' | 'PendingDeletion' | 'PendingImport' | 'PendingReplicaDeletion';
export type ExpirationModel = 'KEY_MATERIAL_EXPIRES' | 'KEY_MATERIAL_DOES_NOT_EXPIRE';

export interface Material {
  /** 64 hex digits, derived from key and material. The id stays after the bytes are deleted. */
  readonly id: string;
  readonly state: 'CURRENT' | 'NON_CURRENT' | 'PENDING_ROTATION';
  /** In base64: raw bytes, or PKCS#8 DER for private keys. Null: deleted or expired. */
  readonly bytes: string | null;
  readonly expirationModel: ExpirationModel | null;
  /** Milliseconds since the epoch. */
  readonly validToMs: number | null;
  readonly description: string | null;
  /**
   * The time at which a rotation made this material current, in milliseconds since the epoch. Null for the first
   * material.
   */
  readonly rotatedMs: number | null;
  /** True for a replica whose own material was never imported: the id comes from the primary key. */
  readonly isFromPrimary?: true;
}

export interface ImportTokenState {
  /** The nonce of the newest import token, until the token is used. Null: the key has no unused import token. */
  readonly newest: string | null;
}

export interface Deletion {
  readonly atMs: number;
  readonly windowDays: number;
  /** True for a primary key that still has replicas. Its waiting period begins when they are deleted. */
  readonly isWaiting?: true;
}

export const DAY_MS = 24 * 3_600_000;

export const deletionIn = (windowDays: number, nowMs: number): Deletion => ({
  atMs: nowMs + windowDays * DAY_MS,
  windowDays,
});

/** Only for replicas of multi-Region keys. */
export interface Replication {
  readonly primaryRegion: string;
  /** In base64. The secret of the primary Region, because related keys have the same material ids. */
  readonly secret: string;
}

export interface KeyRecord {
  readonly id: string;
  readonly spec: KeySpec;
  readonly usage: KeyUsage;
  readonly origin: 'AWS_KMS' | 'EXTERNAL';
  readonly isMultiRegion: boolean;
  readonly replication?: Replication;
  readonly createdMs: number;
  /** Until this time, no operation finds the key. Absent: the key is visible from the beginning. */
  readonly visibleAtMs?: number;
  readonly description: string;
  readonly isEnabled: boolean;
  readonly deletion: Deletion | null;
  readonly policy: string;
  readonly tags: readonly (readonly [string, string])[];
  readonly materials: readonly Material[];
  readonly token: ImportTokenState;
  /** Automatic rotation. Null: it is off. */
  readonly rotation: { readonly periodDays: number; readonly sinceMs: number } | null;
  readonly onDemandRotations: number;
  /** A rotation on demand that has started and not ended. `materialId` names the material that will be current. */
  readonly rotating?: { readonly materialId: string; readonly startMs: number; readonly endMs: number };
}

/** Returns the key after a rotation to this material. */
export function rotatedTo({ rotating: _ended, ...key }: KeyRecord, next: Material, nowMs: number): KeyRecord {
  const materials: readonly Material[] = [
    ...key.materials
      .filter((material) => material.id !== next.id)
      .map((material): Material => (material.state === 'CURRENT' ? { ...material, state: 'NON_CURRENT' } : material)),
    { ...next, state: 'CURRENT', rotatedMs: nowMs },
  ];
  return { ...key, materials, onDemandRotations: key.onDemandRotations + 1 };
}

export interface AliasRecord {
  readonly name: string;
  readonly keyId: string;
  readonly createdMs: number;
  readonly updatedMs: number;
}

export interface GrantRecord {
  readonly id: string;
  readonly token: string;
  readonly keyId: string;
  readonly createdMs: number;
  readonly name: string | null;
  readonly grantee: string;
  readonly retiring: string | null;
  /** Which of `grantee` and `retiring` are AWS services that were named as such. */
  readonly services?: readonly string[];
  readonly operations: readonly string[];
  readonly constraints: Readonly<Record<string, unknown>> | null;
}

/** The last time that a key was used. */
export interface UsageRecord {
  readonly keyId: string;
  readonly operation: string;
  /** Milliseconds since the epoch. */
  readonly atMs: number;
  readonly requestId: string;
}

/** The secret with which the ids of the key's materials are computed. `secret`: that of the key's Region. */
export const secretFor = ({ replication }: KeyRecord, secret: Buffer): Buffer =>
  replication === undefined ? secret : Buffer.from(replication.secret, 'base64');

export const currentMaterial = (key: KeyRecord): Material | undefined =>
  key.materials.find((material) => material.state === 'CURRENT');

/** A key can only be enabled if all material that existing ciphertexts may need is present. */
export function stateOf(key: KeyRecord): KeyState {
  if (key.deletion !== null) return key.deletion.isWaiting === true ? 'PendingReplicaDeletion' : 'PendingDeletion';
  const needed = key.materials.filter((material) => material.state !== 'PENDING_ROTATION');
  if (needed.length === 0 || needed.some((material) => material.bytes === null)) return 'PendingImport';
  return key.isEnabled ? 'Enabled' : 'Disabled';
}

export const isSymmetric = (key: KeyRecord): boolean => rulesOf(key.spec)?.kind === 'symmetric';

/** Returns the bytes of a material. Call it only if the key's state says that they exist. */
export function bytesOf(material: Material | undefined): Buffer {
  if (material === undefined || material.bytes === null) return refuse('KMSInternalException');
  return Buffer.from(material.bytes, 'base64');
}

/** The API uses seconds since the epoch, with fractions. */
export const seconds = (ms: number): number => ms / 1000;

/** The real service uses these words in its error messages. */
const IN_WORDS: Readonly<Record<KeyState, string>> = {
  Enabled: 'enabled',
  Disabled: 'disabled',
  PendingDeletion: 'pending deletion',
  PendingImport: 'pending import',
  PendingReplicaDeletion: 'pending replica deletion',
};

/**
 * Checks that the operation is allowed in the key's state (developer guide, "Key states of AWS KMS keys").
 * Throws ServiceError `DisabledException` for a disabled key, otherwise `KMSInvalidStateException`.
 */
export function requireState(key: KeyRecord, place: AccountRegion, ...allowed: readonly KeyState[]): void {
  const state = stateOf(key);
  if (allowed.includes(state)) return;
  const name: ServiceErrorName = state === 'Disabled' ? 'DisabledException' : 'KMSInvalidStateException';
  refuse(name, `${keyArn(place, key.id)} is ${IN_WORDS[state]}.`);
}

export const refusePendingDeletion = (key: KeyRecord, place: AccountRegion): void =>
  requireState(key, place, 'Enabled', 'Disabled', 'PendingImport');

/** For cryptographic operations: checks that the key is enabled and has the right key usage. */
export function requireUsable(key: KeyRecord, place: AccountRegion, usage: KeyUsage, operation: string): void {
  requireState(key, place, 'Enabled');
  if (key.usage !== usage)
    refuse(
      'InvalidKeyUsageException',
      `${keyArn(place, key.id)} key usage is ${key.usage} which is not valid for ${operation}.`,
    );
}

export function requireOrigin(key: KeyRecord, place: AccountRegion, origin: KeyRecord['origin']): void {
  if (key.origin !== origin)
    refuse(
      'UnsupportedOperationException',
      `${keyArn(place, key.id)} origin is ${key.origin} which is not valid for this operation.`,
    );
}

/** With DryRun, even an allowed call ends with an error. */
export function endDryRun(isDryRun: boolean | undefined): void {
  if (isDryRun === true)
    refuse('DryRunOperationException', 'The request would have succeeded, but the DryRun option is set.');
}
