/** Checks a re-encrypted file for `keyferry verify`. */

import type { FileServices } from '../../device/built-in/connection.ts';
import type { FileReading } from '../../device/built-in/file-record.ts';
import type { ListedRow, OpenDevices } from '../../device/built-in/file-states.ts';
import type { FileVerification } from '../../device/built-in/files-adapter.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { dataKeyAlgorithm } from '../../primitives/formats/encrypted-data/data-key.ts';
import { ListedFileOwner } from './listed/owner.ts';
import { proveResult, tryKey } from './listed/result-proof.ts';

/** The device is not open, or cannot show whether it has the right key. */
const UNTESTED: ReadonlySet<string> = new Set(['device-unknown', 'capability-missing']);

/** The files of one verification share their manifest. */
const OWNERS = new WeakMap<OpenDevices, ListedFileOwner>();

const NOT_COMPARED: FileVerification = { method: 'record', strength: 'none', result: 'not-compared' };

const UNDECLARED =
  'it has changed since it was re-encrypted; if its application has written it, write its SHA-256 into the new manifest';

/**
 * Rejects unless the result agrees with its row in the manifest, can be read with the key that is on the device now,
 * and has the content of the old file.
 */
export async function verifyResult(
  { devices, names }: Pick<FileServices, 'devices' | 'names'>,
  path: string,
  manifest: string | null,
): Promise<FileVerification> {
  const owner = OWNERS.get(devices) ?? new ListedFileOwner('each-time', names);
  OWNERS.set(devices, owner);
  try {
    const file = await owner.observe(path);
    const { name, objection } = await owner.stateOf(file, { manifest, devices });
    const isRewritten = name === 'rewritten';
    if (isRewritten && !isAuthenticated(file) && !(await isDeclared(file, rowsFor(owner, path, manifest), devices)))
      throw new KeyferryError('file-changed', UNDECLARED, { scope: 'item' });
    const proof = isRewritten ? null : await proveResult(path, devices, { isThorough: true, current: file.current });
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

function rowsFor(owner: ListedFileOwner, path: string, manifest: string | null): readonly ListedRow[] {
  const lists = manifest === null ? [] : [`${manifest}.new`, manifest];
  return lists.filter((list) => owner.manifestAt(list)?.isReadable).flatMap((list) => owner.rowsOf(path, list));
}

/** True if a row has the digest of the present content, or has no digest and an IV that an application has chosen. */
async function isDeclared(
  { path, current: { record } }: FileReading,
  rows: readonly ListedRow[],
  devices: OpenDevices,
): Promise<boolean> {
  if (record === null) return false;
  const { original, result } = record;
  for (const { values } of rows) {
    const iv = values.iv?.toLowerCase() ?? result.iv;
    const { sha256 } = values;
    if (sha256 === undefined && (iv === original.iv || iv === result.iv)) continue;
    const { outcome } = await tryKey(path, { encryption: { ...result, iv }, record, devices, sha256 });
    if (outcome === 'proven' || (outcome === 'readable' && sha256 === undefined)) return true;
  }
  return false;
}
