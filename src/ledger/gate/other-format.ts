/**
 * The need "data that nobody has listed", for a key that has moved. AWS KMS and Vault decrypt with an AES key only
 * their own format of ciphertext. For the data of the old device, such a copy is no better than a successor.
 */
import { carriesKeys } from '../../device/abilities.ts';
import type { BoundDevice } from '../../device/adapter.ts';
import { type Usage, usesIn } from '../../keys/key-record.ts';
import type { Ledger } from '../ledger.ts';
import { hasTriedBackup } from './dependents.ts';
import type { DeviceIndex } from './device-index.ts';
import type { OldKey } from './old-key.ts';
import { copiesOf, findWay, type WaySearch } from './other-ways.ts';

const WITH_OWN_FORMAT: readonly string[] = ['kms', 'vault'];
const CIPHER_USES: readonly Usage[] = ['encrypt', 'decrypt', 'wrap', 'unwrap'];

/** True if a copy on `holder` cannot decrypt what the old key has encrypted. */
export function hasOtherFormat(old: OldKey, { description: { adapter } }: BoundDevice): boolean {
  const { description, device, settings } = old.bound;
  if (!WITH_OWN_FORMAT.includes(adapter) || adapter === description.adapter) return false;
  // A folder has encrypted nothing, and keyferry does not know the format of an external adapter.
  if (carriesKeys(device) || settings.plugIn !== undefined) return false;
  return old.record.type === 'aes' && old.uses.some((use) => CIPHER_USES.includes(use));
}

/** True if a further copy can read the old data or be exported for that. Receipts and tried backups count too. */
export async function hasReadingCopy(
  search: WaySearch,
  escrows: readonly DeviceIndex[],
  ledger: Ledger,
): Promise<boolean> {
  if (await hasTriedBackup(search.old, ledger)) return true;
  const others = [...search.others, ...escrows].filter(({ bound }) => !hasOtherFormat(search.old, bound));
  for await (const { record } of copiesOf({ ...search, others, ignoresUsers: true }))
    if (record.exportable || usesIn(record.attributes, ['decrypt', 'unwrap']).length > 0) return true;
  const folders = others.filter(({ bound }) => carriesKeys(bound.device));
  return (await findWay({ ...search, others: folders })).finding === 'confirmed';
}

export const otherFormatReason = ({ settings }: BoundDevice): string =>
  `its copy on ${settings.name} cannot decrypt what the old device has encrypted; if no such data needs it, say so with elsewhere under inputs in the migration, in its row of the list of keys, or with -i elsewhere=…`;
