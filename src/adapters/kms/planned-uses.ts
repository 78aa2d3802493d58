/** Compares the uses of an old key with those that its one usage gives to a KMS key. */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { NewKeyKind } from '../../device/properties/compare-keys.ts';
import { type Difference, type PlannedKey, plannedDifferences } from '../../device/properties/differences.ts';
import { type KeyRef, usageOf } from '../../primitives/keys/key-record.ts';
import { attributesOf } from './key-model.ts';

interface Purpose {
  readonly spec: KeyMetadata['KeySpec'];
  readonly usage: KeyMetadata['KeyUsage'];
}

/** `requested` is the argument `attributes`. */
export function useDifferences(
  { record }: KeyRef,
  kind: NewKeyKind,
  { spec, usage }: Purpose,
  requested?: PlannedKey['requested'],
): readonly Difference[] {
  if (record === undefined) return [];
  const uses = usageOf(attributesOf({ KeyId: '', KeySpec: spec, KeyUsage: usage }));
  // The step that imports a copy says that it is locked.
  const attributes = kind === 'copy' ? uses : { ...uses, extractable: false };
  return plannedDifferences(record, { kind, device: 'AWS KMS', attributes, usage, requested });
}
