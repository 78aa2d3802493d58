import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readKeyList } from '../../../src/plan/selection/read-key-list.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

test.each([
  ['label,id,class', 'pay,0x01,secret-key', { id: '01', class: 'secret' }],
  ['label,id,class', 'pay,0x,private-key', { id: undefined, class: 'private' }],
  ['label,id,class', 'pay,%01%2F,Public Key Object', { id: '012f', class: 'public' }],
  ['CKA_LABEL,CKA_ID,CKA_CLASS', 'pay,01:02,CKO_PRIVATE_KEY', { id: '0102', class: 'private' }],
  ['OBJ_ATTR_LABEL,OBJ_ATTR_CLASS', 'pay,0x04', { class: 'secret' }],
  ['label,class,hmac-hash', 'pay,hmac-key,CKM_SHA384_HMAC', { class: 'secret' }],
  ['label,object id', 'pay,A-17', { id: undefined, columns: { 'object id': 'A-17' } }],
])('a list with the heading %s reads %s', async (heading, line, row) => {
  const file = join(folderOfTest(), 'keys.csv');
  writeFileSync(file, `${heading}\n${line}\n`);
  expect((await readKeyList(file, {})).rows).toMatchObject([{ label: 'pay', ...row }]);
});
