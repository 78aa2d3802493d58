/**
 * A result counts only for the cells of the row with which it was made. With a wrong row, CBC and
 * ECB give wrong plaintext without an error. So a row that says something else today puts its result in doubt. A row
 * may also describe the result itself, as those of the new manifest do.
 */

import type { ManifestRow } from '../../../device/built-in/described-files.ts';
import {
  type Encryption,
  earlierRecords,
  type FileReading,
  isNameOf,
  isProven,
  type ReencryptionRecord,
} from '../../../device/built-in/file-record.ts';
import type { OpenDevices, StateQuestion } from '../../../device/built-in/file-states.ts';
import { isEnvelopedData } from '../../../primitives/formats/encrypted-data/cms-recipient.ts';
import type { Locator } from '../../../primitives/keys/key-record.ts';
import { readRegularFile, statIfThere } from '../../../primitives/storage/read-file.ts';
import { fitsBothAlphabets, peekDataKey } from '../alphabets.ts';
import { isRewritten, originalPath, playbookFor, recordPath, resultPath, rowDigestOf } from './reencrypted-file.ts';
import { hasDigest, isCertain, isOldKeySame, tryKey, tryKeys } from './result-proof.ts';
import type { Observation } from './state.ts';

interface Row {
  /** A step has no cell `key`, because it gets the key itself. */
  readonly cells: ManifestRow['values'];
  /** The key that the row names, if the caller has found it on its device. */
  readonly oldKey?: Locator | undefined;
}

/** Only the record says with which row a result was made. Returns null if nothing shows that the file had a result. */
function whyRecordIsMissed({ path, hasOriginal, hasResult }: FileReading): string | null {
  const missing = `its record ${recordPath(path)} is missing or unreadable, so nothing shows that its result is right; restore the record, or`;
  if (hasOriginal) return `${missing} test the file with its application and then move ${originalPath(path)} away`;
  if (hasResult) return `${missing} move ${resultPath(path)} away`;
  return null;
}

/** Compares a result with its rows in today's manifest. Returns null, or the objection with the way on. */
export async function objectionTo(
  { file, manifest, rows, newRows }: Observation,
  { devices, key, cells: ofStep }: StateQuestion,
): Promise<string | null> {
  const { path } = file;
  const { state, record } = file.current;
  if (ofStep !== undefined) return await whyOutdated(file, { cells: ofStep, oldKey: key }, devices);
  if (manifest === null) return null;
  if (record === null) return whyRecordIsMissed(file);
  // An earlier release could migrate a file again only without its record, so this one may be of another migration.
  if (key !== undefined && record.rowDigest === undefined && key.serial !== record.original.key.serial) return null;
  for (const { values: cells, problem } of rows) {
    if (problem !== null) return `its row has a mistake (${problem}); correct it`;
    const row = { cells, oldKey: key && isNameOf(cells.key, { key }) ? key : undefined };
    const earlier = migrationBefore(path, cells, record);
    const why = earlier
      ? await whyOtherDigest(file, { cells, madeBy: earlier, record }, devices)
      : await whyOutdated(file, row, devices);
    if (why !== null) return state === 'none' ? why : `${why}; ${wayToConvertAgain(record)}`;
  }
  if (state !== 'committed' || key === undefined) return null;
  // People also add digests to the new manifest, when they prepare the next migration.
  for (const { values: cells } of newRows)
    if ((await whyOtherDigest(file, { cells, madeBy: record, record }, devices)) !== null)
      return `nothing shows that it has the SHA-256 of its row in ${manifest}.new; correct that digest, or write it into ${manifest} too, correct the row there, and ${wayToConvertAgain(record)}`;
  return null;
}

function wayToConvertAgain(record: ReencryptionRecord): string {
  const way = `convert it again with migrate or ${playbookFor(record)}`;
  if (record.earlier === undefined) return way;
  return `${way}; if the row belongs to an earlier migration, first roll back the cut-over and the conversion of the later one`;
}

/** Returns the record of the earlier migration to which the row belongs, or undefined. */
function migrationBefore(
  path: string,
  cells: Row['cells'],
  record: ReencryptionRecord,
): ReencryptionRecord | undefined {
  const fits = (each: ReencryptionRecord): boolean => changedCell(path, { cells }, each) === null;
  const earlier = earlierRecords(record).find(fits);
  return earlier === undefined || fits(record) ? undefined : earlier;
}

export const OTHER_DIGEST = 'nothing shows that its result has the SHA-256 that its row has now';

/** Tries the file in place if the row has a digest that the conversion `madeBy` has not compared. */
async function whyOtherDigest(
  { path, isOriginal }: FileReading,
  { cells, madeBy, record }: Pick<Row, 'cells'> & Readonly<Record<'madeBy' | 'record', ReencryptionRecord>>,
  devices: OpenDevices,
): Promise<string | null> {
  const { sha256 = '' } = cells;
  if (isProven(madeBy) || !isNewDigest(sha256, madeBy)) return null;
  const encryption = isOriginal ? record.original : record.result;
  return (await hasDigest(path, { encryption, record, devices }, sha256)) ? null : OTHER_DIGEST;
}

/** Returns null if the file has no result, or one that counts for this row. */
async function whyOutdated(file: FileReading, row: Row, devices: OpenDevices): Promise<string | null> {
  const { path } = file;
  const { state, record } = file.current;
  if (record === null) return null;
  if (state === 'none') return isRewritten(file) ? await whyInDoubt(path, row, record, devices) : null;
  const place = state === 'ready' ? resultPath(path) : path;
  const cell = changedCell(place, row, record);
  if (cell !== null) return `its result was made with another ${cell} than its row has now`;
  const { sha256 = '' } = row.cells;
  if (isNewDigest(sha256, record) && !(await hasDigest(place, { encryption: record.result, record, devices }, sha256)))
    return OTHER_DIGEST;
  if (sha256 !== '' || record.proof !== 'none' || row.oldKey === undefined) return null;
  // A data key keeps its IV, so a row with the name of the new key can also mean an old key with that name.
  const isBesideOldKey = row.oldKey.serial === record.original.key.serial && !hasSameName(row.oldKey, record.original);
  if (isBesideOldKey && row.cells.key !== undefined && record.original.iv === record.result.iv)
    return 'its row also names another key of the old device, so it needs a SHA-256 that shows which key is right';
  const withRowKey = { ...record, original: { ...record.original, key: row.oldKey } };
  if (!hasSameName(row.oldKey, record.original) || (await isOldKeySame(path, withRowKey, devices)) !== false)
    return null;
  return 'its result was made with another key of the same name, and its row has no SHA-256 to decide between them';
}

/** Returns the cell that describes neither the old file nor the result, or null. */
function changedCell(path: string, row: Row, record: ReencryptionRecord): string | null {
  const { original, result } = record;
  const { algorithm = '', iv = '', aad = '' } = row.cells;
  if (!namesRecordedKey(row, record)) return 'key';
  const isKnownAlgorithm = ['', original.algorithm, result.algorithm].includes(algorithm);
  if (!isKnownAlgorithm && !namesItsAlgorithm(path, record)) return 'algorithm';
  if (![original.iv, result.iv].includes(iv.toLowerCase())) return 'IV';
  const newKey = row.cells['new-key'];
  if (newKey !== undefined && result.isOfService !== true && !isNameOf(newKey, result)) return 'new-key';
  if (hasOtherChoice(row.cells, record)) return 'new-algorithm';
  if (hasOtherEncoding(path, row.cells, record)) return 'encoding';
  const usesAad = original.algorithm === 'aes-gcm' || original.aad !== '';
  return usesAad && ![original.aad, result.aad].includes(aad.toLowerCase()) ? 'AAD' : null;
}

function hasOtherChoice(cells: Row['cells'], { result }: ReencryptionRecord): boolean {
  const chosen = cells['new-algorithm'];
  return chosen ? chosen !== result.algorithm : result.isChosen === true && cells.algorithm !== result.algorithm;
}

function hasOtherEncoding(path: string, { encoding }: Row['cells'], { original, result }: ReencryptionRecord): boolean {
  if (!encoding) return false;
  if (original.encoding !== undefined) return encoding !== original.encoding;
  // Earlier releases recorded no encoding, but their result shows which one they have used.
  const file = result.isOfService === true ? null : peekDataKey(path);
  return file !== null && file.encoding !== encoding && !(encoding === 'base64url' && fitsBothAlphabets(file));
}

const hasSameName = ({ id, label }: Locator, { key }: Encryption): boolean => id === key.id && label === key.label;

function namesRecordedKey({ cells, oldKey }: Row, { original, result }: ReencryptionRecord): boolean {
  // A service refuses a wrong key, and its keys have aliases and versions that no record knows.
  if (original.isOfService === true) return true;
  const hasOldIv = cells.iv?.toLowerCase() === original.iv && original.iv !== result.iv;
  if (cells.key !== undefined)
    return (
      isNameOf(cells.key, original) || (isNameOf(cells.key, result) && cells['new-key'] === undefined && !hasOldIv)
    );
  if (oldKey === undefined || hasSameName(oldKey, original)) return true;
  // The new manifest has the name of the new key, and the old device can have another key with that name.
  return oldKey.label === result.key.label && oldKey.label !== original.key.label && cells.iv === result.iv;
}

/** True for a CMS message, for which a conversion ignores the algorithm of the row. */
const namesItsAlgorithm = (path: string, { isDataKey }: ReencryptionRecord): boolean =>
  isDataKey === true && isEnvelopedData(readRegularFile(path, 32));

/** True if the record shows that the content was not compared with this digest. */
function isNewDigest(sha256: string, record: ReencryptionRecord): boolean {
  if (sha256 === '') return false;
  if (record.rowDigest === undefined) return !isProven(record);
  return record.rowDigest !== rowDigestOf(sha256, record.result.sha256);
}

/**
 * An application has written the file since its commit, and may have kept the wrong plaintext in it. Another
 * conversion would lose what it has written, so only a person can decide.
 */
async function whyInDoubt(
  path: string,
  row: Row,
  record: ReencryptionRecord,
  devices: OpenDevices,
): Promise<string | null> {
  if (isProven(record)) return null;
  const cell = changedCell(path, row, record) ?? (isNewDigest(row.cells.sha256 ?? '', record) ? 'SHA-256' : null);
  if (cell === null || (await describesFileInPlace(path, row, record, devices))) return null;
  const original = originalPath(path);
  const reading = await tryKeys(path, record, devices);
  // Such a file is not known to come from the result, so writer.ts decides about it.
  if (reading?.key === 'old' || (reading === null && (await statIfThere(original)) === null)) return null;
  const { sha256 } = row.cells;
  const trial = sha256 ? await tryKey(path, { encryption: record.result, record, devices, sha256 }) : null;
  const ifRight =
    trial?.outcome === 'untried'
      ? 'no open device can check the SHA-256 of its row, so if it is right,'
      : 'if it is right, write its present SHA-256 into its row, with its present IV, or';
  return (
    `it was converted with another ${cell} than its row has now, and has been written since, so keyferry keeps both files and their keys; ` +
    `if it is damaged, move it away, give ${original} its name, and convert that again; ` +
    `${ifRight} first copy the IV with which its application reads it into the new manifest, and then undo the change of its row`
  );
}

/** True if the row has provably followed what the application has written with the new key. */
async function describesFileInPlace(
  path: string,
  row: Row,
  record: ReencryptionRecord,
  devices: OpenDevices,
): Promise<boolean> {
  const { iv = '', sha256 = '' } = row.cells;
  const attempt = { encryption: { ...record.result, iv: iv.toLowerCase() }, record, devices };
  if (sha256 !== '') return await hasDigest(path, attempt, sha256);
  const showsIv = record.result.isIvInFront === true || record.result.algorithm === 'aes-gcm';
  if (!showsIv || iv === '' || !namesRecordedKey(row, record)) return false;
  const reading = await tryKey(path, attempt);
  return isCertain(reading.outcome) && reading.iv === attempt.encryption.iv;
}
