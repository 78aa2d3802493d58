/**
 * Files that hold a key in plaintext. Only their owner can read them. Each is written once, and after an import it is
 * shredded or renamed.
 */
import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { type FileHandle, lstat, open, rm } from 'node:fs/promises';
import { boundDevice, type FilesConnection } from '../../device/built-in/connection.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { CLEAR_KEY_TYPES, ClearKey, fingerprintClearKey, isClearMethod } from '../../primitives/keys/clear-key.ts';
import { sameFingerprint } from '../../primitives/keys/fingerprint.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import { isNoSuchFile, unfinishedName } from '../../primitives/storage/write-file.ts';

/**
 * Rejects unless the file still holds the imported key and the device has this key now. The file may be the only copy
 * of the key.
 */
export async function requireImported(path: string, key: KeyRef, connection: FilesConnection): Promise<void> {
  const salt = connection.salt ?? new Uint8Array(0);
  const { fingerprint, type } = key.locator;
  const clearType = CLEAR_KEY_TYPES.find((candidate) => candidate === type);
  if (fingerprint === null || !isClearMethod(fingerprint.method) || clearType === undefined)
    throw failure(`the key on ${key.device} was not compared with ${path}, so the file was left as it is`);
  const fileKey = new ClearKey(clearType, await contentOf(path));
  let isSame: boolean;
  try {
    isSame =
      hasKeyLength(fileKey) && sameFingerprint(fingerprintClearKey(fileKey, salt, fingerprint.method), fingerprint);
  } finally {
    fileKey.wipe();
  }
  if (!isSame) throw failure(`${path} no longer contains the imported key, so it was left as it is`);
  const { device } = boundDevice(connection, key);
  if (!sameFingerprint(await device.fingerprint({ key, salt, methods: [fingerprint.method] }), fingerprint))
    throw failure(`${key.device} does not have the key from ${path}, so the file was left as it is`);
}

export const hasKeyLength = (key: ClearKey): boolean =>
  (key.type === 'des3' ? [24] : [16, 24, 32]).includes(key.reveal().length);

export async function requireContent(path: string, key: ClearKey): Promise<void> {
  const bytes = await contentOf(path);
  const isSame = Buffer.compare(bytes, key.reveal()) === 0;
  bytes.fill(0);
  if (!isSame) throw failure(`${path} already exists, and keyferry never replaces it`);
}

/**
 * Deletes the unfinished file. After a crash, the complete file can have both names. Then only the temporary name is
 * deleted and the content stays.
 */
export async function removeUnfinished(path: string): Promise<void> {
  const unfinished = unfinishedName(path);
  if ((await exists(unfinished)) && (await exists(path)) && (await lstat(unfinished)).ino === (await lstat(path)).ino)
    await rm(unfinished);
  else await shredIfThere(unfinished);
}

/** Overwrites and deletes a file. Does nothing if the file does not exist. */
export async function shredIfThere(path: string): Promise<void> {
  if (!(await exists(path))) return;
  const file = await openFile(path, constants.O_RDWR);
  try {
    const { size } = await file.stat();
    await file.write(randomBytes(size), 0, size, 0);
    await file.sync();
  } finally {
    await file.close();
  }
  await rm(path);
}

export async function contentOf(path: string): Promise<Uint8Array> {
  const file = await openFile(path, constants.O_RDONLY);
  try {
    return await file.readFile();
  } finally {
    await file.close();
  }
}

/** Larger files cannot be keys. Links are refused too, because the file behind a link may belong to somebody else. */
const LARGEST_KEY_BYTES = 4096;

async function openFile(path: string, flags: number): Promise<FileHandle> {
  const stats = await lstat(path);
  if (stats.isSymbolicLink())
    throw failure(`${path} is a link and was left as it is; the key is still readable in the file behind the link`);
  if (!stats.isFile() || stats.size > LARGEST_KEY_BYTES) throw failure(`${path} is not a key file`);
  return await open(path, flags | constants.O_NOFOLLOW);
}

export async function exists(path: string): Promise<boolean> {
  try {
    await lstat(path);
    return true;
  } catch (error) {
    if (isNoSuchFile(error)) return false;
    throw error;
  }
}

export const failure = (message: string, cause?: unknown, hint?: string): KeyferryError =>
  new KeyferryError('file-unreadable', message, { scope: 'item', cause, hint });

export async function attempt<T>(path: string, verb: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    if (cause instanceof KeyferryError) throw cause;
    const code = cause instanceof Error && 'code' in cause ? String(cause.code) : null;
    if (code === null) throw cause;
    throw failure(`cannot ${verb} ${path} (${code})`, cause);
  }
}
