/** The three lists that people edit in a spreadsheet: keys, decisions to leave objects behind, and manifests. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { readManifest } from '../../../src/adapters/files/manifest.ts';
import { readKeyList } from '../../../src/plan/selection/read-key-list.ts';
import { labelHex } from '../../../src/primitives/keys/key-record.ts';
import { readLeaveList } from '../../../src/records/ledger/leave-list.ts';
import { workbookParts, zipOf } from '../../support/files/workbooks.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

/** Each character of a text becomes one byte. */
function saved(content: string | Buffer): string {
  const folder = folderOfTest();
  writeFileSync(join(folder, 'list.csv'), content, 'latin1');
  return join(folder, 'list.csv');
}
const keyList = (content: string | Buffer) => readKeyList(saved(content), {});

describe('a list in a code page', () => {
  const REMEDY = 'the file is not UTF-8; save it as "CSV UTF-8"';

  test.each([
    ['Windows-1252', 'label;owner\r\norders;M\xfcller\r\n', 2],
    ['UTF-8 with a damaged byte', 'label,wave\na,Z\xc3\xbcrich\nb,Z\xfcrich\n', 3],
    ['a wrong byte order mark', '\xef\xbb\xbflabel,owner\na,\xfc\n', 2],
  ])('is refused in %s, with its line and the workbook as another way', async (_what, csv, line) => {
    const message = `${REMEDY}, or give the workbook (xlsx) itself`;
    await expect(keyList(csv)).rejects.toMatchObject({ diagnostics: [{ line, message }] });
  });

  test('is refused under leave and as a manifest', () => {
    expect(() => readLeaveList(saved('label,by,reason\na,M\xfcller,unused\n'))).toThrow(`line 2, column 4: ${REMEDY}`);
    expect(() => readManifest(saved('path,key\na,k\nm\xe4rz,k\n'))).toThrow(`line 3, column 2: ${REMEDY}`);
  });

  const TEXT = 'label,owner\na,Бухгалтерия\n';
  test.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16LE', Buffer.from(`\ufeff${TEXT}`, 'utf16le')],
    ['UTF-16BE', Buffer.from(`\ufeff${TEXT}`, 'utf16le').swap16()],
  ])('is read once it is saved as %s', async (_name, bytes) => {
    expect(await keyList(bytes)).toMatchObject({
      rows: [{ label: 'a', columns: { owner: 'Бухгалтерия' } }],
      notes: [],
    });
  });
});

describe('a title', () => {
  test('needs no space, unless it may be a column of the user', async () => {
    expect(await keyList('KeyLabel,KeyId,NewLabel\na,01,b\n')).toMatchObject({
      rows: [{ label: 'a', id: '01', newName: { label: 'b' } }],
      notes: [],
    });
    expect(await keyList('Label,KeyId\na,K-17\n')).toMatchObject({
      rows: [{ label: 'a', id: undefined }],
      notes: ['list.csv: keyferry ignores the column KeyId, which resembles id'],
    });
  });

  test.each([
    ['NewLable', 'new-label'],
    ['NewKeyLabel', 'new-label'],
    ['Target name', 'new-label'],
    ['new.id', 'new-id'],
    ['hmac-hsah', 'hmac-hash'],
    ['KMS Key ARN', 'kms-key'],
  ])('%s is refused, unless the list has the column %s too', async (title, meant) => {
    const message = `the column ${title} resembles ${meant}`;
    await expect(keyList(`label,${title}\na,b\n`)).rejects.toMatchObject({ diagnostics: [{ message }] });
    expect((await keyList(`label,${title},${meant}\na,b,\n`)).notes).toHaveLength(1);
  });

  test.each([
    ['Waves', 'wave'],
    ['Clas', 'class'],
    ['elswhere', 'elsewhere'],
  ])('%s gets a warning', async (title, meant) => {
    expect((await keyList(`label,${title}\na,b\n`)).notes).toEqual([
      `list.csv: keyferry ignores the column ${title}, which resembles ${meant}`,
    ]);
  });

  test('of the user gets no warning', async () => {
    const titles = 'owner,date,type,kind,size,note,team,ip,kcv,trust,wave,AdoptSuccessor,TrustStatement';
    expect((await keyList(`label,${titles}\na\n`)).notes).toEqual([]);
  });
});

describe('a list of objects to leave behind', () => {
  const REASON = 'the application was shut down';

  const key = (id: string, kind = 'aes-256', label = 'a') => ({ label: labelHex(label), id, kind, class: 'secret' });
  const data = { label: labelHex('a'), id: '', kind: 'data' };

  test.each([
    ['a,,Data', [key('01'), data], [false, false]],
    ['a,,data', [key('01'), data], [false, true]],
    ['a,,', [key('01'), key('02')], [false, false]],
    ['a,,aes', [key('01', 'aes-128'), key('01')], [false, false]],
    [',01,', [key('01'), key('01', 'aes-256', 'b')], [false, false]],
    ['a,02,', [key('01'), key('02')], [false, true]],
    // No row could tell these objects apart, or name the first one more exactly.
    ['a,,', [key('01'), key('01')], [true, true]],
    ['a,,aes-256', [key(''), key('02')], [true, false]],
  ])('with the row %s covers only an object that it tells from the others', (row, objects, covered) => {
    const list = readLeaveList(saved(`label,id,type,by,reason\n${row},Platform team,${REASON}\n`));
    list.noteObjects(objects);
    expect(objects.map((object) => list.rowsFor(object).some(({ refusal }) => refusal === undefined))).toEqual(covered);
  });

  test('warns of a column that would narrow its rows', () => {
    expect(readLeaveList(saved(`label,KeyId,by,reason\na,02,Platform team,${REASON}\n`)).notes).toEqual([
      'list.csv: keyferry ignores the column KeyId, which resembles id.',
    ]);
  });
});

test.each([
  ['full rows', `<row>${'<c><v>1</v></c>'.repeat(100)}</row>`.repeat(30_001)],
  ['rows with gaps', `<row>${'<c><v>1</v></c>'.repeat(10)}<c r="CV1"><v>1</v></c></row>`.repeat(30_001)],
])('the cells of a workbook with %s are counted before any is parsed', async (_name, rows) => {
  const parts = { ...workbookParts([{ rows: [['label']] }]) };
  const sheet = Object.keys(parts).find((name) => parts[name]?.includes('sheetData')) ?? '';
  // The parser would stop at the first row, with another message.
  parts[sheet] = `<worksheet><sheetData><row r="x"/>${rows}</sheetData></worksheet>`;
  await expect(keyList(zipOf(parts))).rejects.toMatchObject({
    diagnostics: [{ message: expect.stringContaining('limit of 3,000,000 cells') }],
  });
});
