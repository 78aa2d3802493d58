import { generateKeyPairSync, type KeyObject, randomBytes, sign } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { NamedCurve } from '../../../../src/primitives/keys/key-record.ts';
import { recoverPublicKey } from '../../../../src/primitives/keys/public-key-recovery.ts';

function signed(key: KeyObject) {
  const data = randomBytes(32);
  return { data, signature: sign('sha256', data, { key, dsaEncoding: 'ieee-p1363' }) };
}

const CURVES: readonly NamedCurve[] = [
  'P-256',
  'P-384',
  'P-521',
  'secp256k1',
  'P-192',
  'P-224',
  'brainpoolP256r1',
  'brainpoolP320r1',
  'brainpoolP512r1',
];

describe.each(CURVES)('recoverPublicKey on %s', (curve) => {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: curve });

  it('finds the public key of two signatures', () => {
    const expected = publicKey.export({ type: 'spki', format: 'der' });
    for (let round = 0; round < 8; round += 1) {
      const spki = recoverPublicKey(curve, signed(privateKey), signed(privateKey));
      expect(Buffer.from(spki ?? [])).toEqual(expected);
    }
  });

  it('finds none if the signatures are of two keys', () => {
    const other = generateKeyPairSync('ec', { namedCurve: curve }).privateKey;
    expect(recoverPublicKey(curve, signed(privateKey), signed(other))).toBeNull();
  });

  it('finds none if the first signature is empty or damaged', () => {
    const { data, signature } = signed(privateKey);
    const second = signed(privateKey);
    expect(recoverPublicKey(curve, { data, signature: new Uint8Array(0) }, second)).toBeNull();
    expect(recoverPublicKey(curve, { data: randomBytes(32), signature }, second)).toBeNull();
  });
});
