/**
 * Decides what a conversion does with a file that has a record already. A file must not be decrypted with its old key
 * again after it was re-encrypted: with CBC, that could look like a success.
 */
import type { Finding } from '../../device/adapter.ts';
import type { FileServices, OpenDevices } from '../../device/built-in/connection.ts';
import {
  earlierRecords,
  hasRecordedName,
  isFormerKey,
  type ReencryptionRecord,
  undoByHand,
} from '../../device/built-in/file-record.ts';
import { type Arguments, block, note } from '../../device/kit/action.ts';
import type { KeyRef } from '../../keys/key-record.ts';
import { isWrappedKey } from '../../keys/wrapped-key.ts';
import { readIfThere, refOn } from '../../proof/material.ts';
import { statIfThere } from '../../storage/read-file.ts';
import { nameProblem } from '../../storage/write-file.ts';
import { type Row, whyOutdated } from './listed/corrected-row.ts';
import { finishedMigration } from './listed/later-migration.ts';
import {
  isFile,
  isOriginalInPlace,
  originalPath,
  readingFor,
  readRecord,
  recordInPlace,
  recordPartPath,
  recordPath,
  resultPath,
} from './listed/reencrypted-file.ts';
import { isOldKeySame, isResultKey, whyUnreadable } from './listed/result-proof.ts';
import { folderFindings } from './paths.ts';

/** A row of a manifest, with the keys that its names stand for. Bytes are in hex, and missing values are empty. */
export interface BoundRow {
  readonly oldKey: KeyRef;
  readonly newKey: KeyRef;
  readonly algorithm: string;
  readonly iv: string;
  readonly aad: string;
  readonly sha256: string;
  readonly newAlgorithm?: string;
  readonly encoding?: string;
}

/** The actions for data keys get the algorithm and the IV together with the encrypted key. */
export function rowIn(args: Arguments, oldKey: KeyRef, newKey: KeyRef): BoundRow {
  const text = (name: string): string => String(args[name] ?? '').toLowerCase();
  const { from } = args;
  const algorithm = isWrappedKey(from) ? from.mechanism : text('algorithm');
  const iv = isWrappedKey(from) ? Buffer.from(from.iv ?? []).toString('hex') : text('iv');
  return {
    oldKey,
    newKey,
    algorithm,
    iv,
    aad: text('aad'),
    sha256: text('sha256'),
    newAlgorithm: text('new-algorithm'),
    encoding: text('encoding'),
  };
}

type Run = Pick<FileServices, 'devices' | 'readings'>;

const duplicate = (reason: string): Finding => ({ level: 'duplicate', reason });

/** Returns only notes if there is something to do. */
export async function earlierFindings(path: string, row: BoundRow, run: Run): Promise<readonly Finding[]> {
  if (nameProblem(recordPartPath(path)) !== null)
    return [block('its name is too long for the files that keyferry writes beside it; give it a shorter name')];
  const finding = await judgeEarlierResult(path, row, run);
  if (finding !== null) return finding.level === 'note' ? [finding, ...(await folderFindings(path))] : [finding];
  const original = originalPath(path);
  if ((await statIfThere(original)) !== null)
    return [block(`${original} is left from an earlier re-encryption; delete it if nobody needs it any more`)];
  // Another run may be writing both files. It writes the record first.
  if ((await statIfThere(resultPath(path))) !== null && readRecord(path) === null)
    return [block(`${resultPath(path)} already exists, and keyferry did not write it`)];
  return await folderFindings(path);
}

/** Returns null if no earlier result matters, and a note if the file is converted although it has one. */
export async function judgeEarlierResult(path: string, row: BoundRow, run: Run): Promise<Finding | null> {
  const { devices } = run;
  const reading = await readingFor(run, path);
  const { state, record } = reading.current;
  if (record === null) return null;
  const [oldKey, newKey] = [row.oldKey.locator, row.newKey.locator];
  if (isFormerKey(record, oldKey)) {
    if (state !== 'none') return duplicate('it has left this key, and a later migration has converted it');
    return block(
      `a later migration has converted it, and it has changed since; take it off this list, or move ${recordPath(path)} away if it is under this key again`,
    );
  }
  const hasNewKey = hasRecordedName(record.result, newKey);
  if (!hasNewKey && (await finishedMigration(path, reading, row.oldKey, devices)) !== null)
    return judgeLaterMigration(row, record, state === 'committed');
  if (state === 'none') return await judgeWithoutResult(path, row, record, devices);
  if (!hasNewKey && state === 'ready' && (await isResultKey(path, record, oldKey, devices)))
    return block('its result under this key is not in its place yet; cut over the earlier migration first');
  const why = await whyUnreadable(path, devices, { sha256: row.sha256, current: { state, record } });
  if (why !== null) return await judgeUnusable(path, row, { record, why, isCorrected: false }, devices);
  const correction = await whyOutdated(path, asListed(row), { state, record }, devices);
  if (correction !== null)
    return await judgeUnusable(path, row, { record, why: correction, isCorrected: true }, devices);
  if (hasNewKey)
    return duplicate(
      state === 'ready' ? 'it already has a result for this key' : 'it is already encrypted with the new key',
    );
  if (state === 'ready') return null;
  return block(`a result under another new key has replaced it; ${rollBack(path)}`);
}

const asListed = ({ oldKey, algorithm, iv, aad, sha256, newAlgorithm = '', encoding = '' }: BoundRow): Row => ({
  cells: { algorithm, iv, aad, sha256, encoding, 'new-algorithm': newAlgorithm },
  oldKey: oldKey.locator,
});

const rollBack = (path: string): string =>
  `roll back the run that put the result in place first; if that run is lost, ${undoByHand(path)}`;

/** The old manifest has the same paths, and often the same names of keys. Its IVs would spoil each first block. */
function judgeLaterMigration(row: BoundRow, { original, result }: ReencryptionRecord, isUnchanged: boolean): Finding {
  const hasOldIv = row.iv === original.iv && row.iv !== result.iv;
  const differs = row.algorithm !== result.algorithm || row.iv !== result.iv;
  if (result.isOfService !== true && (isUnchanged ? differs : hasOldIv)) {
    const how = result.iv === '' ? result.algorithm : `${result.algorithm} and the IV ${result.iv}`;
    return block(
      `an earlier migration has encrypted it with ${how}, and the row says otherwise; use the manifest that its cut-over has written, whose name ends in .new`,
    );
  }
  return note('it comes from an earlier migration, whose .original file and record are kept with a number');
}

/** The file has changed since its record was written, or its result is not complete. */
async function judgeWithoutResult(
  path: string,
  row: BoundRow,
  record: ReencryptionRecord,
  devices: OpenDevices,
): Promise<Finding | null> {
  if (hasIvOfOtherVersion(row, record) && (await isOriginalInPlace(path, record)))
    return block(`the row has the IV of another version of the file; its present IV is ${record.original.iv}`);
  const doubt = await whyOutdated(path, asListed(row), { state: 'none', record }, devices);
  return doubt === null ? null : block(doubt);
}

/** True for a row from the manifest of another time. Such a row is no correction. */
function hasIvOfOtherVersion({ iv }: BoundRow, record: ReencryptionRecord): boolean {
  const others = [record.result, record.replaces?.result, ...earlierRecords(record).map(({ original }) => original)];
  return iv !== '' && iv !== record.original.iv && others.some((version) => version?.iv === iv);
}

interface Unusable {
  readonly record: ReencryptionRecord;
  readonly why: string;
  /** True if the row has changed, and false if the new key does not read the result. */
  readonly isCorrected: boolean;
}

/** Decides whether an unusable result can be created again. After a commit, that needs `NAME.original`. */
async function judgeUnusable(
  path: string,
  row: BoundRow,
  { record, why, isCorrected }: Unusable,
  devices: OpenDevices,
): Promise<Finding> {
  const inPlace = await recordInPlace(path);
  const original = inPlace === null ? path : originalPath(path);
  const remedy = isCorrected
    ? `restore ${original} from a backup, or undo the change of the row if it was a mistake`
    : `restore the lost key from a backup of its HSM, or ${original} from a backup`;
  const refuse = (obstacle: string): Finding => block(`it cannot be used (${why}), and ${obstacle}`);
  if (inPlace !== null && !isOpen(record, devices))
    return block(`a result has replaced it, and ${why}; ${rollBack(path)}`);
  if (inPlace !== null && !(await isFile(original, inPlace.original)))
    return refuse(`${original} is missing or has changed; ${remedy}`);
  if (hasIvOfOtherVersion(row, record))
    return refuse(`the row has another IV than ${original}; use the manifest from before the commit`);
  // The new result overwrites the earlier one. If the correction is wrong, the earlier key must be able to repair that.
  if (isCorrected && row.sha256 === '' && !(await hasEarlierKey(path, record, devices)))
    return refuse(
      'the key that it was converted with is not on the open devices, so this result could not be made again; add the SHA-256 to the row, or move the result away and put the old file in its place',
    );
  if (inPlace === null) return note(`re-encrypted once more, because its result cannot be used: ${why}`);
  return note(`re-encrypted once more from ${original}, because it cannot be used: ${why}`);
}

/** True if the old key of the record is still there. A device without fingerprints can show only its name. */
async function hasEarlierKey(path: string, record: ReencryptionRecord, devices: OpenDevices): Promise<boolean> {
  const isSame = await isOldKeySame(path, record, devices);
  if (isSame !== null) return isSame;
  const { key } = record.original;
  const holder = [...devices.values()].find(({ description }) => description.serial === key.serial);
  return holder !== undefined && (await readIfThere(holder, refOn(holder, { ...key, fingerprint: null }))) !== null;
}

/** True if the device with the new key is open. */
export const isOpen = ({ result }: ReencryptionRecord, devices: OpenDevices): boolean =>
  [...devices.values()].some(({ description }) => description.serial === result.key.serial);
