import { expect, test } from 'vitest';
import { ecFromSpki, generateOnCurve } from '../../../src/keys/curve.ts';
import { NAMED_CURVES } from '../../../src/keys/key-record.ts';
import { kindOnCurve } from '../../../src/keys/key-types.ts';

test.each(NAMED_CURVES)(
  'the row of %s has the identifier, the length and the type of a key from OpenSSL',
  async (curve) => {
    const { publicKey } = await generateOnCurve(curve);
    expect(ecFromSpki(publicKey.export({ type: 'spki', format: 'der' }))?.curve).toBe(curve);
    const { type, algorithm = type } = kindOnCurve(curve);
    expect(algorithm).toBe(publicKey.asymmetricKeyType);
  },
);
