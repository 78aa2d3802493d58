/** read returns a public key, a wrapped key or other public bytes from a file. */
import { constants } from 'node:fs';
import { fileAction } from '../../../device/built-in/connection.ts';
import { block, done } from '../../../device/kit/action.ts';
import { bytesInFile } from '../../../primitives/encoding/text-form.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { spkiFromPem } from '../../../primitives/keys/public-key.ts';
import { WRAP_MECHANISMS } from '../../../primitives/keys/wrap-mechanism.ts';
import { object, optional, path, required } from '../../../primitives/schema/shape.ts';
import { pemFrom, readRegularFile, systemReason } from '../../../primitives/storage/read-file.ts';
import { LARGEST_ARTIFACT_BYTES, readBytes } from '../artifact.ts';
import { failure } from '../key-file.ts';
import { canAccess } from '../paths.ts';

export const readFile = fileAction({
  spec: {
    name: 'read',
    summary: 'Read a public key, a wrapped key or other public bytes from a file',
    effect: 'read',
    input: object({
      path: required(path('the file to read')),
      as: required({
        kind: 'enum',
        values: ['public-key', 'wrapped-key', 'bytes'],
        description: 'the content of the file',
      }),
      mechanism: optional({
        kind: 'enum',
        values: Object.keys(WRAP_MECHANISMS),
        description: 'for a wrapped key: the mechanism that wrapped it',
      }),
    }),
    outputs: { data: { type: 'artifact', lifetime: 'run', description: 'the content of the file' } },
  },
  async preview({ isWriting }, { path: file, as }) {
    // An earlier step may create the file during the run.
    if (isWriting || file === undefined) return [];
    const isReadable = await canAccess(file, constants.R_OK, 'file');
    const problem = isReadable ? contentProblem(file, as) : 'cannot be read as a file';
    return problem === null ? [] : [block(`${file} ${problem}`)];
  },
  async perform(_connection, { args: { path: file, as, mechanism = '' } }) {
    const bytes = readBytes(file);
    if (bytes.length === 0 || bytes.length > LARGEST_ARTIFACT_BYTES) {
      const size = bytes.length === 0 ? '0 bytes' : `more than ${LARGEST_ARTIFACT_BYTES} bytes`;
      throw failure(`${file} has ${size}, so it cannot be a public key or a wrapped key`);
    }
    if (as === 'public-key') return done({ data: { kind: 'public-key', pem: pemFrom(bytes) } });
    if (as !== 'wrapped-key') return done({ data: new Uint8Array(bytes) });
    const wrapped = bytesInFile(bytes);
    if (wrapped === null) throw failure(`${file} is text, but not a wrapped key in hex or base64.`);
    return done({ data: { kind: 'wrapped-key', mechanism, bytes: new Uint8Array(wrapped), payload: null } });
  },
});

/** Returns the end of a sentence about the file, or null. */
export function contentProblem(file: string, kind: string | undefined): string | null {
  try {
    const bytes = readRegularFile(file);
    if (kind === 'wrapped-key' && bytesInFile(bytes) === null) return 'is text, but not a wrapped key in hex or base64';
    if (kind === 'public-key') spkiFromPem(pemFrom(bytes));
    return null;
  } catch (error) {
    return error instanceof KeyferryError
      ? `is not a public key: ${error.message}`
      : `cannot be read as a file (${systemReason(error)})`;
  }
}
