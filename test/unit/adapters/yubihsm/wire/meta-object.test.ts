import { expect, test } from 'vitest';
import { decodeMetaObject } from '../../../../../src/adapters/yubihsm/wire/meta-object.ts';
import { applicationName } from '../../../../../src/device/names/application-name.ts';
import { type KeyRecord, labelHex } from '../../../../../src/primitives/keys/key-record.ts';

const HEAD = `${labelHex('MDB1')} 03 1a2b 05`;
const decode = (hex: string) => decodeMetaObject(Buffer.from(hex.replaceAll(' ', ''), 'hex'));

test.each([
  ['', {}],
  ['01 0003 aabbcc', { id: 'aabbcc' }],
  ['04 0001 62 02 0001 61 03 0001 ff 01 0000', { label: '61', publicId: 'ff', publicLabel: '62' }],
])('a meta object with the items %j is read', (items, name) => {
  expect(decode(`${HEAD} ${items}`)).toEqual({ target: { type: 3, id: 0x1a2b, sequence: 5 }, name });
});

test.each([
  labelHex('MDB1'),
  `${labelHex('MDB2')} 03 1a2b 05`,
  `${HEAD} 05 0001 aa`,
  `${HEAD} 01 00`,
  `${HEAD} 01 0002 aa`,
])('%s is no meta object', (hex) => {
  expect(decode(hex)).toBeNull();
});

test.each([
  [{ id: 'aabbcc' }, undefined, { id: 'aabbcc' }],
  [{ label: '61' }, undefined, { label: 'a', publicLabel: 'own' }],
  [{ label: '61', publicLabel: '61' }, { id: '07' }, { label: 'a', id: '07' }],
  [{ label: '61', id: 'aabbcc' }, { label: 'own', id: '1a2b' }, undefined],
  [{ label: 'ff00' }, undefined, undefined],
  [{ isUnreadable: true }, { label: 'b' }, { label: 'b' }],
] as const)('the name %j and the row %j give the copy the name %j', (pkcs11Name, listed, expected) => {
  const record = { label: 'own', id: '1a2b', class: 'private', pkcs11Name } as KeyRecord;
  expect(applicationName(record, listed)).toEqual(expected);
});
