/**
 * Finds the table in a file that people have saved: CSV with any usual separator, or a workbook (xlsx). A title and
 * empty rows may stand above the heading.
 */
import type { Problems } from '../errors/problems.ts';
import { type Cell, csvRecords, SEPARATOR_LINE } from './csv.ts';

/** The heading is looked for in this many rows. */
const HEADING_ROWS = 20;

export interface TableCell extends Cell {
  /** Set if a workbook stores the cell as something else than text. Its text may then differ from what was typed. */
  readonly storedAs?: 'number' | 'date';
}
export type TableRow = readonly TableCell[];

export interface Table<Columns> {
  readonly heading: TableRow;
  readonly columns: Columns;
  readonly rows: Iterable<TableRow>;
}

/** Gets the titles of a row in lower case, with single spaces between words. Returns null if the row is no heading. */
export type HeadingTest<Columns> = (titles: readonly string[]) => Columns | null;

/** Returns the index of the first of these titles that the heading has, or -1. */
export const columnOf = (titles: readonly string[], names: readonly string[]): number =>
  names.map((name) => titles.indexOf(name)).find((at) => at >= 0) ?? -1;

/** Returns null if none of the first rows is a heading. */
export function tableIn<Columns>(rows: IterableIterator<TableRow>, test: HeadingTest<Columns>): Table<Columns> | null {
  for (let row = 0; row < HEADING_ROWS; row += 1) {
    const heading: TableRow | undefined = rows.next().value;
    if (heading === undefined) break;
    const columns = test(heading.map(({ text }) => text.toLowerCase().replaceAll(/[\s_-]+/g, ' ')));
    if (columns !== null) return { heading, columns, rows };
  }
  return null;
}

/** Tries each separator. Mistakes in the rows are reported while the rows are read. */
export function csvTable<Columns>(
  text: string,
  place: { readonly file: string; readonly problems: Problems },
  test: HeadingTest<Columns>,
): Table<Columns> | null {
  const [announcement = '', announced] = SEPARATOR_LINE.exec(text) ?? [];
  const found = (announced === undefined ? [',', ';', '\t', '|'] : [announced]).flatMap((separator) => {
    let isChosen = false;
    const problems = { add: (...problem: Parameters<Problems['add']>) => isChosen && place.problems.add(...problem) };
    function* rows(): IterableIterator<TableRow> {
      for (const { cells } of csvRecords(text, announcement.length, separator, { ...place, problems })) yield cells;
    }
    const table = tableIn(rows(), test);
    isChosen = true;
    return table ?? [];
  });
  // With the wrong separator, a heading can still begin with a known title.
  return found.sort((one, other) => other.heading.length - one.heading.length)[0] ?? null;
}

export const isWorkbook = (bytes: Uint8Array): boolean =>
  Buffer.from(bytes.subarray(0, 4)).toString('hex') === '504b0304';

/** The size of a workbook's parts after unpacking. A small file can unpack to gigabytes. */
const MAX_UNPACKED_BYTES = 256 * 1024 * 1024;

/** Returns the rows that are not empty, for each sheet. Rejects with an Error that says why the file is no workbook. */
export async function workbookSheets(bytes: Uint8Array): Promise<ReadonlyMap<string, readonly TableRow[]>> {
  const file = Buffer.from(bytes);
  let unpacked = 0;
  // Each entry of the central directory has its unpacked size at offset 24 (PKWARE APPNOTE §4.3.12).
  for (
    let at = file.indexOf('PK\x01\x02');
    at !== -1 && at + 28 <= file.length;
    at = file.indexOf('PK\x01\x02', at + 4)
  )
    if (file.readUInt16LE(at + 10) === 8) unpacked += file.readUInt32LE(at + 24);
  if (unpacked > MAX_UNPACKED_BYTES) throw new Error(`it unpacks to more than ${MAX_UNPACKED_BYTES} bytes`);
  const { default: read } = await import('read-excel-file/node');
  const sheets = await read(file, { parseNumber: (text) => ({ text }) });
  const cellOf = (value: unknown, line: number, column: number): TableCell => {
    if (value instanceof Date) return { text: value.toISOString().slice(0, 10), line, column, storedAs: 'date' };
    if (typeof value !== 'object' || value === null) return { text: String(value ?? '').trim(), line, column };
    return { text: String(Reflect.get(value, 'text')), line, column, storedAs: 'number' };
  };
  return new Map(
    sheets.map(({ sheet, data }) => {
      const rows = data.map((row, line) => row.map((value, column) => cellOf(value, line + 1, column + 1)));
      return [sheet, rows.filter((row) => row.some(({ text }) => text !== ''))];
    }),
  );
}
