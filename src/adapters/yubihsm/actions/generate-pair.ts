/**
 * generate-rsa-key-pair and generate-ec-key-pair: generate a key pair on the device. One object holds both halves. With
 * the purpose `wrapping`, it is an RSA wrap key (firmware 2.4), which can only import what was wrapped under its public
 * key. With `signing`, it is an asymmetric key.
 */

import type { ActionSpec } from '../../../device/action-spec.ts';
import type { Outputs } from '../../../device/adapter.ts';
import { extractablePair, permanent } from '../../../device/kit/arguments.ts';
import { CURVES } from '../../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { object, required, withDefault } from '../../../primitives/schema/shape.ts';
import { generateAsymmetricKey, generateWrapKey } from '../commands/keys.ts';
import { spkiOf } from '../objects/fingerprints.ts';
import { CURVE_ALGORITHM, type HsmObject, isLocal, RSA_ALGORITHM } from '../objects/key-model.ts';
import { refOf } from '../objects/locate.ts';
import { firmwareLacks } from '../objects/request-checks.ts';
import { capabilityMask } from '../wire/capabilities.ts';
import { OBJECT_TYPE } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { capabilities, delegated } from './arguments.ts';
import { choose, delegationOf, NEW_OBJECT, namesOf, newObjectAction, rightsOf } from './new-object.ts';

const PAIR = {
  ...NEW_OBJECT,
  capabilities,
  extractable: extractablePair,
} as const;

const RESULT: Pick<ActionSpec, 'outputs' | 'undo'> = {
  outputs: {
    public_key: permanent('key', 'The public key. It is deleted together with the private key'),
    private_key: permanent('key', 'The private key, which is the object on the device'),
    spki_sha256: permanent('string', 'SHA-256 of the public key (SPKI), hex'),
  },
  undo: [{ action: 'delete-key', argument: 'key', output: 'private_key' }],
};

export const pairOutputs = async (hsm: YubiHsm, pair: HsmObject): Promise<Outputs> => ({
  public_key: refOf(hsm, { ...pair, isHalf: true }),
  private_key: refOf(hsm, pair),
  spki_sha256: spkiSha256(await spkiOf(hsm, pair)),
});

export const generateRsaKeyPair = newObjectAction({
  verb: 'generate',
  spec: {
    name: 'generate-rsa-key-pair',
    summary: 'Generate an RSA key pair on the device',
    input: object({
      purpose: required({
        kind: 'enum',
        values: ['wrapping', 'signing'],
        description:
          'wrapping: an RSA wrap key, whose public key wraps keys for this device. signing: the private key signs',
      }),
      'modulus-bits': withDefault(
        { kind: 'integer', minimum: 2048, maximum: 4096, description: 'Modulus in bits: 2048, 3072 or 4096' },
        2048,
      ),
      ...PAIR,
      delegated,
    }),
    ...RESULT,
  },
  needs: ({ purpose }) => [purpose === 'wrapping' ? 'generate-wrap-key' : 'generate-asymmetric-key'],
  problems(hsm, args) {
    if (args.purpose !== 'wrapping') return rightsOf('rsa', args).problems;
    const instead = 'have keys sent to it under an AES wrap key (import-wrapped, from another YubiHSM)';
    const old = firmwareLacks(hsm, [2, 4], 'RSA wrap keys', instead);
    return [
      ...(old === null ? [] : [old]),
      ...(args.extractable ? ['the private key of a wrapping pair must not be extractable'] : []),
    ];
  },
  async request(hsm, args) {
    const algorithm = choose(RSA_ALGORITHM, args['modulus-bits'], 'RSA key in bits');
    const common = { ...namesOf(hsm, args), algorithm };
    if (args.purpose !== 'wrapping') {
      return { ...common, type: OBJECT_TYPE['asymmetric-key'], capabilities: rightsOf('rsa', args).capabilities };
    }
    const delegation = await delegationOf(hsm, args);
    return {
      ...common,
      ...delegation,
      type: OBJECT_TYPE['wrap-key'],
      capabilities: capabilityMask(['import-wrapped']),
    };
  },
  create: async (hsm, { purpose }, { header, delegatedCapabilities, what }) =>
    purpose === 'wrapping'
      ? await hsm.call(generateWrapKey, { ...header, delegatedCapabilities }, what)
      : await hsm.call(generateAsymmetricKey, header, what),
  outputs: pairOutputs,
  violations(hsm, { purpose }, { info }) {
    if (purpose !== 'wrapping' || isLocal(info)) return [];
    const message = `${hsm.name} says that it did not make the unwrapping key itself (origin ${info.origin}).`;
    return [{ code: 'wrapping-key-not-local', message }];
  },
});

export const generateEcKeyPair = newObjectAction({
  verb: 'generate',
  spec: {
    name: 'generate-ec-key-pair',
    summary: 'Generate an elliptic curve key pair on the device',
    input: object({
      curve: required({ kind: 'enum', values: CURVES, description: 'Named curve' }),
      purpose: withDefault({ kind: 'enum', values: ['signing'], description: 'The private key signs' }, 'signing'),
      ...PAIR,
    }),
    ...RESULT,
  },
  needs: () => ['generate-asymmetric-key'],
  problems: (_hsm, args) => rightsOf('ec', args).problems,
  request: (hsm, args) => ({
    ...namesOf(hsm, args),
    type: OBJECT_TYPE['asymmetric-key'],
    algorithm: CURVE_ALGORITHM[args.curve],
    capabilities: rightsOf('ec', args).capabilities,
  }),
  create: (hsm, _args, { header, what }) => hsm.call(generateAsymmetricKey, header, what),
  outputs: pairOutputs,
});
