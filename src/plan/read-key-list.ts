/** Reads the file of `--keys`: a workbook (xlsx), CSV, or one name or PKCS#11 URI in each line. */
import { basename } from 'node:path';
import { hexDigits } from '../encoding/hex.ts';
import { isPkcs11Uri, parsePkcs11Uri } from '../encoding/pkcs11-uri.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { Problems, summarise } from '../errors/problems.ts';
import { labelHex, labelText } from '../keys/key-record.ts';
import type { KeyList, KeyRow } from '../plan-model/key-list.ts';
import { suggestion } from '../schema/nearest.ts';
import { readNamedFile } from '../storage/read-file.ts';
import {
  columnOf,
  csvTable,
  isWorkbook,
  type Table,
  type TableCell,
  type TableRow,
  tableIn,
  workbookSheets,
} from '../storage/table.ts';
import { decodeText, stripByteOrderMark } from '../storage/text.ts';

/** Enough for 100,000 keys with many columns. */
const MAX_BYTES = 64 * 1024 * 1024;
/** Every cell is stored in the plan and the journal. */
const MAX_CELL_CHARACTERS = 1024;

/** Each column with the titles that people give it. */
const TITLES = {
  label: ['label', 'key label', 'name', 'key name', 'key', 'uri'],
  id: ['id', 'key id'],
  class: ['class'],
  newLabel: ['new label', 'new name'],
  newId: ['new id'],
  wave: ['wave'],
} as const;
type Columns = Readonly<Record<keyof typeof TITLES, number>>;

const URI_CLASSES: Readonly<Record<string, string>> = { 'secret-key': 'secret', cert: 'certificate' };

function columnsIn(titles: readonly string[]): Columns | null {
  const columns = Object.fromEntries(
    Object.entries(TITLES).map(([name, names]) => [name, columnOf(titles, names)]),
  ) as Columns;
  return Math.max(columns.label, columns.id) >= 0 ? columns : null;
}

/** `wave` selects the rows of one wave. Rejects with `file-unreadable`, or `manifest-invalid` with every mistake. */
export async function readKeyList(file: string, wave?: string): Promise<Extract<KeyList, { file: string }>> {
  const problems = new Problems();
  const start = { file, line: 1, column: 1 };
  const table = await tableOf(readNamedFile(file, 'The list of keys', MAX_BYTES), file, problems);
  const rows = table === null ? [] : rowsOf(table, file, problems);
  const waves = new Set(rows.flatMap((row) => row.wave ?? []));
  if (problems.count === 0 && rows.length === 0) problems.add(start, 'the list names no key');
  else if (problems.count === 0 && wave !== undefined && !rows.some((row) => isInWave(row, wave)))
    problems.add(start, `no row is in the wave ${wave}`, suggestion(wave, waves) ?? 'add a column wave');
  if (problems.count === 0) return { file: basename(file), rows, wave };
  const diagnostics = problems.list();
  const hint = 'Correct the list. Nothing was changed.';
  throw new KeyferryError('manifest-invalid', summarise(`The list ${file}`, diagnostics), { diagnostics, hint });
}

export const isInWave = (row: KeyRow, wave: string | undefined): boolean =>
  wave === undefined || row.wave?.toLowerCase() === wave.toLowerCase();

/** Waves whose names differ only in a number are due in the order of these numbers, and others in that of the list. */
export function wavesOf(rows: readonly KeyRow[]): readonly string[] {
  const waves = [...new Map(rows.flatMap(({ wave }) => (wave ? [[wave.toLowerCase(), wave] as const] : []))).values()];
  const isNumbered = new Set(waves.map((wave) => wave.toLowerCase().replaceAll(/\d+/g, '0'))).size === 1;
  return isNumbered ? waves.sort((a, b) => a.localeCompare(b, 'en', { numeric: true })) : waves;
}

/** `columns` is null for a list without a heading. */
async function tableOf(bytes: Uint8Array, file: string, problems: Problems): Promise<Table<Columns | null> | null> {
  const start = { file, line: 1, column: 1 };
  const refuse = (message: string, hint: string): null => {
    problems.add(start, message, hint);
    return null;
  };
  // The signature of a compound file: the old format of Excel, and every workbook with a password.
  if (Buffer.from(bytes.subarray(0, 4)).toString('hex') === 'd0cf11e0')
    return refuse(
      'this is an xls file, or a workbook with a password',
      'save it as xlsx without a password, or as CSV',
    );
  if (isWorkbook(bytes)) {
    const sheets = await workbookSheets(bytes).catch((error: Error) =>
      refuse(`the file cannot be read as a workbook: ${error.message}`, 'save it as xlsx or as CSV'),
    );
    if (sheets === null) return null;
    const tables = [...sheets].flatMap(([name, rows]) => {
      const table = tableIn(rows.values(), columnsIn);
      return table === null ? [] : [{ name, table }];
    });
    if (tables.length > 1)
      return refuse(
        `several sheets have a list of keys: ${tables.map(({ name }) => name).join(', ')}`,
        'keep one of them',
      );
    const filled = [...sheets.values()].filter((rows) => rows.length > 0);
    const isPlain = filled.length <= 1 && filled.flat().every((row) => row.slice(1).every(({ text }) => text === ''));
    if (tables[0] !== undefined) return tables[0].table;
    return isPlain ? { heading: [], columns: null, rows: filled.flat() } : refuse(NO_HEADING, ADD_HEADING);
  }
  const decoded = decodeText(bytes, file, problems, MAX_BYTES);
  if (decoded === undefined) return null;
  const text = stripByteOrderMark(decoded);
  const lines = text.split('\n').map((line, index) => [{ text: line.trim(), line: index + 1, column: 1 }]);
  const rows = lines.filter(([cell]) => cell?.text !== '');
  const isTable = (row: TableRow): boolean => row.some((cell) => /[,;\t]/.test(cell.text) && !isPkcs11Uri(cell.text));
  const table = csvTable(text, { file, problems }, columnsIn);
  // A single column may have URIs, whose semicolons separate nothing.
  if (table?.heading.length === 1 && !text.includes('"'))
    return { ...table, rows: rows.filter(([cell]) => (cell?.line ?? 0) > (table.heading[0]?.line ?? 0)) };
  return (
    table ??
    (rows.length > 0 && rows.every(isTable) ? refuse(NO_HEADING, ADD_HEADING) : { heading: [], columns: null, rows })
  );
}

const NO_HEADING = 'no heading has the column label or id';
const ADD_HEADING = 'begin the table with a row such as: label,new-label,wave';

function rowsOf({ heading, columns, rows }: Table<Columns | null>, file: string, problems: Problems): KeyRow[] {
  const refuse = ({ line, column }: TableCell, message: string, hint?: string): undefined =>
    void problems.add({ file, line, column }, message, hint);
  const known = new Set<number>(Object.values(columns ?? {}));
  for (const [at, cell] of heading.entries())
    if (!known.has(at) && /^new[\s_-]/i.test(cell.text))
      refuse(cell, `the column ${cell.text} would be ignored`, 'new names belong into new-label and new-id, once each');

  const AS_TEXT = 'format the column as text, and type the value again';
  const idIn = (cell: TableCell | undefined): string | undefined => {
    if (cell === undefined) return undefined;
    const id = hexDigits(cell.text)?.toLowerCase();
    const isNumber = cell.storedAs !== undefined || (!id && /^\d+([.,]\d+)?(e[+-]?\d+)?$/i.test(cell.text));
    if (isNumber)
      return refuse(
        cell,
        `a spreadsheet has turned the id into the ${cell.storedAs ?? 'number'} ${cell.text}`,
        AS_TEXT,
      );
    return id || refuse(cell, 'the id is not bytes in hex');
  };
  const labelIn = (cell: TableCell | undefined): string | undefined => {
    if (cell?.storedAs === 'date')
      return refuse(cell, `a spreadsheet has turned the label into the date ${cell.text}`, AS_TEXT);
    // keyferry writes this apostrophe into its own CSV, so that no spreadsheet takes the label for a formula.
    return cell?.text.replace(/^'(?=[=+\-@])/, '');
  };

  return [...rows].flatMap((cells): KeyRow[] => {
    const [first] = cells;
    const long = cells.find(({ text }) => text.length > MAX_CELL_CHARACTERS);
    if (long !== undefined) refuse(long, `the cell is longer than ${MAX_CELL_CHARACTERS} characters`);
    if (first === undefined || long !== undefined) return [];
    const place = `${basename(file)}:${first.line}`;
    const cell = (name: keyof Columns): TableCell | undefined => {
      const found = columns === null ? (name === 'label' ? first : undefined) : cells[columns[name]];
      return found?.text === '' ? undefined : found;
    };
    const [label, newLabel, newId] = [labelIn(cell('label')), labelIn(cell('newLabel')), idIn(cell('newId'))];
    const uri = label !== undefined && isPkcs11Uri(label) ? parsePkcs11Uri(label) : undefined;
    if (typeof uri === 'string') refuse(cell('label') ?? first, uri);
    else if (uri ? uri.path.object === undefined && uri.path.id === undefined : !cell('label') && !cell('id'))
      refuse(first, 'the row names no key');
    if (newLabel !== undefined && labelText(labelHex(newLabel)) === undefined)
      refuse(cell('newLabel') ?? first, 'the new label has a line break or another control character');
    const path = typeof uri === 'object' ? uri.path : undefined;
    const others = heading.flatMap(({ text }, at) =>
      known.has(at) || !text || !cells[at]?.text ? [] : [[text, cells[at].text]],
    );
    const names = path
      ? {
          label: path.object,
          id: path.id && Buffer.from(path.id).toString('hex'),
          class: URI_CLASSES[path.type ?? ''] ?? path.type,
        }
      : {
          [columns === null ? 'name' : 'label']: label,
          id: idIn(cell('id')),
          class: cell('class')?.text.toLowerCase(),
        };
    return [
      {
        place,
        ...names,
        newName: newLabel === undefined && newId === undefined ? undefined : { label: newLabel, id: newId },
        wave: cell('wave')?.text,
        columns: others.length === 0 ? undefined : Object.fromEntries(others),
      },
    ];
  });
}
