/** Checks a re-encrypted file for `keyferry verify`. */

import type { OpenDevices } from '../../device/built-in/connection.ts';
import type { FileReading } from '../../device/built-in/file-record.ts';
import type { FileVerification } from '../../device/built-in/files-adapter.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { dataKeyAlgorithm } from '../../formats/encrypted-data/data-key.ts';
import { ListedFileOwner } from './listed/owner.ts';
import { proveResult } from './listed/result-proof.ts';

/** The device is not open, or cannot show whether it has the right key. */
const UNTESTED: ReadonlySet<string> = new Set(['device-unknown', 'capability-missing']);

/** The files of one verification share their manifest. */
const OWNERS = new WeakMap<OpenDevices, ListedFileOwner>();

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
  const owner = OWNERS.get(devices) ?? new ListedFileOwner('each-time');
  OWNERS.set(devices, owner);
  try {
    const file = await owner.observe(path);
    const { name, objection } = await owner.stateOf(file, { manifest, devices });
    const isRewrapped = name === 'rewritten' && isAuthenticated(file);
    const proof = isRewrapped ? null : await proveResult(path, devices, { isThorough: true });
    if (objection !== null) throw new KeyferryError('data-invalid', objection, { scope: 'item' });
    return proof === null ? NOT_COMPARED : { ...proof, result: 'same' };
  } catch (error) {
    if (error instanceof KeyferryError && UNTESTED.has(error.code)) return NOT_COMPARED;
    throw error;
  }
}

/** The content of a rewritten file cannot be compared. Without an integrity check, damage would look the same. */
function isAuthenticated({ latest }: FileReading): boolean {
  const { isOfService, algorithm = '' } = latest?.result ?? {};
  return isOfService === true || algorithm === 'aes-gcm' || dataKeyAlgorithm(algorithm)?.isAuthenticated === true;
}
