/**
 * import-public-key and put-public-wrap-key: put the public key of another device's wrapping pair on this device,
 * which can then export keys under it (firmware 2.4). The device stores only the modulus, so the exponent must be
 * 65537.
 */

import { withName } from '../../../device/kit/action.ts';
import { artifact, permanent } from '../../../device/kit/arguments.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import {
  isPublicKey,
  modulusBits,
  type PublicKey,
  rsaFromSpki,
  spkiFromPem,
  spkiSha256,
} from '../../../primitives/keys/public-key.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { putPublicWrapKey as putCommand } from '../commands/keys.ts';
import { PUBLIC_EXPONENT, spkiOf } from '../objects/fingerprints.ts';
import { RSA_ALGORITHM } from '../objects/key-model.ts';
import { refOf } from '../objects/locate.ts';
import { firmwareLacks } from '../objects/request-checks.ts';
import { ALGORITHM } from '../wire/algorithms.ts';
import { capabilityMask } from '../wire/capabilities.ts';
import { OBJECT_TYPE } from '../wire/objects.ts';
import { yubihsmAction } from '../yubihsm.ts';
import { choose, delegationOf, NEW_WRAP_KEY, namesOf, newObjectAction } from './new-object.ts';

const NO_RSA_WRAP =
  'back its keys up under an AES wrap key (export-wrapped) and restore them on a YubiHSM with 2.4, which can';

interface Modulus {
  readonly bytes: Uint8Array;
  readonly algorithm: number;
}

function modulusOf({ pem }: PublicKey): Modulus {
  const { modulus, exponent } = rsaFromSpki(spkiFromPem(pem));
  if (Buffer.compare(exponent, PUBLIC_EXPONENT) !== 0) {
    throw new KeyferryError('argument-invalid', 'A YubiHSM accepts only RSA public keys with the exponent 65537.');
  }
  return { bytes: modulus, algorithm: choose(RSA_ALGORITHM, modulusBits(modulus), 'RSA key in bits') };
}

export const putPublicWrapKey = newObjectAction({
  verb: 'put',
  spec: {
    name: 'put-public-wrap-key',
    summary: 'Create a public wrap key, which exports keys',
    input: object({ 'public-key': artifact(isPublicKey, 'The public key (RSA)'), ...NEW_WRAP_KEY }),
    outputs: {
      key: permanent('key', 'The public wrap key on this device'),
      spki_sha256: permanent('string', 'SHA-256 of the key as the device shows it, hex'),
    },
    undo: [{ action: 'delete-key', argument: 'key', output: 'key' }],
  },
  needs: () => ['put-public-wrap-key'],
  problems(hsm) {
    const old = firmwareLacks(hsm, [2, 4], 'public wrap keys, and exports nothing under RSA', NO_RSA_WRAP);
    return old === null ? [] : [old];
  },
  async request(hsm, args) {
    const publicKey = args['public-key'];
    return {
      ...namesOf(hsm, args),
      type: OBJECT_TYPE['public-wrap-key'],
      // The length of the key may not be known yet. Until then, the shortest one is used.
      algorithm: publicKey === undefined ? ALGORITHM.rsa2048 : modulusOf(publicKey).algorithm,
      capabilities: capabilityMask(['export-wrapped']),
      ...(await delegationOf(hsm, args)),
    };
  },
  create: (hsm, args, { header, delegatedCapabilities, what }) =>
    hsm.call(putCommand, { ...header, delegatedCapabilities, modulus: modulusOf(args['public-key']).bytes }, what),
  outputs: async (hsm, object) => ({ key: refOf(hsm, object), spki_sha256: spkiSha256(await spkiOf(hsm, object)) }),
  async violations(hsm, { 'public-key': publicKey }, object) {
    const actual = spkiSha256(await spkiOf(hsm, object));
    const expected =
      publicKey === undefined ? 'the given key, which is no longer known' : spkiSha256(spkiFromPem(publicKey.pem));
    if (expected === actual) return [];
    return [{ code: 'wrapping-key-swapped', message: `${hsm.name} holds the public key ${actual}, not ${expected}.` }];
  },
});

const underGeneralName = withName(putPublicWrapKey, 'import-public-key', 'Create a wrapping key from a public key');

export const importPublicKey = yubihsmAction({
  ...underGeneralName,
  spec: {
    ...underGeneralName.spec,
    input: object({
      'public-key': putPublicWrapKey.spec.input.fields['public-key'],
      purpose: required({ kind: 'enum', values: ['wrapping'], description: 'The key can only wrap' }),
      ...NEW_WRAP_KEY,
    }),
  },
});
