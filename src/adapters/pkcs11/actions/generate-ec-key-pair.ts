/** generate-ec-key-pair generates a key pair on a named curve, for signing. */

import { extractablePair, id, label } from '../../../device/kit/arguments.ts';
import { CURVES } from '../../../primitives/keys/key-record.ts';
import { object, required, withDefault } from '../../../primitives/schema/shape.ts';
import { ecKind, keyPairAction } from './key-pair.ts';

export const generateEcKeyPair = keyPairAction({
  name: 'generate-ec-key-pair',
  summary: 'Generate an elliptic curve key pair on the device',
  input: object({
    curve: required({ kind: 'enum', values: CURVES, description: 'Named curve' }),
    purpose: withDefault(
      { kind: 'enum', values: ['signing'], description: 'The private key signs and the public key verifies' },
      'signing',
    ),
    label,
    id,
    extractable: extractablePair,
  }),
  type: 'ec',
  request: ({ curve, ...common }) => ({ ...common, kind: ecKind(curve) }),
});
