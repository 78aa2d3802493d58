/** mark renames the file of an imported key, so that the pattern of the next import does not match it. */
import { rename } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fileAction } from '../../../device/built-in/connection.ts';
import { ABSENT, applied, done } from '../../../device/kit/action.ts';
import { changes, createsBeside } from '../../../device/kit/predictions.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { syncToDisk } from '../../../primitives/storage/disk-sync.ts';
import { attempt, exists, failure, requireImported } from '../key-file.ts';
import { folderFindings } from '../paths.ts';
import { importedFile, text } from './arguments.ts';

const markedName = (path: string): string => `${path}.imported`;

export const markFile = fileAction({
  spec: {
    name: 'mark',
    summary: 'Rename the file of an imported key to NAME.imported. The file still contains the key',
    predict: ({ path }) => [createsBeside(path, markedName), changes('file', path, 'Rename it')],
    effect: 'change',
    isFinal: true,
    input: object(importedFile),
    outputs: { path: text('the new path') },
  },
  preview: (_connection, { path }) => (path === undefined ? [] : folderFindings(path)),
  async perform(connection, { args: { path, key } }) {
    const marked = markedName(path);
    await attempt(path, 'mark', async () => {
      const isMarked = await exists(marked);
      if (!(await exists(path)) && isMarked) return;
      if (isMarked) throw failure(`${marked} already exists, so ${path} was not renamed`);
      await requireImported(path, key, connection);
      await rename(path, marked);
      await syncToDisk(dirname(path));
    });
    return done({ path: marked });
  },
  reconcile: async (_connection, { args: { path } }) =>
    !(await exists(path)) && (await exists(markedName(path))) ? applied(done({ path: markedName(path) })) : ABSENT,
});
