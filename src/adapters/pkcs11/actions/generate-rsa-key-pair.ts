/** generate-rsa-key-pair generates an RSA key pair for wrapping or for signing. */

import { extractablePair, id, label } from '../../../device/kit/arguments.ts';
import { object, optional, required, withDefault } from '../../../primitives/schema/shape.ts';
import { keyPairAction, rsaKind } from './key-pair.ts';

export const generateRsaKeyPair = keyPairAction({
  name: 'generate-rsa-key-pair',
  summary: 'Generate an RSA key pair on the device',
  input: object({
    purpose: required({
      kind: 'enum',
      values: ['wrapping', 'signing'],
      description: 'wrapping: the public key wraps and the private key unwraps. signing: the private key signs',
    }),
    label,
    'modulus-bits': withDefault(
      { kind: 'integer', minimum: 2048, maximum: 8192, description: 'Modulus in bits' },
      2048,
    ),
    id,
    extractable: extractablePair,
    'opens-backup': optional({
      kind: 'boolean',
      description: 'true: the end of the id says that the pair opens a backup',
    }),
  }),
  type: 'rsa',
  request: ({ 'modulus-bits': bits, ...common }) => ({ ...common, kind: rsaKind(bits) }),
});
