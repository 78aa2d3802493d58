/**
 * ReplicateKey and UpdatePrimaryRegion. Related multi-Region keys have the same id, material, spec and usage, and
 * everything else of their own. https://docs.aws.amazon.com/kms/latest/developerguide/multi-region-keys-overview.html
 */
import { partitionOf } from '../../../primitives/encoding/aws-partitions.ts';
import { keyArn } from '../arn.ts';
import { findKey } from '../find-key.ts';
import { metadataOf } from '../key-metadata.ts';
import { defaultPolicy, requirePolicy } from '../key-policy.ts';
import { type KeyRecord, requireState } from '../key-record.ts';
import {
  changeOperation,
  description,
  flag,
  listOf,
  type OperationContext,
  policyText,
  region,
  required,
  requiredKeyId,
  tag,
} from '../operation.ts';
import { withMaterialsOf } from '../regions.ts';
import { refuse } from '../service-error.ts';
import { withTags } from '../tags.ts';

function multiRegionKey({ view, place }: OperationContext, reference: string): KeyRecord {
  const key = findKey(view, place, reference);
  if (!key.isMultiRegion)
    refuse('UnsupportedOperationException', `${keyArn(place, key.id)} is not a multi-Region key.`);
  return key;
}

export const replicateKey = changeOperation(
  {
    KeyId: requiredKeyId,
    ReplicaRegion: required(region),
    Policy: policyText,
    BypassPolicyLockoutSafetyCheck: flag,
    Description: description,
    Tags: listOf(tag),
  },
  (context, input) => {
    const { place, nowMs } = context;
    const primary = multiRegionKey(context, input.KeyId);
    const arn = keyArn(place, primary.id);
    if (primary.replication !== undefined)
      refuse('UnsupportedOperationException', `${arn} is a replica key. Only a primary key can be replicated.`);
    requireState(primary, place, 'Enabled');
    const { ReplicaRegion: replicaRegion, Policy: policy = defaultPolicy(place), Description: text = '' } = input;
    if (partitionOf(replicaRegion).id !== partitionOf(place.region).id)
      refuse('UnsupportedOperationException', `${replicaRegion} is in another partition than ${arn}.`);
    const replicaPlace = { ...place, region: replicaRegion };
    if (input.Policy !== undefined)
      requirePolicy(policy, { ...context, place: replicaPlace }, input.BypassPolicyLockoutSafetyCheck === true);
    const tags = withTags([], input.Tags ?? []);
    const exists = (): never => refuse('AlreadyExistsException', `${keyArn(replicaPlace, primary.id)} already exists.`);
    if (replicaRegion === place.region) exists();
    const replica = withMaterialsOf(primary, {
      ...primary,
      replication: { primaryRegion: place.region, secret: context.secret.toString('base64') },
      ...{ createdMs: nowMs, description: text, isEnabled: true, policy, tags, token: { newest: null } },
      materials: [],
    });
    context.changeIn(replicaRegion, (state) => {
      if (state.key(replica.id) !== undefined) exists();
      return [{ kind: 'key', key: replica }];
    });
    const others = context.regionsWith(primary.id).filter((name) => name !== replicaRegion);
    return {
      // The replica is ready a moment later: DescribeKey shows its final state.
      ReplicaKeyMetadata: {
        ...metadataOf(replica, replicaPlace, [place.region, ...others]),
        ...{ KeyState: 'Creating', Enabled: false },
      },
      ReplicaPolicy: policy,
      ReplicaTags: tags.map(([TagKey, TagValue]) => ({ TagKey, TagValue })),
    };
  },
);

export const updatePrimaryRegion = changeOperation(
  { KeyId: requiredKeyId, PrimaryRegion: required(region) },
  (context, { KeyId }) => {
    const { id } = multiRegionKey(context, KeyId);
    return refuse(
      'UnsupportedOperationException',
      `${keyArn(context.place, id)}: UpdatePrimaryRegion is not simulated.`,
    );
  },
);
