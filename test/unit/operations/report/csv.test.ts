import { describe, expect, test } from 'vitest';
import { csvCell, csvReport } from '../../../../src/operations/report/csv.ts';
import { readRunRecord } from '../../../../src/operations/status/run-record.ts';
import { collect } from '../../../support/journal/journal-fixtures.ts';
import { aPlanItem, aRecord, aReportJournal, REPORT_RUN } from '../../../support/journal/report-journal.ts';

describe('csvCell', () => {
  test.each([
    ['plain', 'plain'],
    ['a,b', '"a,b"'],
    ['say "hi"', '"say ""hi"""'],
    ['two\nlines', '"two\nlines"'],
    ['', ''],
  ])('quotes %j as RFC 4180 requires', (text, cell) => {
    expect(csvCell(text)).toBe(cell);
  });

  test.each(['=1+1', '+1', '-1', '@SUM(A1)', '\tx', '\rx'])(
    'keeps a spreadsheet from running %j as a formula',
    (text) => {
      expect(csvCell(text).replace(/^"/, '')).toMatch(/^'/);
    },
  );

  test('a formula is defused before it is quoted', () => {
    expect(csvCell('=HYPERLINK("http://x","y")')).toBe(`"'=HYPERLINK(""http://x"",""y"")"`);
  });

  test('a number stays a number, a missing value stays empty', () => {
    expect(csvCell(-1)).toBe('-1');
    expect(csvCell(null)).toBe('');
  });
});

describe('csvReport', () => {
  test('has these columns in this order, because scripts rely on them', async () => {
    const source = aRecord('payments-1', { bits: 128, kcv: 'a1b2c3' });
    const journal = await aReportJournal(
      [aPlanItem(0, source)],
      [
        {
          kind: 'item',
          item: 0,
          state: 'needs-attention',
          reason: 'the copies differ',
          target: { device: 'b', locator: { ...source.locator, serial: 'S2', id: '0b' }, kcv: 'd4e5f6' },
          verification: { method: 'encrypt-ecb', strength: 'strong', result: 'different' },
          error: {
            ...{ code: 'verification-failed', message: 'the target has another key' },
            ...{ outcome: 'applied', scope: 'item', hint: '' },
          },
        },
      ],
    );
    const [heading = '', row = ''] = await collect(csvReport(readRunRecord(journal, false)));
    await journal.close();
    const cells = row.trimEnd().split(',');
    expect(
      heading
        .trimEnd()
        .split(',')
        .map((name, index) => [name, cells[index]]),
    ).toEqual([
      ['run', REPORT_RUN],
      ['key', '0000000000000000'],
      ['label', 'payments-1'],
      ['id', '0a'],
      ['class', 'secret'],
      ['type', 'aes'],
      ['bits', '128'],
      ['state', 'needs-attention'],
      ['reason', 'the copies differ'],
      ['source_serial', 'S1'],
      ['source_kcv', 'a1b2c3'],
      ['target_serial', 'S2'],
      ['target_id', '0b'],
      ['target_kcv', 'd4e5f6'],
      ['verification_method', 'encrypt-ecb'],
      ['verification_strength', 'strong'],
      ['verification_result', 'different'],
      ['error_code', 'verification-failed'],
      ['error_message', 'the target has another key'],
      ['target_uri', ''],
      ['wave', ''],
      ['list_columns', ''],
    ]);
  });

  test('has one row per item, as many cells as the heading, and CRLF line ends', async () => {
    const items = [aPlanItem(0, aRecord('payments-1')), aPlanItem(1, aRecord('=cmd|x'))];
    const journal = await aReportJournal(items, []);
    const lines = await collect(csvReport(readRunRecord(journal, false)));
    await journal.close();
    expect(lines).toHaveLength(3);
    expect(lines.every((line) => line.endsWith('\r'))).toBe(true);
    const [heading, ...rows] = lines.map((line) => line.split(','));
    expect(rows.map(({ length }) => length)).toEqual([heading?.length, heading?.length]);
    expect(rows.map((row) => row[2])).toEqual(['payments-1', "'=cmd|x"]);
  });
});
