/**
 * Takes out of a report what would let its reader test guesses of a short secret. Journals of earlier releases have
 * check values of such secrets, and the salt of a backup or a handover follows from its folder.
 */
import { isGuessable, locatorDigest } from '../../primitives/keys/key-record.ts';
import { type StoredItem, targetKeyOf } from '../../records/journal/journal.ts';
import type { PlanItem } from '../../records/plans/model.ts';

export function publicItem(item: PlanItem): PlanItem {
  const { source, index } = item;
  if (source.kind !== 'key' || !isGuessable(source.record)) return item;
  const locator = { ...source.record.locator, fingerprint: null };
  // The key of an item is derived from its fingerprint.
  const key = `${locatorDigest(locator)}-${index}`;
  return { ...item, key, source: { ...source, record: { ...source.record, locator, kcv: null } } };
}

export function publicResult(stored: StoredItem): StoredItem {
  const item = publicItem(stored.item);
  if (item === stored.item) return stored;
  const locator = targetKeyOf(stored)?.locator;
  const unprinted = locator && { locator: { ...locator, fingerprint: null }, kcv: null };
  return { ...stored, item, target: unprinted ? { ...(stored.target as object), ...unprinted } : stored.target };
}
