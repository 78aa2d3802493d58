/** Tests the workbook of `survey`: which cells it marks, what it offers, and that it works as the list of keys. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { strFromU8, unzipSync } from 'fflate';
import { expect, test } from 'vitest';
import { readKeyList } from '../../src/plan/selection/read-key-list.ts';
import { withKeyPairs } from '../support/kms/key-pairs.ts';
import { AWKWARD_NAMES, withAwkwardNames } from '../support/migration/awkward-names.ts';
import { type MigrationFixture, simulated, waits } from '../support/migration/migration-fixture.ts';
import { fillWorkbook, markedCells } from '../support/migration/questionnaire.ts';

async function survey(fixture: MigrationFixture, name = 'keys.xlsx'): Promise<string> {
  const { code, stdout, stderr } = await fixture.keyferry('survey', '--out', name);
  return `${code} ${stdout}${stderr}`;
}

const sheetOf = ({ dir }: MigrationFixture): string =>
  strFromU8(unzipSync(readFileSync(join(dir, 'keys.xlsx')))['xl/worksheets/sheet1.xml'] ?? new Uint8Array());

test('the workbook and the CSV keep every name, and the answered workbook is never replaced', async () => {
  const fixture = await withAwkwardNames();
  expect(await survey(fixture)).toMatch(/^0 .*2 keys \(1-2, 0007\): another key has the same material/s);
  await survey(fixture, 'keys.csv');
  expect(readFileSync(join(fixture.dir, 'keys.csv'), 'utf8')).toMatch(/^\ufefflabel,.*\n'0007,0x01,/s);
  for (const name of ['keys.xlsx', 'keys.csv']) {
    const { rows, notes } = await readKeyList(join(fixture.dir, name), {});
    expect([new Map(rows.map(({ label, id }) => [label, id])), notes]).toEqual([AWKWARD_NAMES, []]);
  }
  const path = join(fixture.dir, 'keys.xlsx');
  expect(await markedCells(path)).toMatchObject({
    '0007': ['owner', 'wave', 'elsewhere'],
    Schlüssel: ['owner', 'wave', 'elsewhere', 'extractable'],
  });
  expect(await survey(fixture)).toContain('is kept as keys.xlsx.earlier');

  await fillWorkbook(path, () => ({ owner: 'Cards', wave: '1', elsewhere: 'none', extractable: 'true' }));
  const answered = readFileSync(path);
  expect(await survey(fixture)).toMatch(/^2 .*it was left as it is/s);
  expect(readFileSync(path)).toEqual(answered);
  fixture.describe('keys: keys.xlsx\ninputs: { wrapping_bits: 2048, allow_lost: name }');
  await fixture.migrate(0, '--wave', '1');
  const { stdout: page } = await fixture.keyferry('report', '--all', '--format', 'html');
  expect(page).toMatch(/can read the value of 1 copy on target<\/b>[^<]*: Schlüssel\./);
  expect(page).toMatch(/Accepted losses<\/dt><dd><div>For all keys of 1 run: the loss of name\./);
});

test('two keys with one label are flagged, and the same answer in each of their rows counts for both', async () => {
  const fixture = await withAwkwardNames([
    ['first', '0a'],
    ['report', '0b'],
    ['report', '0c'],
  ]);
  expect(await survey(fixture)).toContain('2 keys (report): another key has the same label.');
  await fillWorkbook(join(fixture.dir, 'keys.xlsx'), () => ({ elsewhere: 'none' }));
  fixture.describe('keys: keys.xlsx\ninputs: { wrapping_bits: 2048 }');
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  expect(waits(await fixture.retire(4, 3, '--skip-wait'))).toEqual(['signatures']);
});

test('a key that only signs is asked only about its successor, and a move asks it nothing', async () => {
  const signer = { type: 'ec', uses: ['sign'] } as const;
  const pairs = [
    { ...signer, label: 'moved' },
    { ...signer, label: 'replaced', isExportable: false },
  ];
  const fixture = await withKeyPairs(pairs, simulated('target', 'pkcs11'));
  await survey(fixture);
  expect(await markedCells(join(fixture.dir, 'keys.xlsx'))).toEqual({
    moved: ['owner', 'wave'],
    replaced: ['owner', 'wave', 'trust-statement', 'subject'],
  });
});

test('a key with two purposes gets their usages and losses as lists, and these answers are enough', async () => {
  const fixture = await withKeyPairs([{ label: 'mail', type: 'rsa', uses: ['sign', 'decrypt'] }]);
  await survey(fixture);
  const lists = [...sheetOf(fixture).matchAll(/<formula1>&quot;(.*?)&quot;/g)].map(([, list]) => list);
  expect(lists).toEqual(expect.arrayContaining(['ENCRYPT_DECRYPT,SIGN_VERIFY', 'sign,decrypt']));
  const answers = { elsewhere: 'none', 'kms-usage': 'SIGN_VERIFY', 'allow-lost': 'decrypt' };
  await fillWorkbook(join(fixture.dir, 'keys.xlsx'), () => answers);
  fixture.describe('keys: keys.xlsx\nescrow: spare\ninputs: { wrapping_bits: 2048 }');
  await fixture.migrate(0);
});

test('a key with the disposition destroy counts as one without a copy, also if another key has its material', async () => {
  const fixture = await withAwkwardNames();
  const decision = "{ keys: ['1-2'], disposition: destroy, decided-by: Security office, decision-reason: a duplicate }";
  fixture.describe(`decisions: [${decision}]\ninputs: { wrapping_bits: 2048 }`);
  await fixture.keyferry('migrate', '--yes');
  expect((await fixture.json(0, 'overview')).sentence).toContain('The destruction of 1 key without a copy');
});
