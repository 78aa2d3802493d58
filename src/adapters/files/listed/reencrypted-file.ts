/**
 * The files that re-encryption leaves beside a file `a`, and what they say about its state:
 *
 *   a.reencrypted       the result, encrypted under the new key. It has this name only when it is complete and checked.
 *   a.reencrypted.json  a record of both files: how each is encrypted, and how to see whether one of them has changed.
 *   a.original          the old file, after the result has taken its place.
 *
 * These files contain everything that is needed to continue, so a run can be killed at any time. If the new key is lost
 * or the row is corrected after the result has taken the place of `a`, `a.original` is re-encrypted once more. Until
 * the next commit, the unusable file stays at `a`. later-migration.ts describes a further migration of `a`.
 */

import { createHash } from 'node:crypto';
import { lstatSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import type { FileServices } from '../../../device/built-in/connection.ts';
import {
  type FileReading,
  type NamesOfKeys,
  NO_RENAMES,
  type ReencryptionRecord,
  type ReencryptionState,
  withPresentNames,
} from '../../../device/built-in/file-record.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { statIfThere, textIfThere } from '../../../primitives/storage/read-file.ts';
import { writeWholeFile } from '../../../primitives/storage/write-file.ts';
import { failure } from '../key-file.ts';
import { type Comparison, FoundFile } from './found-file.ts';

export const resultPath = (path: string): string => `${path}.reencrypted`;
export const recordPath = (path: string): string => `${path}.reencrypted.json`;
/** The result while it is being written. This file exists as long as a result of `path` is unfinished. */
export const partPath = (path: string): string => `${resultPath(path)}.keyferry-part`;
/** The record while it is being written. */
export const recordPartPath = (path: string): string => `${recordPath(path)}.keyferry-part`;
export const originalPath = (path: string): string => `${path}.original`;

/** The playbook that creates the result again. */
export const playbookFor = ({ isDataKey }: ReencryptionRecord): string =>
  isDataKey === true ? 'rewrap-data-keys' : 'reencrypt-data';

/**
 * Returns the record with the names that its keys have today, or null if there is none. Throws `file-unreadable` if the
 * record is unreadable, damaged or too new.
 */
export function readRecord(path: string, names: NamesOfKeys, file = recordPath(path)): ReencryptionRecord | null {
  try {
    const text = textIfThere(file);
    if (text === null) return null;
    const record = JSON.parse(text) as ReencryptionRecord;
    if (record.format > 2) throw failure(`${file} was written by a newer version of keyferry`);
    const isRecord = [1, 2].includes(record.format);
    if (isRecord && typeof record.original === 'object' && typeof record.result === 'object')
      return withPresentNames(record, names);
  } catch (cause) {
    if (cause instanceof KeyferryError) throw cause;
    const code = (cause as NodeJS.ErrnoException).code;
    if (code === 'ENOENT') return null;
    if (code !== undefined) throw failure(`${file} cannot be read (${code})`, cause);
  }
  throw failure(`${file} was not written by keyferry`);
}

/** Returns the field `rowDigest` of a record. `sha256` is the cell of the row, or an empty text. */
export function rowDigestOf(sha256: string, resultSha256: string): string | null {
  if (sha256 === '') return null;
  return createHash('sha256').update(`${resultSha256} ${sha256.toLowerCase()}`).digest('hex');
}

export const recordText = (record: ReencryptionRecord): string => `${JSON.stringify(record, null, 2)}\n`;

/** Replaces the record in one step. */
export async function writeRecord(path: string, record: ReencryptionRecord, place = recordPath(path)): Promise<void> {
  await removeIfThere(recordPartPath(path));
  await writeWholeFile(place, recordText(record), { temporary: recordPartPath(path) });
}

/** Deletes the leftovers of an interrupted call. The partial result goes last, because it marks unfinished work. */
export async function removeParts(path: string): Promise<void> {
  await removeIfThere(recordPartPath(path));
  await removeIfThere(partPath(path));
}

/** For a missing file, `rm` alone creates several errors, which is slow. */
async function removeIfThere(path: string): Promise<void> {
  if (lstatSync(path, { throwIfNoEntry: false }) !== undefined) await rm(path, { force: true });
}

/** Returns the record of the result that has taken the place of the file, or null if `path` is another file. */
export const recordInPlace = (path: string): Promise<ReencryptionRecord | null> =>
  recordOfResult(new FoundFile(path), readRecord(path, NO_RENAMES));

async function recordOfResult(file: FoundFile, record: ReencryptionRecord | null): Promise<ReencryptionRecord | null> {
  if (record === null || file.isUntouched(record.original)) return null;
  for (const each of [record, record.replaces]) if (each !== undefined && (await file.has(each.result))) return each;
  return null;
}

/** True if the file is neither of the recorded versions and no result waits, so an application has written it. */
export const isRewritten = ({ current, isThere, isOriginal, hasResult }: FileReading): boolean =>
  current.state === 'none' && current.record !== null && isThere && !hasResult && !isOriginal;

/** Returns `NAME.original` if a result is committed and that file still exists. Otherwise returns `path`. */
export const oldFilePath = ({ path, inPlace, hasOriginal }: FileReading): string =>
  inPlace !== null && hasOriginal ? originalPath(path) : path;

type Versions = Readonly<Record<'file' | 'result' | 'original', FoundFile>>;

export async function readListedFile(
  path: string,
  latest: ReencryptionRecord | null,
  how?: Comparison,
): Promise<FileReading> {
  const file = new FoundFile(path, how);
  const result = new FoundFile(resultPath(path), how);
  const original = new FoundFile(originalPath(path), how);
  const inPlace = await recordOfResult(file, latest);
  const current = await stateWith({ file, result, original }, latest, inPlace);
  return {
    path,
    latest,
    inPlace,
    current,
    isThere: file.isThere,
    // Under a moved key, a result can equal its original.
    isOriginal: current.record !== null && (await file.has(current.record.original)),
    hasResult: result.isThere,
    hasOriginal: original.isThere,
  };
}

/** A plan gets the reading that its steps share, and a run reads the file again. */
export const readingFor = (
  { fileStates, names }: Pick<FileServices, 'fileStates' | 'names'>,
  path: string,
): Promise<FileReading> => fileStates?.observe(path) ?? readListedFile(path, readRecord(path, names));

async function stateWith(
  { file, result, original }: Versions,
  record: ReencryptionRecord | null,
  inPlace: ReencryptionRecord | null,
): Promise<ReencryptionState> {
  if (record === null) return { state: 'none', record };
  // If CBC keeps the IV, a corrected IV gives the same bytes again. Only a commit brings that IV into the new manifest.
  const isRepeated = record.replaces?.result.sha256 === record.result.sha256;
  if (inPlace === record && !isRepeated) return { state: 'committed', record };
  // Without hard links, an interrupted commit leaves no file at `path`.
  const isMoved = inPlace !== null || !file.isThere;
  const isReady = (await result.has(record.result)) && (await (isMoved ? original : file).has(record.original));
  if (isReady) return { state: 'ready', record };
  return inPlace === null ? { state: 'none', record } : { state: 'committed', record: inPlace };
}

export async function serialsToProve(path: string, record: ReencryptionRecord, isRollback: boolean): Promise<string[]> {
  const { result, original, newKey } = record;
  // Without a fingerprint, the content is compared with that of the old file. A file that has changed since its
  // commit is tried with the old key too.
  const isTouched = (await statIfThere(resultPath(path))) === null && !new FoundFile(path).isUntouched(result);
  return !(newKey || result.isOfService) || isTouched || isRollback
    ? [result.key.serial, original.key.serial]
    : [result.key.serial];
}
