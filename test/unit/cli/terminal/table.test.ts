import { stripVTControlCharacters } from 'node:util';
import { describe, expect, test } from 'vitest';
import { displayWidth } from '../../../../src/cli/terminal/display-width.ts';
import { createStyles } from '../../../../src/cli/terminal/styles.ts';
import { type Cell, type Column, tableLines } from '../../../../src/cli/terminal/table.ts';
import { collect } from '../../../support/journal/journal-fixtures.ts';

const plain = createStyles(false);

async function render(
  rows: readonly (readonly Cell[])[],
  columns: readonly Column[],
  width: number | null = null,
): Promise<string[]> {
  const lines: string[] = [];
  for await (const line of tableLines(rows, { columns, styles: plain, width })) lines.push(line);
  return lines;
}

describe('tableLines', () => {
  const columns = [{ title: 'LABEL', shrinkTo: 6 }, { title: 'N', align: 'right' }, { title: 'WHY' }] as const;

  test('aligns by display width, also with wide characters and combining marks', async () => {
    expect(
      await render(
        [
          ['密钥', '1', 'x'],
          ['e\u0301', '23', 'y'],
        ],
        columns,
      ),
    ).toEqual(['LABEL   N  WHY', '密钥    1  x', 'e\u0301      23  y']);
  });

  test('escapes characters that could control the terminal', async () => {
    const [, row] = await render([['\u001b]0;owned\u0007', '1', 'a\nb']], columns);
    expect(row).toBe('\\x1b]0;owned\\x07  1  a\\x0ab');
  });

  test('fits the terminal by shrinking only the columns that may shrink', async () => {
    const lines = await render([['a-very-long-label-of-a-key', '12345', 'fixed']], columns, 24);
    expect(lines.map(displayWidth).every((cells) => cells <= 24)).toBe(true);
    expect(lines[1]).toMatch(/^a-very-\S*… {2}12345 {2}fixed$/);
  });

  test('widens only the row of a very long cell, and cuts nothing without a terminal', async () => {
    const long = 'x'.repeat(10_000);
    const [heading, ordinary, longest] = await render(
      [
        ['payments-1', '1', 'a'],
        [long, '2', 'b'],
      ],
      columns,
    );
    expect([heading?.length, ordinary?.length]).toEqual([72, 70]);
    expect(longest).toBe(`${long}  2  b`);
  });

  describe('with sentences in the last column', () => {
    const sentences = [
      { title: 'LABEL', shrinkTo: 9, cut: 'middle' },
      { title: 'STATE' },
      { title: 'WHY', wraps: true },
    ] as const;
    const why = 'the key is there already, under the name of payments-old';
    const words = (lines: readonly string[]): string =>
      lines
        .map((line) => line.trim())
        .join(' ')
        .replaceAll(/ +/g, ' ');

    test('continues a sentence in its column if there is enough room', async () => {
      expect(await render([['payments-0001', 'skip', why]], sentences, 56)).toEqual([
        'LABEL          STATE  WHY',
        'payments-0001  skip   the key is there already, under',
        '                      the name of payments-old',
      ]);
    });

    test('puts a whole sentence on its own lines if there is too little room', async () => {
      const lines = await render([['payments-0001', 'skip', why]], sentences, 40);
      expect(lines).toEqual([
        'LABEL          STATE  WHY',
        'payments-0001  skip',
        '    the key is there already, under the',
        '    name of payments-old',
      ]);
      expect(words(lines)).toContain(why);
    });

    test('shrinks other columns to make room for a short sentence', async () => {
      expect(await render([['payments-0001', 'skip', 'no use']], sentences, 26)).toEqual([
        'LABEL        STATE  WHY',
        'payme…-0001  skip   no use',
      ]);
    });

    test('leaves out the last column if it is empty', async () => {
      expect(await render([['payments-0001', 'move', '']], sentences, 22)).toEqual([
        'LABEL          STATE',
        'payments-0001  move',
      ]);
    });

    test.each([12, 20, 30, 45, 60, 200])('loses no word at %i columns', async (width) => {
      expect(words(await render([['payments-0001', 'skip', why]], sentences, width))).toContain(why);
    });

    test('also wraps rows that come after the column widths are fixed', async () => {
      const rows = Array.from({ length: 600 }, (_, index) => [`k-${index}`, 'skip', index === 599 ? why : '']);
      expect(words(await render(rows, sentences, 40))).toContain(why);
    });

    test('colours each line separately', async () => {
      const red = (text: string): string => `<${text}>`;
      const lines = await render([['k', 'skip', { text: why, paint: red }]], sentences, 30);
      for (const line of lines.slice(2)) expect(line).toMatch(/^ {4}<.*>$/);
    });
  });

  test('cuts labels in the middle, so that different ends stay visible', async () => {
    const columns = [{ title: 'LABEL', shrinkTo: 12, cut: 'middle' }, { title: 'STATE' }] as const;
    const rows = [
      ['payments-0001', 'move'],
      ['payments-0002', 'move'],
    ];
    const [, first, second] = await render(rows, columns, 19);
    expect(first).not.toBe(second);
    expect(first).toBe('paymen…-0001  move');
  });

  test('shrinks an important column last', async () => {
    const columns = [
      { title: 'LABEL', shrinkTo: 4, isImportant: true },
      { title: 'ID', shrinkTo: 4 },
    ] as const;
    expect((await render([['payments-0001', '0123456789abcdef']], columns, 21))[1]).toBe('payments-0001  01234…');
    expect((await render([['payments-0001', '0123456789abcdef']], columns, 14))[1]).toBe('payment…  012…');
  });

  test('ends a coloured heading without spaces if its last title has no room', async () => {
    const columns = [{ title: 'LABEL' }, { title: 'WHY', wraps: true }] as const;
    const options = { columns, styles: createStyles(true), width: 13 };
    const [heading = ' '] = await collect(tableLines([['payments-0001', '']], options));
    expect(stripVTControlCharacters(heading)).toBe('LABEL');
  });

  test('cuts nothing without a terminal', async () => {
    const label = 'x'.repeat(300);
    const [, row] = await render([[label, '1', '']], columns);
    expect(row).toContain(label);
  });

  test('pads a cell before it colours the text', async () => {
    const red = (text: string): string => `<${text}>`;
    expect(await render([[{ text: 'ab', paint: red }, '1', '']], columns)).toEqual(['LABEL  N  WHY', '<ab>     1']);
  });

  test('returns no lines if there are no rows', async () => {
    expect(await render([], columns)).toEqual([]);
  });

  test('yields the heading before it has read all rows', async () => {
    let made = 0;
    async function* rows(): AsyncIterable<readonly Cell[]> {
      for (; made < 2_000; made += 1) yield [String(made)];
    }
    const lines = tableLines(rows(), { columns: [{ title: 'N' }], styles: plain, width: null })[Symbol.asyncIterator]();
    expect((await lines.next()).value).toBe('N');
    expect(made).toBeLessThan(1_000);
  });
});
