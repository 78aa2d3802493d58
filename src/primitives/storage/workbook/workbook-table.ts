/** Chooses the sheet of a workbook that has the table. */
import { namesAndMore } from '../../encoding/wording.ts';
import { suggestion } from '../../schema/nearest.ts';
import { type HeadingTest, type Table, type TableRow, tableIn } from '../table.ts';
import { WorkbookError } from './archive.ts';
import type { SheetRows } from './sheet-rows.ts';
import { type Sheet, worksheetsOf } from './workbook.ts';

const MAX_NAMES = 10;
const NAME_IT = 'name the sheet with --sheet NAME, or under sheet in migration.yaml';

export type WorkbookTable<Columns> =
  | { readonly problem: string; readonly hint: string }
  /** `table` is null if the rows have no heading and are more than one column. */
  | { readonly table: Table<Columns | null> | null; readonly notes: readonly string[] };

interface ReadSheet<Columns> extends Sheet, SheetRows {
  readonly table: Table<Columns> | null;
}

const namesOf = (sheets: readonly Sheet[]): string =>
  namesAndMore(
    sheets.map(({ name }) => name),
    MAX_NAMES,
  );

/** Without `name`, exactly one visible sheet must have the table. */
export async function workbookTable<Columns>(
  bytes: Uint8Array,
  name: string | undefined,
  test: HeadingTest<Columns>,
): Promise<WorkbookTable<Columns>> {
  try {
    // The names of sheets ignore case.
    const isRead = (title: string): boolean => name === undefined || title.toLowerCase() === name.toLowerCase();
    const all = await worksheetsOf(bytes, isRead);
    const named = all.filter((sheet) => isRead(sheet.name));
    if (name !== undefined && named.length === 0) {
      const names = all.map((sheet) => sheet.name);
      const hint = suggestion(name, names) ?? `its sheets are: ${namesOf(all)}`;
      return { problem: `the workbook has no sheet ${name} with cells`, hint };
    }
    const sheets: ReadSheet<Columns>[] = [];
    for (const sheet of named) {
      const read = await sheet.read();
      const isHidden = sheet.isHidden && name === undefined;
      if (read.rows.length > 0) sheets.push({ ...sheet, ...read, isHidden, table: tableIn(read.rows.values(), test) });
    }
    return chosenFrom(sheets);
  } catch (error) {
    if (!(error instanceof WorkbookError)) throw error;
    return { problem: `the file cannot be read as a workbook: ${error.message}`, hint: error.hint };
  }
}

function chosenFrom<Columns>(sheets: readonly ReadSheet<Columns>[]): WorkbookTable<Columns> {
  const visible = sheets.filter(({ isHidden }) => !isHidden);
  const lists = visible.filter(({ table }) => table !== null);
  const [sheet = visible[0]] = lists;
  if (lists.length > 1) return { problem: `several sheets have a list of keys: ${namesOf(lists)}`, hint: NAME_IT };
  if (lists.length === 0 && sheets.some(({ isHidden, table }) => isHidden && (table !== null || !sheet)))
    return { problem: `no visible sheet has a heading, and the workbook has: ${namesOf(sheets)}`, hint: NAME_IT };
  if (lists.length === 0 && visible.length > 1)
    return { problem: `no heading has the column label or id on any of the sheets ${namesOf(visible)}`, hint: NAME_IT };
  const rows = sheet?.rows ?? [];
  const isSingle = (row: TableRow): boolean =>
    row.slice(1).every(({ text, flaw }) => !text && (!flaw || flaw.isMerged));
  const table = sheet?.table ?? (rows.every(isSingle) ? { heading: [], columns: null, rows } : null);
  if (sheet === undefined || table === null) return { table, notes: [] };
  if (sheet.hasStrikingRule)
    return {
      problem: `a conditional format of the sheet ${sheet.name} can strike rows through, so it is not clear which rows count`,
      hint: 'delete the rows of the keys that must not move, and remove that rule',
    };
  const others = sheets.filter((each) => each !== sheet);
  const notes = others.length > 0 ? [`only the sheet ${sheet.name} counts, and not ${namesOf(others)}`] : [];
  return { table: { ...table, hidden: sheet.hidden }, notes };
}
