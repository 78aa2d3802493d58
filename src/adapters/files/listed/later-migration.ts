/**
 * A file that one migration has put under a key can be listed in the next migration, with that key as its old key. The
 * next migration then converts the file that is in place. The files of the earlier one are kept with a number:
 *
 *   a.original.1          the file from before the earlier migration
 *   a.reencrypted.json.1  the record that says how it is encrypted
 */

import { readFile, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { FileServices } from '../../../device/built-in/connection.ts';
import {
  type FileReading,
  hasRecordedName,
  type NamesOfKeys,
  type ReencryptionRecord,
} from '../../../device/built-in/file-record.ts';
import type { OpenDevices } from '../../../device/built-in/file-states.ts';
import type { KeyRef, Locator } from '../../../primitives/keys/key-record.ts';
import { syncToDisk } from '../../../primitives/storage/disk-sync.ts';
import { statIfThere } from '../../../primitives/storage/read-file.ts';
import { isFile } from './found-file.ts';
import {
  isRewritten,
  oldFilePath,
  originalPath,
  readingFor,
  readRecord,
  recordPath,
  recordText,
  writeRecord,
} from './reencrypted-file.ts';
import { isResultKey } from './result-proof.ts';

/** Returns the record of the migration that has put the file in place under this key, or null if there is none. */
export async function finishedMigration(
  path: string,
  file: FileReading,
  { locator }: KeyRef,
  devices: OpenDevices,
): Promise<ReencryptionRecord | null> {
  const { state, record } = file.current;
  if (record === null || hasRecordedName(record.original, locator)) return null;
  if (state !== 'committed' && !isRewritten(file)) return null;
  return (await isResultKey(path, record, locator, devices)) ? record : null;
}

/** Returns the path of the version of the file that a conversion decrypts with this key. */
export async function versionUnder(
  path: string,
  oldKey: KeyRef,
  run: Pick<FileServices, 'devices' | 'names' | 'fileStates'>,
): Promise<string> {
  const reading = await readingFor(run, path);
  const finished = await finishedMigration(path, reading, oldKey, run.devices);
  return finished === null ? oldFilePath(reading) : path;
}

interface KeptPaths {
  readonly original: string;
  readonly record: string;
}

const exists = async (path: string): Promise<boolean> => (await statIfThere(path)) !== null;

/** Returns the numbered paths that this record has already, or else the first ones that are free. */
async function keptPaths(path: string, record: ReencryptionRecord): Promise<KeptPaths> {
  const hasOriginal = await exists(originalPath(path));
  for (let number = 1; ; number += 1) {
    const kept = { original: `${originalPath(path)}.${number}`, record: `${recordPath(path)}.${number}` };
    const isTaken = await exists(kept.original);
    if (isTaken && hasOriginal) continue;
    if (await exists(kept.record)) {
      if ((await readFile(kept.record, 'utf8')) === recordText(record)) return kept;
    } else if (!isTaken) return kept;
  }
}

/** Frees the name `NAME.original` for the next migration. It overwrites nothing, and can be repeated after a crash. */
export async function setAside(path: string, record: ReencryptionRecord): Promise<void> {
  const kept = await keptPaths(path, record);
  await writeRecord(path, record, kept.record);
  if (await exists(originalPath(path))) await rename(originalPath(path), kept.original);
  await syncToDisk(dirname(path));
}

/** Reverses `setAside`, once `record` is the record of the file again. */
export async function bringBack(path: string, record: ReencryptionRecord): Promise<void> {
  const kept = await keptPaths(path, record);
  if (await exists(kept.original)) await rename(kept.original, originalPath(path));
  await rm(kept.record, { force: true });
}

/**
 * A program that has a file open during the cut-over goes on writing into the old version, with the old key. Returns
 * the path of such a version, also if a later migration has given it a number.
 */
export async function changedOriginal(
  { path, latest, hasOriginal }: FileReading,
  key: Locator,
  names: NamesOfKeys,
): Promise<string | null> {
  for (let number = 0; ; number += 1) {
    const suffix = number === 0 ? '' : `.${number}`;
    const original = originalPath(path) + suffix;
    const record = number === 0 ? latest : readRecord(path, names, recordPath(path) + suffix);
    const isThere = number === 0 ? hasOriginal : await exists(original);
    if (record === null && !isThere) return null;
    const isOfKey = record?.original.key.serial === key.serial && !hasRecordedName(record.result, key);
    if (isThere && isOfKey && !(await isFile(original, record.original))) return original;
  }
}
