/**
 * Splits CSV (RFC 4180) into rows and cells, as people and spreadsheets save it. Every cell knows its place. The
 * package csv-parse needs about twice the memory for a large table, and does not name the line of an unclosed quote.
 */
import type { Problems } from '../errors/problems.ts';

/** In many countries, spreadsheets separate cells with semicolons. Some of them say so in a first line: `sep=;`. */
export const SEPARATOR_LINE = /^sep=([,;|\t])(?:\r\n?|\n)/;

export interface Cell {
  readonly text: string;
  /** The text with the spaces at its edges. Absent if it has none. */
  readonly untrimmed?: string;
  readonly line: number;
  readonly column: number;
}

export interface CsvRecord {
  readonly cells: readonly Cell[];
  readonly text: string;
  /** False for the last row if no line end follows it. */
  readonly isEnded: boolean;
}

/**
 * Yields the cells of each line that is not empty. `from` is the offset of the second line if the first one is no part
 * of the table. A line end inside quotes belongs to the cell. Spaces at its ends do not: nobody sees them in a
 * spreadsheet. JSON lines can name a file that has them.
 */
export function* csvRecords(
  text: string,
  from: number,
  separator: string,
  { file, problems }: { readonly file: string; readonly problems: Pick<Problems, 'add'> },
): Generator<CsvRecord, undefined, undefined> {
  const plainCell = new RegExp(`[^"\\${separator}\\r\\n]*`, 'y');
  const cellEnd = new RegExp(` *(\\${separator}|\\r\\n?|\\n|$)`, 'y');
  let cells: Cell[] = [];
  let line = from === 0 ? 1 : 2;
  let [at, start, lineStart] = [from, from, from];
  while (at < text.length || cells.length > 0) {
    plainCell.lastIndex = at;
    const [plain = ''] = plainCell.exec(text) ?? [];
    const opening = at + plain.length;
    const closing = text[opening] === '"' && !/[^ ]/.test(plain) ? closingQuote(text, opening) : -1;
    cellEnd.lastIndex = closing === -1 ? opening : closing + 1;
    const [, end] = cellEnd.exec(text) ?? [];
    const column = at - lineStart + 1;
    if (end === undefined) {
      problems.add({ file, line, column }, 'the quotes in this cell do not match', 'write a quote inside quotes twice');
      return undefined;
    }
    const whole = text.slice(at, cellEnd.lastIndex);
    const quoted = closing === -1 ? undefined : text.slice(opening + 1, closing);
    const untrimmed = quoted?.replaceAll('""', '"') ?? plain;
    const cell = { text: untrimmed.trim(), line, column };
    cells.push(cell.text === untrimmed ? cell : { ...cell, untrimmed });
    if (quoted !== undefined || end !== separator) {
      for (const { index, 0: lineEnd } of whole.matchAll(/\r\n?|\n/g)) {
        line += 1;
        lineStart = at + index + lineEnd.length;
      }
    }
    at += whole.length;
    if (end === separator) continue;
    if (cells.some((each) => each.text !== ''))
      yield { cells, text: text.slice(start, at - end.length), isEnded: end !== '' };
    cells = [];
    start = at;
  }
  return undefined;
}

/** Returns -1 if the quote is never closed. A regular expression would need stack space for each doubled quote. */
function closingQuote(text: string, opening: number): number {
  let at = text.indexOf('"', opening + 1);
  while (at !== -1 && text[at + 1] === '"') at = text.indexOf('"', at + 2);
  return at;
}
