/**
 * commit puts a result in the place of its file, if the new key that is on its device now can read it. The old file
 * stays as NAME.original.
 */

import type { ActionResult, Finding } from '../../../device/adapter.ts';
import { fileAction } from '../../../device/built-in/connection.ts';
import type { FileReading, ReencryptionRecord } from '../../../device/built-in/file-record.ts';
import { ABSENT, ambiguous, applied, block, done } from '../../../device/kit/action.ts';
import { changes, createsBeside } from '../../../device/kit/predictions.ts';
import { object, optional, path, required } from '../../../primitives/schema/shape.ts';
import { statIfThere } from '../../../primitives/storage/read-file.ts';
import { whyOtherRecipient } from '../cms-names.ts';
import { isOpen } from '../earlier-result.ts';
import type { KekRun } from '../keks.ts';
import { isFile } from '../listed/found-file.ts';
import { isLinkedElsewhere } from '../listed/old-version.ts';
import { statesFor } from '../listed/owner.ts';
import {
  originalPath,
  playbookFor,
  readingFor,
  readListedFile,
  readRecord,
  resultPath,
  writeRecord,
} from '../listed/reencrypted-file.ts';
import { folderFindings } from '../paths.ts';
import { alone, forecastResult, readAlone } from '../results.ts';
import { failed, swap } from '../swap.ts';
import { text } from './arguments.ts';
import { whyNotRestorable } from './restore.ts';

const resultOf = (path: string, { original, result: { algorithm, iv, sha256 } }: ReencryptionRecord): ActionResult =>
  done({ original: originalPath(path), algorithm, iv, digest: sha256, original_digest: original.sha256 });

const isCommitted = async (path: string, record: ReencryptionRecord): Promise<boolean> =>
  (await statIfThere(resultPath(path))) === null && (await isFile(path, record.result));

export const commitFile = fileAction({
  spec: {
    name: 'commit',
    summary: 'Replace a file by its result of file.reencrypt. The old file stays as NAME.original',
    predict: ({ path: file }) => [
      changes('file', file, 'Replace it by its result, NAME.reencrypted'),
      createsBeside(file, originalPath),
    ],
    effect: 'create',
    establishes: 'result-in-place',
    undo: [{ action: 'restore', argument: 'path', output: 'original' }],
    input: object({
      path: required(path('the file')),
      sha256: optional({
        kind: 'string',
        description:
          'the SHA-256 of the content or data key in plaintext, in hex; it proves the result if the old key is retired',
      }),
    }),
    outputs: {
      original: text('the old file'),
      algorithm: text('how the new file is encrypted'),
      iv: text('the initialisation vector of the new file, in hex'),
      digest: text('the SHA-256 of the encrypted new file, in hex'),
      original_digest: text('the SHA-256 of the encrypted old file, in hex'),
    },
  },
  preview: (connection, { path: file, sha256 = '' }) => (file === undefined ? [] : findings(file, sha256, connection)),
  expect: (_connection, { args }) => forecastResult(args.path),
  perform: (connection, { args: { path: file, sha256 = '' } }) =>
    alone(connection, file, async () => {
      const record = readRecord(file, connection.names);
      if (record === null) throw failed(`${file} has no result yet`, 'Run the playbook reencrypt-data first.');
      if (await isCommitted(file, record)) return resultOf(file, record);
      const why = await whyUnusable(await readListedFile(file, record), sha256, connection);
      if (why !== null) {
        const hint = `Run the playbook ${playbookFor(record)} again.`;
        throw failed(`the result for ${file} was not put in place: ${why}`, hint);
      }
      // Nothing shows these links any more once somebody deletes the old file.
      const hadOtherLinks = isLinkedElsewhere(file, originalPath(file)) || undefined;
      if (hadOtherLinks !== record.hadOtherLinks) await writeRecord(file, { ...record, hadOtherLinks });
      const [old, next, unreadable] = [record.original, record.result, record.replaces?.result];
      const hasRights = record.replaces === undefined || record.replaces.hasRights === true;
      await swap({
        path: file,
        old,
        oldPath: originalPath(file),
        next,
        nextPath: resultPath(file),
        unreadable,
        hasRights,
      });
      return resultOf(file, record);
    }),
  reconcile: (connection, { args: { path: file }, wasAnswered }) =>
    readAlone(connection, file, async () => {
      const record = readRecord(file, connection.names);
      const isInPlace = record !== null && (await isCommitted(file, record));
      // A rollback asks about a call that was answered, and needs the old file and the record too.
      const why = wasAnswered && (isInPlace || record === null) ? await whyNotRestorable(file) : null;
      if (why !== null) return ambiguous(why);
      if (isInPlace) return applied(resultOf(file, record));
      if (record !== null && (await statIfThere(resultPath(file))) === null)
        return ambiguous(`${file} has changed since then`);
      // An earlier commit has created NAME.original, so that file does not show that this call has begun.
      if (record?.replaces !== undefined && (await isFile(file, record.replaces.result))) return ABSENT;
      const isKept = record !== null && (await isFile(originalPath(file), record.original));
      return isKept ? { state: 'unfinished', outputs: { original: originalPath(file) } } : ABSENT;
    }),
  byHand: ({ path: file }) => [
    `Stop the applications that use ${file}. Rename it to ${file}.original, and ${file}.reencrypted to ${file}. Give the applications the new key and IV.`,
  ],
});

async function whyUnusable(file: FileReading, sha256: string, run: KekRun): Promise<string | null> {
  return (await statesFor(run).whyUnreadable(file, run.devices, sha256)) ?? (await whyOtherRecipient(run, file));
}

async function findings(path: string, sha256: string, plan: KekRun): Promise<readonly Finding[]> {
  const { devices } = plan;
  const file = await readingFor(plan, path);
  const { state, record } = file.current;
  if (state === 'none') {
    if (record === null)
      return [block('it has no result yet; run reencrypt-data first, or rewrap-data-keys for a data key')];
    if (file.isOriginal && file.hasOriginal && !file.hasResult)
      return [
        block(`it has its old content again; move ${originalPath(path)} away, and run ${playbookFor(record)} again`),
      ];
    return (await isFile(resultPath(path), record.result))
      ? [block(`it has changed since it was re-encrypted; run ${playbookFor(record)} again`)]
      : [block(`its result is not complete; run ${playbookFor(record)} again`)];
  }
  const why = await whyUnusable(file, sha256, plan);
  const undo = state === 'committed' ? 'roll back the run that put the result in place, and ' : '';
  const again = `${undo}run ${playbookFor(record)} again`;
  const remedy = isOpen(record, devices) ? again : `add this HSM to the devices file; if it is lost, ${again}`;
  if (why !== null) return [block(`its result cannot be used: ${why}; ${remedy}`)];
  if (state === 'committed') return [{ level: 'duplicate', reason: 'its result has already replaced it' }];
  // A commit that was interrupted leaves the old file under both names.
  const isFree = !file.hasOriginal || (await isFile(originalPath(path), record.original));
  if (!isFree) return [block(`${originalPath(path)} already exists; delete it if nobody needs it any more`)];
  return await folderFindings(path);
}
