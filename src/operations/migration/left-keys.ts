/** Names the keys that a row under `leave` may cover by accident. */
import { basename } from 'node:path';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { compareNames, namesAndMore } from '../../primitives/encoding/wording.ts';
import { type KeyRecord, keyKind, shownName } from '../../primitives/keys/key-record.ts';
import { countsAsKey } from '../../primitives/keys/key-total.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { LeaveList } from '../../records/ledger/leave-list.ts';
import { namedKey } from '../../records/plans/key-list.ts';

/** A list can leave many thousands of keys behind, whose names would push the plan off the screen. */
const MAX_NAMES = 200;

/** Returns undefined if each key that stays behind has a row of its own, with its type. */
export function leftKeysNotice(keys: readonly KeyRecord[], leave: LeaveList, path: string): string | undefined {
  const left = new Set<KeyRecord>();
  const byTypedRow = new Map<string, KeyRecord[]>();
  for (const key of keys.filter(countsAsKey))
    for (const { form, id, type } of leave.rowsFor(namedKey(key))) {
      left.add(key);
      if (type !== undefined) addTo(byTypedRow, `${type}/${id}/${form}`, key);
    }
  for (const [only, other] of byTypedRow.values()) if (only !== undefined && other === undefined) left.delete(only);
  if (left.size === 0) return undefined;

  const names = [...left].map((key) => `${shownName(key)} (${keyKind(key)})`).sort(compareNames);
  const rest = names.length > MAX_NAMES ? ' keyferry migrate --dry-run --items lists all of them.' : '';
  return `${basename(path)} leaves ${quantity(names.length, 'key')} behind: ${namesAndMore(names, MAX_NAMES)}.${rest}`;
}
