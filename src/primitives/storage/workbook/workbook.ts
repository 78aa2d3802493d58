/** Opens a workbook (xlsx, ECMA-376): its worksheets, and the texts and number formats that their cells share. */
import { Archive, isTrue, WorkbookError } from './archive.ts';
import { cellCounter, isStrike, type SheetRows, type Strikes, sheetRows } from './sheet-rows.ts';
import { builtInPattern } from './shown-value.ts';

export interface Sheet {
  readonly name: string;
  readonly isHidden: boolean;
  read(): Promise<SheetRows>;
}

const USUAL_PART = 'xl/workbook.xml';

/**
 * Leaves out the sheets without cells, such as charts. `isRead` says which sheets the caller will read. This function
 * and `read` reject with a WorkbookError.
 */
export async function worksheetsOf(bytes: Uint8Array, isRead: (name: string) => boolean): Promise<readonly Sheet[]> {
  const archive = await Archive.open(bytes);
  const roots = [...(await archive.relationshipsOf('')).values()];
  const main = roots.find(({ type }) => type === 'officeDocument')?.part ?? USUAL_PART;
  if (!archive.has(main) || !main.endsWith('.xml'))
    throw new WorkbookError('it is another kind of ZIP archive, such as ods or xlsb');
  const related = await archive.relationshipsOf(main);
  const partOf = (kind: string): string | undefined =>
    [[...related.values()].find(({ type }) => type === kind)?.part, `xl/${kind}.xml`].find(
      (part) => part !== undefined && archive.has(part),
    );
  const strikes: Strikes = { styles: new Set(), rules: new Set(), strings: new Set() };
  const context = {
    strings: [] as readonly string[],
    patterns: await patternsIn(archive, partOf('styles'), strikes),
    is1904: false,
    isUncalculated: false,
  };
  const sheets: Sheet[] = [];
  const readParts: string[] = [];
  await archive.read(main, {
    open(element, attributes, parent) {
      if (element === 'workbookPr') context.is1904 ||= isTrue(attributes.date1904);
      if (element === 'calcPr') context.isUncalculated = isTrue(attributes.fullCalcOnLoad);
      if (element !== 'sheet' || parent !== 'sheets') return;
      archive.spend('parts, sheets and styles');
      const { name = '', state = 'visible' } = attributes;
      const [, id = ''] = Object.entries(attributes).find(([title]) => title.endsWith(':id')) ?? [];
      const { type, part = '' } = related.get(id) ?? {};
      const isHidden = state !== 'visible';
      if (type === undefined && !isHidden) throw new WorkbookError(`its sheet ${name} is missing`);
      if (type !== 'worksheet') return;
      if (isRead(name)) readParts.push(part);
      sheets.push({ name, isHidden, read: () => sheetRows(archive, part, context, strikes) });
    },
  });
  if (sheets.length === 0) throw new WorkbookError('it has no sheet with cells');
  await archive.requireRoom('cells', readParts, cellCounter());
  context.strings = await stringsIn(archive, partOf('sharedStrings'), strikes);
  return sheets;
}

async function stringsIn(archive: Archive, part: string | undefined, strikes: Strikes): Promise<readonly string[]> {
  const strings: string[] = [];
  if (part === undefined) return strings;
  await archive.requireRoom('shared strings', [part], (text) => text.match(/<(\w+:)?si[\s>/]/g)?.length ?? 0);
  await archive.read(part, {
    open(name, attributes) {
      if (name === 'si') archive.spend('shared strings');
      else if (isStrike(name, attributes)) strikes.strings.add(strings.length);
    },
    text: (text) => strings.push(text),
  });
  return strings;
}

/** Returns the number format of each cell style, and adds the struck-through styles to `strikes`. */
async function patternsIn(
  archive: Archive,
  part: string | undefined,
  strikes: Strikes,
): Promise<readonly (string | undefined)[]> {
  const own = new Map<number, string | undefined>();
  const ids: number[] = [];
  const struckFonts = new Set<number>();
  let [font, rule, isInRule] = [-1, -1, false];
  if (part !== undefined)
    await archive.read(part, {
      open(name, attributes, parent) {
        const { numFmtId = '0', fontId = '0', formatCode } = attributes;
        if (name === 'numFmt' && parent === 'numFmts') own.set(Number(numFmtId), formatCode);
        else if (name === 'font' && parent === 'fonts') [font, isInRule] = [font + 1, false];
        else if (name === 'dxf') [rule, isInRule] = [rule + 1, true];
        else if (isStrike(name, attributes)) (isInRule ? strikes.rules : struckFonts).add(isInRule ? rule : font);
        else if (name === 'xf' && parent === 'cellXfs') {
          if (struckFonts.has(Number(fontId))) strikes.styles.add(ids.length);
          ids.push(Number(numFmtId));
        } else return;
        archive.spend('parts, sheets and styles');
      },
    });
  return ids.map((id) => own.get(id) ?? builtInPattern(id));
}
