/** The columns `type` and `id` of the list `leave`, for objects whose names are alike. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { labelHex } from '../../../../src/primitives/keys/key-record.ts';
import { readLeaveList } from '../../../../src/records/ledger/leave-list.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const OBJECTS = [
  { class: 'secret', type: 'aes', kind: 'aes-128' },
  { class: 'secret', type: 'aes', kind: 'aes-256' },
  { class: 'private', type: 'other', kind: 'ed25519' },
  { class: 'secret', type: 'other', kind: 'other' },
  { kind: 'certificate' },
  { kind: 'data' },
];
const ALL = OBJECTS.map(({ kind }) => kind);

test.each([
  ['aes-256', ['aes-256']],
  ['aes', ['aes-128', 'aes-256']],
  ['ed25519', ['ed25519']],
  ['certificate', ['certificate']],
  ['Certificate', ['certificate']],
  ['AES-256', ['aes-256']],
  ['other', ['other', 'certificate']],
  ['rsa-2048', []],
  ['', ALL],
  ['test key', ALL],
  ['AES', ALL],
])('the type "%s" covers %j', (type, kinds) => {
  const file = join(folderOfTest(), 'leave.csv');
  writeFileSync(file, `label,id,by,reason,type\nweb,0x01,Security office,never used,${type}\n`);
  const list = readLeaveList(file);
  const covered = OBJECTS.filter((object) => list.find({ label: labelHex('web'), id: '01', ...object }));
  expect(covered.map(({ kind }) => kind)).toEqual(kinds);
});

test.each(['"pay "', 'pay '])('the label %j does not leave its twin without the space behind', (cell) => {
  const file = join(folderOfTest(), 'leave.csv');
  const find = (id: string, label: string, objectId: string) => {
    writeFileSync(file, `label,id,by,reason\n${cell},${id},Security office,never used\n`);
    return readLeaveList(file).find({ label: labelHex(label), id: objectId, kind: 'aes-256' });
  };
  expect(() => find('', 'pay ', '04')).toThrow('give the row the id of its object');
  expect([find('04', 'pay ', '04')?.by, find('04', 'pay', '03')]).toEqual(['Security office', undefined]);
});
