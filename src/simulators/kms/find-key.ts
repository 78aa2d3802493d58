/** Finds the KMS key that a request names by id, ARN or alias. */
import { partitionOf } from '../../primitives/encoding/aws-partitions.ts';
import { type AccountRegion, aliasArn, keyArn } from './arn.ts';
import type { KeyRecord } from './key-record.ts';
import type { StateView } from './key-store.ts';
import { refuse } from './service-error.ts';

const KEY_ID = /^([0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}|mrk-[0-9a-f]{32})$/;
const ARN = /^arn:([a-z-]+):kms:([^:]*):([^:]*):(key\/.+|alias\/.+)$/;

/** The references to a key that an operation accepts: only id and key ARN, or also alias name and alias ARN. */
export type References = 'keys' | 'keys-and-aliases';

/**
 * Throws ServiceError `NotFoundException` or `AccessDeniedException`. For an ARN that is malformed or of another
 * service, the error is `InvalidArnException`. Operations that accept aliases answer `NotFoundException` instead,
 * because most of them do not have `InvalidArnException`.
 */
export function findKey(
  state: StateView,
  place: AccountRegion,
  reference: string,
  accepted: References = 'keys',
): KeyRecord {
  const id = keyIdOf(state, place, reference, accepted);
  return state.key(id) ?? refuse('NotFoundException', `Key '${keyArn(place, id)}' does not exist`);
}

function keyIdOf(state: StateView, place: AccountRegion, reference: string, accepted: References): string {
  const name = reference.startsWith('arn:') ? resourceOf(place, reference, accepted) : reference;
  if (name.startsWith('alias/')) {
    if (accepted === 'keys') return refuse('NotFoundException', `Invalid keyId '${reference}'`);
    const alias = state.alias(name);
    return alias?.keyId ?? refuse('NotFoundException', `Alias ${aliasArn(place, name)} is not found.`);
  }
  if (!KEY_ID.test(name)) return refuse('NotFoundException', `Invalid keyId '${reference}'`);
  return name;
}

/** Returns a key id or an alias name with the prefix `alias/`. */
function resourceOf(place: AccountRegion, arn: string, accepted: References): string {
  const [, partition, region, account, resource = ''] = ARN.exec(arn) ?? [];
  if (partition !== partitionOf(place.region).id)
    return refuse(accepted === 'keys' ? 'InvalidArnException' : 'NotFoundException', `Invalid arn ${arn}`);
  if (region !== place.region) return refuse('NotFoundException', `Invalid arn ${region}`);
  if (account !== place.account)
    return refuse(
      'AccessDeniedException',
      `User is not authorized to perform this operation on the resource ${arn} because the resource does not exist in this Region, no resource-based policies allow access, or a resource-based policy explicitly denies access`,
    );
  return resource.startsWith('key/') ? resource.slice('key/'.length) : resource;
}
