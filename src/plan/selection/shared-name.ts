/**
 * Decides about different keys that have the same class, type, id and label. They can move, because their material
 * shows which copy is whose. A successor has no such tie, and a retired key may no longer show its material.
 */
import type { BoundDevice } from '../../device/adapter.ts';
import { hasFixedUses } from '../../device/properties/working-key.ts';
import type { Playbook } from '../../playbook/model.ts';
import { GIVE_A_NAME } from '../../primitives/keys/key-name.ts';
import { type KeyRecord, locatorName } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { isNamesake } from './sources.ts';

const SHARED = 'another key on the source has the same label and id';

interface Remark {
  readonly problem?: string;
  readonly note?: string;
}

/** `keys` are sorted, so those with one name are neighbours. Most keys get no entry. */
export function sharedNameRemarks(
  keys: readonly KeyRecord[],
  source: BoundDevice,
  { playbook, isMigration }: { readonly playbook: Playbook; readonly isMigration: boolean },
): ReadonlyMap<KeyRecord, Remark> {
  const remarks = new Map<KeyRecord, Remark>();
  if (source.description.keepsVersions === true) return remarks;
  const facts = playbook.each.map(({ spec }) => spec.establishes);
  const isRetiring = facts.some((fact) => fact === 'encryption-off' || fact === 'decryption-off' || fact === 'unused');
  const sharing = keys.filter(
    (key, at) =>
      (key.class === 'secret' || key.class === 'private') &&
      (isNamesake(keys[at - 1], key) || isNamesake(keys[at + 1], key)),
  );
  for (const group of groupBy(sharing, ({ locator }) => locatorName(locator)).values()) {
    const materials = new Set(group.map(({ locator }) => locator.fingerprint?.value)).size;
    if (materials < 2) continue;
    const canRetire = staysRecognisable(group, materials);
    const remark = ((): Remark => {
      if (facts.includes('successor'))
        return { problem: `${SHARED}, so nobody could tell whose successor is whose; ${GIVE_A_NAME}` };
      if (canRetire) return {};
      if (isRetiring) return { problem: `${SHARED}, and a retired key can no longer show which it is; ${GIVE_A_NAME}` };
      return isMigration
        ? { note: `${SHARED}, so retire will refuse both; ${GIVE_A_NAME}, best before they move` }
        : {};
    })();
    for (const key of group) remarks.set(key, remark);
  }
  return remarks;
}

/**
 * The ledger tells such keys apart by their check values. A rollback finds each by its recorded fingerprint, which
 * only a key that is never disabled can still compute.
 */
const staysRecognisable = (group: readonly KeyRecord[], materials: number): boolean =>
  group.every((key) => hasFixedUses(key) && key.kcv !== null && key.type !== 'des3') &&
  new Set(group.map(({ kcv }) => kcv)).size === materials;
