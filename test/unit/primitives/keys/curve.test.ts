import { generateKeyPairSync } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import {
  curveOfParameters,
  ecFromSpki,
  isDerPoint,
  parametersOf,
  spkiFromPoint,
} from '../../../../src/primitives/keys/curve.ts';
import { CURVES, type Curve } from '../../../../src/primitives/keys/key-record.ts';
import { CURVE_PARAMETERS } from '../../../../src/primitives/keys/key-types.ts';

const pointIn = (spki: Uint8Array): Uint8Array => ecFromSpki(spki)?.point ?? new Uint8Array(0);

const made = (curve: Curve): Buffer =>
  generateKeyPairSync('ec', { namedCurve: curve }).publicKey.export({ type: 'spki', format: 'der' });

describe.each(CURVES)('%s', (curve) => {
  it('is recognised by the parameters that OpenSSL writes', () => {
    const spki = made(curve);
    expect(spki.includes(Buffer.from(parametersOf(curve)))).toBe(true);
    expect(curveOfParameters(parametersOf(curve))).toBe(curve);
  });

  it('gives the public key of OpenSSL, with or without an OCTET STRING around the point', () => {
    const spki = made(curve);
    const point = pointIn(spki);
    expect(isDerPoint(curve, point)).toBe(true);
    expect(Buffer.from(spkiFromPoint(curve, point))).toEqual(spki);
    const bare = point.subarray(point.length - 1 - 2 * CURVE_PARAMETERS[curve].fieldBytes);
    expect(isDerPoint(curve, bare)).toBe(false);
    expect(Buffer.from(spkiFromPoint(curve, bare))).toEqual(spki);
  });

  it.each([
    [
      'a point that is not on the curve',
      (point: Uint8Array) => point.map((byte, at) => (at === point.length - 1 ? byte ^ 1 : byte)),
    ],
    ['a point that is cut short', (point: Uint8Array) => point.subarray(0, -1)],
    [
      'a compressed point',
      (point: Uint8Array) => Uint8Array.of(0x02, ...point.subarray(-CURVE_PARAMETERS[curve].fieldBytes)),
    ],
    ['an empty point', () => new Uint8Array(0)],
  ])('refuses %s', (_what, spoil) => {
    const point = spoil(pointIn(made(curve)));
    expect(() => spkiFromPoint(curve, point)).toThrow(expect.objectContaining({ code: 'argument-invalid' }));
  });
});

describe('curves', () => {
  it('do not accept a point of another curve', () => {
    const point = pointIn(made('P-256'));
    for (const other of ['P-384', 'P-521', 'secp256k1'] as const) {
      expect(() => spkiFromPoint(other, point)).toThrow(expect.objectContaining({ code: 'argument-invalid' }));
    }
  });

  it.each([
    ['SM2', '06082a811ccf5501822d'],
    ['a name in text (PKCS#11 v3.0)', '130a736563703235366b31'],
    ['the bare bytes of P-256', '2a8648ce3d030107'],
    ['empty parameters', ''],
  ])('do not include %s', (_what, hex) => {
    expect(curveOfParameters(Buffer.from(hex, 'hex'))).toBeUndefined();
  });
});
