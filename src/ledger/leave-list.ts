/**
 * Reads the file of `check --leave`: a table of the objects that stay behind, with who has decided that and why. The
 * file is CSV as people and spreadsheets save it. Rows above the heading and other columns are ignored.
 */

import { hexDigits } from '../encoding/hex.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { Problems, summarise } from '../errors/problems.ts';
import { formsOfAllVersions, formsOfKey, formsOfName, formsOfOldest, type Versioned } from '../keys/key-name.ts';
import { underFormerNames } from '../keys/renames.ts';
import { whyNoStatement } from '../keys/statement.ts';
import { addTo } from '../lists-by-key.ts';
import { readNamedFile } from '../storage/read-file.ts';
import { columnOf, csvTable, type TableRow } from '../storage/table.ts';
import { decodeText, stripByteOrderMark } from '../storage/text.ts';
import type { Decision } from './entry.ts';
import { hasType, type Typed, typeIn } from './leave-types.ts';

/** Enough for 100,000 objects with long reasons. */
const MAX_BYTES = 64 * 1024 * 1024;

/** Each column with the titles that people give it. */
const TITLES = {
  label: ['label', 'name', 'key', 'object'],
  id: ['id'],
  type: ['type'],
  by: ['by', 'decided by', 'who', 'owner'],
  reason: ['reason', 'why'],
} as const;
type Columns = Readonly<Record<keyof typeof TITLES, number>>;

interface Row extends Decision {
  /** For example `leave.csv:12`. */
  readonly place: string;
  readonly label: string;
  /** In lower-case hex. */
  readonly id: string;
  /** Absent unless the row has a type that `--write-leave` writes. */
  readonly type?: string | undefined;
}

/** An object as a list names it. `label` and `id` are hex. An object without both is listed under its name. */
export interface NamedObject extends Versioned, Typed {
  readonly label: string;
  readonly id: string;
  readonly name?: string;
}

/** A decision, with the name and the id by which its row finds objects. */
export interface NamingRow extends Decision, Pick<Row, 'type'> {
  /** See `formsOfKey`. */
  readonly form: string;
  /** Empty if the row has no id. */
  readonly id: string;
}

export const formsOfObject = (object: NamedObject): readonly string[] => [
  ...formsOfKey(object),
  ...formsOfOldest(object),
  ...formsOfAllVersions(object),
  ...(object.label === '' && object.name ? formsOfName(object.name) : []),
];

export class LeaveList {
  /** Maps the first form of a name to its rows. */
  readonly #rows = new Map<string, Row[]>();
  readonly #unused = new Set<Row>();

  constructor(rows: readonly Row[]) {
    for (const row of rows) {
      addTo(this.#rows, row.label === '' ? `id ${row.id}` : (formsOfName(row.label)[0] ?? ''), row);
      this.#unused.add(row);
    }
  }

  /** Names the rows that `find` has not returned. */
  get unused(): readonly string[] {
    return [...this.#unused].map(({ place, label, id }) => `${place} (${label || `id ${id}`})`);
  }

  /** Goes only by the name and the type. Whether the decision still covers the object is a question for `Decisions`. */
  find(object: NamedObject): Decision | undefined {
    const [row] = this.rowsFor(object);
    return row && { by: row.by, reason: row.reason };
  }

  /** An object must match the label, the id and the type, as far as a row has them. */
  rowsFor(object: NamedObject): readonly NamingRow[] {
    const rows = this.#rowsNaming(object);
    return rows.length > 0 ? rows : underFormerNames(object).flatMap((name) => this.#rowsNaming(name));
  }

  #rowsNaming(object: NamedObject): readonly NamingRow[] {
    return formsOfObject(object).flatMap((form) => {
      const rows = (this.#rows.get(form) ?? []).filter(
        ({ id, type }) => (id === '' || id === object.id) && (type === undefined || hasType(object, type)),
      );
      for (const row of rows) this.#unused.delete(row);
      return rows.map(({ by, reason, id, type }) => ({ by, reason, form, id, type }));
    });
  }
}

/** Throws `file-unreadable`, or `manifest-invalid` with the line and column of every mistake. */
export function readLeaveList(file: string): LeaveList {
  const problems = new Problems();
  const bytes = readNamedFile(file, 'The list of --leave', MAX_BYTES);
  const text = stripByteOrderMark(decodeText(bytes, file, problems, MAX_BYTES) ?? '');
  const rows = problems.count === 0 ? rowsIn(text, file, problems) : [];
  if (problems.count === 0) return new LeaveList(rows);
  const diagnostics = problems.list();
  const hint = 'Correct the list, then check again. Nothing was recorded.';
  throw new KeyferryError('manifest-invalid', summarise(`The list ${file}`, diagnostics), { diagnostics, hint });
}

function rowsIn(text: string, file: string, problems: Problems): readonly Row[] {
  const table = csvTable(text, { file, problems }, columnsIn);
  if (table !== null) return [...table.rows].map((cells) => rowOf(cells, table.columns, { file, problems }));
  const hint = 'begin the table with a line such as: label,by,reason';
  problems.add({ file, line: 1, column: 1 }, 'no heading has the columns label or id, by and reason', hint);
  return [];
}

function columnsIn(titles: readonly string[]): Columns | null {
  const find = (name: keyof Columns): number => columnOf(titles, TITLES[name]);
  const columns = { label: find('label'), id: find('id'), type: find('type'), by: find('by'), reason: find('reason') };
  return Math.max(columns.label, columns.id) >= 0 && columns.by >= 0 && columns.reason >= 0 ? columns : null;
}

function rowOf(
  cells: TableRow,
  columns: Columns,
  { file, problems }: { readonly file: string; readonly problems: Problems },
): Row {
  const line = cells[0]?.line ?? 1;
  const cell = (name: keyof Columns) => cells[columns[name]] ?? { text: '', line, column: 1 };
  const refuse = (name: keyof Columns, message: string): void =>
    problems.add({ file, line: cell(name).line, column: cell(name).column }, message);
  // keyferry writes this apostrophe into its own CSV, so that no spreadsheet takes the label for a formula.
  const [label, id] = [
    cell('label').text.replace(/^'(?=[=+\-@])/, ''),
    hexDigits(cell('id').text)?.toLowerCase() ?? '',
  ];
  if (cell('id').text !== '' && (id === '' || id.length % 2 === 1))
    refuse('id', 'the id is not bytes in hex; a spreadsheet may have turned it into a number');
  else if (label === '' && id === '') refuse('label', 'the row names no object');
  for (const name of ['by', 'reason'] as const) {
    const why = whyNoStatement(cell(name).text);
    if (why !== null) refuse(name, `the column ${name} is no decision: ${why}`);
  }
  const type = typeIn(cell('type').text);
  return { place: `${file}:${line}`, label, id, type, by: cell('by').text, reason: cell('reason').text };
}
