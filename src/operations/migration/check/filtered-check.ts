/** Applies `--owner` and `--wave` to the result of a check. The verdict and the totals still concern all objects. */
import { count, quantity } from '../../../primitives/encoding/quantities.ts';
import type { Grounds } from '../../../records/ledger/records.ts';
import type { Caller } from '../../caller.ts';
import type { FilteredView } from '../../status/filtered-view.ts';
import type { HiddenNames } from '../../status/hidden-names.ts';
import { type FilterOptions, isFiltering } from '../../status/view-filter.ts';
import { type CheckResult, checkOldDevice } from './check-old-device.ts';
import { type CheckReport, type CheckRow, checkReport, checkRow } from './check-report.ts';

/** Like `checkOldDevice`, which judges and records all objects. `view` is undefined without an owner or a wave. */
export async function checkWithFilter(
  caller: Caller,
  names: Parameters<typeof checkOldDevice>[1],
  options: Parameters<typeof checkOldDevice>[2] & FilterOptions,
): Promise<CheckResult & { readonly view?: FilteredView | undefined }> {
  if (!isFiltering(options)) return await checkOldDevice(caller, names, options);
  const { readOwners, requireKnownFilter } = await import('../../project/read-owners.ts');
  await requireKnownFilter(options);
  const checked = await checkOldDevice(caller, names, options);
  // The check may have recognised renamed keys, so the rows are matched afterwards.
  const { view } = await readOwners(options);
  return view === undefined ? checked : { ...filteredCheck(checked, view), view };
}

function filteredCheck(checked: CheckResult, view: FilteredView): CheckResult {
  const { report } = checked;
  const { head } = report;
  const { filter, ownership, hidden } = view;
  const objects = checked.objects.filter((object) => {
    const row = 'key' in object ? ownership.ofKey(object.key) : ownership.ofObject(head.device.serial, object.other);
    return filter.shows(row);
  });
  const rows = objects.map((object) => withoutNames(checkRow(object), hidden));
  const { groups, open } = checkReport(head, rows, { unreadable: [], unknownRecords: [] });
  const sentences = (all: readonly string[]): readonly string[] => all.map((text) => hidden.text(text));
  const shown = new Set(rows.map(nameOf));
  const explained = checked.explained?.filter((object) => shown.has(nameOf(object)));
  const unexplained = explained?.length === 0 ? ['The filter leaves out the object that was to be explained.'] : [];
  return {
    ...checked,
    report: {
      ...report,
      head: {
        ...head,
        grounds: groundsWithoutNames(head.grounds, hidden),
        laterNotes: sentences(head.laterNotes ?? []),
      },
      groups,
      notes: [...sentences(report.notes), ...unexplained],
      lostUses: rows.some(({ finding, mayGo }) => finding === 'lost-use' && !mayGo) ? report.lostUses : undefined,
      filter: {
        ...view.documentWith(sentenceOf(report, filter.words, { total: rows.length, open })),
        total: rows.length,
        open,
      },
    },
    objects,
    // Such a row names no object, so it has no owner.
    unusedRows: [],
    explained: explained?.map((object) => ({
      ...withoutNames(object, hidden),
      decisions: object.decisions.map((each) => hidden.decision(each)),
      needs: object.needs.map((need) => ({ ...need, text: hidden.text(need.text) })),
    })),
  };
}

const nameOf = ({ label, id, kind }: Pick<CheckRow, 'label' | 'id' | 'kind'>): string => [kind, id, label].join('/');

function sentenceOf({ head, open }: CheckReport, words: string, shown: Record<'total' | 'open', number>): string {
  const scope = `This shows only the objects ${words}: ${count(shown.total)} of ${quantity(head.total, 'object')}.`;
  if (open === 0) return `${scope} The verdict concerns all objects.`;
  const others = open - shown.open;
  const rest = others === 0 ? 'no other object' : quantity(others, 'other object');
  return `${scope} ${head.device.name} is still needed for ${shown.open === 0 ? 'none' : count(shown.open)} of them, ${shown.open === 0 ? 'but' : 'and'} for ${rest}.`;
}

type Texts = Pick<CheckRow, 'reason' | 'decision' | 'statement' | 'trustStatement' | 'blocked'>;

function withoutNames<Row extends Texts>(row: Row, hidden: HiddenNames): Row {
  const { reason, decision, statement, trustStatement, blocked } = row;
  return {
    ...row,
    reason: hidden.text(reason),
    decision: decision && { ...decision, reason: hidden.text(decision.reason) },
    statement: statement && hidden.text(statement),
    trustStatement: trustStatement && hidden.text(trustStatement),
    blocked: blocked && hidden.text(blocked),
  };
}

function groundsWithoutNames(grounds: Grounds | undefined, hidden: HiddenNames): Grounds | undefined {
  if (grounds === undefined) return undefined;
  const { takenUses, renamedKeys } = grounds;
  const renamed = renamedKeys?.names.map(({ key, label }) => ({ key: hidden.name(key), label: hidden.name(label) }));
  return {
    ...grounds,
    takenUses: takenUses?.map((each) => ({ ...each, names: each.names.map((name) => hidden.name(name)) })),
    renamedKeys: renamedKeys && { ...renamedKeys, names: renamed ?? [] },
  };
}
