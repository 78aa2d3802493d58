/** Recognises the listed files that only a key which stays behind can read. */
import { formsOfName } from '../../primitives/keys/key-name.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import type { Names } from '../../records/identity/names.ts';
import type { LeaveList } from '../../records/ledger/leave-list.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import type { Plan, PlanItem } from '../../records/plans/model.ts';
import { hasSuccessor, type SurveyedKey } from './survey/survey.ts';

/** Returns the names by which a manifest can mean only keys that stay behind without a successor. */
export function namesOfLeftKeys(keys: readonly SurveyedKey[], leave: LeaveList, names: Names): ReadonlySet<string> {
  const [left, others] = [new Set<string>(), [] as KeyRecord[]];
  for (const key of keys.filter(({ record }) => record.class !== 'public')) {
    if (hasSuccessor(key) || !leave.find(namedKey(key.record))) others.push(key.record);
    else for (const form of names.formsOf(key.record.locator)) left.add(form);
  }
  for (const { locator } of left.size === 0 ? [] : others) for (const form of names.formsOf(locator)) left.delete(form);
  return left;
}

/** True if the plan has no work, and blocks only files of such keys. These files hold up no migration. */
export function blocksOnlyLeftFiles({ head, items }: Plan, leftNames: ReadonlySet<string> | undefined): boolean {
  const isLeft = ({ source }: PlanItem): boolean =>
    source.kind === 'file' && formsOfName(source.row?.values.key ?? '').some((form) => leftNames?.has(form));
  return head.summary.move + head.blocks.length === 0 && items.every((item) => item.action !== 'block' || isLeft(item));
}
