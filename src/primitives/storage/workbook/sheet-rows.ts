/** Reads the rows of one worksheet, with its merged and hidden cells. */
import { cellAddress, type TableCell, type TableRow } from '../table.ts';
import { type Archive, type Attributes, isTrue, WorkbookError } from './archive.ts';
import { type CellContext, shownValue } from './shown-value.ts';

export interface SheetRows {
  /** Only the rows that show something, from the top. */
  readonly rows: readonly TableRow[];
  readonly hiddenLines: ReadonlySet<number>;
  isHiddenColumn(column: number): boolean;
}

type CellPosition = Pick<TableCell, 'line' | 'column'>;
/** The cells of each row by its number. A row has gaps where it has no cells. */
type Grid = Map<number, (TableCell | undefined)[]>;

function placeOf(address: string): CellPosition {
  const [, letters, digits] = /^\$?([A-Z]{1,3})\$?([1-9]\d{0,6})$/.exec(address.toUpperCase()) ?? [];
  if (letters === undefined) throw new WorkbookError('a cell has no valid address');
  return { line: Number(digits), column: columnNumber(letters) };
}

function columnNumber(letters: string): number {
  let number = 0;
  for (let at = 0; at < letters.length; at += 1) number = number * 26 + letters.charCodeAt(at) - 64;
  return number;
}

/** The start of a row, of a cell with the letters of its address, or of a value that is not empty. */
const CELL_TAGS = /<(?:\w+:)?(?:(row)[\s>]|(c)(?=[\s>/])(?:[^<>]*?\sr="([A-Z]{1,3})\d)?|[vt](?:\s[^<>]*)?>\s*[^<\s])/g;

/** Returns a function for `Archive.requireRoom`. Like `sheetRows`, it counts each row up to its last filled cell. */
export function cellCounter(): (text: string) => number {
  let [column, width] = [0, 0];
  return (text) => {
    let cells = 0;
    for (let tag = CELL_TAGS.exec(text); tag !== null; tag = CELL_TAGS.exec(text)) {
      if (tag[1] !== undefined) [column, width] = [0, 0];
      else if (tag[2] !== undefined) column = tag[3] === undefined ? column + 1 : columnNumber(tag[3]);
      else if (column > width) {
        cells += column - width;
        width = column;
      }
    }
    return cells;
  };
}

const isFilled = (cell: Pick<TableCell, 'text' | 'flaw'> | undefined): boolean =>
  cell !== undefined && (cell.text !== '' || cell.flaw !== undefined);

/** The size that a sheet declares is ignored, because programs write wrong and huge ones. */
export async function sheetRows(archive: Archive, part: string, context: CellContext): Promise<SheetRows> {
  const grid: Grid = new Map();
  const merged: string[] = [];
  const hiddenLines = new Set<number>();
  const hiddenColumns: (readonly [first: number, last: number])[] = [];
  // Rows and cells may lack their addresses, and then follow the one before.
  let [line, column] = [0, 0];
  let cell: Attributes | undefined;
  let [isFormula, hasValue] = [false, false];
  await archive.read(part, {
    open(name, attributes, parent) {
      if (name === 'c' && parent === 'row') {
        [cell, isFormula, hasValue] = [attributes, false, false];
        ({ line, column } = attributes.r === undefined ? { line, column: column + 1 } : placeOf(attributes.r));
      } else if (parent === 'c') {
        isFormula ||= name === 'f';
        hasValue ||= name === 'v';
      } else if (name === 'row' && parent === 'sheetData') {
        [line, column] = [attributes.r === undefined ? line + 1 : placeOf(`A${attributes.r}`).line, 0];
        if (!isTrue(attributes.hidden) && attributes.ht !== '0') return;
        archive.spend('cells');
        hiddenLines.add(line);
      } else if (name === 'col' && isTrue(attributes.hidden)) {
        archive.spend('parts, sheets and styles');
        hiddenColumns.push([Number(attributes.min), Number(attributes.max)]);
      } else if (name === 'mergeCell') {
        const [first, last] = cornersOf(attributes.ref ?? '');
        archive.spend('cells', (last.line - first.line + 1) * (last.column - first.column + 1));
        merged.push(attributes.ref ?? '');
      }
    },
    text(value) {
      if (cell === undefined) return;
      const { t: type = 'n', s: style = '0' } = cell;
      cell = undefined;
      const pattern = Number(style) < context.patterns.length ? context.patterns[Number(style)] : 'General';
      const { text, storedAs, flaw } = shownValue({ type, value, pattern, isFormula, hasValue }, context);
      if (!isFilled({ text, flaw })) return;
      const row = grid.get(line) ?? [];
      if (row[column - 1] !== undefined)
        throw new WorkbookError(`it has the cell ${cellAddress({ line, column })} twice`);
      // The gaps in a row need memory too.
      archive.spend('cells', Math.max(0, column - row.length));
      row[column - 1] = storedAs || flaw ? { text, line, column, storedAs, flaw } : { text, line, column };
      grid.set(line, row);
    },
  });
  spreadMerged(archive, grid, merged);
  const rows = [...grid.keys()]
    .sort((one, other) => one - other)
    .map((at) => {
      const blank = { text: '', line: at, column: 1 };
      const row = Array.from(grid.get(at) ?? [], (each) => each ?? blank);
      grid.delete(at);
      return row;
    });
  return {
    rows,
    hiddenLines,
    isHiddenColumn: (at) => hiddenColumns.some(([first, last]) => at >= first && at <= last),
  };
}

function cornersOf(range: string): readonly [CellPosition, CellPosition] {
  const [from = '', to = from] = range.split(':');
  const [first, last] = [placeOf(from), placeOf(to)];
  if (first.line > last.line || first.column > last.column) throw new WorkbookError('a merged range is not valid');
  return [first, last];
}

/** A merged cell counts for each of its rows that shows something else too. It belongs to its first column. */
function spreadMerged(archive: Archive, grid: Grid, ranges: readonly string[]): void {
  const eachCovered = (
    range: string,
    visit: (row: (TableCell | undefined)[], at: CellPosition, first: CellPosition) => void,
  ): void => {
    const [first, last] = cornersOf(range);
    for (let line = first.line; line <= last.line; line += 1) {
      const row = grid.get(line);
      for (let column = first.column; row !== undefined && column <= last.column; column += 1)
        if (line !== first.line || column !== first.column) visit(row, { line, column }, first);
    }
  };
  // LibreOffice can keep the earlier values under a merged cell, where nobody sees them.
  for (const range of ranges)
    eachCovered(range, (row, { column }) => {
      if (column <= row.length) row[column - 1] = undefined;
    });
  for (const [line, row] of grid) if (!row.some(isFilled)) grid.delete(line);
  for (const range of ranges) {
    const flaw = { problem: `is merged with another column (${range})`, hint: 'unmerge the cells', isMerged: true };
    eachCovered(range, (row, { line, column }, first) => {
      const shown = grid.get(first.line)?.[first.column - 1];
      if (shown === undefined) return;
      archive.spend('cells', Math.max(0, column - 1 - row.length));
      row[column - 1] = column === first.column ? { ...shown, line } : { text: '', line, column, flaw };
    });
  }
}
