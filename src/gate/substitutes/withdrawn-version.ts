/**
 * Vault neither shows nor uses a version below `min_decryption_version`, so nothing can compare such a version. But
 * nobody can replace a single version either. So an earlier comparison is valid as long as the two keys are still the
 * same ones, which their newest common version proves.
 */
import type { BoundDevice } from '../../device/adapter.ts';
import { conventionsOf } from '../../device/conventions.ts';
import { readIfThere, refOn } from '../../device/proof/material.ts';
import { labelWithoutVersion } from '../../primitives/keys/key-name.ts';
import { type KeyRecord, type Locator, labelHex } from '../../primitives/keys/key-record.ts';
import { isWithdrawn, LATER_SETTINGS } from '../../primitives/keys/restrictions.ts';
import { OldKey } from '../old-key.ts';
import type { DeviceIndex } from './device-index.ts';

/** True if the need `settings`, and not that of the uses, asks for this restriction of a copy on `holder`. */
export const isSetLater = (name: string, old: BoundDevice, holder: BoundDevice): boolean =>
  Object.hasOwn(LATER_SETTINGS, name) &&
  [old, holder].every(({ settings }) => conventionsOf(settings).hasLaterSettings);

/** Applications lose nothing by a copy that is withdrawn like its old key. */
export function withdrawnAlike(old: KeyRecord, copy: KeyRecord): KeyRecord {
  const isOnlyWithdrawn = isWithdrawn(copy) && copy.unusableState !== 'soft-deleted';
  return isWithdrawn(old) && isOnlyWithdrawn ? { ...copy, unusableState: undefined } : copy;
}

/** Without a number, this returns the oldest version of the key to which `sibling` belongs. */
async function versionOf(index: DeviceIndex, sibling: Locator, version?: number): Promise<KeyRecord | null> {
  const label = labelWithoutVersion(sibling) + (version === undefined ? '' : labelHex(`:v${version}`));
  const [key, other] = await index.namesakes({ ...sibling, label, id: '' });
  return key === undefined || other !== undefined ? null : await readIfThere(index.bound, refOn(index.bound, key));
}

/** True if a limit holds back the old version, and a later version of its key is the same as that of the copy. */
export async function sharesLaterVersion(
  old: OldKey,
  copy: Locator,
  [from, to]: readonly [from: DeviceIndex, to: DeviceIndex],
): Promise<boolean> {
  const { record } = old;
  if (!isWithdrawn(record) && record.restrictions?.['min-encryption-version'] === undefined) return false;
  const [own, other] = [await versionOf(from, record.locator), await versionOf(to, copy)];
  if (own?.versions === undefined || other?.versions === undefined) return false;
  const newest = Math.min(own.versions.latest, other.versions.latest);
  const [later, laterCopy] = [await versionOf(from, record.locator, newest), await versionOf(to, copy, newest)];
  if (later === null || laterCopy === null) return false;
  return (
    (await new OldKey(from.bound, later, undefined, old.salt).compare(to.bound, laterCopy.locator))?.isSame === true
  );
}
