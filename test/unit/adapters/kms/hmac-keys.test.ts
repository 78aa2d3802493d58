/** The key spec of an imported HMAC key follows the hash that its source or the operator names. */
import { expect, test } from 'vitest';
import { hmacSpecOfCopy } from '../../../../src/adapters/kms/hmac-keys.ts';
import { readHash } from '../../../../src/primitives/keys/hmac-hash.ts';
import type { KeyRecord, KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { sourceKey } from '../../../support/kms/kms-device-fixtures.ts';

function secret(bytes: number, fields: Partial<KeyRecord> = {}): KeyRef {
  const key = sourceKey({ type: fields.type ?? 'generic-secret', bits: bytes * 8 });
  return { ...key, record: key.record && { ...key.record, ...fields } };
}

const typed = (hash: string): KeyRef => secret(64, { type: 'other', algorithm: `hmac-${hash}` });
const allowing = (mechanisms: string): KeyRef => secret(64, { restrictions: { 'allowed-mechanisms': mechanisms } });

test.each([
  ['its type', typed('sha384'), 'sha256', /^HMAC_384$/],
  ['its mechanisms', allowing('0x251, 0x252'), 'sha512', /^HMAC_256$/],
  ['mechanisms with two hashes', allowing('0x221, 0x251'), 'sha384', /^HMAC_384$/],
  ['an unknown length', secret(0), 'none', /unknown length; name the hash/],
  ['SHA-1', typed('sha1'), 'sha256', /has no HMAC with that hash$/],
  ['a row against its type', { ...typed('sha512'), listedHash: 'sha256' }, 'none', /cannot become HMAC_256$/],
  ['too few bytes for the hash', secret(32), 'sha512', /needs 512 to 1024 bits; .*column hmac-hash/],
  ['too few bytes for any hash', secret(20), 'none', /224 to 1024 bits, not 160/],
])('a key with %s', (_, key, input, expected) => {
  const { value, problem } = hmacSpecOfCopy(key, input, 'eu-west-1');
  expect(value ?? problem).toMatch(expected);
});

test('the usual spellings of a hash are read, and similar hashes are not', () => {
  for (const text of ['SHA-256', 'HS256', 'HmacSHA256', 'HMAC_256', 'sha2-256']) expect(readHash(text)).toBe('sha256');
  for (const text of ['SHA3-256', 'SHA-512/256', '256', 'none']) expect(readHash(text)).toBeUndefined();
});
