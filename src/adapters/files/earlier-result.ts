/** Says what a conversion does in each state of its file. */

import type { Finding } from '../../device/adapter.ts';
import {
  earlierRecords,
  FINISHED,
  type FileReading,
  hasRecordedName,
  isFormerKey,
  type ReencryptionRecord,
  undoByHand,
} from '../../device/built-in/file-record.ts';
import type { Cells, OpenDevices } from '../../device/built-in/file-states.ts';
import { type Arguments, block, note } from '../../device/kit/action.ts';
import { readIfThere, refOn } from '../../device/proof/material.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import { isWrappedKey } from '../../primitives/keys/wrapped-key.ts';
import { statIfThere } from '../../primitives/storage/read-file.ts';
import { nameProblem } from '../../primitives/storage/write-file.ts';
import { whyOtherRecipient } from './cms-names.ts';
import type { KekRun } from './keks.ts';
import { ONLY_RESULT_IS_LEFT, recordWithoutOriginal } from './late-digest.ts';
import { OTHER_DIGEST } from './listed/corrected-row.ts';
import { isFile } from './listed/found-file.ts';
import { finishedMigration } from './listed/later-migration.ts';
import { statesFor } from './listed/owner.ts';
import {
  originalPath,
  readRecord,
  recordInPlace,
  recordPartPath,
  recordPath,
  resultPath,
} from './listed/reencrypted-file.ts';
import { isOldKeySame, isResultKey } from './listed/result-proof.ts';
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

const duplicate = (reason: string): Finding => ({ level: 'duplicate', reason });

/** The result stays as it is, and only needs a comparison; see late-digest.ts. */
export const ONLY_CONFIRMED = note(
  `its data key passes through the memory of this computer IN PLAINTEXT: ${ONLY_RESULT_IS_LEFT}`,
);

/** Returns only notes if there is something to do. */
export async function earlierFindings(path: string, row: BoundRow, run: KekRun): Promise<readonly Finding[]> {
  if (nameProblem(recordPartPath(path)) !== null)
    return [block('its name is too long for the files that keyferry writes beside it; give it a shorter name')];
  const finding = await judgeEarlierResult(path, row, run);
  if (finding !== null) return finding.level === 'note' ? [finding, ...(await folderFindings(path))] : [finding];
  const original = originalPath(path);
  if ((await statIfThere(original)) !== null)
    return [block(`${original} is left from an earlier re-encryption; delete it if nobody needs it any more`)];
  // Another run may be writing both files. It writes the record first.
  if ((await statIfThere(resultPath(path))) !== null && readRecord(path, run.names) === null)
    return [block(`${resultPath(path)} already exists, and keyferry did not write it`)];
  return await folderFindings(path);
}

/** Returns null if no earlier result matters, and a note if the file is converted although it has one. */
export async function judgeEarlierResult(path: string, row: BoundRow, run: KekRun): Promise<Finding | null> {
  const { devices } = run;
  const owner = statesFor(run);
  const file = await owner.observe(path);
  const { record, state: version } = file.current;
  if (record === null) return null;
  const key = row.oldKey.locator;
  if (!hasRecordedName(record.result, row.newKey.locator) && !isFormerKey(record, key)) {
    if ((await finishedMigration(path, file, row.oldKey, devices)) !== null)
      return judgeLaterMigration(row, record, version === 'committed');
    if (version === 'ready' && (await isResultKey(path, record, key, devices)))
      return block('its result under this key is not in its place yet; cut over the earlier migration first');
  }

  const state = await owner.stateOf(file, { devices, manifest: null, key, cells: cellsOf(row) });
  switch (state.name) {
    case 'unconverted':
    case 'old-again':
    case 'deleted':
      if (!file.isOriginal || !hasIvOfOtherVersion(row, record)) return null;
      return block(`the row has the IV of another version of the file; its present IV is ${record.original.iv}`);
    case 'moved-on':
      if (version !== 'none') return duplicate('it has left this key, and a later migration has converted it');
      return block(
        `a later migration has converted it, and it has changed since; take it off this list, or move ${recordPath(path)} away if it is under this key again`,
      );
    case 'rewritten':
      return duplicate(FINISHED.rewritten);
    case 'in-doubt':
      return block(state.reason);
    default:
      return await judgeResult({ file, record, objection: state.objection }, row, run);
  }
}

interface Result {
  readonly file: FileReading;
  readonly record: ReencryptionRecord;
  readonly objection: string | null;
}

/** The result waits, or is in place. */
async function judgeResult({ file, record, objection }: Result, row: BoundRow, run: KekRun): Promise<Finding | null> {
  const { path } = file;
  const { devices } = run;
  const isWaiting = file.current.state === 'ready';
  const why = (await statesFor(run).whyUnreadable(file, devices, row.sha256)) ?? (await whyOtherRecipient(run, file));
  if (why !== null) return await judgeUnusable(path, row, { record, why, isCorrected: false }, devices);
  const isOfNewKey = hasRecordedName(record.result, row.newKey.locator);
  if (objection === OTHER_DIGEST && isOfNewKey && recordWithoutOriginal(file) !== null) return ONLY_CONFIRMED;
  if (objection !== null) return await judgeUnusable(path, row, { record, why: objection, isCorrected: true }, devices);
  if (isOfNewKey) return duplicate(isWaiting ? FINISHED.converted : FINISHED['in-place']);
  return isWaiting ? null : block(`a result under another new key has replaced it; ${rollBack(path)}`);
}

function cellsOf({ algorithm, iv, aad, sha256, newAlgorithm = '', encoding = '' }: BoundRow): Cells {
  return { algorithm, iv, aad, sha256, encoding, 'new-algorithm': newAlgorithm };
}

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
