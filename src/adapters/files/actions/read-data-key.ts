/** read-data-key reads the encrypted data key of a file. */

import { fileAction } from '../../../device/built-in/connection.ts';
import { done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { DATA_KEY_ALGORITHMS } from '../../../primitives/formats/encrypted-data/data-key.ts';
import { object, optional, path, required } from '../../../primitives/schema/shape.ts';
import { dataKeyFindings, dataKeyOutputs } from '../data-key-source.ts';
import { FORM_COLUMNS } from './arguments.ts';

export const readDataKeyOfFile = fileAction({
  spec: {
    name: 'read-data-key',
    summary: 'Read the encrypted data key of a file: the bytes, the same in base64 or hex, or a CMS message',
    effect: 'read',
    input: object({
      path: required(path('the file')),
      key: key('the key that decrypts the data key'),
      algorithm: optional({
        kind: 'string',
        description: `how the data key is encrypted: ${Object.keys(DATA_KEY_ALGORITHMS).join(', ')} or aes-gcm; a CMS message and a key service need none`,
      }),
      iv: optional({ kind: 'string', description: 'the initialisation vector of the data key, in hex' }),
      ...FORM_COLUMNS,
    }),
    outputs: {
      data: { type: 'artifact', lifetime: 'run', description: 'the encrypted data key' },
      algorithm: { type: 'string', lifetime: 'run', description: 'how it is encrypted' },
      new_algorithm: {
        type: 'string',
        lifetime: 'run',
        description: 'the algorithm that its row has chosen, or an empty text',
      },
      new_iv: { type: 'string', lifetime: 'run', description: 'the initialisation vector under the new key, in hex' },
      obstacle: {
        type: 'string',
        lifetime: 'run',
        description: 'why it cannot stay inside the devices, or an empty text',
      },
    },
  },
  preview: (connection, args) => (args.path === undefined ? [] : dataKeyFindings(connection, args.path, args)),
  perform: async (connection, { args }) => done(await dataKeyOutputs(connection, args.path, args)),
  byHand: ({ path: file }) => [
    `${file} holds the encrypted data key: as bytes, as base64 or hex, or inside a CMS message.`,
  ],
});
