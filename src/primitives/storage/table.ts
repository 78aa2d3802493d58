/**
 * Finds the table in a file that people have saved: CSV with any usual separator, or a workbook (xlsx). A title and
 * empty rows may stand above the heading.
 */
import type { Problems } from '../errors/problems.ts';
import { nearest } from '../schema/nearest.ts';
import { type Cell, csvRecords, SEPARATOR_LINE } from './csv.ts';

/** The heading is looked for in this many rows. */
const HEADING_ROWS = 20;
/** No known title is longer, and every cell of a workbook can refer to the same huge text. */
const TITLE_CHARACTERS = 256;

export interface TableCell extends Cell {
  /** Set if a workbook stores the cell as something else than text. Its text may then differ from what was typed. */
  readonly storedAs?: 'number' | 'date' | undefined;
  /** Set if the cell of a workbook has no value to rely on. `problem` continues a sentence that names the cell. */
  readonly flaw?: { readonly problem: string; readonly hint: string; readonly isMerged?: boolean } | undefined;
}
export type TableRow = readonly TableCell[];

export interface Table<Columns> {
  readonly heading: TableRow;
  readonly columns: Columns;
  readonly rows: Iterable<TableRow>;
  /** The number of rows above the heading that are not empty. */
  readonly titleRows?: number;
  /** True if the only such row has the questions of a form. */
  readonly hasQuestions?: boolean;
  /** Only for a workbook. */
  readonly hidden?: HiddenCells;
}

/** Lines and columns start at 1. */
export interface HiddenCells {
  readonly lines: ReadonlySet<number>;
  hasColumn(column: number): boolean;
}

/** Gets the titles of a row in lower case, with single spaces between words. Returns null if the row is no heading. */
export type HeadingTest<Columns> = (titles: readonly string[]) => Columns | null;

/** Returns the index of the first of these titles that the heading has, or -1. */
export const columnOf = (titles: readonly string[], names: readonly string[]): number =>
  names.map((name) => titles.indexOf(name)).find((at) => at >= 0) ?? -1;

/** Puts the space back into a title such as `KeyLabel`, if that gives one of the `known` titles. */
export const spacedTitle = (title: string, known: readonly string[]): string =>
  known.find((each) => each.replaceAll(' ', '') === title) ?? title;

/** Returns the known title that the title of an unused column differs from only by a typing error or by its marks. */
export function resembledTitle(title: string, known: readonly string[]): string | undefined {
  const letters = (text: string): string =>
    text
      .slice(0, TITLE_CHARACTERS)
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}]/gu, '');
  const own = letters(title);
  const maxChanges = own.length < 4 ? 0 : own.length < 8 ? 1 : 2;
  const near = nearest(own, known.map(letters), maxChanges);
  return known.find((each) => letters(each) === near);
}

/** Returns null if none of the first rows is a heading. */
export function tableIn<Columns>(rows: IterableIterator<TableRow>, test: HeadingTest<Columns>): Table<Columns> | null {
  let hasQuestions = false;
  for (let row = 0; row < HEADING_ROWS; row += 1) {
    const heading: TableRow | undefined = rows.next().value;
    if (heading === undefined) break;
    const columns = test(
      heading.map(({ text }) =>
        text
          .slice(0, TITLE_CHARACTERS)
          .toLowerCase()
          .replaceAll(/[\s_-]+/g, ' '),
      ),
    );
    if (columns !== null) return { heading, columns, rows, titleRows: row, hasQuestions };
    hasQuestions = row === 0 && heading.filter(({ text }) => text.includes('?')).length > 2;
  }
  return null;
}

/** Removes a remark such as `(optional)` from the end of a title. */
export const withoutRemark = (title: string): string =>
  title
    .slice(0, TITLE_CHARACTERS)
    .replace(/(?<=.)[([?:*].*$/s, '')
    .trim();

/**
 * Returns the cell by which a row is longer than its heading. A separator in a text without quotes shifts all later
 * cells, so in CSV even an empty cell counts.
 */
export function surplusCell(heading: TableRow, row: TableRow, format: 'csv' | 'workbook'): TableCell | undefined {
  const titled = heading.findLastIndex(({ text, flaw }) => text !== '' || flaw !== undefined) + 1;
  const filled = row.length > titled ? row.slice(titled).find(({ text }) => text !== '') : undefined;
  return filled ?? (format === 'csv' ? row[heading.length] : undefined);
}

export const LONG_ROW = 'the row has more cells than the heading';
export const QUOTE_THE_TEXT = 'put quotes around a text that contains the separator, or give each column a title';

interface Place {
  readonly file: string;
  readonly problems: Problems;
}

/** Yields the rows that fit below the heading, and reports the others. */
export function* fittingRows(
  { heading, rows }: Pick<Table<unknown>, 'heading' | 'rows'>,
  format: 'csv' | 'workbook',
  { file, problems }: Place,
): Iterable<TableRow> {
  for (const row of rows) {
    const cell = heading.length === 0 ? undefined : surplusCell(heading, row, format);
    if (cell === undefined) yield row;
    else if (format === 'csv') problems.add({ file, line: cell.line, column: cell.column }, LONG_ROW, QUOTE_THE_TEXT);
    else
      problems.add(
        { file, line: cell.line, column: cell.column },
        `${LONG_ROW}, so the cell ${cellAddress(cell)} would be ignored`,
        'give its column a title, or empty the cell',
      );
  }
}

/** Tries each separator. Mistakes in the rows are reported while the rows are read. */
export function csvTable<Columns>(
  text: string,
  place: Place,
  test: HeadingTest<Columns>,
): (Table<Columns> & { readonly separator: string }) | null {
  const [announcement = '', announced] = SEPARATOR_LINE.exec(text) ?? [];
  const found = (announced === undefined ? [',', ';', '\t', '|'] : [announced]).flatMap((separator) => {
    let isChosen = false;
    const problems = { add: (...problem: Parameters<Problems['add']>) => isChosen && place.problems.add(...problem) };
    function* rows(): IterableIterator<TableRow> {
      for (const { cells } of csvRecords(text, announcement.length, separator, { ...place, problems })) yield cells;
    }
    const table = tableIn(rows(), test);
    isChosen = true;
    return table === null ? [] : { ...table, rows: fittingRows(table, 'csv', place), separator };
  });
  // With the wrong separator, a heading can still begin with a known title.
  return found.sort((one, other) => other.heading.length - one.heading.length)[0] ?? null;
}

export const isWorkbook = (bytes: Uint8Array): boolean =>
  Buffer.from(bytes.subarray(0, 4)).toString('hex') === '504b0304';

/** Returns the address that a spreadsheet shows, such as `B12`. */
export function cellAddress({ line, column }: Pick<Cell, 'line' | 'column'>): string {
  let letters = '';
  for (let rest = column; rest > 0; rest = Math.floor((rest - 1) / 26))
    letters = String.fromCharCode(65 + ((rest - 1) % 26)) + letters;
  return `${letters}${line}`;
}
