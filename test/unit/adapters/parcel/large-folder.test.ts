/** A folder with many keys must neither fill the memory nor block the event loop. */
import { generateKeyPairSync, sign } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { newList, sha256Of } from '../../../../src/adapters/parcel/contents.ts';
import { type PackedKey, writeKeyFile } from '../../../../src/adapters/parcel/key-file.ts';
import { Parcel } from '../../../../src/adapters/parcel/parcel.ts';
import { labelHex } from '../../../../src/primitives/keys/key-record.ts';
import { spkiSha256 } from '../../../../src/primitives/keys/public-key.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const KEYS = 900;
const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
let folder: string;
let parcel: Parcel;

const aKey = (name: string): PackedKey => ({
  class: 'secret',
  key: { type: 'aes', bits: 256, label: labelHex(name), id: '', attributes: { encrypt: true } },
  mechanism: 'rsa-oaep-sha256',
  wrapped: new Uint8Array(256),
  wrappingBytes: 256,
  address: spkiSha256(parcel.spki),
  publicKey: null,
  certificates: [],
  issuers: [],
  sealed: null,
  fingerprint: { method: 'encrypt-ecb', value: sha256Of(name) },
  salt: parcel.salts.fingerprint,
  kcv: null,
});

beforeEach(() => {
  folder = temporaryFolder();
  writeFileSync(join(folder, 'to.pem'), publicKey.export({ type: 'spki', format: 'pem' }));
  parcel = new Parcel({ name: 'parcel', folder, signers: [], signingKey: null, home: join(folder, 'home') });
  const files = new Map<string, string>();
  for (let number = 0; number < KEYS; number += 1) {
    const text = writeKeyFile(aKey(`key-${number}`));
    writeFileSync(join(folder, `key-${number}.wrap`), text);
    files.set(`key-${number}.wrap`, sha256Of(text));
  }
  const list = newList(files);
  writeFileSync(join(folder, list.name), list.text);
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

test('the event loop turns while the folder is read', async () => {
  let hasTurned = false;
  setImmediate(() => {
    hasTurned = true;
  });
  expect(await parcel.readAgain()).toHaveLength(KEYS);
  expect(hasTurned).toBe(true);
});

test.each([
  ['utf8', '\r'],
  ['utf8', ' \r\n# geprüft\r\n'],
  ['utf16le', '\r\n'],
] as const)('a list of several blocks keeps its files and its signature in %s with %j', async (encoding, lineEnd) => {
  const path = join(folder, readdirSync(folder).find((name) => name.startsWith('list-')) ?? '');
  writeFileSync(path.replace(/txt$/, 'sig'), sign('sha256', readFileSync(path), privateKey));
  const signed = new Parcel({ name: 'parcel', folder, signers: [publicKey], signingKey: null, home: parcel.home });
  const problems = async () => (await signed.readAgain()).map(({ problem }) => problem);
  writeFileSync(path, `\ufeff${readFileSync(path, 'utf8').trimEnd().replaceAll('\n', lineEnd)}`, encoding);
  expect(await problems()).toEqual(Array(KEYS).fill(null));

  writeFileSync(path, `${lineEnd}${sha256Of('')}  added.receipt.txt`, { encoding, flag: 'a' });
  expect(await problems()).toEqual(Array(KEYS).fill(expect.stringContaining('in no list with the signature')));
});

test('keys share their attributes, and a second reading keeps the entries of unchanged files only', async () => {
  const first = new Set(await parcel.readAgain());
  expect(new Set([...first].map(({ record }) => record.attributes)).size).toBe(1);
  writeFileSync(join(folder, 'key-7.wrap'), readFileSync(join(folder, 'key-8.wrap')));
  expect((await parcel.readAgain()).filter((packed) => !first.has(packed))).toMatchObject([
    { file: 'key-7.wrap', problem: 'key-7.wrap was changed after it was packed' },
  ]);
});

test('a file that this process deletes during a reading does not stay in the index as intact', async () => {
  await parcel.readAgain();
  // The first file is read before the first pause.
  await Promise.all([parcel.readAgain(), parcel.remove('key-0.wrap')]);
  expect(parcel.index.in('key-0.wrap')?.problem).not.toBeNull();
});
