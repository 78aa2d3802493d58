/**
 * Replaces a manifest that applications write without any lock, and loses no byte of it. The replaced file itself moves
 * into a folder, so it also catches a write in the last moment, and one through a descriptor that was opened before:
 *
 *   a.replaced/1        the replaced version of the manifest `a`.
 *   a.replaced/1.read   its record: what keyferry has read in that version, and what it has written in its place.
 *   a.replaced/1.draft  the next version. It exists only until that version has become the manifest.
 *
 * A version without a record counts as unread. A record without a version is left over, and means nothing.
 */
import { linkSync, mkdirSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncFolder, syncToDisk } from '../../../primitives/storage/disk-sync.ts';
import { readRegularFile } from '../../../primitives/storage/read-file.ts';
import {
  isNoSuchFile,
  removeFile,
  requireReplaceable,
  UNSUPPORTED,
  unfinishedName,
  type WriteOptions,
  writeWholeFile,
} from '../../../primitives/storage/write-file.ts';
import { copyRightsAt } from '../access-rights.ts';
import { MAX_MANIFEST_BYTES } from '../manifest.ts';
import { type AtomicRename, atomicRename, writersOf } from './system-calls.ts';

/** A row whose IV did not belong to the content of its file. Its application may have been about to write the file. */
export interface CorrectedRow {
  /** The path as the row has it. */
  readonly path: string;
  /** The SHA-256 of the encrypted file at the time of the correction. */
  readonly sha256: string;
}

export interface Replacement {
  readonly read: Buffer;
  /** Null if the manifest was deleted. */
  readonly written: Buffer | null;
  readonly corrected: readonly CorrectedRow[];
}

export interface KeptVersion {
  readonly path: string;
  readonly bytes: Buffer;
  /** Null if the record is missing or damaged. */
  readonly replacement: Replacement | null;
  /** True if this version has left its place, and the next one may not have arrived there. */
  readonly isInterrupted: boolean;
}

export const keptFolder = (manifest: string): string => `${manifest}.replaced`;
const recordOf = (version: string): string => `${version}.read`;
const draftOf = (version: string): string => `${version}.draft`;

const OWN_NAME = /^(\d+)(\.read|\.draft)?(\.keyferry-part)?$/;

function namesIn(folder: string): readonly string[] {
  // The folder is usually missing, and an error for each of thousands of questions would be slow.
  if (statSync(folder, { throwIfNoEntry: false })?.isDirectory() !== true) return [];
  return readdirSync(folder).filter((name) => OWN_NAME.test(name));
}

/** Returns the paths of the kept versions, oldest first. Throws errors of the file system. */
export const keptPaths = (manifest: string): readonly string[] =>
  namesIn(keptFolder(manifest))
    .filter((name) => /^\d+$/.test(name))
    .sort((one, other) => Number(one) - Number(other))
    .map((name) => join(keptFolder(manifest), name));

export const filesOfVersion = (version: string): readonly string[] => [version, recordOf(version), draftOf(version)];

export function bytesIfThere(path: string, maxBytes = MAX_MANIFEST_BYTES): Buffer | null {
  try {
    return readRegularFile(path, maxBytes);
  } catch (error) {
    if (isNoSuchFile(error)) return null;
    throw error;
  }
}

export const isSameContent = (one: Buffer | null, other: Buffer | null): boolean =>
  one === null || other === null ? one === other : one.equals(other);

/** Throws errors of the file system. */
export function keptVersions(manifest: string): readonly KeptVersion[] {
  return keptPaths(manifest).flatMap((path) => {
    const bytes = bytesIfThere(path);
    const isInterrupted = statSync(draftOf(path), { throwIfNoEntry: false }) !== undefined;
    return bytes === null ? [] : { path, bytes, replacement: readReplacement(path), isInterrupted };
  });
}

/** A record is a line of JSON, and then the bytes of the two versions. */
interface RecordHead {
  readonly format: 1;
  readonly readBytes: number;
  readonly writtenBytes: number | null;
  readonly corrected: readonly CorrectedRow[];
}

function readReplacement(version: string): Replacement | null {
  const record = bytesIfThere(recordOf(version), 3 * MAX_MANIFEST_BYTES);
  if (record === null) return null;
  const start = record.indexOf('\n') + 1;
  try {
    const { format, readBytes, writtenBytes, corrected } = JSON.parse(record.toString('utf8', 0, start)) as RecordHead;
    const end = start + readBytes;
    if (format !== 1 || end + (writtenBytes ?? 0) !== record.length || !Array.isArray(corrected)) return null;
    return {
      read: record.subarray(start, end),
      written: writtenBytes === null ? null : record.subarray(end),
      corrected,
    };
  } catch {
    return null;
  }
}

type Finish = WriteOptions['finish'];

function recordBytes({ read, written, corrected }: Replacement): Buffer {
  const head: RecordHead = { format: 1, readBytes: read.length, writtenBytes: written?.length ?? null, corrected };
  return Buffer.concat([Buffer.from(`${JSON.stringify(head)}\n`), read, written ?? Buffer.alloc(0)]);
}

const writeReplacement = (version: string, replacement: Replacement, finish: Finish): Promise<void> =>
  writeThrough(unfinishedName(recordOf(version)), recordOf(version), recordBytes(replacement), finish);

async function writeThrough(temporary: string, path: string, content: Buffer, finish: Finish): Promise<void> {
  await removeFile(temporary);
  try {
    await writeWholeFile(path, content, { temporary, finish });
  } catch (error) {
    // The first error says what is wrong with the folder.
    await removeFile(temporary).catch(() => undefined);
    throw error;
  }
}

async function writeUnsynced(path: string, content: Buffer, finish: Finish): Promise<void> {
  writeFileSync(path, content, { flag: 'wx', mode: 0o600 });
  await finish?.(path);
}

/** Returns false if an application has created the manifest first. */
export async function createManifest(manifest: string, content: Buffer, finish: Finish): Promise<boolean> {
  const draft = unfinishedName(`${manifest}.draft`);
  await writeThrough(unfinishedName(manifest), draft, content, finish);
  try {
    return await publish(draft, manifest, await atomicRename());
  } finally {
    await removeFile(draft);
    await syncFolder(dirname(manifest));
  }
}

async function publish(draft: string, manifest: string, rename: AtomicRename): Promise<boolean> {
  try {
    if (!rename(draft, manifest, 'no-replace')) await publishPlainly(draft, manifest);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
}

/** Rejects with EEXIST if the name is taken. */
async function publishPlainly(draft: string, manifest: string): Promise<void> {
  try {
    linkSync(draft, manifest);
  } catch (error) {
    if (!UNSUPPORTED.includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    // Without hard links, only a new file is sure to replace nothing. Appending overwrites no byte of another writer.
    writeFileSync(manifest, readFileSync(draft), { flag: 'ax', mode: 0o600 });
    await copyRightsAt(draft, manifest);
    await syncToDisk(manifest);
  }
  await syncFolder(dirname(manifest));
  await removeFile(draft);
}

interface ReplaceOptions {
  /** Gives each new file the rights of the manifest. */
  readonly finish: Finish;
  /**
   * Waits for the disk only after the rename, because a busy application leaves no time for that before. A power
   * failure can then leave an empty manifest, but the kept version still has all that the application has written.
   */
  readonly isHurried: boolean;
}

/**
 * Returns false if an application has written the manifest since it was read, so that the caller must read it again.
 * Rejects with errors of the file system.
 */
export async function replaceManifest(
  manifest: string,
  replacement: Replacement,
  { finish, isHurried }: ReplaceOptions,
): Promise<boolean> {
  const { read, written } = replacement;
  requireReplaceable(manifest);
  const rename = await atomicRename();
  const folder = keptFolder(manifest);
  const numbers = namesIn(folder).map((name) => Number.parseInt(name, 10));
  const version = join(folder, String(Math.max(0, ...numbers) + 1));
  mkdirSync(folder, { recursive: true });
  if (isHurried) {
    await writeUnsynced(recordOf(version), recordBytes(replacement), finish);
    if (written !== null) await writeUnsynced(draftOf(version), written, finish);
  } else {
    await syncFolder(dirname(manifest));
    await writeReplacement(version, replacement, finish);
    if (written !== null) await writeThrough(unfinishedName(manifest), draftOf(version), written, finish);
  }

  // Nothing is awaited between this comparison and the rename, so an application seldom writes in between.
  if (!isSameContent(bytesIfThere(manifest), read)) {
    for (const file of filesOfVersion(version)) await removeFile(file);
    return false;
  }
  let isReplaced = true;
  if (written === null) renameSync(manifest, version);
  else if (!exchange(version, manifest, rename)) {
    // The manifest is missing for a moment. A rename over it could delete a version that has just been put there.
    renameSync(manifest, version);
    isReplaced = await publish(draftOf(version), manifest, rename);
  }
  if (isHurried)
    for (const file of [recordOf(version), ...(written === null ? [] : [manifest])]) await syncToDisk(file);
  await syncFolder(folder);
  await syncFolder(dirname(manifest));
  return isReplaced;
}

/** A kill can leave the draft under the name of the version. Its record has the same bytes, which shows that. */
function exchange(version: string, manifest: string, rename: AtomicRename): boolean {
  renameSync(draftOf(version), version);
  if (rename(version, manifest, 'exchange')) return true;
  renameSync(version, draftOf(version));
  return false;
}

/** Call this when the manifest has all that the version held at its reading. Only later writes count from then on. */
export async function markAsRead(version: KeptVersion, finish: Finish): Promise<void> {
  const { path, bytes, replacement, isInterrupted } = version;
  if (replacement?.read.equals(bytes) !== true)
    await writeReplacement(path, { written: null, corrected: [], ...replacement, read: bytes }, finish);
  if (isInterrupted) await removeFile(draftOf(path));
}

/** Deletes a version that holds nothing new. Returns false if it stays, because a program may still write it. */
export async function releaseVersion({ path, bytes }: KeptVersion): Promise<boolean> {
  if ((await writersOf(path)) !== 'none' || !isSameContent(bytesIfThere(path), bytes)) return false;
  await removeFile(path);
  return true;
}

/** Deletes the files that belong to no version, and the folder if it is empty then. */
export async function removeLeftovers(manifest: string): Promise<void> {
  const folder = keptFolder(manifest);
  const needed = new Set(keptPaths(manifest).flatMap(filesOfVersion));
  const own = namesIn(folder).map((name) => join(folder, name));
  for (const path of [...own, unfinishedName(manifest), unfinishedName(`${manifest}.draft`)])
    if (!needed.has(path)) await removeFile(path);
  // The folder may be missing, or have files of other people.
  if (needed.size === 0) await rmdir(folder).catch(() => undefined);
}
