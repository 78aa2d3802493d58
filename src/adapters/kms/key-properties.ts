/** Accounts for all that AWS KMS shows about a key, so that a successor gets each property or somebody consents. */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import { type Property, type PropertyRow, restrictionsBy } from '../../device/properties/property-table.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { HIDDEN, type Restrictions } from '../../primitives/keys/restrictions.ts';
import { type Tags, usersTags } from './key-tags.ts';
import { policyProperties } from './policy-properties.ts';

const KIND = { arrives: 'It follows from the type and the uses of the successor' };
const STATE = { arrives: 'A key that is out of use gets a successor only with the disposition replace' };
const PLACE = { harmless: 'It names the old key, and the mapping has the name of the successor beside it' };
const MATERIAL = { harmless: 'It describes the old material, and a successor has new material' };
/** keyferry creates no key in a custom key store. */
const KEY_STORE = { loss: 'unknown-properties' } as const;

type FurtherRow = 'Aliases' | 'Tags' | 'Rotation' | 'policy limit' | 'policy permission' | 'grant';

/** The fields of DescribeKey, and the answers of the other calls about a key. */
export const KMS_PROPERTIES: Readonly<Record<keyof KeyMetadata | FurtherRow, PropertyRow>> = {
  AWSAccountId: PLACE,
  KeyId: PLACE,
  Arn: PLACE,
  KeyManager: { harmless: 'keyferry lists only customer managed keys' },
  Description: { arrives: 'It is the description of a KMS key, and the label of a key without an alias' },
  KeySpec: KIND,
  CustomerMasterKeySpec: KIND,
  KeyUsage: KIND,
  EncryptionAlgorithms: KIND,
  SigningAlgorithms: KIND,
  KeyAgreementAlgorithms: KIND,
  MacAlgorithms: KIND,
  EncapsulationAlgorithms: KIND,
  Enabled: STATE,
  KeyState: STATE,
  DeletionDate: STATE,
  PendingDeletionWindowInDays: STATE,
  CreationDate: MATERIAL,
  Origin: MATERIAL,
  ValidTo: MATERIAL,
  ExpirationModel: MATERIAL,
  CurrentKeyMaterialId: MATERIAL,
  CustomKeyStoreId: KEY_STORE,
  CloudHsmClusterId: KEY_STORE,
  XksKeyConfiguration: KEY_STORE,
  MultiRegion: { loss: 'multi-region' },
  MultiRegionConfiguration: { harmless: 'Each related key belongs to the device of its own Region' },
  Aliases: { arrives: 'They are the names of the key, and the gate asks that each one finds the successor' },
  Tags: { arrives: 'A successor in AWS KMS gets them, and they mean nothing on another device' },
  Rotation: { loss: 'auto-rotation' },
  'policy limit': { loss: 'key-policy' },
  'policy permission': { loss: 'permissions' },
  grant: { loss: 'permissions' },
};

/** The actions for successors name the loss of these words themselves. */
export const INHERITED = ['auto-rotation', 'multi-region', 'key-policy', 'permissions'] as const;

/** Null stands for an answer that the caller may not read. */
export interface KeyFacts {
  readonly metadata: KeyMetadata;
  readonly tags: Tags;
  readonly aliases: readonly string[] | null;
  /** 0: the key does not rotate automatically. */
  readonly rotationDays: number | null;
  readonly policy: string | null;
  /** A digest for each grant. */
  readonly grants: readonly string[] | null;
}

export const DAY_SECONDS = 86_400;

/** The permission that each fact needs. */
const PERMISSIONS = {
  aliases: 'kms:ListAliases',
  rotationDays: 'kms:GetKeyRotationStatus',
  policy: 'kms:GetKeyPolicy',
  grants: 'kms:ListGrants',
} as const;

export function restrictionsOf({ metadata, rotationDays, policy, grants }: KeyFacts): Restrictions | undefined {
  const properties: readonly Property[] = [
    ...Object.entries(metadata).flatMap(([name, value]): Property[] =>
      value === undefined || value === false ? [] : [[name, name === 'MultiRegion' ? 'true' : name]],
    ),
    ...(rotationDays ? [['Rotation', String(rotationDays * DAY_SECONDS)] as const] : []),
    ...(policy === null ? [] : policyProperties(policy, metadata.AWSAccountId ?? '')),
    ...(grants ?? []).map((digest) => ['grant', `grant:${digest}`] as const),
  ];
  const restrictions = {
    ...restrictionsBy(KMS_PROPERTIES, properties),
    ...(rotationDays === null && { 'auto-rotation': HIDDEN }),
    ...(policy === null && { 'key-policy': HIDDEN }),
    ...((policy === null || grants === null) && { permissions: HIDDEN }),
  };
  return Object.keys(restrictions).length === 0 ? undefined : restrictions;
}

export function withProperties(record: KeyRecord, facts: KeyFacts): KeyRecord {
  const [restrictions, tags, { aliases }] = [restrictionsOf(facts), usersTags(facts.tags), facts];
  const denied = Object.entries(PERMISSIONS).flatMap(([fact, name]) => (Reflect.get(facts, fact) === null ? name : []));
  return Object.assign(
    {},
    record,
    restrictions && { restrictions },
    aliases === null ? ({ hasUnreadAliases: true } as const) : aliases.length > 0 && { aliases },
    Object.keys(tags).length > 0 && { tags },
    denied.length > 0 && { reason: `${record.reason}; some settings are unknown without ${denied.join(', ')}` },
  );
}
