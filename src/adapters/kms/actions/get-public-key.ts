/** get-public-key: reads the public key of an asymmetric KMS key. */

import { done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { pemFromSpki, spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { kmsAction } from '../connection.ts';
import { publicKeyOf } from '../fingerprints.ts';
import { inWords, keyIdOf } from '../locate.ts';

export const getPublicKey = kmsAction({
  spec: {
    name: 'get-public-key',
    summary: 'Read the public key of an asymmetric KMS key',
    effect: 'read',
    input: object({ key: key('The KMS key') }),
    outputs: {
      pem: { type: 'artifact', lifetime: 'run', description: 'The public key' },
      spki_sha256: { type: 'string', lifetime: 'run', description: 'SHA-256 of the public key, hex' },
    },
    deviceCalls: { GetPublicKey: 1 },
  },
  async perform(kms, { args: { key: ref } }) {
    if (ref.locator.class === 'secret') {
      throw kms.fail('capability-missing', `the ${inWords(ref.locator)} is symmetric and has no public key.`);
    }
    const spki = await publicKeyOf(kms, keyIdOf(kms, ref), `read the public key of the ${inWords(ref.locator)}`);
    return done({ pem: { kind: 'public-key', pem: pemFromSpki(spki) }, spki_sha256: spkiSha256(spki) });
  },
});
