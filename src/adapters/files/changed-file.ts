/**
 * Tries keys on files whose record proves too little: a file that an application has written since its commit, and an
 * old file that a rollback would make the only version. Either key may have encrypted such a file.
 */
import type { OpenDevices } from '../../device/built-in/connection.ts';
import type { ReencryptionRecord } from '../../device/built-in/file-record.ts';
import type { ChangedFile, RowQuestion } from '../../device/built-in/files-adapter.ts';
import { statIfThere } from '../../storage/read-file.ts';
import { isFile, isRewritten, originalPath, resultPath, stateOf } from './listed/reencrypted-file.ts';
import { CERTAIN, isOldKeySame, LIKELY, tryKey } from './listed/result-proof.ts';
import { rowsOf } from './manifest-index.ts';

export async function whyChangedNeeds(
  path: string,
  record: ReencryptionRecord,
  { devices, manifest, advice }: ChangedFile,
): Promise<string | null> {
  const isUncommitted = (await statIfThere(resultPath(path))) !== null || (await isFile(path, record.original));
  if (isUncommitted) return `its result is not complete; ${advice}`;
  if ((await statIfThere(path)) === null)
    return (await statIfThere(originalPath(path))) === null
      ? null
      : `only ${originalPath(path)} is left of it; put the file back, or delete both if nobody needs them`;
  return await whyChangedUnreadable(path, record, { devices, manifest });
}

/** True if an application has written the file since its commit, and the new key certainly reads it. */
export async function isRewrittenWithNewKey(path: string, question: RowQuestion): Promise<boolean> {
  const current = await stateOf(path);
  if (current.record === null || !(await isRewritten(path, current))) return false;
  return (await whyChangedUnreadable(path, current.record, question)) === null;
}

/** Returns null if the new key certainly reads the file. Otherwise returns the end of a sentence about the file. */
async function whyChangedUnreadable(
  path: string,
  record: ReencryptionRecord,
  { devices, manifest }: Omit<ChangedFile, 'advice'>,
): Promise<string | null> {
  const { result, original } = record;
  if ((await tryKey(path, { encryption: result, record, devices })).certainty === CERTAIN) return null;
  // Only the application knows an IV that it has chosen itself, so its owners write it into a manifest.
  for (const list of manifest === null ? [] : [`${manifest}.new`, manifest]) {
    const row = rowsOf(path, list).findLast(({ problem }) => problem === null)?.values;
    if (row === undefined) continue;
    const encryption = { ...result, iv: row.iv?.toLowerCase() ?? result.iv, aad: row.aad?.toLowerCase() ?? result.aad };
    if ((await tryKey(path, { encryption, record, devices, sha256: row.sha256 })).certainty === CERTAIN) return null;
  }
  if ((await tryKey(path, { encryption: original, record, devices })).certainty === CERTAIN)
    return 'it was written with the old key after its commit; run reencrypt-data and commit-data again';
  const list = manifest === null ? 'the new manifest' : `${manifest}.new`;
  return `it has changed since its commit, and nothing proves that the new key reads it; write its IV and SHA-256 into ${list}, or take it off the list and run reencrypt-data again`;
}

/** True if the old key reads the old file as surely as it did when the file was re-encrypted. */
export async function readsOriginal(path: string, record: ReencryptionRecord, devices: OpenDevices): Promise<boolean> {
  // The fingerprint saves decrypting the file.
  const isSame = await isOldKeySame(path, record, devices);
  if (isSame !== null) return isSame;
  const place = (await isFile(originalPath(path), record.original)) ? originalPath(path) : path;
  const { certainty } = await tryKey(place, { encryption: record.original, record, devices });
  return certainty >= (record.proof === 'none' || record.proof === 'sha256' ? LIKELY : CERTAIN);
}
