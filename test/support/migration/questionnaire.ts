/** Reads and fills in the workbook of `survey` as a team does, which answers only in the marked cells. */
import { readFileSync, writeFileSync } from 'node:fs';
import { strFromU8, strToU8, unzipSync, zipSync } from 'fflate';
import { readKeyList } from '../../../src/plan/selection/read-key-list.ts';
import { cellAddress } from '../../../src/primitives/storage/table.ts';
import { workbookTable } from '../../../src/primitives/storage/workbook/workbook-table.ts';

const SHEET = 'xl/worksheets/sheet1.xml';
/** The position of the yellow style in the workbook. */
const MARKED = 's="2"';

interface Cell {
  readonly label: string;
  readonly title: string;
  readonly address: string;
  /** Its XML. */
  readonly element: string;
}

async function markedIn(path: string): Promise<readonly Cell[]> {
  const bytes = readFileSync(path);
  const sheet = strFromU8(unzipSync(bytes)[SHEET] ?? new Uint8Array());
  const found = await workbookTable(bytes, undefined, (titles) => (titles.includes('label') ? titles : null));
  const heading = ('table' in found && found.table?.heading) || [];
  return (await readKeyList(path, {})).rows.flatMap(({ label = '', place }) =>
    heading.flatMap(({ text: title, column }) => {
      const address = cellAddress({ line: Number(place.split(':').at(-1)), column });
      const [element = ''] = new RegExp(`<c [^>]*r="${address}".*?</c>`).exec(sheet) ?? [];
      return element.includes(MARKED) ? { label, title, address, element } : [];
    }),
  );
}

/** Maps the label of each row to the titles of its marked cells. */
export async function markedCells(path: string): Promise<Readonly<Record<string, readonly string[]>>> {
  const cells = await markedIn(path);
  const titlesOf = (label: string): readonly string[] =>
    cells.flatMap((cell) => (cell.label === label ? cell.title : []));
  return Object.fromEntries(cells.map(({ label }) => [label, titlesOf(label)]));
}

export async function fillWorkbook(
  path: string,
  answersFor: (label: string) => Readonly<Record<string, string>>,
): Promise<void> {
  const files = unzipSync(readFileSync(path));
  let sheet = strFromU8(files[SHEET] ?? new Uint8Array());
  for (const { label, title, address, element } of await markedIn(path)) {
    const answer = answersFor(label)[title] ?? '';
    sheet = sheet.replace(element, `<c r="${address}" ${MARKED} t="inlineStr"><is><t>${answer}</t></is></c>`);
  }
  writeFileSync(path, zipSync({ ...files, [SHEET]: strToU8(sheet) }));
}
