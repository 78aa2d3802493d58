import { mkdirSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { files as adapter } from '../../../../src/adapters/files/adapter.ts';
import { changedManifest, readManifest } from '../../../../src/adapters/files/manifest.ts';
import { planAgain } from '../../../../src/plan/saved/plan-again.ts';
import type { Template } from '../../../../src/playbook/model.ts';
import { planned } from '../../../support/playbooks/plan-making.ts';
import {
  anAction,
  anExpression,
  aPlaybook,
  aStep,
  literal,
  PLACE,
  takes,
} from '../../../support/playbooks/plan-playbook.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const SHA256 = 'ab'.repeat(32);

function aManifest(content: string, name = 'files.csv', files: readonly string[] = ['a', 'b', 'c']): string {
  const folder = folderOfTest();
  for (const file of files) writeFileSync(join(folder, file), file);
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

async function planOf(manifest: string) {
  const over = { kind: 'files' as const, adapter, files: literal(manifest), isManifest: true, place: PLACE };
  const playbook = aPlaybook({ over, each: [] });
  return { playbook, ...(await planned({ playbook })) };
}

/** For each item: its label, and the reason without the folder if it is blocked. */
async function decisions(manifest: string): Promise<unknown[]> {
  const { items } = await planOf(manifest);
  const folder = manifest.slice(0, manifest.lastIndexOf('/') + 1);
  return items.map(({ label, action, reason }) =>
    action === 'move' ? label : [label, reason?.replaceAll(folder, '')],
  );
}

describe('a manifest as CSV', () => {
  test('can have quotes, a byte order mark, Windows line ends and columns in any order', () => {
    const text = `\ufeffkey,path,iv,new-key\r\n"say ""k1"", twice",a,00ff,\r\n\r\n"two\nlines",b,,k2\r\n`;
    expect(readManifest(aManifest(text)).rows.map(({ values, problem }) => [values, problem])).toEqual([
      [{ key: 'say "k1", twice', path: 'a', iv: '00ff' }, null],
      [{ key: 'two\nlines', path: 'b', 'new-key': 'k2' }, null],
    ]);
  });

  test.each([
    ['semicolons', 'path;key;iv;new-key\na b;k,1;00FF;\n"c;d";k2;;k3\n'],
    ['an announced separator', 'sep=;\r\npath;key;iv;new-key\r\na b;k,1;00FF;\r\n"c;d";k2;;k3\r\n'],
    [
      'a title, comments and further columns',
      'Files, May\n\nid;path;key;iv;new-key;Date\n# first; second\n#1;a b;k,1;00FF;;x\n2;"c;d";k2;;k3;\n#end',
    ],
    ['tabs', 'path\tkey\tiv\tnew-key\na b\tk,1\t00FF\t\nc;d\tk2\t\tk3\n'],
    ['old Macintosh line ends', 'path,key,iv,new-key\ra b,"k,1",00FF,\rc;d,k2,,k3\r'],
    ['other headings', '"Path",KEY, Iv ,New Key\na b,"k,1",00FF,\nc;d,k2,,k3\n'],
    ['spaces around cells', 'path, key, iv, new-key\na b , "k,1 " ,00FF , \nc;d,k2,,\u00a0k3\n'],
    ['empty columns and rows', 'path,key,iv,new-key,,\na b,"k,1",00FF,,,\n,,,,,\n  \nc;d,k2,,k3,,\n'],
    ['missing cells at the end of a row', 'path,key,iv,new-key\na b,"k,1",00FF\nc;d,k2,,k3\n'],
    ['bytes with colons or a prefix', 'path,key,iv,new-key\na b,"k,1",00:FF,\nc;d,k2,0x,k3\n'],
  ])('has the same values with %s, and can be written again', (_form, text) => {
    const values = (path: string) => readManifest(path).rows.map((row) => row.problem ?? row.values);
    const manifest = aManifest(text);
    expect(values(manifest)).toEqual([
      { path: 'a b', key: 'k,1', iv: '00FF' },
      { path: 'c;d', key: 'k2', 'new-key': 'k3' },
    ]);
    const again = changedManifest(
      readManifest(manifest),
      new Map([[1, { key: 'k3', algorithm: 'aes-cbc', 'new-key': '' }]]),
    );
    expect(values(aManifest(again))).toEqual([
      { path: 'a b', key: 'k,1', iv: '00FF' },
      { path: 'c;d', key: 'k3', algorithm: 'aes-cbc' },
    ]);
  });

  test.each(['utf16le', 'swapped'])('can be in UTF-16 (%s)', (order) => {
    const bytes = Buffer.from('\ufeffpath\tkey\nMüller\tk\n', 'utf16le');
    const manifest = aManifest('');
    writeFileSync(manifest, order === 'swapped' ? bytes.swap16() : bytes);
    expect(readManifest(manifest).rows).toMatchObject([{ values: { path: 'Müller', key: 'k' } }]);
  });

  test.each([
    ['path,key,algoritm\na,k,aes-cbc\n', 1, 10, 'unknown column "algoritm"', 'did you mean algorithm?'],
    ['sep=;\npath;key;SHA-256\na;k;b\n', 2, 10, 'unknown column "SHA-256"', 'did you mean sha256?'],
    ['a,k\npath,key\n', 1, 1, 'this row above the heading names a file or an algorithm', 'move it below the heading'],
    [
      'gone,k,aes-kw\npath,key,algorithm\n',
      1,
      1,
      'this row above the heading names a file or an algorithm',
      'move it below the heading',
    ],
    ['path,key\r"a,k\r', 2, 1, 'the quotes in this cell do not match', 'write a quote inside quotes twice'],
    ['path,iv\na,00\n', 1, 1, 'the heading has no column key', undefined],
    ['path,key,path\na,k,b\n', 1, 10, 'the column path appears twice', undefined],
    ['path,key\na,k\nb,"k\nc,k\n', 3, 3, 'the quotes in this cell do not match', 'write a quote inside quotes twice'],
    ['', 1, 1, 'the heading has no column path', undefined],
    [
      '[{"path":"a","key":"k"}]',
      1,
      1,
      'this is a JSON array, not JSON lines',
      "write each object on a line of its own, for example with: jq -c '.[]' FILE",
    ],
  ])('is refused as a whole for a mistake that concerns every row: %j', (text, line, column, message, hint) => {
    const file = aManifest(text);
    expect(() => readManifest(file)).toThrow(
      expect.objectContaining({
        code: 'manifest-invalid',
        diagnostics: expect.arrayContaining([{ file, line, column, message, ...(hint === undefined ? {} : { hint }) }]),
      }),
    );
  });

  test('reports an IV that a spreadsheet has probably rounded', () => {
    const rows = ['a,k,1122334455667780', 'b,k,0x1122334455667780', 'c,k,11223344556677889900112233445566'];
    expect(readManifest(aManifest(`path,key,iv\n${rows.join('\n')}\n`)).rows.map(({ problem }) => problem)).toEqual([
      'files.csv:2:5: a spreadsheet has probably rounded iv; if it is correct, write 0x before it',
      null,
      null,
    ]);
  });

  test('blocks only the file of a row with a mistake', async () => {
    const rows = [
      'a,k,,',
      'b,,,',
      'c,k,123,',
      'd,k,,',
      `folder,k,,`,
      `e,k,,${SHA256.slice(2)}`,
      'f,k,,,more',
      ',k,,',
      `g,k,00,${SHA256}`,
      'h,k,6.162E+30,',
      'i,k',
    ];
    const names = ['a', 'b', 'c', 'e', 'f', 'g', 'h', 'i'];
    const manifest = aManifest(`path,key,iv,sha256\n${rows.join('\n')}`, 'files.csv', names);
    mkdirSync(join(manifest, '../folder'));
    expect(await decisions(manifest)).toEqual([
      'a',
      ['b', 'files.csv:3:3: the row names no key'],
      ['c', 'files.csv:4:5: iv must be bytes in hex'],
      ['d', 'files.csv:5: there is no file d'],
      ['folder', 'files.csv:6: folder is not a file'],
      ['e', 'files.csv:7:6: sha256 must be 32 bytes in hex'],
      ['f', 'files.csv:8:7: there is no heading for "more"'],
      ['files.csv:9', 'files.csv:9:1: the row names no path'],
      'g',
      ['h', 'files.csv:11:5: iv must be bytes in hex; a spreadsheet has rounded it'],
      ['i', 'files.csv:12:1: the row has 2 cells and no line end, so the list may be cut off here'],
    ]);
  });

  test('names files in any form of their accents, unless two files have it', async () => {
    const [separate, joined] = ['e\u0301', '\u00e9'];
    const rows = `path,key\n${joined}1,k\n${separate}2,k\n${joined}${separate},k\n`;
    const files = [`${separate}1`, `${joined}2`, `${separate}${joined}`, joined + joined];
    expect(await decisions(aManifest(rows, 'files.csv', files))).toEqual([
      `${joined}1`,
      `${separate}2`,
      [`${joined}${separate}`, `files.csv:4: there is no file ${joined}${separate}`],
    ]);
  });

  test('blocks a file with two rows, even if one row names a link to the file', async () => {
    const manifest = aManifest('path,key\na,k1\nb,k1\n./a,k2\nlink,k1\nc,k1\n');
    symlinkSync('b', join(manifest, '../link'));
    expect(await decisions(manifest)).toEqual([
      ['a', 'files.csv:2: the same file is listed at files.csv:4'],
      ['b', 'files.csv:3: the same file is listed at files.csv:5'],
      ['./a', 'files.csv:4: the same file is listed at files.csv:2'],
      ['link', 'files.csv:5: the same file is listed at files.csv:3'],
      'c',
    ]);
  });
});

test('a manifest as JSON lines reports mistakes by line', async () => {
  const lines = [
    '{"path":"a","key":"k","aad":null}',
    '{"path":"b","key":"k","vi":"00"}',
    '{"path":"c","key":7}',
    '["c"]',
    '{"path":',
  ];
  expect(await decisions(aManifest(`${lines.join('\n')}\n`, 'files.jsonl'))).toEqual([
    'a',
    ['b', 'files.jsonl:2:23: unknown field "vi"; did you mean iv?'],
    ['c', 'files.jsonl:3:13: key must be text in quotes'],
    ['files.jsonl:4', 'files.jsonl:4:1: the line is not a JSON object'],
    ['files.jsonl:5', expect.stringMatching(/^files.jsonl:5:\d+: the line is not a JSON object$/)],
  ]);
});

test('every change since the plan is noticed: of a file with the same size, and of its row', async () => {
  const rows = ['a,k,00', 'b,k,01', 'c,k,02'];
  const manifest = aManifest(`path,key,iv\n${rows.join('\n')}\n`);
  const { plan, devices, playbook } = await planOf(manifest);
  const again = () => planAgain(plan, { devices, playbook, inputs: plan.head.inputs, version: '0.0.0' });
  expect((await again()).size).toBe(0);
  utimesSync(join(manifest, '../a'), 1, new Date('2030-01-02T03:04:05Z'));
  writeFileSync(manifest, 'path,key,iv\na,k,00\nb,k,ff\n');
  expect([...(await again())]).toEqual([
    [0, { reason: 'the file was changed at 2030-01-02T03:04:05.000Z', isSameObject: false }],
    [1, { reason: 'its row in the manifest has changed: iv', isSameObject: true }],
    [2, { reason: 'the manifest no longer lists it', isSameObject: false }],
  ]);
});

describe('a rewritten manifest', () => {
  const changes = new Map([[1, { key: 'k9', 'new-key': '', iv: 'ff' }]]);

  test('as CSV keeps all other rows as they are, and gets a column only if it needs one', () => {
    const text = 'path,key\na,"k,1"\n"b ""x""",k2\nc\n';
    expect(changedManifest(readManifest(aManifest(text)), changes)).toBe(
      'path,key,iv,new-key\na,"k,1",,\n"b ""x""",k9,ff,\nc,,,\n',
    );
    const full = 'iv,path,key,new-key\n00,a,k1,\n00,b,k2,k9\n';
    expect(changedManifest(readManifest(aManifest(full)), changes)).toBe(full.replace('00,b,k2,k9', 'ff,b,k9,'));
  });

  test('keeps the title, the comments and the columns of the user', () => {
    const text = 'Our files\nNote,path,key,iv,new-key,note\n# one\nx,a,k1,,,\n# two\n"y,z",b,k2,,,w\n# three\n';
    expect(changedManifest(readManifest(aManifest(text)), changes)).toBe(text.replace('k2,', 'k9,ff'));
    const lines = '{"path":"a","key":"k1"}\n{"path":"b","key":"k2","tenant":7}\n';
    expect(changedManifest(readManifest(aManifest(lines)), changes)).toBe(lines.replace('"k2"', '"k9","iv":"ff"'));
  });

  test('as JSON lines keeps also lines that it cannot read', () => {
    const lines = ['{"key":"k1", "path":"a"}', '{"path":"b","key":"k2","new-key":"k9"}', '{broken'];
    expect(changedManifest(readManifest(aManifest(lines.join('\n'), 'files.jsonl')), changes)).toBe(
      `${lines[0]}\n{"path":"b","key":"k9","iv":"ff"}\n{broken\n`,
    );
  });
});

test('a device is asked about each key once, however many files name it', async () => {
  const names = Array.from({ length: 600 }, (_, at) => `f${at}`);
  const rows = names.map((name, at) => `${name},k${at % 2}`);
  const manifest = aManifest(`path,key\n${rows.join('\n')}\n`, 'files.csv', names);
  const name: Template = {
    kind: 'expression',
    expression: anExpression([{ kind: 'item' }], (scope) => scope.item?.key, 'string'),
  };
  const find = aStep('source', anAction('find-key', 'read', { input: takes('name') }), { with: { name } });
  const over = { kind: 'files' as const, adapter, files: literal(manifest), isManifest: true, place: PLACE };
  const { source, plan } = await planned({ playbook: aPlaybook({ over, each: [find] }) });
  expect(plan.items).toHaveLength(600);
  expect(source.previewed.filter(({ action }) => action === 'find-key').map(({ args }) => args.name)).toEqual([
    'k0',
    'k1',
  ]);
});

test.each([
  ['aad', `a,k,${'a'.repeat(20_000_000)}`, '2:5'],
  ['path', `"${'""'.repeat(5_000_000)}",k,`, '2:1'],
])('a huge cell in the column %s blocks its row with a short reason', async (column, row, place) => {
  expect(await decisions(aManifest(`path,key,aad\n${row}\nb,k,\n`))).toEqual([
    [expect.stringMatching(/^.{1,20}$/), `files.csv:${place}: ${column} is longer than 1048576 characters`],
    'b',
  ]);
});
