/**
 * get-random: gets random bytes from the device's generator, for use as a key. Every call returns other bytes, so steps
 * that used the old bytes run again.
 */

import { blocks, done } from '../../../device/kit/action.ts';
import { ClearKey } from '../../../primitives/keys/clear-key.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { getPseudoRandom } from '../commands/device.ts';
import { sessionLacks } from '../objects/request-checks.ts';
import { yubihsmAction } from '../yubihsm.ts';

export const getRandom = yubihsmAction({
  spec: {
    name: 'get-random',
    summary: 'Read random bytes from the generator of the device',
    effect: 'read',
    exposes: 'plaintext',
    input: object({
      bytes: required({
        kind: 'integer',
        minimum: 1,
        maximum: 1024,
        description: 'The number of bytes. An AES-256 key has 32',
      }),
    }),
    outputs: { material: { type: 'artifact', lifetime: 'once', description: 'The bytes in plaintext' } },
  },
  preview: (hsm) => blocks(sessionLacks(hsm, 'get-pseudo-random')),
  async perform(hsm, { args: { bytes: count } }) {
    const bytes = await hsm.call(getPseudoRandom, { count }, `get ${count} random bytes`);
    return done({ material: new ClearKey('aes', bytes) });
  },
});
