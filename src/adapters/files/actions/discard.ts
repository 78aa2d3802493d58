/**
 * discard deletes a result. After an interrupted call, it deletes only the partial files and keeps an earlier result.
 * Runs call it to undo other actions; playbooks cannot.
 */

import { rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fileAction } from '../../../device/built-in/connection.ts';
import type { ReencryptionRecord } from '../../../device/built-in/file-record.ts';
import { NO_RENAMES } from '../../../device/built-in/file-record.ts';
import { ABSENT, applied, done } from '../../../device/kit/action.ts';
import { object, path, required } from '../../../primitives/schema/shape.ts';
import { syncToDisk } from '../../../primitives/storage/disk-sync.ts';
import { statIfThere } from '../../../primitives/storage/read-file.ts';
import { bringBack } from '../listed/later-migration.ts';
import {
  isRewritten,
  originalPath,
  partPath,
  readListedFile,
  readRecord,
  recordInPlace,
  recordPath,
  removeParts,
  resultPath,
  writeRecord,
} from '../listed/reencrypted-file.ts';
import { alone, readAlone } from '../results.ts';
import { failed } from '../swap.ts';

const fileOf = (result: string): string => result.slice(0, -resultPath('').length);

/** Returns the record that still describes the file when the work of the call is deleted, or null. */
async function recordThatStays(
  file: string,
  { isUnfinished, isThere }: Readonly<Record<'isUnfinished' | 'isThere', boolean>>,
): Promise<ReencryptionRecord | null> {
  const reading = await readListedFile(file, readRecord(file, NO_RENAMES));
  const { current } = reading;
  const isOfEarlierCall = isUnfinished && (isThere || isRewritten(reading));
  return isOfEarlierCall ? current.record : (current.record?.earlier ?? null);
}

export const discardResult = fileAction({
  spec: {
    name: 'discard',
    summary: 'Delete the result of a file',
    effect: 'destroy',
    input: object({ path: required(path('the result')) }),
    outputs: {},
  },
  perform: (connection, { args: { path: result } }) => {
    const file = fileOf(result);
    return alone(connection, file, async () => {
      const isUnfinished = (await statIfThere(partPath(file))) !== null;
      const isThere = (await statIfThere(result)) !== null;
      const inPlace = await recordInPlace(file);
      const isReplacing = inPlace !== null && isThere;
      if (!isUnfinished && !isReplacing && (await statIfThere(originalPath(file))) !== null)
        throw failed(`${result} was not deleted, because it has replaced ${file}`);
      // The record goes first: after a crash, `reconcile` looks for the result to find out whether something is left.
      const remaining = inPlace ?? (await recordThatStays(file, { isUnfinished, isThere }));
      if (remaining === null) await rm(recordPath(file), { force: true });
      else await writeRecord(file, remaining);
      if (!isUnfinished) await rm(result, { force: true });
      if (remaining !== null) await bringBack(file, remaining);
      await removeParts(file);
      await syncToDisk(dirname(file));
      return done({});
    });
  },
  reconcile: (connection, { args: { path: result } }) =>
    readAlone(connection, fileOf(result), async () =>
      (await statIfThere(result)) === null ? applied(done({})) : ABSENT,
    ),
});
