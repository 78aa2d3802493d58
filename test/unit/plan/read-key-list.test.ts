import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readKeyList } from '../../../src/plan/selection/read-key-list.ts';
import { preparedCellIn } from '../../../src/records/plans/key-list.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

const ID = '1234abcd-12ab-34cd-56ef-1234567890ab';
const ARN = 'arn:aws:kms:eu-west-1:111122223333';

function read(csv: string): ReturnType<typeof readKeyList> {
  const file = join(folderOfTest(), 'keys.csv');
  writeFileSync(file, `${csv}\n`);
  return readKeyList(file, {});
}

test.each([ID, ID.toUpperCase(), `mrk-${ID.replaceAll('-', '')}`, 'alias/a/b', `${ARN}:key/${ID}`, `${ARN}:alias/a`])(
  '%s names a prepared key',
  async (cell) => {
    expect((await read(`label,KMS key\norders,${cell}\nmail,`)).rows.map(preparedCellIn)).toEqual([cell, undefined]);
  },
);

test.each([
  [`kms-key\norders,${ID.slice(1)}`, 'is no name of a KMS key'],
  ['kms-key\norders,shop/orders', 'is no name of a KMS key'],
  [`kms-key,wave\norders,${ID},1\nmail,${ARN}:key/${ID},2`, `row 2 names the KMS key ${ID} too`],
  [`kms-key,kms_key\norders,${ID},`, 'the column kms_key would be ignored'],
])('the list label,%j is refused', async (csv, message) => {
  await expect(read(`label,${csv}`)).rejects.toMatchObject({
    diagnostics: [{ message: expect.stringContaining(message) }],
  });
});

test('the titles of new names need no space', async () => {
  expect((await read('Label,NewLabel,NewId\norders,sales,0a')).rows).toMatchObject([
    { newName: { label: 'sales', id: '0a' } },
  ]);
});
