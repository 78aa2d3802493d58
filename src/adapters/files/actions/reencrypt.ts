/**
 * reencrypt decrypts a file with an old key and encrypts its content with a new one. The content passes through the
 * memory of keyferry's processes in pieces. The file itself is never changed: the result is written beside it,
 * decrypted again and compared.
 */

import { boundDevice, fileAction } from '../../../device/built-in/connection.ts';
import { key } from '../../../device/kit/arguments.ts';
import { DATA_CIPHERS, type DataCipherName } from '../../../primitives/formats/encrypted-data/data-cipher.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { object, optional, path, required } from '../../../primitives/schema/shape.ts';
import { statIfThere } from '../../../primitives/storage/read-file.ts';
import { oneByOne } from '../encrypted-content.ts';
import { reencrypt } from '../reencryption.ts';
import { newCipher, reencryptionFindings } from '../result-findings.ts';
import { forecastResult, RESULT, reconcileResult, resultFor } from '../results.ts';
import { MODIFIED, SHA256 } from './arguments.ts';

/** GCM keeps several copies of the whole file in memory, so larger files are re-encrypted one at a time. */
const SMALL_BYTES = 8 * 1024 * 1024;

const hex = (text = ''): Uint8Array => Buffer.from(text, 'hex');

export const reencryptFile = fileAction({
  spec: {
    ...RESULT,
    name: 'reencrypt',
    summary: 'Decrypt a file with an old key and encrypt it with a new one. The result is written beside the file',
    exposes: 'plaintext',
    readsContent: true,
    input: object({
      path: required(path('the file')),
      'old-key': key('the key that decrypts the file'),
      'new-key': key('the key that encrypts the result'),
      algorithm: required({ kind: 'string', description: `${Object.keys(DATA_CIPHERS).join(', ')}` }),
      iv: required({
        kind: 'string',
        description: 'the initialisation vector of the file, in hex; the result gets a new one',
      }),
      aad: optional({ kind: 'string', description: 'for aes-gcm: the additional authenticated data, in hex' }),
      sha256: SHA256,
      modified: MODIFIED,
    }),
  },
  preview: (connection, args) => reencryptionFindings(connection, args),
  expect: (_connection, { args }) => forecastResult(args.path),
  async perform(connection, { args }) {
    const side = (name: KeyRef) => ({ key: name, device: boundDevice(connection, name) });
    const [from, to] = [side(args['old-key']), side(args['new-key'])];
    const algorithm = args.algorithm as DataCipherName;
    const aad = hex(args.aad);
    const request = {
      path: args.path,
      modified: args.modified ?? '',
      sha256: args.sha256 ?? '',
      from: { ...from, algorithm, iv: hex(args.iv), aad },
      to: { ...to, algorithm: newCipher(algorithm, to.key.locator.type), aad },
    };
    const isInMemory = DATA_CIPHERS[algorithm].block === 0;
    const isLarge = isInMemory && ((await statIfThere(args.path))?.size ?? 0n) > SMALL_BYTES;
    const start = () => reencrypt(connection, request);
    return await resultFor(connection, args, () => (isLarge ? oneByOne(start) : start()));
  },
  reconcile: reconcileResult,
  byHand({ path: file, algorithm, iv, aad, sha256 }) {
    const more = aad ? `, additional data ${aad} (hex)` : '';
    const digest = sha256 ? `Its SHA-256 must be ${sha256}` : 'Open the content and see that it is right';
    return [
      `Decrypt ${file} with the old key: ${algorithm}, IV ${iv} (hex)${more}. ${digest} (openssl dgst -sha256 FILE).`,
      `Encrypt the content with the new key and a new IV (openssl rand -hex, with the number of bytes), as ${file}.reencrypted. Write down the IV.`,
      'Decrypt the result with the new key and compare it with the content. Then delete every copy of the content in plaintext.',
    ];
  },
});
