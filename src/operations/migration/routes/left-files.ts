/** Recognises the listed files that only a key which stays behind can read. */
import type { Pin } from '../../../plan/saved/pin.ts';
import { formsOfKey, formsOfName } from '../../../primitives/keys/key-name.ts';
import type { KeyRecord } from '../../../primitives/keys/key-record.ts';
import type { Names } from '../../../records/identity/names.ts';
import type { LeaveList } from '../../../records/ledger/leave-list.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import { hasSuccessor, type SurveyedKey } from '../survey/survey.ts';

/** Returns the names by which a manifest can mean only keys that stay behind without a successor. */
export function namesOfLeftKeys(keys: readonly SurveyedKey[], leave: LeaveList, names: Names): ReadonlySet<string> {
  const [left, others] = [new Set<string>(), [] as KeyRecord[]];
  for (const key of keys.filter(({ record }) => record.class !== 'public')) {
    if (hasSuccessor(key) || leave.find(namedKey(key.record))?.value !== 'leave') others.push(key.record);
    else for (const form of names.formsOf(key.record.locator)) left.add(form);
  }
  // A row that is older than a rename still means the other key, also if a left key has taken that name.
  for (const { locator } of left.size === 0 ? [] : others)
    for (const form of names.allNames(locator).flatMap(formsOfKey)) left.delete(form);
  return left;
}

/**
 * One blocked file stops the cut-over of all others. So a stage skips a file that it cannot take, if its key stays
 * behind. A row with `new-key` asks for the conversion, and keeps its block.
 */
export const skippingLeftFiles =
  (leftNames: ReadonlySet<string> | undefined): Pin['objection'] =>
  ({ action, source }) => {
    const values = action === 'block' && source.kind === 'file' ? source.row?.values : undefined;
    if (!values?.key || values.new_key || !formsOfName(values.key).some((form) => leftNames?.has(form))) return null;
    const reason = 'its key stays behind, so only the old device reads it; if that is right, take it off the list';
    return { action: 'skip', reason, causes: [{ code: 'left-key' }] };
  };
