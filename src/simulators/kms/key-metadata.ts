/** Describes a key as DescribeKey and the operations that create keys do. */

import { type AccountRegion, keyArn } from './arn.ts';
import { currentMaterial, isSymmetric, type KeyRecord, seconds, stateOf } from './key-record.ts';
import { algorithmsOf, specMembers } from './key-specs.ts';

/**
 * DescribeKey shows one expiry for all materials that belong to the key for good: the earliest. ListKeyRotations shows
 * the expiry of each.
 */
function expiryOf({ materials }: KeyRecord): Readonly<Record<string, unknown>> {
  const imported = materials.filter(({ state, expirationModel }) => state !== 'PENDING_ROTATION' && expirationModel);
  const ends = imported.flatMap(({ validToMs }) => validToMs ?? []);
  if (ends.length > 0) return { ValidTo: seconds(Math.min(...ends)), ExpirationModel: 'KEY_MATERIAL_EXPIRES' };
  return imported.length > 0 ? { ExpirationModel: 'KEY_MATERIAL_DOES_NOT_EXPIRE' } : {};
}

/** `regions`: the other Regions that have a multi-Region key with this id. */
export function metadataOf(
  key: KeyRecord,
  place: AccountRegion,
  regions: readonly string[] = [],
): Readonly<Record<string, unknown>> {
  const state = stateOf(key);
  const arn = keyArn(place, key.id);
  const current = currentMaterial(key);
  return {
    AWSAccountId: place.account,
    KeyId: key.id,
    Arn: arn,
    CreationDate: seconds(key.createdMs),
    Enabled: state === 'Enabled',
    Description: key.description,
    KeyUsage: key.usage,
    KeyState: state,
    ...deletionOf(key),
    Origin: key.origin,
    ...expiryOf(key),
    KeyManager: 'CUSTOMER',
    ...specMembers(key.spec),
    ...algorithmsOf(key.spec, key.usage),
    MultiRegion: key.isMultiRegion,
    ...(key.isMultiRegion ? { MultiRegionConfiguration: relationsOf(key, place, regions) } : {}),
    ...(isSymmetric(key) && current !== undefined ? { CurrentKeyMaterialId: current.id } : {}),
  };
}

function deletionOf({ deletion }: KeyRecord): Readonly<Record<string, unknown>> {
  if (deletion === null) return {};
  return deletion.isWaiting === true
    ? { PendingDeletionWindowInDays: deletion.windowDays }
    : { DeletionDate: seconds(deletion.atMs) };
}

function relationsOf({ id, replication }: KeyRecord, place: AccountRegion, regions: readonly string[]): object {
  const keyIn = (region: string) => ({ Arn: keyArn({ ...place, region }, id), Region: region });
  const primaryRegion = replication?.primaryRegion ?? place.region;
  return {
    MultiRegionKeyType: replication === undefined ? 'PRIMARY' : 'REPLICA',
    PrimaryKey: keyIn(primaryRegion),
    ReplicaKeys: [place.region, ...regions].filter((region) => region !== primaryRegion).map(keyIn),
  };
}
