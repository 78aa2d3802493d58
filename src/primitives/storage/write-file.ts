/**
 * Creates files and folders, and writes files so that a crash leaves either the whole file or none under its name. A
 * killed process also leaves an unfinished file with a temporary name. The next process that writes the same file
 * deletes it. On file systems without hard links, such as exFAT, a crash can also leave an empty file under a new name.
 */
import { createHash, randomBytes } from 'node:crypto';
import {
  accessSync,
  chmodSync,
  closeSync,
  constants,
  existsSync,
  linkSync,
  lstatSync,
  openSync,
  rmSync,
} from 'node:fs';
import { chmod, link, mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { syncFolder, syncToDisk } from './disk-sync.ts';
import { isAlive, processIdentityOf } from './process-mark.ts';
import { NotARegularFile } from './read-file.ts';

interface PublishOptions {
  /** If false, an existing file stays as it is, and the call rejects with EEXIST. Default: true. */
  readonly replace?: boolean;
}

export interface WriteOptions extends PublishOptions {
  /** The permissions of the file, independent of the umask. Default: 0600, so only the owner can read the file. */
  readonly mode?: number;
  /** If true, nothing is written where the file system lets others read the file, and the call throws `file-unsafe`. */
  readonly isSecret?: boolean;
  /**
   * The name of the file in the same folder while it is being written. If the caller sets it, the caller must delete
   * this file after a failure, and before the next attempt. Without it, the caller need not clean up.
   */
  readonly temporary?: string;
  /** Gets the path of the complete file before it has its name. */
  readonly finish?: ((temporary: string) => Promise<void>) | undefined;
}

/**
 * Writes a file in one step. When this resolves, the file and its name are on disk. Rejects with errors of the file
 * system.
 */
export async function writeWholeFile(
  path: string,
  content: string | Uint8Array | Iterable<string> | AsyncIterable<string>,
  options: WriteOptions = {},
) {
  const { mode = 0o600, temporary = await newTemporaryName(path) } = options;
  try {
    if (options.replace !== false) requireReplaceable(path);
    const file = await open(temporary, 'wx', mode);
    try {
      await file.chmod(mode).catch(ignoreFixedMode);
      if (options.isSecret === true) requirePrivate(path, (await file.stat()).mode);
      await file.writeFile(content);
      await options.finish?.(temporary);
      await file.sync();
    } finally {
      await file.close();
    }
    await giveName(temporary, path, options);
  } catch (error) {
    if (options.temporary === undefined) await rm(temporary, { force: true });
    throw error;
  }
}

/**
 * On a Windows share or a FAT stick, the mount sets the owner and the permissions of all files, and chmod is refused.
 * The files can still be written. Throws every other error of chmod.
 */
export function ignoreFixedMode(error: unknown): void {
  if (!UNSUPPORTED.includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
}

/** File systems answer with these codes if they lack an operation. */
export const UNSUPPORTED = ['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'];

function requirePrivate(path: string, mode: number): void {
  if ((mode & 0o077) === 0) return;
  throw new KeyferryError('file-unsafe', `${path} was not written, because its file system would let others read it.`, {
    hint: 'Choose a folder on a file system with permissions, such as /dev/shm, or mount this one with umask=077.',
  });
}

/**
 * A rename would delete a device such as /dev/null, or a link such as /dev/stdout, and every program of the computer
 * would miss it.
 */
export function requireReplaceable(path: string): void {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined || stats.isFile() || stats.isDirectory()) return;
  throw new NotARegularFile(`${path} is a device or a link, not a regular file`);
}

export interface NewFile {
  /** Relative path, with `/`. */
  readonly name: string;
  /** Parts are read to their end before the next file is requested. */
  readonly content: string | Uint8Array | AsyncIterable<string>;
}

/** Writes a new folder in one step, see `buildFolder`. */
export const writeWholeFolder = (path: string, files: AsyncIterable<NewFile>): Promise<void> =>
  buildFolder(path, async (draft) => {
    for await (const { name, content } of files) {
      const file = join(draft, name);
      await mkdir(dirname(file), { recursive: true, mode: 0o700 });
      await writeWholeFile(file, content);
    }
  });

/**
 * Creates a folder in one step: `build` fills it while it has a temporary name. Only the owner can read it. If
 * something fails, for example if `build` throws an error, no folder remains. An existing folder is replaced only if it
 * is empty. Otherwise this rejects with ENOTEMPTY or EEXIST.
 */
export async function buildFolder(path: string, build: (draft: string) => Promise<void>): Promise<void> {
  const temporary = await newTemporaryName(path);
  try {
    await createPrivateFolder(temporary);
    await build(temporary);
    await publishFile(temporary, path);
  } catch (error) {
    await rm(temporary, { recursive: true, force: true });
    throw error;
  }
}

/**
 * Returns a name in the same folder for a file or folder that `publishFile` will rename. The name says which process
 * writes the file. Earlier temporary files for the same path are deleted if their processes have ended.
 */
async function newTemporaryName(path: string): Promise<string> {
  const folder = dirname(path);
  const prefix = `.${shortened(basename(path), TEMPORARY_BYTES)}.`;
  // A folder that cannot be read may still be writable, and files of other users stay.
  for (const name of await readdir(folder).catch(() => [])) {
    const [, pid, started = ''] = (name.startsWith(prefix) && TEMPORARY.exec(name.slice(prefix.length))) || [];
    if (pid === undefined || isAlive({ pid: Number(pid), started })) continue;
    await rm(join(folder, name), { recursive: true, force: true }).catch(() => undefined);
  }
  const { pid, started } = processIdentityOf(process.pid);
  return join(folder, `${prefix}${pid}-${started}-${randomBytes(6).toString('hex')}.tmp`);
}

/** The most that a temporary name adds: two dots, a process id, its start time, the random part and the extension. */
const TEMPORARY_BYTES = 48;

/** NAME_MAX of the usual file systems. */
const MAX_NAME_BYTES = 255;

/** Says why no file can have this path, or returns null. */
export function nameProblem(path: string): string | null {
  const bytes = Buffer.byteLength(basename(path));
  const remedy = 'in a playbook, key.file_name makes a name from any label';
  if (path.includes('\0')) return `the name of its file would contain a zero byte; ${remedy}`;
  if (path.endsWith('/')) return `its file in ${path} would have no name; ${remedy}`;
  return bytes > MAX_NAME_BYTES
    ? `the name of its file would have ${bytes} bytes, and file systems allow ${MAX_NAME_BYTES}; ${remedy}`
    : null;
}

/** Leaves room for so many more bytes. A name that had to be cut ends with a digest, so different names stay so. */
function shortened(name: string, room: number): string {
  if (Buffer.byteLength(name) + room <= MAX_NAME_BYTES) return name;
  const digest = createHash('sha256').update(name).digest('hex').slice(0, 16);
  // encodeInto never cuts a character in two.
  const { read } = new TextEncoder().encodeInto(name, new Uint8Array(MAX_NAME_BYTES - room - digest.length - 1));
  return `${name.slice(0, read)}-${digest}`;
}

/**
 * The name of a file while it is being written, for callers that must find it again after a crash. It works for every
 * path that can name a file. With `owner`, such as the id of a run, two writers of one file get different names.
 */
export function unfinishedName(path: string, owner?: string): string {
  const suffix = `${owner === undefined ? '' : `.${owner}`}.keyferry-part`;
  const folder = path.slice(0, path.lastIndexOf('/') + 1);
  return `${folder}${shortened(path.slice(folder.length), suffix.length)}${suffix}`;
}

/** True if the error says that no file has this path. A path that is too long or has a zero byte names none. */
export const isNoSuchFile = (error: unknown): boolean =>
  ['ENOENT', 'ENOTDIR', 'ENAMETOOLONG', 'ERR_INVALID_ARG_VALUE'].includes((error as NodeJS.ErrnoException).code ?? '');

/** Deletes a file. Does nothing if no file has this path. */
export async function removeFile(path: string): Promise<void> {
  try {
    await rm(path);
  } catch (error) {
    if (!isNoSuchFile(error)) throw error;
  }
}

const TEMPORARY = /^(\d+)-(\d*)-[0-9a-f]{12}\.tmp$/;

/** Gives a complete temporary file or folder its final name. When this resolves, the name is on disk too. */
export async function publishFile(temporary: string, path: string, options: PublishOptions = {}): Promise<void> {
  await syncToDisk(temporary);
  await giveName(temporary, path, options);
}

async function giveName(temporary: string, path: string, options: PublishOptions): Promise<void> {
  if (options.replace === false) await renameToUnusedName(temporary, path);
  else await rename(temporary, path);
  await syncFolder(dirname(path));
}

async function renameToUnusedName(temporary: string, path: string): Promise<void> {
  try {
    // Unlike rename, link never replaces a file.
    await link(temporary, path);
  } catch (error) {
    if (!UNSUPPORTED.includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    // Some file systems, such as exFAT, have no hard links. There an empty file reserves the name, and only this file
    // is replaced.
    await (await open(path, 'wx')).close();
    try {
      await rename(temporary, path);
    } catch (failure) {
      await rm(path);
      throw failure;
    }
    return;
  }
  await rm(temporary);
}

/**
 * Creates an empty file with mode 0600 if it does not exist. SQLite gives its -wal and -shm files the mode of the
 * database, so creating the database file first makes all three private. An existing file is not opened, because
 * closing it would release the locks of this process on it.
 */
export function createPrivateFile(path: string): void {
  if (existsSync(path)) return;
  try {
    closeSync(openSync(path, 'wx', 0o600));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return;
    throw error;
  }
  try {
    // The umask may have removed permissions of the owner, so the mode is set again.
    chmodSync(path, 0o600);
  } catch (error) {
    ignoreFixedMode(error);
  }
}

/**
 * Creates an empty file that all accounts can read and write, whatever the umask is. It appears with its permissions,
 * so nobody is refused in between. Throws `state-unwritable` if the path is something else, such as a link that another
 * account has put there.
 */
export function createSharedFile(path: string): void {
  const existing = lstatSync(path, { throwIfNoEntry: false });
  if (existing?.isFile()) return;
  if (existing !== undefined) throw new KeyferryError('state-unwritable', `${path} is not a regular file.`);
  const temporary = `${path}.${randomBytes(6).toString('hex')}`;
  createPrivateFile(temporary);
  try {
    chmodSync(temporary, 0o666);
    linkSync(temporary, path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    createSharedFile(path);
  } finally {
    rmSync(temporary, { force: true });
  }
}

/** Creates a folder with mode 0700. Rejects with EEXIST if it exists. */
export async function createPrivateFolder(path: string): Promise<void> {
  await mkdir(path, { mode: 0o700 });
  await chmod(path, 0o700).catch(ignoreFixedMode);
}

export async function pathExists(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}

/** Errors of the file system that the operator can fix. */
const UNWRITABLE: ReadonlySet<string> = new Set([
  'EACCES',
  'EPERM',
  'EROFS',
  'EIO',
  'ENOTDIR',
  'ENOENT',
  'EEXIST',
  'EISDIR',
  'EFBIG',
  'EMFILE',
  'ENFILE',
  'ELOOP',
  'ENAMETOOLONG',
]);

/**
 * Converts an error of the file system to a KeyferryError. `what` begins the message, for example "The state directory
 * could not be made". Other errors are returned unchanged.
 */
export function fileError(error: unknown, what: string): unknown {
  if (!(error instanceof Error) || error instanceof KeyferryError) return error;
  const { code } = error as NodeJS.ErrnoException;
  if (code === 'ENOSPC' || code === 'EDQUOT')
    return new KeyferryError('disk-full', `${what}: ${error.message}.`, { cause: error });
  if (code === undefined || !UNWRITABLE.has(code)) return error;
  return new KeyferryError('state-unwritable', `${what}: ${error.message}.`, { native: { name: code }, cause: error });
}

/** Returns `base`, or the first of `base-2`, `base-3`, … that does not exist. */
export async function freshFolder(base: string): Promise<string> {
  for (let number = 1; ; number += 1) {
    const folder = number === 1 ? base : `${base}-${number}`;
    // If the name cannot be looked up, whoever creates the folder reports why.
    if (!(await pathExists(folder).catch(() => false))) return folder;
  }
}

export function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** Lines are written in blocks of this many characters, because each write is a system call. */
const BLOCK_CHARACTERS = 65_536;

/** Joins lines to the parts of a file, so that a large file is never in memory as a whole. */
export async function* inBlocks(lines: Iterable<string> | AsyncIterable<string>): AsyncIterable<string> {
  let text = '';
  for await (const line of lines) {
    text += `${line}\n`;
    if (text.length < BLOCK_CHARACTERS) continue;
    yield text;
    text = '';
  }
  yield text;
}
