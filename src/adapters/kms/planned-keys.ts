/**
 * Tells the later previews of a plan which KMS key an earlier step will create. That key does not exist yet, so these
 * previews have only its source key.
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { KeyRef, Locator } from '../../primitives/keys/key-record.ts';

type PlannedKey = Partial<KeyMetadata>;

/** Each plan has its own locator objects, so an entry ends with its plan. */
const PLANNED = new WeakMap<Locator, PlannedKey>();

export function planKey(source: KeyRef | undefined, key: PlannedKey): void {
  const { KeyId, KeySpec, KeyUsage, MultiRegionConfiguration } = key;
  if (source !== undefined) PLANNED.set(source.locator, { KeyId, KeySpec, KeyUsage, MultiRegionConfiguration });
}

export const plannedKeyOf = (source: KeyRef | undefined): PlannedKey | undefined =>
  source && PLANNED.get(source.locator);
