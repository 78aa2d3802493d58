/** The three lists that people edit in a spreadsheet: keys, decisions to leave objects behind, and manifests. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { conversionNotes } from '../../../src/adapters/files/conversion-notes.ts';
import { readManifest } from '../../../src/adapters/files/manifest.ts';
import { listedKeys } from '../../../src/plan/selection/listed-keys.ts';
import { readKeyList } from '../../../src/plan/selection/read-key-list.ts';
import { labelHex } from '../../../src/primitives/keys/key-record.ts';
import { readLeaveList } from '../../../src/records/ledger/leave-list.ts';
import { workbookParts, zipOf } from '../../support/files/workbooks.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

/** Each character of a text becomes one byte. `others` are files beside the list. */
function saved(content: string | Buffer, others: readonly string[] = []): string {
  const folder = folderOfTest();
  for (const path of others.map((name) => join(folder, name))) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, '');
  }
  writeFileSync(join(folder, 'list.csv'), content, 'latin1');
  return join(folder, 'list.csv');
}
const keyList = (content: string | Buffer) => readKeyList(saved(content), {});
const SAID = [expect.stringContaining('list.csv: the file is not UTF-8, so keyferry reads it as Windows-1252')];

describe('a list of keys in Windows-1252', () => {
  test('is read, with a note', async () => {
    const { rows, notes } = await keyList('label;owner\r\norders;M\xfcller \x96 5 \x80\r\n');
    expect([rows[0]?.columns, notes]).toEqual([{ owner: 'Müller – 5 €' }, SAID]);
  });

  test.each(['new-label', 'adopt-successor'])('gives no guessed name in %s', async (title) => {
    await expect(keyList(`label,${title}\na,b\xfcro\n`)).rejects.toMatchObject({
      diagnostics: [{ message: expect.stringContaining('can only guess the letters of büro') }],
    });
  });

  test.each([
    ['UTF-8 with a damaged byte', 'label,wave\na,Z\xc3\xbcrich\nb,Z\xfcrich\n', 3],
    ['a letter of DOS that would be trimmed as a space', 'label,new-label\r\na,Bogot\xa0\r\n', 2],
    ['such a letter at the start of a label', 'label\n\xa0rea\n', 2],
  ])('is not assumed for %s', async (_what, csv, line) => {
    await expect(keyList(csv)).rejects.toMatchObject({ diagnostics: [{ line, message: 'the file is not UTF-8' }] });
  });

  test('may have a no-break space inside a cell, and German quotation marks', async () => {
    const { rows } = await keyList('label,note\na,\x84gro\xdf\x93 5\xa0\x80\n');
    expect(rows[0]?.columns).toEqual({ note: '„groß“ 5\u00a0€' });
  });

  test('is not assumed after a byte order mark', async () => {
    await expect(keyList('\xef\xbb\xbflabel,owner\na,\xfc\n')).rejects.toMatchObject({ code: 'manifest-invalid' });
  });

  test.each([
    ['label\nkl\xe8\n', ['klè', 'other'], 0],
    ['label\nkl\xe8\n', ['klè', 'klč'], 1],
    ['kl\xe8\n', ['klè', 'klč'], 1],
    ['label\nkl\xe8\nkl\xe4\n', ['klè', 'klä'], 0],
    ['label,id\nkl\xe8,00\n', ['klè', 'klč'], 0],
  ])('%j among the keys %j has %i doubts', async (csv, labels, count) => {
    const keys = labels.map((label, at) => ({
      locator: {
        serial: '1',
        class: 'secret',
        type: 'aes',
        id: `0${at}`,
        label: labelHex(label),
        fingerprint: null,
      } as const,
    }));
    const { problems } = listedKeys(await keyList(csv), keys, { device: 'old' });
    expect(problems).toEqual(Array(count).fill(expect.stringContaining('could also mean "klč"')));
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
    ['Waves', 'wave'],
    ['Clas', 'class'],
    ['elswhere', 'elsewhere'],
    ['hmac-hashes', 'hmac-hash'],
  ])('%s gets a warning', async (title, meant) => {
    expect((await keyList(`label,${title}\na,b\n`)).notes).toEqual([
      `list.csv: keyferry ignores the column ${title}, which resembles ${meant}`,
    ]);
  });

  test('of the user gets no warning', async () => {
    const titles = 'owner,date,type,kind,size,note,team,ip,kcv,trust,wave,wave,AdoptSuccessor,TrustStatement';
    expect((await keyList(`label,${titles}\na\n`)).notes).toEqual([]);
  });
});

describe('a list of objects to leave behind', () => {
  const object = (label: string) => ({ label: labelHex(label), id: '01' });
  const REASON = 'the application was shut down';

  test('can be in Windows-1252, unless a row could mean another object', () => {
    const list = readLeaveList(saved(`label,DecidedBy,reason\nkl\xe8,Anna M\xfcller,${REASON}\n`));
    expect([list.find(object('klè')), list.notes]).toEqual([{ by: 'Anna Müller', reason: REASON }, SAID]);
    expect(() => list.find(object('klč'))).toThrow('could also mean "klč"');
  });

  test('warns of a column that would narrow its rows', () => {
    expect(readLeaveList(saved(`label,KeyId,by,reason\na,02,Anna Miller,${REASON}\n`)).notes).toEqual([
      'list.csv: keyferry ignores the column KeyId, which resembles id.',
    ]);
  });
});

describe('a manifest in Windows-1252', () => {
  test('is read if the folders confirm its paths', async () => {
    const path = saved('path,key,owner\nb\xfcro/m\xe4rz,k,M\xfcller\n', ['büro/märz']);
    expect(readManifest(path).rows).toMatchObject([{ values: { path: 'büro/märz' }, others: { owner: 'Müller' } }]);
    expect(await conversionNotes(path, [])).toEqual(SAID);
  });

  test.each([
    ['kl\xe8,k', ['klč'], 'can only guess'],
    ['kl\xe8/a,k', ['klè/a', 'klč/a'], 'could also mean "klč"'],
    ['a,kl\xe8', ['a'], 'can only guess'],
  ])('is refused with the row %j beside %j', (row, files, message) => {
    expect(() => readManifest(saved(`path,key\n${row}\n`, files))).toThrow(message);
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
