/**
 * Formats tables whose columns are aligned by display width. Rows can be streamed: the first 500 rows decide the column
 * widths. On a terminal, longer cells in later rows are cut or wrapped. Elsewhere they make their row longer. Control
 * characters in cells are escaped before colours are added.
 */

import { displayWidth, escapeControls, truncate, truncateMiddle, wrapLines } from './display-width.ts';
import type { Styles } from './styles.ts';

export interface Column {
  readonly title: string;
  readonly align?: 'left' | 'right';
  /** Smallest width in cells on a narrow terminal. A column without it never shrinks. */
  readonly shrinkTo?: number;
  /** Shrinks only if no other column can shrink any more. */
  readonly isImportant?: true;
  /** The place where long cells are cut. Default: at the end. */
  readonly cut?: 'middle';
  /** Only for the last column: long text continues on the next lines instead of being cut. */
  readonly wraps?: boolean;
}

export type Paint = (text: string) => string;
export type Cell = string | { readonly text: string; readonly paint: Paint };
export type Rows = AsyncIterable<readonly Cell[]> | Iterable<readonly Cell[]>;

export interface TableOptions {
  readonly columns: readonly Column[];
  readonly styles: Styles;
  /** Width of the terminal in cells. Null: there is no terminal, and no cell is cut. */
  readonly width: number | null;
}

const GAP = '  ';
/** The number of rows that decide the column widths. */
const SAMPLE = 500;
/** Largest column width without a terminal. Otherwise one label of 10 kB would pad every row to 10 kB. */
const WIDEST = 64;
/** If the last column has fewer cells than this, its text starts on a new line. */
const READABLE = 32;
const INDENT = '    ';

const textOf = (cell: Cell): string => escapeControls(typeof cell === 'string' ? cell : cell.text);

function narrow(widths: number[], columns: readonly Column[], width: number): number[] {
  const fitted = [...widths];
  let excess = fitted.reduce((sum, each) => sum + each, 0) + GAP.length * (fitted.length - 1) - width;
  while (excess > 0) {
    let widest = -1;
    for (const [index, column] of columns.entries()) {
      const current = fitted[index] ?? 0;
      if (column.shrinkTo === undefined || current <= column.shrinkTo) continue;
      const rank = (each: number): number => (columns[each]?.isImportant === true ? 0 : 1e9) + (fitted[each] ?? 0);
      if (widest < 0 || rank(index) > rank(widest)) widest = index;
    }
    if (widest < 0) break;
    fitted[widest] = (fitted[widest] ?? 1) - 1;
    excess -= 1;
  }
  return fitted;
}

function layOut(rows: readonly (readonly Cell[])[], options: TableOptions): number[] {
  const { columns, width } = options;
  const widths = columns.map((column) => displayWidth(column.title));
  for (const row of rows) {
    for (const [index, cell] of row.entries()) widths[index] = Math.max(widths[index] ?? 0, displayWidth(textOf(cell)));
  }
  if (width === null) return widths.map((each) => Math.min(each, WIDEST));
  const last = columns.length - 1;
  if (columns[last]?.wraps !== true) return narrow(widths, columns, width);
  const beside = (textWidth: number): readonly [number[], number] => {
    const others = narrow(widths.slice(0, last), columns.slice(0, last), width - textWidth - GAP.length);
    return [others, Math.max(0, width - others.reduce((sum, each) => sum + each + GAP.length, 0))];
  };
  const longest = Math.max(0, ...rows.map((row) => displayWidth(textOf(row[last] ?? ''))));
  const textWidth = Math.min(longest, READABLE);
  const [others, room] = beside(textWidth);
  if (textWidth > 0 && room >= textWidth) return [...others, room];
  const [alone, left] = beside(-GAP.length);
  return [...alone, left];
}

const paintOf = (cell: Cell): Paint => (typeof cell === 'string' ? (text) => text : cell.paint);

function renderCells(row: readonly Cell[], widths: readonly number[], options: TableOptions): string[] {
  const last = options.columns.length - 1;
  return options.columns.map((column, index) => {
    const cell = row[index] ?? '';
    const width = widths[index] ?? 0;
    const cut = column.cut === 'middle' ? truncateMiddle : truncate;
    const text = options.width === null ? textOf(cell) : cut(textOf(cell), width);
    const padding = ' '.repeat(Math.max(0, width - displayWidth(text)));
    // Colours around nothing would hide the spaces at the end of the line from trimEnd.
    const painted = text === '' ? '' : paintOf(cell)(text);
    if (column.align === 'right') return padding + painted;
    return index === last ? painted : painted + padding;
  });
}

/** Returns several lines if the last column wraps. */
function renderRow(row: readonly Cell[], widths: readonly number[], options: TableOptions): string[] {
  const last = options.columns.length - 1;
  const sentence = row[last] ?? '';
  const room = widths[last] ?? 0;
  const text = textOf(sentence);
  if (options.width === null || options.columns[last]?.wraps !== true || displayWidth(text) <= room) {
    return [renderCells(row, widths, options).join(GAP).trimEnd()];
  }
  const beside = renderCells([...row.slice(0, last), ''], widths, options).join(GAP);
  const paint = paintOf(sentence);
  if (room < READABLE) {
    const lines = wrapLines(text, Math.max(1, options.width - INDENT.length));
    return [beside.trimEnd(), ...lines.map((line) => INDENT + paint(line))];
  }
  const indent = ' '.repeat(options.width - room);
  return wrapLines(text, room).map((line, index) => (index === 0 ? beside : indent) + paint(line));
}

/** Yields the heading and the rows without line ends. Yields nothing if there are no rows. */
export async function* tableLines(rows: Rows, options: TableOptions): AsyncIterable<string> {
  let sample: (readonly Cell[])[] | null = [];
  let widths: readonly number[] = [];
  const heading = (): string[] => {
    const titles = options.columns.map(({ title, wraps }, index) => {
      const hasRoom = wraps !== true || options.width === null || displayWidth(title) <= (widths[index] ?? 0);
      return { text: hasRoom ? title : '', paint: options.styles.bold };
    });
    return renderRow(titles, widths, options);
  };
  for await (const row of rows) {
    if (sample === null) {
      yield* renderRow(row, widths, options);
      continue;
    }
    sample.push(row);
    if (sample.length < SAMPLE) continue;
    widths = layOut(sample, options);
    yield* heading();
    for (const sampleRow of sample) yield* renderRow(sampleRow, widths, options);
    sample = null;
  }
  if (sample === null || sample.length === 0) return;
  widths = layOut(sample, options);
  yield* heading();
  for (const sampleRow of sample) yield* renderRow(sampleRow, widths, options);
}
