/** The signs of a header must not appear by chance. */
import { expect, test } from 'vitest';
import { containsIv } from '../../../../../src/primitives/formats/encrypted-data/layout-signs.ts';

test('an IV of zeros in front is no header, also if the ciphertext begins with a zero', () => {
  const [iv, block] = [Buffer.alloc(16), Buffer.from('00112233445566778899aabbccddeeff', 'hex')];
  expect(containsIv(Buffer.concat([iv, block]), iv, 1)).toBe(false);
  expect(containsIv(Buffer.concat([iv, iv, block]), iv, 1)).toBe(true);
  expect(containsIv(Buffer.concat([block, iv, block]), iv, 1)).toBe(true);
});
