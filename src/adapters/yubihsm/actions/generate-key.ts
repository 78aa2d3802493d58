/**
 * generate-key: generates an AES, HMAC, RSA, EC or Ed25519 key on the device, or an AES wrap key. The key is
 * non-exportable unless `extractable` is true.
 */

import { extractable } from '../../../device/kit/arguments.ts';
import { CREATES_KEY } from '../../../device/kit/create-object.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { CURVES, type KeyType } from '../../../primitives/keys/key-record.ts';
import { CURVE_BY_BITS } from '../../../primitives/keys/key-types.ts';
import { type LastingArgsOf, object, optional, required } from '../../../primitives/schema/shape.ts';
import { generateAsymmetricKey, generateHmacKey, generateSymmetricKey, generateWrapKey } from '../commands/keys.ts';
import { AES_ALGORITHM, CURVE_ALGORITHM, HMAC_ALGORITHM, RSA_ALGORITHM, WRAP_ALGORITHM } from '../objects/key-model.ts';
import { refOf } from '../objects/locate.ts';
import { ALGORITHM } from '../wire/algorithms.ts';
import { capabilityMask } from '../wire/capabilities.ts';
import { OBJECT_TYPE } from '../wire/objects.ts';
import { delegated } from './arguments.ts';
import { choose, delegationOf, exportable, NEW_KEY, namesOf, newObjectAction, rightsOf } from './new-object.ts';

const input = object({
  type: required({
    kind: 'enum',
    values: ['aes', 'generic-secret', 'rsa', 'ec', 'ed25519'],
    description: 'Key type; generic-secret: HMAC',
  }),
  bits: optional({
    kind: 'integer',
    minimum: 128,
    maximum: 4096,
    description: 'Length in bits: AES 128, 192, 256; HMAC 160, 256, 384, 512 (its hash); RSA 2048, 3072, 4096',
  }),
  curve: optional({ kind: 'enum', values: CURVES, description: 'Curve of an EC key' }),
  ...NEW_KEY,
  extractable,
  purpose: optional({
    kind: 'enum',
    values: ['wrapping'],
    description: 'For an AES wrap key, which can only export and import objects',
  }),
  delegated,
});
type Args = LastingArgsOf<typeof input>;

const keyTypeOf = ({ type }: Args): KeyType => (type === 'ed25519' ? 'other' : type);

function bitsOf({ bits, type }: Args): number {
  if (bits === undefined) throw new KeyferryError('argument-invalid', `A key of type ${type} needs "bits".`);
  return bits;
}

/** Uses the argument `curve`. Without it, `bits` selects the NIST curve of this length. */
function curveAlgorithm({ curve, bits = 0 }: Args): number {
  const name = curve ?? CURVE_BY_BITS[bits];
  if (name === undefined) throw new KeyferryError('argument-invalid', 'A key of type ec needs "curve".');
  return CURVE_ALGORITHM[name];
}

function kindOf(args: Args): { readonly type: number; readonly algorithm: number } {
  if (args.purpose === 'wrapping') {
    return { type: OBJECT_TYPE['wrap-key'], algorithm: choose(WRAP_ALGORITHM, bitsOf(args), 'wrap key in bits') };
  }
  const type = OBJECT_TYPE['asymmetric-key'];
  switch (args.type) {
    case 'aes':
      return {
        type: OBJECT_TYPE['symmetric-key'],
        algorithm: choose(AES_ALGORITHM, bitsOf(args), 'AES key in bits'),
      };
    case 'generic-secret':
      return { type: OBJECT_TYPE['hmac-key'], algorithm: choose(HMAC_ALGORITHM, bitsOf(args), 'HMAC key in bits') };
    case 'rsa':
      return { type, algorithm: choose(RSA_ALGORITHM, bitsOf(args), 'RSA key in bits') };
    case 'ec':
      return { type, algorithm: curveAlgorithm(args) };
    case 'ed25519':
      return { type, algorithm: ALGORITHM.ed25519 };
  }
}

const TRANSIT = capabilityMask(['export-wrapped', 'import-wrapped']);

export const generateKey = newObjectAction({
  verb: 'generate',
  spec: {
    name: 'generate-key',
    summary: 'Generate a key on the device',
    input,
    ...CREATES_KEY,
  },
  needs({ purpose, type }) {
    if (purpose === 'wrapping') return ['generate-wrap-key'];
    if (type === 'aes') return ['generate-symmetric-key'];
    return [type === 'generic-secret' ? 'generate-hmac-key' : 'generate-asymmetric-key'];
  },
  problems(_hsm, args) {
    if (args.purpose !== 'wrapping') return rightsOf(keyTypeOf(args), args).problems;
    return args.type === 'aes' ? [] : ['a wrapping key must be AES (RSA: generate-rsa-key-pair)'];
  },
  async request(hsm, args) {
    const common = { ...namesOf(hsm, args), ...kindOf(args) };
    if (args.purpose !== 'wrapping') return { ...common, capabilities: rightsOf(keyTypeOf(args), args).capabilities };
    const { delegated } = await delegationOf(hsm, args);
    return { ...common, capabilities: TRANSIT | exportable(args.extractable), delegated };
  },
  async create(hsm, { purpose, type }, { header, delegatedCapabilities, what }) {
    if (purpose === 'wrapping') return await hsm.call(generateWrapKey, { ...header, delegatedCapabilities }, what);
    if (type === 'aes') return await hsm.call(generateSymmetricKey, header, what);
    return await hsm.call(type === 'generic-secret' ? generateHmacKey : generateAsymmetricKey, header, what);
  },
  outputs: (hsm, object) => ({ key: refOf(hsm, object) }),
});
