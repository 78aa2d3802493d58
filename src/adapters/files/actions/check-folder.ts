/** check-folder checks, before the first key, that the run can write to a folder. */
import { constants, existsSync } from 'node:fs';
import { access, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { fileAction } from '../../../device/built-in/connection.ts';
import { block, done } from '../../../device/kit/action.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { object, optional, path, required } from '../../../primitives/schema/shape.ts';
import { canAccess, cannotWriteTo } from '../paths.ts';
import { sourceFiles } from '../source-files.ts';

export const checkFolder = fileAction({
  spec: {
    name: 'check-folder',
    summary: 'Check that a folder exists and is writable',
    effect: 'read',
    role: { kind: 'check' },
    input: object({
      path: required(path('the folder')),
      without: optional({
        kind: 'string',
        description: 'a file name with * and ?; the plan blocks if the folder already contains such a file',
      }),
    }),
    outputs: {},
  },
  /** Only the plan checks `without`, because a resumed run would find its own files. */
  async preview(_connection, { path: folder, without }) {
    if (folder === undefined) return [];
    if (!(await canAccess(folder, constants.W_OK, 'folder'))) {
      const refusal = block(cannotWriteTo(folder));
      return [existsSync(folder) ? refusal : { ...refusal, cause: 'missing-folder' }];
    }
    const existing = without === undefined ? [] : await sourceFiles(join(folder, without));
    const files = existing.length === 1 ? 'a file' : `${existing.length} files`;
    return existing.length === 0
      ? []
      : [block(`${folder} already has ${files} ${without}, which could be replaced; choose another folder`)];
  },
  /** Rejects with `file-unreadable`, which stops the whole run. */
  async perform(_connection, { args: { path: folder } }) {
    try {
      await access(folder, constants.W_OK);
      if ((await stat(folder)).isDirectory()) return done({});
    } catch (cause) {
      throw new KeyferryError('file-unreadable', cannotWriteTo(folder), { cause });
    }
    throw new KeyferryError('file-unreadable', `${folder} is not a folder`);
  },
});
