import { execFileSync } from 'node:child_process';
import { createHash, generateKeyPairSync, privateDecrypt } from 'node:crypto';
import { expect, test } from 'vitest';
import { readObjectFile, writeObjectFile } from '../../../../src/adapters/parcel/object-file.ts';
import { MAX_CONTENT_BYTES, sealContent } from '../../../../src/primitives/keys/other-object.ts';

const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });

const dataObject = (value: Uint8Array, label = '77616c6c6574') =>
  ({
    class: 'data',
    id: '',
    label,
    traits: { private: 'true' },
    address: 'ab'.repeat(32),
    content: sealContent(value, publicKey.export({ type: 'spki', format: 'der' })),
  }) as const;

const blockIn = (text: string, label: string): Buffer =>
  Buffer.from(new RegExp(`BEGIN ${label}-----([^-]*)`).exec(text)?.[1] ?? '', 'base64');

test.each([0, 1, 33])('a custodian opens a data object of %i bytes as README.txt says', (length) => {
  const value = Buffer.alloc(length, 'wallet');
  const text = writeObjectFile(dataObject(value));
  const key = privateDecrypt({ key: privateKey, oaepHash: 'sha1' }, blockIn(text, 'WRAPPED KEY')).toString('hex');
  const opened = execFileSync('openssl', ['enc', '-d', '-aes-256-ctr', '-K', key, '-iv', '0'.repeat(32)], {
    input: blockIn(text, 'ENCRYPTED DATA'),
  });
  expect(opened).toEqual(Buffer.concat([value, createHash('sha256').update(value).digest()]));
});

test('the largest data object can be read again, and a file that would be too large is refused', () => {
  const value = new Uint8Array(MAX_CONTENT_BYTES);
  const { content } = readObjectFile(Buffer.from(writeObjectFile(dataObject(value))), 'a.object');
  expect(content.bytes).toHaveLength(MAX_CONTENT_BYTES + 32);
  expect(() => writeObjectFile(dataObject(value, '61'.repeat(200_000)))).toThrow(/larger than 1048576 bytes/);
});

test.each([
  ['a changed attribute', (text: string) => text.replace('private=true', 'private=false'), /checksum does not fit/],
  ['a lost end', (text: string) => text.slice(0, -90), /cut off/],
  ['a newer format', (text: string) => text.replace('format: 1', 'format: 2'), /newer version/],
])('a file with %s is refused', (_what, change, message) => {
  const text = change(writeObjectFile(dataObject(Buffer.from('value'))));
  expect(() => readObjectFile(Buffer.from(text), 'a.object')).toThrow(message);
});
