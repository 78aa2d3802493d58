/** The actions reencrypt, write-data-key and rewrap-in-clear share this code to write a result beside a file. */

import type { ActionSpec } from '../../device/action-spec.ts';
import type { ActionCall, ActionResult, Forecast, Outputs, Reconciliation } from '../../device/adapter.ts';
import type { FilesConnection } from '../../device/built-in/connection.ts';
import type { ReencryptionRecord } from '../../device/built-in/file-record.ts';
import { ABSENT, ambiguous, applied, done } from '../../device/kit/action.ts';
import { createsBeside } from '../../device/kit/predictions.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import type { LastingArgsOf, ObjectShape } from '../../primitives/schema/shape.ts';
import { statIfThere } from '../../primitives/storage/read-file.ts';
import { text } from './actions/arguments.ts';
import { named } from './artifact.ts';
import { judgeEarlierResult, ONLY_CONFIRMED, rowIn } from './earlier-result.ts';
import { withFileLock, withoutFileLock } from './file-lock.ts';
import { confirmByDigest, ONLY_RESULT_IS_LEFT, recordWithoutOriginal } from './late-digest.ts';
import { isFile } from './listed/found-file.ts';
import {
  partPath,
  readListedFile,
  readRecord,
  recordInPlace,
  recordPath,
  resultPath,
} from './listed/reencrypted-file.ts';
import { changed, fileFailure } from './reencryption.ts';

export const RESULT = {
  effect: 'create',
  establishes: 'result',
  predict: ({ path }) => [createsBeside(path, resultPath), createsBeside(path, recordPath)],
  role: { kind: 'prove', method: 'proof', strength: 'strength' },
  undo: [{ action: 'discard', argument: 'path', output: 'path' }],
  outputs: {
    path: text('the result'),
    algorithm: text('how the result is encrypted'),
    iv: text('the initialisation vector of the result, in hex'),
    digest: text('the SHA-256 of the encrypted result, in hex'),
    proof: text('gcm-tag, key-wrap, sha256, readable or not authenticated'),
    strength: text('strong; weak if only the key is proven to be right; or none'),
  },
} as const satisfies Partial<ActionSpec>;

/** Leaves out `path` if another run has written the result, so that a rollback of this run keeps the result. */
const outputsOf = (
  path: string,
  { result, proof, newKey }: ReencryptionRecord,
  { salt }: Pick<FilesConnection, 'salt'>,
): Outputs => ({
  ...(newKey && newKey.salt !== Buffer.from(salt ?? []).toString('hex') ? {} : { path: resultPath(path) }),
  algorithm: result.algorithm,
  iv: result.iv,
  digest: result.sha256,
  proof: proof === 'none' ? 'not authenticated' : proof,
  strength: proof === 'none' ? 'none' : proof === 'readable' ? 'weak' : 'strong',
});

/** Holds the lock of the file during `work`. An error of the file system fails only this item. */
export const alone = <T>(connection: FilesConnection, path: string, work: () => Promise<T>): Promise<T> =>
  withFileLock(path, connection, work).catch((error: unknown) => Promise.reject(fileFailure(path, error)));

/** Like `alone`, for work that only reads. It waits for the lock of another run, but creates none. */
export const readAlone: typeof alone = (connection, path, work) =>
  withoutFileLock(path, connection, work).catch((error: unknown) => Promise.reject(fileFailure(path, error)));

/** Creates a result, unless another run has done so since the plan was made. `mayExpose`: it may see a data key. */
export const resultFor = (
  connection: FilesConnection,
  args: { readonly path: string; readonly 'old-key': KeyRef; readonly 'new-key': KeyRef },
  create: () => Promise<ReencryptionRecord>,
  { mayExpose = false } = {},
): Promise<ActionResult> =>
  alone(connection, args.path, async () => {
    const { path } = args;
    const row = rowIn(args, args['old-key'], args['new-key']);
    const finding = await judgeEarlierResult(path, row, connection);
    const waiting =
      finding === ONLY_CONFIRMED
        ? recordWithoutOriginal(await readListedFile(path, readRecord(path, connection.names)))
        : null;
    if (waiting !== null) {
      if (!mayExpose) throw changed(path, ONLY_RESULT_IS_LEFT);
      const record = await confirmByDigest(
        connection,
        { path, record: waiting },
        { key: row.newKey, sha256: row.sha256 },
      );
      // A rollback of this run must keep the result.
      const { path: _path, ...outputs } = outputsOf(path, record, connection);
      return done(outputs);
    }
    if (finding === null || finding.level === 'note') return done(outputsOf(path, await create(), connection));
    const { state, record } = (await readListedFile(path, readRecord(path, connection.names))).current;
    if (finding.level !== 'duplicate' || state !== 'ready') throw changed(path, finding.reason);
    return done(outputsOf(path, record, connection));
  });

const NO_RESULT = 'none';
const IN_PLACE = 'in place ';

/** Returns a text that changes whenever a call writes a new result. */
async function resultVersion(path: string): Promise<string> {
  const stats = await statIfThere(resultPath(path));
  if (stats !== null) return `${stats.mtimeNs}`;
  const committed = await recordInPlace(path);
  return committed === null ? NO_RESULT : `${IN_PLACE}${committed.result.sha256}`;
}

export const forecastResult = async (path: string): Promise<Forecast> => named(await resultVersion(path));

/** Says what an interrupted call has done. After a crash, the results of all these actions look alike. */
export const reconcileResult = <Input extends ObjectShape>(
  connection: FilesConnection,
  { args, expectation }: ActionCall<LastingArgsOf<Input>>,
): Promise<Reconciliation> => {
  const path = String((args as { readonly path?: unknown }).path);
  const earlier = expectation?.kind === 'named' ? expectation.name : NO_RESULT;
  return readAlone(connection, path, async () => {
    const record = readRecord(path, connection.names);
    const version = await resultVersion(path);
    if ((await statIfThere(partPath(path))) !== null)
      return { state: 'unfinished', outputs: { path: resultPath(path) } };
    // A result that existed before the call belongs to an older version of the file, or to a key that is lost.
    if (record === null || version === NO_RESULT || version === earlier) return ABSENT;
    if (version.startsWith(IN_PLACE))
      return ambiguous(`the result has already replaced ${path}; roll back the run that replaced it first`);
    return (await isFile(resultPath(path), record.result))
      ? applied(done(outputsOf(path, record, connection)))
      : ambiguous(`${resultPath(path)} was changed after it was written`);
  });
};
