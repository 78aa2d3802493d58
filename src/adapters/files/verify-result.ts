/** Checks a re-encrypted file for `keyferry verify`. */
import type { OpenDevices } from '../../device/built-in/connection.ts';
import type { FileVerification, RowQuestion } from '../../device/built-in/files-adapter.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { dataKeyAlgorithm } from '../../formats/encrypted-data/data-key.ts';
import { isRewrittenWithNewKey } from './changed-file.ts';
import { whyListedOtherwise } from './listed/corrected-row.ts';
import { readRecord } from './listed/reencrypted-file.ts';
import { proveResult } from './listed/result-proof.ts';

/** The device is not open, or cannot show whether it has the right key. */
const UNTESTED: ReadonlySet<string> = new Set(['device-unknown', 'capability-missing']);

const NOT_COMPARED: FileVerification = { method: 'record', strength: 'none', result: 'not-compared' };

/**
 * Rejects unless the result agrees with its row in the manifest, can be read with the key that is on the device now,
 * and has the content of the old file.
 */
export async function verifyResult(
  devices: OpenDevices,
  path: string,
  manifest: string | null,
): Promise<FileVerification> {
  try {
    const isRewrapped = await isIntactRewrite(path, { manifest, devices });
    const proof = isRewrapped ? null : await proveResult(path, devices, { isThorough: true });
    const correction = await whyListedOtherwise(path, { manifest, devices });
    if (correction !== null) throw new KeyferryError('data-invalid', correction, { scope: 'item' });
    return proof === null ? NOT_COMPARED : { ...proof, result: 'same' };
  } catch (error) {
    if (error instanceof KeyferryError && UNTESTED.has(error.code)) return NOT_COMPARED;
    throw error;
  }
}

/**
 * True if the holder of the new key has written the file again, for example after a rotation. Its content cannot be
 * compared any more. Without an integrity check, damage would look the same.
 */
async function isIntactRewrite(path: string, question: RowQuestion): Promise<boolean> {
  const result = readRecord(path)?.result;
  if (result === undefined) return false;
  const isAuthenticated =
    result.isOfService === true ||
    result.algorithm === 'aes-gcm' ||
    dataKeyAlgorithm(result.algorithm)?.isAuthenticated === true;
  return isAuthenticated && (await isRewrittenWithNewKey(path, question));
}
