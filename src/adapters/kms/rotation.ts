/**
 * The rotation of a KMS key with imported material: new material is imported and waits (PENDING_ROTATION) until
 * RotateKeyOnDemand makes it the current one. All earlier materials stay, because KMS decrypts old data with them.
 * Related multi-Region keys rotate together: the new material is imported into the primary key, then into each replica,
 * and then the primary key is rotated.
 * https://docs.aws.amazon.com/kms/latest/developerguide/rotating-keys-on-demand.html
 * https://docs.aws.amazon.com/kms/latest/developerguide/rotate-keys.html#multi-region-rotate
 */
import type { KeyMetadata, RotationsListEntry } from '@aws-sdk/client-kms';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type KeyRef, labelText } from '../../primitives/keys/key-record.ts';
import type { KmsConnection } from './connection.ts';
import { isPendingDeletion, isReplica } from './key-model.ts';
import { describeKey } from './locate.ts';
import { isSymmetric, rotationsOf } from './materials.ts';
import { type RemoteReplica, replicaIn, replicaRegions, retirementOf } from './replicas.ts';

/** KMS rotates a key on demand so many times, and AWS does not raise this quota. */
const MAX_ROTATIONS = 25;

export interface Rotation {
  readonly metadata: KeyMetadata;
  /** All materials of the key, the first one first. */
  readonly materials: readonly RotationsListEntry[];
}

/** `materials` is empty for keys that never have several, and for keys that are pending deletion. */
export async function rotationOf(kms: KmsConnection, ref: KeyRef): Promise<Rotation> {
  const metadata = await describeKey(kms, ref);
  const isListed = isSymmetric(metadata) && metadata.Origin === 'EXTERNAL' && !isPendingDeletion(metadata);
  return { metadata, materials: isListed ? await rotationsOf(kms, metadata) : [] };
}

/** True for material that KMS does not use yet. */
export const isWaiting = ({ KeyMaterialState: state }: RotationsListEntry): boolean =>
  state === 'PENDING_ROTATION' || state === 'PENDING_MULTI_REGION_IMPORT_AND_ROTATION';

/** Like `isWaiting`, without material that was deleted or has expired. AWS does not say whether KMS still lists it. */
export const isPending = (material: RotationsListEntry): boolean =>
  isWaiting(material) && material.ImportState !== 'PENDING_IMPORT';

/** Returns the end of a sentence about the key that says why KMS cannot rotate it, or null. */
export function keyProblem(metadata: KeyMetadata): string | null {
  const { Origin: origin, KeyState: state, MultiRegionConfiguration: relations } = metadata;
  if (!isSymmetric(metadata)) return `is a ${metadata.KeySpec} key, and KMS rotates only symmetric keys`;
  if (origin !== 'EXTERNAL') return `has material from another place than an import (origin ${origin})`;
  if (isReplica(metadata)) {
    const region = relations?.PrimaryKey?.Region;
    return `is a replica, and KMS rotates it together with its primary key; choose a device in ${region} (--device account=NAME)`;
  }
  return state === 'Enabled'
    ? null
    : `is in the state ${state}, and KMS rotates only enabled keys; enable it, or import its material again (kms-reimport)`;
}

/** Like `keyProblem`, for new material that is not imported yet. */
export function rotationProblem({ metadata, materials }: Rotation): string | null {
  const pending = materials.find(isPending);
  if (pending !== undefined) {
    const { KeyMaterialId: id, KeyMaterialDescription: text } = pending;
    return `already has new material that waits for its rotation (${id}${text === undefined ? '' : `, ${text}`}); rotate the key to it, or delete this material`;
  }
  return (
    keyProblem(metadata) ??
    (rotationsLeft(materials) > 0
      ? null
      : `was rotated on demand ${MAX_ROTATIONS} times, and KMS allows no more; replace it by a new KMS key`)
  );
}

/** True if the key has this material, whether KMS uses it already or not. */
export const hasImported = async ({ kms, ref }: RemoteReplica, id: string): Promise<boolean> =>
  (await rotationOf(kms, ref)).materials.some(
    ({ KeyMaterialId, ImportState: state }) => KeyMaterialId === id && state !== 'PENDING_IMPORT',
  );

/** The materials that must be imported again before the key can be used. */
export const lostMaterials = ({ materials }: Rotation): readonly RotationsListEntry[] =>
  materials.filter((material) => material.ImportState === 'PENDING_IMPORT' && !isWaiting(material));

/** Returns why a replica cannot get new material, and what helps. Null: it can. */
async function replicaProblem({ kms, ref }: RemoteReplica): Promise<string | null> {
  const rotation = await rotationOf(kms, ref);
  const { metadata } = rotation;
  const retirement = retirementOf(kms, metadata);
  const wait = isPendingDeletion(metadata) ? ', or wait until it is deleted' : '';
  if (retirement !== null) return `${retirement.why}. ${retirement.remedy}${wait}`;
  if (metadata.KeyState === 'Enabled') return null;
  if (metadata.KeyState !== 'PendingImport') return `is in the state ${metadata.KeyState}. Try again later`;
  const lost = lostMaterials(rotation).map(
    ({ KeyMaterialId: id = '', KeyMaterialDescription: text }) =>
      id.slice(0, 8) + (text === undefined ? '' : `, ${text}`),
  );
  const command = 'keyferry run kms-reimport --device account=NAME -i prefix=TEXT -i lost=never';
  return `lacks earlier material (${lost.join('; ')}). Import it again, with a device in ${kms.region}: ${command}. For a later generation, add -i generation=NAME`;
}

/**
 * Returns the problems of all replicas of a primary key. One replica without the new material prevents the rotation in
 * all Regions.
 */
export async function replicaProblems(kms: KmsConnection, ref: KeyRef, metadata: KeyMetadata): Promise<string[]> {
  const problems: string[] = [];
  for (const region of replicaRegions(metadata)) {
    const what = `its replica in ${region}`;
    try {
      const problem = await replicaProblem(await replicaIn(kms, ref, region));
      if (problem !== null) problems.push(`${what} ${problem}`);
    } catch (error) {
      if (!(error instanceof KeyferryError) || error.scope === 'transient') throw error;
      problems.push(`${what} cannot be checked: ${error.message} ${error.hint}`);
    }
  }
  return problems;
}

export const rotationsLeft = (materials: readonly RotationsListEntry[]): number =>
  MAX_ROTATIONS - materials.filter(({ RotationType: type }) => type === 'ON_DEMAND').length;

/**
 * Says which HSM key holds the material. KMS shows this text beside the material. It also identifies the material after
 * a lost reply, because nobody can compute the material ids of KMS. KMS accepts up to 256 letters, digits, spaces and
 * `:/_.-`.
 */
export function keptIn({ locator: { id, label, serial } }: KeyRef): string {
  const text = `HSM key ${id} ${labelText(label) ?? label} on ${serial}`;
  return text.replaceAll(/[^a-zA-Z0-9:/_.-]+/g, ' ').slice(0, 256);
}

/** Finds the material that came from this HSM key. */
export const materialFrom = (
  materials: readonly RotationsListEntry[],
  hsmKey: KeyRef,
): RotationsListEntry | undefined =>
  materials.find(
    (material) => material.KeyMaterialDescription === keptIn(hsmKey) && (isPending(material) || !isWaiting(material)),
  );

/** `1234abcd (current) never expires, …` */
export const materialsInWords = (materials: readonly RotationsListEntry[]): string =>
  materials
    .map(({ KeyMaterialId: id = '', KeyMaterialState: state, ValidTo: end, ImportState: imported }) => {
      const name = `${id.slice(0, 8)}${state === 'CURRENT' ? ' (current)' : ''}`;
      if (imported === 'PENDING_IMPORT') return `${name} is lost`;
      return `${name} ${end === undefined ? 'never expires' : `expires ${end.toISOString()}`}`;
    })
    .join(', ');
