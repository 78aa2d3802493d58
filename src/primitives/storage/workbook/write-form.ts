/** Writes a workbook that people fill in. Every cell is text, so no spreadsheet changes a name or an id. */
import { createExcelFile, Util, Workbook, Worksheet, type XMLDOM, type XMLNode } from 'excel-builder-vanilla';
import { cellAddress } from '../table.ts';

export interface FormColumn {
  readonly title: string;
  /** It stands above the title. */
  readonly question: string;
  /** In characters. */
  readonly width: number;
  /** A cell is marked as soon as another cell of its row has one of these values. */
  readonly neededIf?: { readonly column: string; readonly values: readonly string[] };
}

/** A text, or an empty cell for an answer. `answers` is its drop-down list, and they have no commas or quotes. */
export type FormCell = string | { readonly isNeeded: boolean; readonly answers?: readonly string[] | undefined };

export interface Form {
  readonly name: string;
  readonly columns: readonly FormColumn[];
  readonly rows: readonly (readonly FormCell[])[];
}

/** The library keeps the whole sheet in memory, and needs about 35 KB for a row. */
export const MAX_FORM_ROWS = 5000;

const FIRST_ROW = 3;
/** ECMA-376 part 1, §18.8.30. */
const TEXT_FORMAT = 49;
const COLOURS = { needed: 'FFFFF2B3', heading: 'FFE4E9F0', line: 'FFC3CAD5' };
const FONT = { fontName: 'Calibri', size: 11 };
/** In points. */
const QUESTION_HEIGHT = 110;

/** Escapes the texts that a reader would take for an escape (§22.9.2.19), and the characters that XML lacks. */
const stored = (text: string): string =>
  text.replace(
    /_(?=x[\dA-Fa-f]{4}_)|[^\P{Cc}\n]|[\ufffe\uffff]/gu,
    (character) => `_x${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}_`,
  );

function element(doc: XMLDOM, name: string, attributes: object, children: readonly (XMLNode | string)[]): XMLNode {
  const node = Util.createElement(doc, name, Object.entries(attributes));
  for (const child of children) node.appendChild(typeof child === 'string' ? doc.createTextNode(child) : child);
  return node;
}

/** A list only suggests, because people may also write a sentence with their name. */
function dropDownLists(doc: XMLDOM, { columns, rows }: Form): readonly XMLNode[] {
  const ranges = new Map<string, string>();
  for (const column of columns.keys()) {
    const lists = rows.map(({ [column]: cell }) => (typeof cell === 'string' ? undefined : cell?.answers?.join()));
    const address = (row: number): string => cellAddress({ line: FIRST_ROW + row, column: column + 1 });
    let first = 0;
    for (const [row, list] of lists.entries()) {
      if (list !== lists[row - 1]) first = row;
      if (list === undefined || list === lists[row + 1]) continue;
      ranges.set(list, `${ranges.get(list) ?? ''} ${address(first)}:${address(row)}`);
    }
  }
  const lists = [...ranges].map(([list, cells]) =>
    element(doc, 'dataValidation', { type: 'list', allowBlank: 1, sqref: cells.trim() }, [
      element(doc, 'formula1', {}, [`"${list}"`]),
    ]),
  );
  return lists.length === 0 ? [] : [element(doc, 'dataValidations', { count: lists.length }, lists)];
}

function conditionalMarks(doc: XMLDOM, { columns, rows }: Form, dxfId: number): readonly XMLNode[] {
  const address = (title: string, row: number): string =>
    cellAddress({ line: FIRST_ROW + row, column: columns.findIndex((each) => each.title === title) + 1 });
  return columns.flatMap(({ title, neededIf }, at) => {
    if (neededIf === undefined || rows.length === 0) return [];
    const formula = `OR(${neededIf.values.map((value) => `$${address(neededIf.column, 0)}="${value}"`).join()})`;
    return element(doc, 'conditionalFormatting', { sqref: `${address(title, 0)}:${address(title, rows.length - 1)}` }, [
      element(doc, 'cfRule', { type: 'expression', dxfId, priority: at }, [element(doc, 'formula', {}, [formula])]),
    ]);
  });
}

/** The library has neither marks nor lists. In the file, they stand just before the settings of the page. */
class FormSheet extends Worksheet {
  readonly #form: Form;
  readonly #markStyle: number;

  constructor(form: Form, markStyle: number) {
    super({ name: form.name, columns: form.columns.map(({ width }) => ({ width })) });
    this.#form = form;
    this.#markStyle = markStyle;
  }

  override exportPageSettings(doc: XMLDOM, sheet: XMLNode): void {
    for (const node of [...conditionalMarks(doc, this.#form, this.#markStyle), ...dropDownLists(doc, this.#form)])
      sheet.appendChild(node);
    super.exportPageSettings(doc, sheet);
  }
}

export async function formWorkbook(form: Form): Promise<Uint8Array> {
  const workbook = new Workbook();
  // In the plain object of the library, a label such as `constructor` would find a function.
  workbook.sharedStrings.strings = Object.create(null);
  const styles = workbook.getStyleSheet();
  // The library leaves these two defaults empty, which strict readers refuse.
  styles.fonts[0] = FONT;
  styles.fills[0] = { type: 'pattern', patternType: 'none' };
  const line = { style: 'thin', color: COLOURS.line } as const;
  const filled = (colour: string) =>
    ({ type: 'pattern', patternType: 'solid', fgColor: colour, bgColor: colour }) as const;
  const styleWith = (more: Parameters<typeof styles.createFormat>[0]): { readonly style: number } => ({
    style: styles.createFormat({
      format: TEXT_FORMAT,
      alignment: { vertical: 'top', wrapText: true },
      border: { left: line, right: line, top: line, bottom: line },
      ...more,
    }).id,
  });
  const [plain, needed] = [styleWith({}), styleWith({ fill: filled(COLOURS.needed) })];
  const question = styleWith({ fill: filled(COLOURS.heading) });
  const title = styleWith({ fill: filled(COLOURS.heading), font: { ...FONT, bold: true } });
  const sheet = new FormSheet(form, styles.createDifferentialStyle({ fill: filled(COLOURS.needed) }).id ?? 0);
  const cellOf = (cell: FormCell) =>
    typeof cell === 'string'
      ? { value: stored(cell), metadata: plain }
      : { value: '', metadata: cell.isNeeded ? needed : plain };
  sheet.setData([
    form.columns.map((column) => ({ value: column.question, metadata: question })),
    form.columns.map((column) => ({ value: column.title, metadata: title })),
    ...form.rows.map((row) => row.map(cellOf)),
  ]);
  sheet.setRowInstructions(0, { height: QUESTION_HEIGHT });
  // The method of the sheet with this name leaves the pane incomplete.
  sheet.sheetView.pane.state = 'frozen';
  sheet.sheetView.pane.freezePane(1, FIRST_ROW - 1, `B${FIRST_ROW}`);
  sheet.setPageOrientation('landscape');
  workbook.addWorksheet(sheet);
  return await createExcelFile(workbook, 'Uint8Array');
}
