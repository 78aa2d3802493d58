/**
 * shred overwrites the file of an imported key once and deletes it. Older copies of the content may remain where no
 * program can delete them: in journaling and copy-on-write file systems, on SSDs, and in snapshots and backups. So the
 * key is only as secret as the disk on which the file was.
 */
import { rename } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fileAction } from '../../../device/built-in/connection.ts';
import { ABSENT, applied, done } from '../../../device/kit/action.ts';
import { destroys } from '../../../device/kit/predictions.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { syncToDisk } from '../../../primitives/storage/disk-sync.ts';
import { attempt, exists, requireImported, shredIfThere } from '../key-file.ts';
import { folderFindings } from '../paths.ts';
import { importedFile } from './arguments.ts';

/** The new name records that shredding has begun. After a crash, the next process finishes it. */
const shreddingName = (path: string): string => `${path}.keyferry-shred`;

export const shredFile = fileAction({
  spec: {
    name: 'shred',
    summary: 'Overwrite and delete the file of an imported key. Disks, snapshots and backups may keep older copies',
    predict: ({ path }) => [destroys('file', path)],
    effect: 'destroy',
    pointOfNoReturn: true,
    isFinal: true,
    input: object(importedFile),
    outputs: {},
  },
  preview: (_connection, { path }) => (path === undefined ? [] : folderFindings(path)),
  async perform(connection, { args: { path, key } }) {
    await attempt(path, 'shred', async () => {
      if (await exists(path)) {
        await requireImported(path, key, connection);
        await rename(path, shreddingName(path));
      }
      await shredIfThere(shreddingName(path));
      await syncToDisk(dirname(path));
    });
    return done({});
  },
  reconcile: async (_connection, { args: { path } }) =>
    (await exists(path)) || (await exists(shreddingName(path))) ? ABSENT : applied(done({})),
});
