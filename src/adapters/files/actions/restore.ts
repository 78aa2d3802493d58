/** restore takes a commit back, also one that was interrupted. Runs call it to undo `commit`; playbooks cannot. */

import { rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fileAction } from '../../../device/built-in/connection.ts';
import { NO_RENAMES } from '../../../device/built-in/file-record.ts';
import { ABSENT, applied, blocks, done } from '../../../device/kit/action.ts';
import { object, path, required } from '../../../primitives/schema/shape.ts';
import { syncToDisk } from '../../../primitives/storage/disk-sync.ts';
import { statIfThere } from '../../../primitives/storage/read-file.ts';
import { isFile } from '../listed/found-file.ts';
import { originalPath, readRecord, recordPath, resultPath } from '../listed/reencrypted-file.ts';
import { alone, readAlone } from '../results.ts';
import { failed, swap } from '../swap.ts';

const fileOf = (original: string): string => original.slice(0, -originalPath('').length);

/** Returns null if the old file can take the place of its result again. Otherwise returns the reason. */
export async function whyNotRestorable(file: string): Promise<string | null> {
  const [record, original] = [readRecord(file, NO_RENAMES), originalPath(file)];
  if (record === null) return `${recordPath(file)} no longer exists, so keyferry cannot recognise the old file`;
  if ((await statIfThere(original)) === null) return `${original} no longer exists, so it cannot be put back`;
  if (!(await isFile(original, record.original))) return `${original} is no longer the old file`;
  const isKnown =
    (await statIfThere(file)) === null || (await isFile(file, record.result)) || (await isFile(file, record.original));
  return isKnown ? null : `${file} has changed since it was re-encrypted`;
}

export const restoreFile = fileAction({
  spec: {
    name: 'restore',
    summary: 'Put the old file back in its place',
    effect: 'change',
    input: object({ path: required(path('the old file')) }),
    outputs: {},
  },
  preview: async (_connection, { path: original }) =>
    original === undefined ? [] : blocks(await whyNotRestorable(fileOf(original))),
  perform: (connection, { args: { path: original } }) => {
    const file = fileOf(original);
    return alone(connection, file, async () => {
      const record = readRecord(file, NO_RENAMES);
      if (record === null) throw failed(`the record of ${original} no longer exists, so ${file} was left as it is`);
      if ((await statIfThere(original)) === null)
        throw failed(`${original} no longer exists, so ${file} was left as it is`);
      const [old, next] = [record.result, record.original];
      if ((await isFile(file, next)) && (await isFile(original, next))) {
        // The result has not taken the place of the file yet, so `original` is only a second name of it.
        await rm(original);
        await syncToDisk(dirname(file));
      } else
        await swap({
          path: file,
          old,
          oldPath: resultPath(file),
          next,
          nextPath: original,
          hasRights: record.hasRights === true,
        });
      return done({});
    });
  },
  reconcile: (connection, { args: { path: original } }) =>
    readAlone(connection, fileOf(original), async () => {
      // NAME.original may also have been deleted. Only a finished restore leaves the result at NAME.reencrypted.
      const isBack =
        (await statIfThere(original)) === null && (await statIfThere(resultPath(fileOf(original)))) !== null;
      return isBack ? applied(done({})) : ABSENT;
    }),
});
