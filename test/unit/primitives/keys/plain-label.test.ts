import { expect, it } from 'vitest';
import { fileName, plainLabel } from '../../../../src/primitives/keys/plain-label.ts';

it.each([
  ['payments-1', 'payments-1'],
  ['team/app:key_2', 'team/app:key_2'],
  ['Zahlungen Süd 2.0', 'Zahlungen-Sud-2-0'],
  ['Straße  #7 (alt)', 'Strasse-7-alt-'],
  ['Łódź – café', 'Lodz-cafe'],
  ['ﬁrma №5', 'firma-No5'],
  ['', ''],
])('keeps a label readable: %s', (label, plain) => {
  expect(plainLabel(label)).toBe(plain);
});

it('keeps labels of other scripts, and long ones, apart', () => {
  const labels = ['платежи 1', 'платежи 2', '支払い', `${'x'.repeat(300)}1`, `${'x'.repeat(300)}2`];
  const plain = labels.map(plainLabel);
  expect(new Set(plain).size).toBe(labels.length);
  for (const text of plain) expect(text).toMatch(/^[a-zA-Z0-9:/_-]{8,210}$/);
  expect(plain[0]).toMatch(/^1-[0-9a-f]{8}$/);
});

it.each([
  ['prod/db', undefined, 'prod-db'],
  ['/db', '01', 'db-01'],
  ['(old) key:1', undefined, '-old-key:1'],
  ['', undefined, ''],
])('names the file of %j with the id %s', (label, id, name) => {
  expect(fileName(label, id)).toBe(name);
});

it('gives every label a file name that leaves room for an extension, and keeps long ids apart', () => {
  const names = [
    fileName('/'),
    fileName('\u0301'),
    ...['01', '02'].map((end) => fileName('a', 'ff'.repeat(200) + end)),
  ];
  expect(new Set(names).size).toBe(4);
  for (const name of names) expect(name).toMatch(/^[\w-]{1,237}$/);
});
