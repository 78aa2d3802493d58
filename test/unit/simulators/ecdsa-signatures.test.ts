/** Tests ECDSA over digests against node:crypto, which hashes the message itself. */
import { createHash, createPrivateKey, generateKeyPairSync, sign, verify } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { contentOf, elementsOf } from '../../../src/primitives/encoding/der.ts';
import { type CurveName, isEcdsaSignature, signEcdsa } from '../../../src/simulators/ecdsa-signatures.ts';

const MESSAGE = Buffer.from('a message');
/** On the shorter curves, the digest is longer than the order. */
const HASHES = ['sha1', 'sha256', 'sha512'] as const;

describe.each<CurveName>([
  'secp224r1',
  'prime256v1',
  'secp384r1',
  'secp521r1',
  'secp256k1',
  'brainpoolP256r1',
  'brainpoolP384r1',
  'brainpoolP512r1',
])('%s', (curve) => {
  const der = generateKeyPairSync('ec', { namedCurve: curve }).privateKey.export({ type: 'sec1', format: 'der' });
  const key = createPrivateKey({ key: der, format: 'der', type: 'sec1' });
  const [, scalar = der] = elementsOf(der);
  const secret = { curve, scalar: contentOf(scalar) };

  test.each(HASHES)('signs and verifies digests of %s like OpenSSL', (hash) => {
    const digest = createHash(hash).update(MESSAGE).digest();
    expect(verify(hash, MESSAGE, key, signEcdsa(secret, digest))).toBe(true);
    expect(isEcdsaSignature(secret, digest, sign(hash, MESSAGE, key))).toBe(true);
  });

  test('refuses what is not a signature of this digest in DER', () => {
    const digest = createHash('sha256').update(MESSAGE).digest();
    const signature = sign('sha256', MESSAGE, key);
    const isRight = (bytes: Uint8Array): boolean => isEcdsaSignature(secret, digest, bytes);
    expect(isEcdsaSignature(secret, createHash('sha256').digest(), signature)).toBe(false);
    expect(isRight(sign('sha256', MESSAGE, { key, dsaEncoding: 'ieee-p1363' }))).toBe(false);
    expect(isRight(Buffer.concat([signature, Buffer.of(0)]))).toBe(false);
    expect(isRight(signature.subarray(0, -1))).toBe(false);
    expect(isRight(Buffer.from('3006020100020100', 'hex'))).toBe(false);
    expect(isRight(new Uint8Array(0))).toBe(false);
  });
});
