/** Reads the file of `--keys`: a workbook (xlsx), CSV, or one name or PKCS#11 URI in each line. */

import { basename } from 'node:path';
import {
  DECISION_FIELDS,
  type DecisionField,
  decisionFieldOf,
  fieldAtStartOf,
  givesUpKey,
  isStatementKind,
  mistakesIn,
} from '../../playbook/answers/decision-kinds.ts';
import { hexDigits } from '../../primitives/encoding/hex.ts';
import { isPkcs11Uri, parsePkcs11Uri } from '../../primitives/encoding/pkcs11-uri.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { Problems, summarise } from '../../primitives/errors/problems.ts';
import { labelHex, labelText } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { suggestion } from '../../primitives/schema/nearest.ts';
import { unguarded } from '../../primitives/storage/guarded-text.ts';
import { readNamedFile } from '../../primitives/storage/read-file.ts';
import {
  cellAddress,
  columnOf,
  csvTable,
  fittingRows,
  isWorkbook,
  resembledTitle,
  spacedTitle,
  type Table,
  type TableCell,
  type TableRow,
  withoutRemark,
} from '../../primitives/storage/table.ts';
import { decodeText, SAVE_AS_CSV, stripByteOrderMark } from '../../primitives/storage/text.ts';
import { decidedIn } from '../../records/plans/decision.ts';
import {
  isPreparedColumn,
  isSuccessorColumn,
  type KeyList,
  type KeyRow,
  PREPARED_COLUMN,
  preparedCellChecker,
  resemblesPreparedColumn,
  resemblesUsageColumn,
  USAGE_COLUMN,
} from '../../records/plans/key-list.ts';
import { inWaveOrder } from '../../records/plans/wave-order.ts';
import { plainTitle, readClass } from './vendor-spellings.ts';

/** Enough for 100,000 keys with many columns. */
export const MAX_BYTES = 64 * 1024 * 1024;
/** Every cell is stored in the plan and the journal. */
export const MAX_CELL_CHARACTERS = 1024;
const MAX_NAMED_ROWS = 10;

/** Each column with the titles that people give it. */
const TITLES = {
  label: ['label', 'key label', 'name', 'key name', 'key', 'uri'],
  id: ['id', 'key id'],
  class: ['class'],
  newLabel: ['new label', 'new name', 'newlabel', 'newname'],
  newId: ['new id', 'newid'],
  wave: ['wave'],
} as const;
type Columns = Readonly<Record<keyof typeof TITLES, number>>;

/** Beside a column with one of keyferry's titles, a title such as `object id` belongs to a column of the user. */
const columnsIn = (titles: readonly string[]): Columns | null =>
  columnsNamed(titles) ??
  columnsNamed(titles.map(plainTitle)) ??
  columnsNamed(titles.map((title) => plainTitle(spacedTitle(title, ALL_TITLES))));

const ALL_TITLES: readonly string[] = Object.values(TITLES).flat();
/** The columns that a row keeps under their titles. */
const FURTHER_TITLES = [...DECISION_FIELDS, 'adopt-successor', PREPARED_COLUMN];

/** Returns the column that an unused one was perhaps meant to be. */
function meantColumn(wholeTitle: string): string | undefined {
  const title = withoutRemark(wholeTitle);
  if (/disposition/i.test(wholeTitle)) return 'disposition';
  const [, part] = /^(?:new|target|destination)[\s_-]*(?:key[\s_-]*)?(label|name|id)s?$/i.exec(title) ?? [];
  if (part !== undefined) return part.toLowerCase() === 'id' ? 'new-id' : 'new-label';
  if (resemblesPreparedColumn(title)) return PREPARED_COLUMN;
  if (/^rename[\s_-]*(to)?$/i.test(title)) return 'new-label';
  const near = resembledTitle(title, [...ALL_TITLES, ...FURTHER_TITLES]);
  const [first = near] = Object.values<readonly string[]>(TITLES).find((titles) => titles.includes(near ?? '')) ?? [];
  return first?.replace(' ', '-');
}

function columnsNamed(titles: readonly string[]): Columns | null {
  const columns = Object.fromEntries(
    Object.entries(TITLES).map(([name, names]) => [name, columnOf(titles, names)]),
  ) as Columns;
  return Math.max(columns.label, columns.id) >= 0 ? columns : null;
}

export interface ListChoice {
  /** The sheet of a workbook. Default: the only visible one that has a list. */
  readonly sheet?: string | undefined;
  /** Selects the rows of one wave. */
  readonly wave?: string | undefined;
}

interface Reading {
  readonly file: string;
  readonly problems: Problems;
  /** Parts of sentences, each about something that people may not expect from a look at the list. */
  readonly notes: string[];
}

/** Rejects with `file-unreadable`, or `manifest-invalid` with every mistake. */
export async function readKeyList(
  file: string,
  { sheet, wave }: ListChoice,
): Promise<Extract<KeyList, { file: string }>> {
  const problems = new Problems();
  const reading: Reading = { file, problems, notes: [] };
  const start = { file, line: 1, column: 1 };
  const table = await tableOf(readNamedFile(file, 'The list of keys', MAX_BYTES), sheet, reading);
  const rows = table === null ? [] : rowsOf(table, reading);
  const waves = new Set(rows.flatMap((row) => row.wave ?? []));
  if (problems.count === 0 && rows.length === 0) problems.add(start, 'the list names no key');
  else if (problems.count === 0 && wave !== undefined && !rows.some((row) => isInWave(row, wave)))
    problems.add(start, `no row is in the wave ${wave}`, suggestion(wave, waves) ?? 'add a column wave');
  const waveless =
    wave === undefined
      ? []
      : rows.filter((row) => row.wave === undefined && !givesUpKey(decidedIn(row, 'disposition')));
  const lines = waveless.map(({ place }) => place.slice(place.lastIndexOf(':') + 1));
  if (lines.length > 0)
    reading.notes.push(`the wave ${wave} leaves out the rows without a wave: ${namesAndMore(lines, MAX_NAMED_ROWS)}`);
  const notes = reading.notes.map((note) => `${basename(file)}: ${note}`);
  if (problems.count === 0) return { file: basename(file), sheet, rows, wave, notes };
  const diagnostics = problems.list();
  const hint = 'Correct the list. Nothing was changed.';
  throw new KeyferryError('manifest-invalid', summarise(`The list ${file}`, diagnostics), { diagnostics, hint });
}

export const isInWave = (row: Pick<KeyRow, 'wave'>, wave: string | undefined): boolean =>
  wave === undefined || row.wave?.toLowerCase() === wave.normalize().toLowerCase();

/** Among the waves whose names give no order, the smallest comes first, because it risks least. */
export function wavesOf(rows: readonly KeyRow[]): readonly string[] {
  const groups = groupBy(
    rows.flatMap(({ wave }) => wave || []),
    (wave) => wave.toLowerCase(),
  );
  const waves = [...groups.values()].sort((a, b) => a.length - b.length).flatMap((names) => names.slice(-1));
  return inWaveOrder(waves);
}

/** `columns` is null for a list without a heading. */
async function tableOf(
  bytes: Uint8Array,
  sheet: string | undefined,
  reading: Reading,
): Promise<Table<Columns | null> | null> {
  const { file, problems, notes } = reading;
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
    if (bytes.length > MAX_BYTES)
      return refuse(
        `the workbook is larger than the limit of ${MAX_BYTES / 2 ** 20} MiB`,
        'copy only the list into a new one',
      );
    const found = await (await import('../../primitives/storage/workbook/workbook-table.ts')).workbookTable(
      bytes,
      sheet,
      columnsIn,
    );
    if ('problem' in found) return refuse(found.problem, found.hint);
    notes.push(...found.notes);
    if (found.table === null) return refuse(NO_HEADING, ADD_HEADING);
    return { ...found.table, rows: fittingRows(found.table, 'workbook', reading) };
  }
  if (sheet !== undefined) return refuse(`the file is no workbook, so it has no sheet ${sheet}`, 'leave out the sheet');
  const remedy = `${SAVE_AS_CSV}, or give the workbook (xlsx) itself`;
  const decoded = decodeText(bytes, file, problems, { maxBytes: MAX_BYTES, remedy });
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
const SHOW_OR_DELETE = 'show the row if its key shall move, and delete it otherwise';
const ADD_HEADING = 'begin the table with a row such as: label,new-label,wave';

/**
 * A comma in a text without quotes need not make a row too long, because rows may lack their last cells. The space
 * after that comma shows it, unless the list has spaces after its other separators too.
 */
function continuesText(heading: TableRow, row: TableRow, at: number): boolean {
  const isSpaced = (cell: TableCell | undefined): boolean => cell?.untrimmed?.startsWith(' ') === true;
  if (!isSpaced(row[at]) || !row[at]?.text || !row[at - 1]?.text || isSpaced(heading[at])) return false;
  return row.slice(1, at).some((cell) => !isSpaced(cell));
}

function rowsOf(
  { heading, columns, rows, titleRows, hasQuestions, hidden }: Table<Columns | null>,
  { file, problems, notes }: Reading,
): KeyRow[] {
  const refuse = ({ line, column }: TableCell, message: string, hint?: string): undefined =>
    void problems.add({ file, line, column }, message, hint);
  const known = new Set<number>(Object.values(columns ?? {}));
  for (const [at, cell] of heading.entries())
    if (!known.has(at) && /^new[\s_-]/i.test(cell.text))
      refuse(cell, `the column ${cell.text} would be ignored`, 'new names belong into new-label and new-id, once each');
  // If this column were ignored, its keys would get generated successors.
  for (const cell of heading.filter(({ text }) => /^adopt(ed)?[\s_-]*su/i.test(text)))
    if (cell !== heading.find(({ text }) => isSuccessorColumn(text)))
      refuse(cell, `the column ${cell.text} would be ignored`, 'keys to adopt belong into adopt-successor, once');
  const decisionsAt = new Map<DecisionField, number>();
  for (const [at, cell] of heading.entries()) {
    const field = decisionFieldOf(cell.text);
    if (field !== undefined && decisionsAt.has(field))
      refuse(cell, `the column ${cell.text} would be ignored`, `the list can have the column ${field} only once`);
    else if (field !== undefined) decisionsAt.set(field, at);
  }
  const ambiguous = new Set<TableCell>();
  for (const cell of heading) {
    const field = decisionFieldOf(cell.text) === undefined ? fieldAtStartOf(cell.text) : undefined;
    if (field === undefined) continue;
    ambiguous.add(cell);
    refuse(
      cell,
      `the column ${cell.text} resembles ${field}, so it is not clear whether it decides anything`,
      `call it exactly ${field}, or give it a title that begins with another word`,
    );
  }
  // If a misspelt column were ignored, its keys would get the usage of the input for ever.
  for (const cell of heading.filter(({ text }) => resemblesUsageColumn(withoutRemark(text)) && !fieldAtStartOf(text)))
    refuse(cell, `the column ${cell.text} would be ignored`, `usages belong into ${USAGE_COLUMN}, once`);
  const preparedAt = heading.findIndex(({ text }) => isPreparedColumn(text));
  for (const cell of heading.filter(({ text }, at) => isPreparedColumn(text) && at !== preparedAt))
    refuse(cell, `the column ${cell.text} would be ignored`, `prepared keys belong into ${PREPARED_COLUMN}, once`);

  if (titleRows && !hasQuestions)
    notes.push(`keyferry ignores ${quantity(titleRows, 'row')} above the heading in row ${heading[0]?.line}`);

  const refuseFlaw = (cell: TableCell): undefined =>
    cell.flaw && refuse(cell, `the cell ${cellAddress(cell)} ${cell.flaw.problem}`, cell.flaw.hint);
  // A title that cannot be read may be that of a column which decides something.
  for (const cell of heading) if (!cell.flaw?.isMerged) refuseFlaw(cell);
  const successorAt = heading.findIndex(({ text }) => isSuccessorColumn(text));
  const isDecisive = (at: number): boolean =>
    columns === null
      ? at === 0
      : known.has(at) ||
        decisionFieldOf(heading[at]?.text ?? '') !== undefined ||
        at === successorAt ||
        at === preparedAt;
  const unread: string[] = [];
  // A hidden id or class only tells keys apart.
  for (const [at, cell] of heading.entries())
    if (hidden?.hasColumn(at + 1) && isDecisive(at) && at !== columns?.id && at !== columns?.class)
      refuse(cell, `the column ${cell.text} is hidden, so it is not clear whether it counts`, 'show it, or delete it');
  for (const cell of heading.filter(({ text }, at) => text.toLowerCase() === 'wave' && !known.has(at)))
    refuse(cell, `the column ${cell.text} would be ignored`, 'the list can have the column wave only once');
  const lacking = Object.entries({
    'new-label': columns?.newLabel ?? -1,
    'new-id': columns?.newId ?? -1,
    'adopt-successor': successorAt,
    'hmac-hash': decisionsAt.get('hmac-hash') ?? -1,
    disposition: decisionsAt.get('disposition') ?? -1,
    [PREPARED_COLUMN]: preparedAt,
  }).flatMap(([title, at]) => (at < 0 ? title : []));
  for (const [at, cell] of heading.entries()) {
    const meant = isDecisive(at) || cell.text.toLowerCase() === 'wave' ? undefined : meantColumn(cell.text);
    if (meant === undefined || ambiguous.has(cell)) continue;
    // Without such a column, a key gets a name, a copy, a successor or a KMS key that nobody wanted.
    if (lacking.includes(meant))
      refuse(cell, `the column ${cell.text} resembles ${meant}`, `call it ${meant}, or give it a title of its own`);
    else notes.push(`keyferry ignores the column ${cell.text}, which resembles ${meant}`);
  }

  const AS_TEXT = 'format the column as text, and type the value again';
  const idIn = (cell: TableCell | undefined): string | undefined => {
    if (cell === undefined) return undefined;
    // A PKCS#11 URI has a percent sign in front of each byte.
    const id = hexDigits(cell.text.replaceAll(/%(?=[\da-f]{2})/gi, ''))?.toLowerCase();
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
    return cell && unguarded(cell.text);
  };
  const preparedMistake = preparedCellChecker();

  const keyRows = [...rows].flatMap((cells): KeyRow[] => {
    const [first] = cells;
    if (first !== undefined && hidden?.lines.has(first.line)) {
      refuse(
        first,
        `row ${first.line} is hidden or filtered out, so it is not clear whether it counts`,
        SHOW_OR_DELETE,
      );
      return [];
    }
    const long = cells.find(({ text }) => text.length > MAX_CELL_CHARACTERS);
    if (long !== undefined) refuse(long, `the cell is longer than ${MAX_CELL_CHARACTERS} characters`);
    const flawed = cells.filter(({ flaw }, at) => flaw !== undefined && isDecisive(at));
    for (const cell of flawed) refuseFlaw(cell);
    if (first === undefined || long !== undefined || flawed.length > 0) return [];
    for (const [at, cell] of cells.entries())
      if (cell.flaw && !cell.flaw.isMerged && cell.text === '' && heading[at]?.text) unread.push(cellAddress(cell));
    const place = `${basename(file)}:${first.line}`;
    const cell = (name: keyof Columns): TableCell | undefined => {
      const found = columns === null ? (name === 'label' ? first : undefined) : cells[columns[name]];
      // cloudhsm-cli prints an empty id as 0x.
      const isEmpty = found?.text === '' || ((name === 'id' || name === 'newId') && found?.text === '0x');
      return isEmpty ? undefined : found;
    };
    const [label, newLabel, newId] = [labelIn(cell('label')), labelIn(cell('newLabel')), idIn(cell('newId'))];
    const uri = label !== undefined && isPkcs11Uri(label) ? parsePkcs11Uri(label) : undefined;
    if (typeof uri === 'string') refuse(cell('label') ?? first, uri);
    else if (uri ? uri.path.object === undefined && uri.path.id === undefined : !cell('label') && !cell('id'))
      refuse(first, 'the row names no key');
    if (newLabel !== undefined && labelText(labelHex(newLabel)) === undefined)
      refuse(cell('newLabel') ?? first, 'the new label has a line break or another control character');
    const successor = cells[successorAt];
    if (successor?.storedAs !== undefined)
      refuse(successor, `a spreadsheet has turned the name into the ${successor.storedAs} ${successor.text}`, AS_TEXT);
    const fields = Object.fromEntries([...decisionsAt].map(([field, at]) => [field, cells[at]?.text]));
    for (const [field, at] of decisionsAt)
      if (isStatementKind(field) && continuesText(heading, cells, at))
        refuse(
          cells[at] ?? first,
          `the cell under ${field} begins with a space, so it may be the end of the text before it`,
          'put quotes around a text that contains the separator, or delete the space',
        );
    for (const { field, problem, hint } of decisionsAt.size === 0 || ambiguous.size > 0 ? [] : mistakesIn(fields))
      refuse(cells[decisionsAt.get(field) ?? 0] ?? first, problem, `${hint}, or empty the cell`);
    const prepared = cells[preparedAt];
    const flaw = prepared?.text ? preparedMistake(prepared) : null;
    if (prepared !== undefined && flaw !== null) refuse(prepared, flaw.problem, flaw.hint);
    const path = typeof uri === 'object' ? uri.path : undefined;
    const others = heading.flatMap(({ text }, at) =>
      known.has(at) || !text || !cells[at]?.text ? [] : [[text, cells[at].text]],
    );
    const names = path
      ? {
          label: path.object,
          id: path.id && Buffer.from(path.id).toString('hex'),
          class: path.type && readClass(path.type),
        }
      : {
          [columns === null ? 'name' : 'label']: label,
          id: idIn(cell('id')),
          class: readClass(cell('class')?.text ?? '') || undefined,
        };
    return [
      {
        place,
        ...names,
        newName: newLabel === undefined && newId === undefined ? undefined : { label: newLabel, id: newId },
        // An accent can be a character of its own, and two waves must not look the same.
        wave: cell('wave')?.text.normalize() || undefined,
        columns: others.length === 0 ? undefined : Object.fromEntries(others),
      },
    ];
  });
  if (unread.length > 0)
    notes.push(`cells without a value to show count as empty: ${namesAndMore(unread, MAX_NAMED_ROWS)}`);
  return keyRows;
}
