import { generateKeyPairSync } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { NAMED_CURVES } from '../../../../src/primitives/keys/key-record.ts';
import { payloadSize } from '../../../../src/primitives/keys/payload-size.ts';

const pkcs8 = (key: { export(options: { type: 'pkcs8'; format: 'der' }): Buffer }): number =>
  key.export({ type: 'pkcs8', format: 'der' }).length;

const OWN_ALGORITHM: Readonly<Record<string, 'ed25519' | 'ed448' | 'x25519' | 'x448'>> = {
  Ed25519: 'ed25519',
  Ed448: 'ed448',
  X25519: 'x25519',
  X448: 'x448',
};
/** The declarations of Node.js have one overload for each of these names. */
const pairOf = (algorithm: string) => generateKeyPairSync(algorithm as 'ed25519');

describe('the size of a payload', () => {
  it.each(NAMED_CURVES)('equals the size of PKCS#8 from OpenSSL on %s', (curve) => {
    const algorithm = OWN_ALGORITHM[curve];
    const pair = algorithm === undefined ? generateKeyPairSync('ec', { namedCurve: curve }) : pairOf(algorithm);
    const type = algorithm === undefined ? 'ec' : 'other';
    expect(payloadSize({ class: 'private', type, bits: 256, curve })?.usual).toBe(pkcs8(pair.privateKey));
  });

  it.each([1024, 2048, 3072])('is close to the size of PKCS#8 from OpenSSL for RSA-%i', (bits) => {
    const bytes = pkcs8(generateKeyPairSync('rsa', { modulusLength: bits }).privateKey);
    const size = payloadSize({ class: 'private', type: 'rsa', bits });
    expect(Math.abs((size?.usual ?? 0) - bytes)).toBeLessThan(20);
    expect(size?.least).toBeLessThan(bytes);
    expect(size?.most).toBeGreaterThan(bytes);
  });

  it('is exact for secret keys', () => {
    expect(payloadSize({ class: 'secret', type: 'aes', bits: 256 })).toEqual({ least: 32, usual: 32, most: 32 });
  });

  it.each([
    ['a key whose length the device does not report', { class: 'secret', type: 'aes', bits: 0 }],
    ['a key on an unknown curve', { class: 'private', type: 'ec', bits: 224 }],
    ['a public key', { class: 'public', type: 'rsa', bits: 2048 }],
  ] as const)('is unknown for %s', (_what, payload) => {
    expect(payloadSize(payload)).toBeNull();
  });
});
