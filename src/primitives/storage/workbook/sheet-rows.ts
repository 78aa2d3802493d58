/** Reads the rows of one worksheet, with its merged, hidden and struck-through cells. */
import { cellAddress, type HiddenCells, type TableCell, type TableRow } from '../table.ts';
import { type Archive, type Attributes, isTrue, WorkbookError } from './archive.ts';
import { type CellContext, shownValue } from './shown-value.ts';

export interface SheetRows {
  /** Only the rows that show something, from the top. */
  readonly rows: readonly TableRow[];
  readonly hidden: HiddenCells;
  /** True if a conditional format can strike cells through. Only a spreadsheet program knows which. */
  readonly hasStrikingRule: boolean;
}

/** The numbers of the cell styles, conditional formats and shared strings that have struck-through text. */
export type Strikes = Readonly<Record<'styles' | 'rules' | 'strings', Set<number>>>;

export const isStrike = (name: string, { val = 'true' }: Attributes): boolean => name === 'strike' && isTrue(val);

const STRUCK = {
  problem: 'is struck through, so it is not clear whether it counts',
  hint: 'delete the row if its key must not move, and otherwise empty the cell or remove the stroke',
};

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
export async function sheetRows(
  archive: Archive,
  part: string,
  context: CellContext,
  strikes: Strikes,
): Promise<SheetRows> {
  const grid: Grid = new Map();
  const merged: string[] = [];
  const hiddenLines = new Set<number>();
  const hiddenColumns: (readonly [first: number, last: number])[] = [];
  // Rows and cells may lack their addresses, and then follow the one before.
  let [line, column] = [0, 0];
  let cell: Attributes | undefined;
  let [isFormula, hasValue, hasStruckRun, hasStrikingRule] = [false, false, false, false];
  let rowStyle: string | undefined;
  await archive.read(part, {
    open(name, attributes, parent) {
      if (name === 'c' && parent === 'row') {
        [cell, isFormula, hasValue, hasStruckRun] = [attributes, false, false, false];
        ({ line, column } = attributes.r === undefined ? { line, column: column + 1 } : placeOf(attributes.r));
      } else if (parent === 'c') {
        isFormula ||= name === 'f';
        hasValue ||= name === 'v';
      } else if (isStrike(name, attributes)) {
        // Newer conditional formats have their fonts in the sheet itself.
        if (parent === 'font') hasStrikingRule = true;
        else hasStruckRun = true;
      } else if (name === 'cfRule') {
        hasStrikingRule ||= strikes.rules.has(Number(attributes.dxfId));
      } else if (name === 'row' && parent === 'sheetData') {
        [line, column] = [attributes.r === undefined ? line + 1 : placeOf(`A${attributes.r}`).line, 0];
        rowStyle = isTrue(attributes.customFormat) ? attributes.s : undefined;
        if (!isTrue(attributes.hidden) && Number(attributes.ht) !== 0) return;
        archive.spend('cells');
        hiddenLines.add(line);
      } else if (name === 'col' && (isTrue(attributes.hidden) || Number(attributes.width) === 0)) {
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
      const isStruck =
        hasStruckRun ||
        strikes.styles.has(Number(cell.s ?? rowStyle ?? 0)) ||
        (type === 's' && strikes.strings.has(Number(value)));
      cell = undefined;
      const pattern = Number(style) < context.patterns.length ? context.patterns[Number(style)] : 'General';
      const shown = shownValue({ type, value, pattern, isFormula, hasValue }, context);
      const { text, storedAs, flaw = isStruck && text !== '' ? STRUCK : undefined } = shown;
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
  const hasColumn = (at: number): boolean => hiddenColumns.some(([first, last]) => at >= first && at <= last);
  return { rows, hidden: { lines: hiddenLines, hasColumn }, hasStrikingRule };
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
