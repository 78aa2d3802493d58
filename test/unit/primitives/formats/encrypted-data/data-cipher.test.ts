/** Compares the output of a wrong key with content that people encrypt. */
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { deflateSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { looksRandom, newIv } from '../../../../../src/primitives/formats/encrypted-data/data-cipher.ts';

test.each<[string, Uint8Array]>([
  [
    'a sentence',
    Buffer.from('The invoice of 12 March is paid. The invoice of 14 March is open, and so is that of 15 March.'),
  ],
  [
    'a record in JSON',
    Buffer.from('{"customer":"4711","name":"Müller","iban":"CH93 0076 2011 6238 5295 7","open":true}'),
  ],
  ['a program', readFileSync(process.execPath).subarray(0, 100_000)],
  ['a picture', readFileSync(new URL('picture.png', import.meta.url))],
  ['zeros', Buffer.alloc(64)],
])('%s does not look random', (_name, content) => {
  expect(looksRandom(content)).toBe(false);
});

test('the output of a wrong key looks random, and so does well compressed content', () => {
  // The digests of numbers are random, and the same in each run.
  for (let seed = 0; seed < 200; seed += 1) {
    const blocks = Array.from({ length: 64 }, (_, at) => createHash('sha256').update(`${seed}/${at}`).digest());
    expect(looksRandom(Buffer.concat(blocks))).toBe(true);
  }
  expect(looksRandom(randomBytes(1_000_000))).toBe(true);
  expect(looksRandom(deflateSync(randomBytes(5_000).toString('base64')).subarray(200, 3_000))).toBe(true);
  expect(looksRandom(new Uint8Array(0))).toBe(true);
});

test('newIv never returns an IV that a spreadsheet reads as a number', () => {
  // One in 2,000 random IVs of this length has only decimal digits.
  const ivs = Array.from({ length: 50_000 }, () => Buffer.from(newIv('des3-cbc')).toString('hex'));
  expect(ivs.filter((iv) => /^\d+(e\d+)?$/.test(iv))).toEqual([]);
});
