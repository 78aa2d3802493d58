/** write-plaintext writes a key in plaintext to a file that only its owner can read. */
import { lstat, rm } from 'node:fs/promises';
import { fileAction } from '../../../device/built-in/connection.ts';
import { ABSENT, applied, block, done, note } from '../../../device/kit/action.ts';
import { creates } from '../../../device/kit/predictions.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { CLEAR_KEY_TYPES, ClearKey, fingerprintClearKey } from '../../../primitives/keys/clear-key.ts';
import { object, path, required } from '../../../primitives/schema/shape.ts';
import { unfinishedName, writeWholeFile } from '../../../primitives/storage/write-file.ts';
import { named } from '../artifact.ts';
import { attempt, contentOf, exists, hasKeyLength, removeUnfinished, requireContent } from '../key-file.ts';
import { folderFindings } from '../paths.ts';
import { artifact, text } from './arguments.ts';

function clearKey(data: unknown): ClearKey {
  if (data instanceof ClearKey) return data;
  throw new KeyferryError('argument-invalid', 'file.write-plaintext takes a key in plaintext from export-key');
}

/** Recognises the key in the file after a crash. Plans have such fingerprints of all keys. */
const versionOf = (key: ClearKey, salt: Uint8Array | undefined): string =>
  fingerprintClearKey(key, salt ?? new Uint8Array(0), 'encrypt-ecb')?.value ?? 'none';

export const writePlaintext = fileAction({
  spec: {
    name: 'write-plaintext',
    summary: 'Write a key in plaintext to a file that only its owner can read. An existing file is never replaced',
    predict: ({ path: file }) => [creates('file', file)],
    effect: 'change',
    unique: ['path'],
    leaves: 'path',
    exposes: 'plaintext',
    input: object({
      path: required(path('the file to write')),
      data: required(artifact('the key from export-key')),
    }),
    outputs: { path: text('the path of the new file') },
  },
  async preview(_connection, { path: file }) {
    if (file === undefined) return [];
    if (await exists(file))
      return [block(`${file} already exists, and keyferry never replaces it; move it, or choose another folder`)];
    const part = unfinishedName(file);
    const left = `${part} contains a part of a key in plaintext, left by an interrupted run; it will be shredded`;
    return (await exists(part)) ? [note(left)] : await folderFindings(file);
  },
  expect: async (_connection, { args: { data }, salt }) => named(versionOf(clearKey(data), salt)),
  /** If the file already holds this key, a crash has interrupted an earlier attempt after the last write. */
  async perform(_connection, { args: { path: file, data } }) {
    const key = clearKey(data);
    const temporary = unfinishedName(file);
    await attempt(file, 'write', async () => {
      // On a file system without hard links, a crash can also leave the empty file that reserved the name (see
      // `publishFile`).
      if ((await exists(temporary)) && (await exists(file)) && (await lstat(file)).size === 0) await rm(file);
      await removeUnfinished(file);
      if (await exists(file)) return await requireContent(file, key);
      await writeWholeFile(file, key.reveal(), { temporary, replace: false, isSecret: true });
      // Another run may have written to the same temporary file.
      await requireContent(file, key);
    }).catch(async (error) => {
      // If the unfinished file cannot be deleted, the next plan reports it.
      await removeUnfinished(file).catch(() => undefined);
      throw error;
    });
    return done({ path: file });
  },
  async reconcile(_connection, { args: { path: file }, expectation, salt }) {
    let isWritten = false;
    await attempt(file, 'clean up', async () => {
      await removeUnfinished(file);
      if (!(await exists(file))) return;
      const bytes = await contentOf(file);
      const keys = CLEAR_KEY_TYPES.map((type) => new ClearKey(type, bytes));
      isWritten =
        expectation?.kind === 'named' &&
        keys.some((key) => hasKeyLength(key) && versionOf(key, salt) === expectation.name);
      for (const key of keys) key.wipe();
    });
    return isWritten ? applied(done({ path: file })) : ABSENT;
  },
});
