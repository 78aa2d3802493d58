/** write-data-key writes a copy of a file with the data key that the devices have wrapped under the new key. */

import { fileAction } from '../../../device/built-in/connection.ts';
import { key } from '../../../device/kit/arguments.ts';
import { object, optional, path, required } from '../../../primitives/schema/shape.ts';
import { dataKeyResultFindings } from '../data-key-findings.ts';
import { writeDataKey } from '../data-keys.ts';
import { forecastResult, RESULT, reconcileResult, resultFor } from '../results.ts';
import { artifact, FORM_COLUMNS, MODIFIED } from './arguments.ts';

export const DATA_KEY_INPUT = {
  path: required(path('the file')),
  from: required(artifact('the data key from read-data-key')),
  'old-key': key('the key that encrypted the data key'),
  'new-key': key('the key that encrypts the data key in the result'),
  sha256: { shape: { kind: 'string', description: 'the SHA-256 of the data key in plaintext, in hex' } },
  modified: MODIFIED,
  ...FORM_COLUMNS,
  manifest: optional(path('the list whose other rows decide between base64 and base64url')),
} as const;

export const DATA_KEY_BY_HAND = (file: unknown): string =>
  `Write ${file}.reencrypted: the same file with the new encrypted data key. keyferry knows no tool that does this inside a CMS message.`;

export const writeDataKeyOfFile = fileAction({
  spec: {
    ...RESULT,
    name: 'write-data-key',
    summary: 'Write a file again with another encrypted data key. The result is written beside the file',
    input: object({
      ...DATA_KEY_INPUT,
      data: required(artifact('the data key from rewrap-key, encrypted under the new key')),
    }),
  },
  preview: (connection, args) => dataKeyResultFindings(connection, args, null),
  expect: (_connection, { args }) => forecastResult(args.path),
  perform: (connection, { args }) => resultFor(connection, args, () => writeDataKey(connection, args.path, args)),
  reconcile: reconcileResult,
  byHand: ({ path: file }) => [DATA_KEY_BY_HAND(file)],
});
