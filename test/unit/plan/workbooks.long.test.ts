/** A cell of a workbook counts as what the sheet shows, or it is refused with its address. */
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { openSession } from '../../../src/index.ts';
import type { PlanDocument } from '../../../src/operations/report/documents.ts';
import { type ListChoice, readKeyList } from '../../../src/plan/selection/read-key-list.ts';
import { keystoreFolder } from '../../support/files/keystore-files.ts';
import {
  type TestBook,
  type TestSheet,
  type Value,
  workbookOf,
  workbookParts,
  zipOf,
} from '../../support/files/workbooks.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';

const { write } = keystoreFolder();
const read = (bytes: Buffer | string, choice: ListChoice = {}) => readKeyList(write('keys.xlsx', bytes), choice);
const BOOK: TestBook = {
  formats: ['0000', '"key-"000', '#,##0', ';;;', 'dd.mm.yyyy', '"app-"@'],
  strings: '<x:si><x:r><x:t>rich </x:t></x:r><r><t>text</t></r><rPh><t>guide</t></rPh></x:si>',
};
const withCell = (title: string, cell: Value, book = BOOK) =>
  read(
    workbookOf(
      [
        {
          rows: [
            ['label', title],
            ['a', cell],
          ],
        },
      ],
      book,
    ),
  );

describe('a cell', () => {
  test.each([
    ['<c s="1"><v>42</v></c>', '0042'],
    ['<c s="2"><v>7</v></c>', 'key-007'],
    ['<c s="6" t="str"><v>web</v></c>', 'app-web'],
    [123456789012, '123456789012'],
    ['<c><v>0.30000000000000004</v></c>', '0.3'],
    ['<![CDATA[a<b]]> &amp; c', 'a<b & c'],
    ['<c t="s"><v>0</v></c>', 'rich text'],
    ['b_x000D_', 'b'],
    ['b_x005F_x000D_', 'b_x000D_'],
    ['<c t="b"><v>1</v></c>', 'TRUE'],
    ['<c t="str"><f>A2</f><v>result</v></c>', 'result'],
    ['<c t="str"><f>""</f><v></v></c>', undefined],
  ])('%s counts as %s', async (cell, label) => {
    expect((await withCell('new-label', cell)).rows.map(({ newName }) => newName?.label)).toEqual([label]);
  });

  test.each([
    ['<c t="e"><f>X</f><v>#N/A</v></c>', 'shows the error #N/A'],
    ['<c><f>A2</f><v/></c>', 'has a formula without a result'],
    ['<c t="str"><f>A2</f></c>', 'has a formula without a result'],
    ['<c s="3"><v>1000</v></c>', 'shows a number that looks different in each country'],
    ['<c s="4"><v>1</v></c>', 'has a value that its number format hides'],
    ['<c><v>1.23456789012345E+17</v></c>', 'has a number with more than 15 digits'],
    ['<c t="s"><v>1</v></c>', 'refers to a text that the workbook does not have'],
  ])('%s is refused in every column that decides something', async (cell, problem) => {
    for (const title of ['new-label', 'new-id', 'id', 'class', 'wave', 'Elsewhere'])
      await expect(withCell(title, cell)).rejects.toThrow(`line 2, column 2: the cell B2 ${problem}`);
    await expect(read(workbookOf([{ rows: [['label', cell], ['a']] }], BOOK))).rejects.toThrow('the cell B1');
    await expect(read(workbookOf([{ rows: [['a'], [cell]] }], BOOK))).rejects.toThrow('the cell A2');
  });

  test('has no result if its writer has only stored a zero', async () => {
    const book = { properties: '<calcPr fullCalcOnLoad="1"/>' };
    await expect(withCell('new-label', '<c><f>A2</f><v>0</v></c>', book)).rejects.toThrow('without a result');
  });

  test('does not stop the list in another column', async () => {
    expect((await withCell('owner', '<c t="e"><v>#REF!</v></c>')).rows[0]?.columns).toEqual({ owner: '#REF!' });
    expect((await withCell('owner', '<c><f>A2</f></c>')).notes).toEqual([
      'keys.xlsx: cells without a value to show count as empty: B2',
    ]);
  });

  test.each([
    ['<c t="d"><v>2027-01-15T00:00:00Z</v></c>', ''],
    ['<c s="5"><v>46402</v></c>', ''],
    ['<c s="5"><v>44940</v></c>', '<workbookPr date1904="1"/>'],
  ])('%s is a date, which is a wave and no label', async (cell, properties) => {
    expect((await withCell('wave', cell, { ...BOOK, properties })).rows[0]?.wave).toBe('2027-01-15');
    await expect(withCell('new-label', cell)).rejects.toThrow('turned the label into the date');
  });
});

describe('rows', () => {
  const rows = [['Our keys'], ['label', 'wave'], ['a', 'pilot'], ['b', 'covered'], [], ['c'], ['d']];

  test('share a merged cell, and those that are left out are named', async () => {
    const start = '<dimension ref="A1:XFD1048576"/>';
    const list = await read(workbookOf([{ rows, merged: ['A1:D1', 'B3:B6'], start }]), {
      wave: 'pilot',
    });
    expect(list.rows.map(({ label, wave }) => `${label} ${wave}`)).toEqual([
      'a pilot',
      'b pilot',
      'c pilot',
      'd undefined',
    ]);
    expect(list.notes).toEqual([
      'keys.xlsx: keyferry ignores 1 row above the heading in row 2',
      'keys.xlsx: the wave pilot leaves out the rows without a wave: 7',
    ]);
  });

  const STYLES =
    '<styleSheet><fonts><font><strike val="0"/></font><font><strike/></font></fonts>' +
    '<cellXfs><xf fontId="0"/><xf fontId="1"/></cellXfs><dxfs><dxf/><dxf><font><strike/></font></dxf></dxfs></styleSheet>';
  const RUN = '<r><rPr><strike/></rPr><t>b</t></r>';
  const struck = (text: string): string => `<c s="1" t="inlineStr"><is><t>${text}</t></is></c>`;
  const rule = (id: number): string => `<conditionalFormatting><cfRule dxfId="${id}"/></conditionalFormatting>`;
  const styled = (row: readonly string[], more: TestSheet = {}) => {
    const sheet = { rows: [['label', 'new-label', 'owner'], ['a'], row], ...more };
    return read(zipOf({ ...workbookParts([sheet], { strings: `<si>${RUN}</si>` }), 'xl/styles.xml': STYLES }));
  };
  const hiding = (column: number): string => `<cols><col min="${column}" max="${column}" hidden="1"/></cols>`;

  test.each([
    [[struck('b')], {}, 'the cell A3 is struck through'],
    [['b', struck('c')], {}, 'the cell B3 is struck through'],
    [['<c t="s"><v>0</v></c>'], {}, 'the cell A3 is struck through'],
    [[`<c t="inlineStr"><is>${RUN}</is></c>`], {}, 'the cell A3 is struck through'],
    [['b'], { start: rule(1) }, 'a conditional format of the sheet Keys can strike rows through'],
    [['b'], { hiddenRows: [3] }, 'row 3 is hidden or filtered out'],
    [['b', 'c'], { start: hiding(2) }, 'the column new-label is hidden'],
  ])('are refused if people may not mean them: %j %j', async (row, more, message) => {
    await expect(styled(row, more)).rejects.toThrow(message);
  });

  test('count once they are shown, whatever the columns of the user look like', async () => {
    const list = await styled(['b', '', struck('Operations')], { start: hiding(3) + rule(0), hiddenRows: [] });
    expect(list.rows.map(({ label }) => label)).toEqual(['a', 'b']);
  });

  test('are refused if a merged cell reaches into a column that decides something', async () => {
    await expect(read(workbookOf([{ rows, merged: ['A6:B6'] }]))).rejects.toThrow(
      'the cell B6 is merged with another column (A6:B6)',
    );
  });

  test('are in one wave however its accents are stored', async () => {
    const list = await read('label,wave\na,caf\u00e9\nb,cafe\u0301\n', { wave: 'cafe\u0301' });
    expect(list.rows.map(({ wave }) => wave)).toEqual(['café', 'café']);
  });

  test('may lack their addresses', async () => {
    const parts = workbookParts([
      {
        rows: [
          ['wave', 'label'],
          ['pilot', 'a'],
        ],
      },
    ]);
    const sheet = parts['xl/sheet0.xml']?.replaceAll(/ r="\w+"/g, '') ?? '';
    const list = await read(zipOf({ ...parts, 'xl/sheet0.xml': sheet }));
    expect(list.rows).toMatchObject([{ place: 'keys.xlsx:2', label: 'a', wave: 'pilot' }]);
  });
});

describe('the sheet', () => {
  const [first, second] = [
    { name: 'First', rows: [['label'], ['key-0001']] },
    { name: 'Second', rows: [['Name'], ['key-0002']] },
  ];
  const hidden = { ...second, isHidden: true };

  test('is the only visible one with a list, or the named one', async () => {
    const book = workbookOf([{ name: 'Chart', isChart: true }, hidden, first]);
    expect(await read(book)).toMatchObject({
      rows: [{ label: 'key-0001' }],
      notes: ['keys.xlsx: only the sheet First counts, and not Second'],
    });
    expect((await read(book, { sheet: 'second' })).rows).toMatchObject([{ label: 'key-0002' }]);
    await expect(read(book, { sheet: 'Frist' })).rejects.toMatchObject({
      diagnostics: [{ message: 'the workbook has no sheet Frist with cells', hint: expect.stringContaining('First') }],
    });
    for (const sheets of [[first, second], [hidden], [{ rows: [['key-0001']] }, hidden]])
      await expect(read(workbookOf(sheets))).rejects.toMatchObject({
        diagnostics: [{ hint: expect.stringContaining('--sheet NAME') }],
      });
    await expect(read('label\na\n', { sheet: 'First' })).rejects.toThrow('is no workbook');
  });

  test('is chosen on the command line, in the library and in a migration, whose plan stays bound to it', async () => {
    const fixture = new MigrationFixture();
    await fixture.fill('key-', 2);
    fixture.write('keys.xlsx', workbookOf([first, second]));
    const plan = await fixture.json<PlanDocument>(0, 'plan', 'to-hsm', '--keys', 'keys.xlsx', '--sheet', 'Second');
    expect(plan).toMatchObject({ items: [{ label: 'key-0002' }] });
    const path = (name: string): string => join(fixture.dir, name);
    const session = await openSession({ devices: path('devices.yaml'), home: path('.keyferry') });
    const { items } = await session.plan('to-hsm', { keys: path('keys.xlsx'), sheet: 'Second' });
    expect(items).toMatchObject([{ label: 'key-0002' }]);
    for (const args of [['plan', 'to-hsm'], ['plan']]) await fixture.json(2, ...args, '--sheet', 'Second');

    const choose = (sheet: string) =>
      fixture.describe(`keys: keys.xlsx\nsheet: ${sheet}\ninputs: { wrapping_bits: 2048 }`);
    choose('Second');
    await fixture.json(0, 'migrate', '--out', 'friday.plan');
    choose('First');
    expect(await fixture.json(3, 'migrate', 'friday.plan', '--yes')).toMatchObject({
      runs: [],
      stages: [{ blocked: [{ examples: ['key-0002'], reason: expect.stringContaining('no longer in') }] }],
    });
    choose('Second');
    expect((await fixture.keyferry('survey', 'source')).stdout).toContain('keys.xlsx leaves out 1 key: key-0001');
    await fixture.migrate(0, 'friday.plan');
    expect(await fixture.labels('target')).toEqual(['key-0002']);
    await fixture.retire(0, 1);
    expect(await fixture.labels('source', '!key.encrypt')).toEqual(['key-0002']);
  });
});

test('a file that is no sound workbook is refused with the cause', async () => {
  const parts = workbookParts([{ rows: [['label'], ['a']] }]);
  const { 'xl/sheet0.xml': sheet = '', ...others } = parts;
  const changed = zipOf(parts);
  const checksum = changed.lastIndexOf('PK\x01\x02') + 16;
  changed.writeUInt8(changed.readUInt8(checksum) ^ 1, checksum);
  for (const [bytes, cause] of [
    [zipOf({ 'content.xml': '<a/>' }), 'it is another kind of ZIP archive'],
    [zipOf(others), 'its part xl/sheet0.xml is missing'],
    [zipOf({ ...parts, 'xl/sheet0.xml': sheet.slice(0, -30) }), 'its part xl/sheet0.xml is damaged'],
    [changed, 'its part xl/sheet0.xml is damaged'],
    [zipOf({ ...parts, 'xl/sheet0.xml': sheet.replace('"A2"', '"A1"') }), 'it has the cell A1 twice'],
    [workbookOf([{ isChart: true }]), 'it has no sheet with cells'],
  ] as const)
    await expect(read(bytes)).rejects.toThrow(cause);
});
