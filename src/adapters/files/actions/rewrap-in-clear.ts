/** rewrap-in-clear re-encrypts the data key of a file in memory, for devices that cannot unwrap and wrap it. */

import { fileAction } from '../../../device/built-in/connection.ts';
import { object, optional, required } from '../../../primitives/schema/shape.ts';
import { dataKeyResultFindings } from '../data-key-findings.ts';
import { rewrapInClear } from '../data-keys.ts';
import { forecastResult, RESULT, reconcileResult, resultFor } from '../results.ts';
import { DATA_KEY_BY_HAND, DATA_KEY_INPUT } from './write-data-key.ts';

export const rewrapDataKeyInClear = fileAction({
  spec: {
    ...RESULT,
    name: 'rewrap-in-clear',
    summary: 'Decrypt the data key of a file and encrypt it with a new key. The result is written beside the file',
    exposes: 'plaintext',
    input: object({
      ...DATA_KEY_INPUT,
      because: required({ kind: 'string', description: 'why the devices cannot do this inside' }),
      'can-unwrap': optional({ kind: 'boolean', description: 'true if check-rewrap has accepted the old key' }),
      aad: optional({ kind: 'string', description: 'for aes-gcm: the additional authenticated data, in hex' }),
      'allow-lost': optional({ kind: 'string', description: 'with the word aad, the result may lack that data' }),
    }),
  },
  preview: (connection, args) => dataKeyResultFindings(connection, args, args.because ?? ''),
  expect: (_connection, { args }) => forecastResult(args.path),
  perform: (connection, { args }) =>
    resultFor(connection, args, () => rewrapInClear(connection, args.path, args), { mayExpose: true }),
  reconcile: reconcileResult,
  byHand: ({ path: file }) => [
    'Decrypt the data key with the old key, and encrypt it with the new key. Keep no copy of it in plaintext.',
    DATA_KEY_BY_HAND(file),
  ],
});
