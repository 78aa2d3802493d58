/** Writes workbooks (xlsx) from the XML of their parts, also those that no spreadsheet program would write. */
import { crc32, deflateRawSync } from 'node:zlib';

const MAIN = 'http://schemas.openxmlformats.org/spreadsheetml/2006/main';
const RELATIONS = 'http://schemas.openxmlformats.org/officeDocument/2006/relationships';

/** A text is stored as text unless it begins with `<c`, which makes it the XML of a cell without an address. */
export type Value = string | number;

export interface TestSheet {
  readonly name?: string;
  readonly rows?: readonly (readonly Value[])[];
  readonly hiddenRows?: readonly number[];
  readonly merged?: readonly string[];
  /** Further XML before the rows. */
  readonly start?: string;
  readonly isHidden?: boolean;
  readonly isChart?: boolean;
}

export interface TestBook {
  /** The content of `sst`. */
  readonly strings?: string;
  /** The number formats of the styles 1, 2 and so on. */
  readonly formats?: readonly string[];
  /** Further XML in `workbook`. */
  readonly properties?: string;
}

function cellXml(value: Value, address: string): string {
  if (typeof value === 'number') return `<c r="${address}"><v>${value}</v></c>`;
  if (value.startsWith('<c')) return value.replace('<c', `<c r="${address}"`);
  return `<c r="${address}" t="inlineStr"><is><t>${value}</t></is></c>`;
}

function sheetXml({ rows = [], hiddenRows = [], merged = [], start = '', isChart }: TestSheet): string {
  if (isChart) return `<chartsheet xmlns="${MAIN}"/>`;
  const lines = rows.map((row, at) => {
    const cells = row.map((value, column) => cellXml(value, `${'ABCDEFGH'[column]}${at + 1}`));
    return `<row r="${at + 1}"${hiddenRows.includes(at + 1) ? ' hidden="1"' : ''}>${cells.join('')}</row>`;
  });
  const ranges = merged.map((range) => `<mergeCell ref="${range}"/>`).join('');
  return `<worksheet xmlns="${MAIN}">${start}<sheetData>${lines.join('')}</sheetData><mergeCells>${ranges}</mergeCells></worksheet>`;
}

export function workbookParts(
  sheets: readonly TestSheet[],
  { strings = '', formats = [], properties = '' }: TestBook = {},
): Record<string, string> {
  const names = sheets.map(
    ({ name = 'Keys', isHidden }, at) => `<sheet name="${name}" r:id="r${at}"${isHidden ? ' state="hidden"' : ''}/>`,
  );
  const links = sheets.map(
    ({ isChart }, at) =>
      `<Relationship Id="r${at}" Type="${RELATIONS}/${isChart ? 'chart' : 'work'}sheet" Target="sheet${at}.xml"/>`,
  );
  const codes = formats.map((code, at) => `<numFmt numFmtId="${164 + at}" formatCode='${code}'/>`);
  const styles = formats.map((_code, at) => `<xf numFmtId="${164 + at}"/>`);
  return {
    'xl/workbook.xml': `<workbook xmlns="${MAIN}" xmlns:r="${RELATIONS}"><sheets>${names.join('')}</sheets>${properties}</workbook>`,
    'xl/_rels/workbook.xml.rels': `<Relationships>${links.join('')}</Relationships>`,
    'xl/sharedStrings.xml': `<x:sst xmlns:x="${MAIN}" xmlns="${MAIN}">${strings}</x:sst>`,
    'xl/styles.xml': `<styleSheet><numFmts>${codes.join('')}</numFmts><cellXfs><xf/>${styles.join('')}</cellXfs></styleSheet>`,
    ...Object.fromEntries(sheets.map((sheet, at) => [`xl/sheet${at}.xml`, sheetXml(sheet)])),
  };
}

/** PKWARE APPNOTE §4.3. `sizes` has the unpacked sizes that the archive states in place of the true ones. */
export function zipOf(parts: Readonly<Record<string, string>>, sizes: Readonly<Record<string, number>> = {}): Buffer {
  const numbers = (bytes: 2 | 4, ...values: number[]): Buffer => {
    const buffer = Buffer.alloc(bytes * values.length);
    for (const [at, value] of values.entries()) buffer.writeUIntLE(value, at * bytes, bytes);
    return buffer;
  };
  const [files, directory]: [Buffer[], Buffer[]] = [[], []];
  for (const [path, text] of Object.entries(parts)) {
    const [name, content] = [Buffer.from(path), Buffer.from(text)];
    const packed = deflateRawSync(content, { level: 1 });
    const lengths = numbers(4, crc32(content), packed.length, sizes[path] ?? content.length);
    const head = Buffer.concat([numbers(2, 20, 0, 8, 0, 33), lengths, numbers(2, name.length, 0)]);
    const offset = Buffer.concat(files).length;
    directory.push(numbers(4, 0x02014b50), numbers(2, 20), head, numbers(2, 0, 0, 0), numbers(4, 0, offset), name);
    files.push(numbers(4, 0x04034b50), head, name, packed);
  }
  const [body, list, count] = [Buffer.concat(files), Buffer.concat(directory), Object.keys(parts).length];
  const end = [
    numbers(4, 0x06054b50, 0),
    numbers(2, count, count),
    numbers(4, list.length, body.length),
    numbers(2, 0),
  ];
  return Buffer.concat([body, list, ...end]);
}

export const workbookOf = (sheets: readonly TestSheet[], book?: TestBook): Buffer => zipOf(workbookParts(sheets, book));
