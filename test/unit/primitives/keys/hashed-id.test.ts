import { createPublicKey, generateKeyPairSync, hash, type KeyObject } from 'node:crypto';
import { expect, test } from 'vitest';
import { idOfSuccessor, looksLikeHash, standsForKey } from '../../../../src/primitives/keys/hashed-id.ts';

const spkiOf = ({ publicKey }: { publicKey: KeyObject }) => publicKey.export({ format: 'der', type: 'spki' });
const jwkOf = (spki: Buffer) => createPublicKey({ key: spki, format: 'der', type: 'spki' }).export({ format: 'jwk' });
const bytes = (text = '') => Buffer.from(text, 'base64url');

const RSA = spkiOf(generateKeyPairSync('rsa', { modulusLength: 2048 }));
const EC = spkiOf(generateKeyPairSync('ec', { namedCurve: 'P-256' }));
const ED = spkiOf(generateKeyPairSync('ed25519'));
const POINT = Buffer.concat([Buffer.of(4), bytes(jwkOf(EC).x), bytes(jwkOf(EC).y)]);

test.each([
  ['the whole RSA key', RSA, RSA],
  ['the modulus', RSA, bytes(jwkOf(RSA).n)],
  ['the modulus with its sign', RSA, Buffer.concat([Buffer.of(0), bytes(jwkOf(RSA).n)])],
  ['the point', EC, POINT],
  ['the point in DER', EC, Buffer.concat([Buffer.of(4, POINT.length), POINT])],
  ['an Ed25519 key', ED, bytes(jwkOf(ED).x)],
])('a hash of %s stands for its key, also if it is cut short or written as text', (_, spki, hashed) => {
  const ids = [
    hash('sha256', hashed),
    hash('sha1', hashed).slice(0, 16),
    Buffer.from(hash('sha1', hashed)).toString('hex'),
  ];
  expect(ids.map((id) => standsForKey(id, spki))).toEqual([true, true, true]);
  expect(ids.map((id) => standsForKey(id, spki === EC ? RSA : EC))).toEqual([false, false, false]);
});

test('of the other ids, only 20 random bytes stand for their key', () => {
  const name = Buffer.from('twenty-letters-alias').toString('hex');
  const ids = ['9a'.repeat(20), name, '01', '9a'.repeat(16), '9a'.repeat(32)];
  expect(ids.map((id) => standsForKey(id, EC))).toEqual([true, false, false, false, false]);
  expect(ids.map(looksLikeHash)).toEqual([true, false, false, false, true]);
});

test('the id of a successor is the same in every release', () => {
  // printf 'keyferry successor id\0key' | sha256sum
  const digest = '13c0f391f4221843d9e3d62eaf0b6bcb5fb3688224f0fb599f69aa9758ef5af3';
  expect(idOfSuccessor('', Buffer.from('key'))).toBe(digest.slice(0, 40));
  expect(idOfSuccessor('9a'.repeat(32), Buffer.from('key'))).toBe(digest);
});
