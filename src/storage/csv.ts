/** Splits CSV (RFC 4180) into rows and cells, as people and spreadsheets save it. Every cell knows its place. */
import type { Problems } from '../errors/problems.ts';

/** In many countries, spreadsheets separate cells with semicolons. Some of them say so in a first line: `sep=;`. */
export const SEPARATOR_LINE = /^sep=([,;|\t])(?:\r\n?|\n)/;

export interface Cell {
  readonly text: string;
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
  { file, problems }: { readonly file: string; readonly problems: Problems },
): Generator<CsvRecord, undefined, undefined> {
  // A cell and what follows it: a separator, the end of the line, or the end of the text.
  const cell = new RegExp(
    ` *"([^"]*(?:""[^"]*)*)" *(S|\\r\\n?|\\n|$)|([^"S\\r\\n]*)(S|\\r\\n?|\\n|$)`.replaceAll('S', `\\${separator}`),
    'y',
  );
  let cells: Cell[] = [];
  let line = from === 0 ? 1 : 2;
  let [at, start, lineStart] = [from, from, from];
  while (at < text.length || cells.length > 0) {
    cell.lastIndex = at;
    const match = cell.exec(text);
    const column = at - lineStart + 1;
    if (match === null) {
      problems.add({ file, line, column }, 'the quotes in this cell do not match', 'write a quote inside quotes twice');
      return undefined;
    }
    const [whole, quoted, quotedEnd, plain = '', end = quotedEnd ?? ''] = match;
    cells.push({ text: (quoted?.replaceAll('""', '"') ?? plain).trim(), line, column });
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
