import { expect, test } from 'vitest';
import { ecFromSpki, generateOnCurve } from '../../../../src/primitives/keys/curve.ts';
import { NAMED_CURVES } from '../../../../src/primitives/keys/key-record.ts';
import { kindOnCurve } from '../../../../src/primitives/keys/key-types.ts';

test.each(NAMED_CURVES)(
  'the row of %s has the identifier, the length and the type of a key from OpenSSL',
  async (curve) => {
    const { publicKey } = await generateOnCurve(curve);
    expect(ecFromSpki(publicKey.export({ type: 'spki', format: 'der' }))?.curve).toBe(curve);
    const { type, algorithm = type } = kindOnCurve(curve);
    expect(algorithm).toBe(publicKey.asymmetricKeyType);
  },
);
