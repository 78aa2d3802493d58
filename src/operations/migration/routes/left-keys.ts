/** Names the keys that get no copy, because a decision may cover them by accident. */

import { basename } from 'node:path';
import { quantity } from '../../../primitives/encoding/quantities.ts';
import { compareNames, namesAndMore } from '../../../primitives/encoding/wording.ts';
import { type KeyRecord, keyKind, shownName } from '../../../primitives/keys/key-record.ts';
import { addTo, groupBy } from '../../../primitives/lists-by-key.ts';
import type { LeaveList } from '../../../records/ledger/leave-list.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import { countsAsKey } from '../../status/key-total.ts';

/** A list can leave many thousands of keys behind, whose names would push the plan off the screen. */
const MAX_NAMES = 200;

/** Returns undefined if each key that stays behind has a row of its own, with its type. */
export function leftKeysNotice(keys: readonly KeyRecord[], leave: LeaveList, path: string): string | undefined {
  const left = new Set<KeyRecord>();
  const byTypedRow = new Map<string, KeyRecord[]>();
  for (const key of keys.filter(countsAsKey))
    for (const { form, id, type } of leave.rowsFor(namedKey(key)).filter(({ isDisposition }) => !isDisposition)) {
      left.add(key);
      if (type !== undefined) addTo(byTypedRow, `${type}/${id}/${form}`, key);
    }
  for (const [only, other] of byTypedRow.values()) if (only !== undefined && other === undefined) left.delete(only);
  return left.size === 0
    ? undefined
    : `${basename(path)} leaves ${quantity(left.size, 'key')} behind: ${inWords(left)}`;
}

export function dispositionNotices(keys: readonly KeyRecord[], leave: LeaveList, device: string): readonly string[] {
  const fateOf = (key: KeyRecord): string | undefined =>
    leave.rowsFor(namedKey(key)).some(({ isDisposition }) => isDisposition)
      ? leave.find(namedKey(key))?.value
      : undefined;
  const byFate = groupBy(keys.filter(countsAsKey), fateOf);
  const fates = { leave: `will stay on ${device}`, destroy: 'will get no copy, and will be destroyed by retire' };
  return Object.entries(fates).flatMap(([disposition, fate]) => {
    const own = byFate.get(disposition);
    return own ? `With the disposition ${disposition}, ${quantity(own.length, 'key')} ${fate}: ${inWords(own)}` : [];
  });
}

function inWords(keys: Iterable<KeyRecord>): string {
  const names = [...keys].map((key) => `${shownName(key)} (${keyKind(key)})`).sort(compareNames);
  const rest = names.length > MAX_NAMES ? ' keyferry migrate --dry-run --items lists all of them.' : '';
  return `${namesAndMore(names, MAX_NAMES)}.${rest}`;
}
