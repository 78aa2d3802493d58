/**
 * Keeps a file that was cut over from being converted by its old row again. Applications rewrite such files, and people
 * delete their records. CBC and ECB would then give wrong plaintext without an error, so "old" needs a proof.
 */
import { type Encryption, type FileReading, isNameOf } from '../../device/built-in/file-record.ts';
import type { CutOverQuestion, ManifestRow } from '../../device/built-in/files-adapter.ts';
import { DATA_CIPHERS } from '../../formats/encrypted-data/data-cipher.ts';
import { dataKeyAlgorithm } from '../../formats/encrypted-data/data-key.ts';
import { statIfThere } from '../../storage/read-file.ts';
import { formOf } from './listed/file-form.ts';
import { isFile, isOriginalInPlace, originalPath, recordPath, resultPath } from './listed/reencrypted-file.ts';
import { type Decrypted, decryptedBy } from './listed/result-proof.ts';
import { rowsOf } from './manifest-index.ts';

type Cells = ManifestRow['values'];

interface Suspect extends CutOverQuestion {
  readonly path: string;
  readonly record: FileReading['latest'];
  /** The row of the file in the new manifest. */
  readonly newRow: Cells | undefined;
}

/** Returns null if the row may convert the file. Otherwise returns the objection with each way on. */
export async function whyMayBeNew(path: string, question: CutOverQuestion): Promise<string | null> {
  const { manifest, reading, cutOver } = question;
  const { state, record } = reading.current;
  if (state !== 'none' || question.row.sha256 !== undefined) return null;
  const newRow = rowsOf(path, `${manifest}.new`).at(-1)?.values;
  const file: Suspect = { path, record, newRow, ...question };
  if (record === null && newRow === undefined && cutOver === undefined) return null;
  if (record !== null && (await isOriginalInPlace(path, record))) return null;
  if (await failsIfWrong(file)) return null;

  const withoutRecord = `restore ${recordPath(path)}, or test the file with its application and take it off the list`;
  if (record === null && (await isResultOfRun(file)))
    return `a cut-over has already converted it, but its record is missing; ${withoutRecord}`;
  if (!(await wasCutOver(file)) || (await isProvablyNotNew(file))) return null;

  const declareOld = `delete its row in ${manifest}.new`;
  if (record === null)
    return (
      'it seems to have been cut over, its record is missing, and a second conversion would damage it; ' +
      `if it is under the new key, ${withoutRecord}; if it is still the old file, ${declareOld}`
    );
  return (
    'it has been written since its cut-over, and nothing proves with which key and IV; ' +
    `if the new device has written it, write its IV and the SHA-256 of its plaintext into ${manifest}.new, or take it off the list; ` +
    `if the old device has, correct its row in ${manifest}, move ${recordPath(path)} away, and ${declareOld}`
  );
}

/** True if the conversion itself refuses a file that its row does not describe. */
async function failsIfWrong({ path, manifest, row }: Suspect): Promise<boolean> {
  const { algorithms, size } = await formOf({ path, manifest, algorithm: row.algorithm ?? '' });
  return size === 0 || algorithms.every((name) => name === 'aes-gcm' || dataKeyAlgorithm(name)?.isAuthenticated);
}

async function isResultOfRun({ path, cutOver }: Suspect): Promise<boolean> {
  if (cutOver?.digest === undefined) return false;
  const size = Number((await statIfThere(path))?.size);
  return await isFile(path, { size, sha256: cutOver.digest, modified: '', inode: '' });
}

/** People who have put the old file back by hand say so by removing both its record and its new row. */
async function wasCutOver(file: Suspect): Promise<boolean> {
  const { path, record, row, newRow, cutOver } = file;
  if (record !== null) {
    if (cutOver !== undefined || (await statIfThere(originalPath(path))) !== null) return true;
    return newRow !== undefined && (await statIfThere(resultPath(path))) === null;
  }
  if (newRow === undefined) return false;
  if (cutOver !== undefined) return true;
  // The new manifest also repeats the rows of unconverted files, and people may have corrected those since.
  const columns = file.isDataKey ? ['key', 'algorithm', 'iv'] : ['iv'];
  const differs = columns.some((name) => newRow[name]?.toLowerCase() !== row[name]?.toLowerCase());
  return differs && !file.wasListedAs(newRow);
}

/** A data key is random under every key, so only whole files can be tried. */
async function isProvablyNotNew(file: Suspect): Promise<boolean> {
  const { record, row, newRow, isDataKey } = file;
  if (isDataKey) return false;
  const withNewKey = await decryptedOn('target', file, newRow, record?.result);
  if (withNewKey === 'refused') return true;
  return withNewKey === 'random' && (await decryptedOn('source', file, row, record?.original)) === 'readable';
}

async function decryptedOn(
  role: 'source' | 'target',
  { path, devices, keysNamed }: Suspect,
  cells: Cells | undefined,
  recorded: Encryption | undefined,
): Promise<Decrypted> {
  if (recorded !== undefined) {
    const iv = isNameOf(cells?.key, recorded) && cells?.iv?.length === recorded.iv.length ? cells.iv : recorded.iv;
    return await decryptedBy(path, { ...recorded, iv }, devices);
  }
  const { key: name = '', algorithm = '', iv = '', aad = '' } = cells ?? {};
  const [key, rival] = await keysNamed(role, name);
  if (key === undefined || rival !== undefined || !Object.hasOwn(DATA_CIPHERS, algorithm)) return 'unknown';
  return await decryptedBy(path, { key, algorithm, iv, aad }, devices);
}
