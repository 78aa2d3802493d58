/**
 * Checks that other users cannot change a file, and cannot replace it by changing a folder or link on its path. This is
 * important for the devices file, which can start programs, and for files with secrets. Only file modes are checked. On
 * Linux, access control lists also show in the group bits.
 */
import { lstatSync, readlinkSync, type Stats, statSync } from 'node:fs';
import { platform } from 'node:os';
import { isAbsolute, join, resolve } from 'node:path';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { unreadableFile } from './read-file.ts';

const GROUP_OR_OTHERS_WRITE = 0o022;
const OTHERS_WRITE = 0o002;
const GROUP_OR_OTHERS_READ = 0o044;
const STICKY = 0o1000;

/** The largest number of symbolic links to follow. Linux has the same limit. */
const MAX_LINKS = 40;

/**
 * Groups that may install programs for all users: `admin` on macOS, which owns the folders of Homebrew, and `staff` on
 * Debian (/usr/local, Debian Policy §9.1.2).
 */
const INSTALLERS: Readonly<Record<string, number>> = { darwin: 80, linux: 50 };

/**
 * Throws `file-unreadable`, or `file-unsafe` in these cases: the group or others can write the file or its folder;
 * others can write a folder above it; or one of them belongs to another user and keyferry does not run as root. Sticky
 * folders such as /tmp are allowed, because other users cannot replace files there. The folders that symbolic links
 * lead through are checked too.
 */
export function requireTrustworthy(path: string, options: { readonly isSecret: boolean }): void {
  const { file, folders } = wayTo(path);
  if (isForeign(file)) throw unsafe(`The file ${path} belongs to another user`);
  if ((file.mode & GROUP_OR_OTHERS_WRITE) !== 0) throw unsafe(`The file ${path} can be written by others`);
  if (options.isSecret && (file.mode & GROUP_OR_OTHERS_READ) !== 0) {
    throw unsafe(
      `The secret file ${path} can be read by others`,
      'Remove the permission (chmod 600), and change the secret if others may have read it.',
    );
  }
  for (const [folder, holdsFile] of folders) requireFolder(folder, holdsFile, path);
}

interface Way {
  readonly file: Stats;
  /**
   * Maps the real path of each folder on the way to the file. True: the folder contains the file itself, or a link on
   * the way to it.
   */
  readonly folders: ReadonlyMap<string, boolean>;
}

const isName = (part: string): boolean => part !== '' && part !== '.';

/** Follows the path name by name, as the operating system does. */
function wayTo(path: string): Way {
  const folders = new Map<string, boolean>();
  const names = resolve(path).split('/').filter(isName);
  let at = '/';
  let links = 0;
  try {
    for (let name = names.shift(); name !== undefined; name = names.shift()) {
      const next = join(at, name);
      const isLast = names.length === 0;
      folders.set(at, folders.get(at) === true || isLast);
      const stats = lstatSync(next);
      if (!stats.isSymbolicLink()) {
        at = next;
        continue;
      }
      links += 1;
      if (links > MAX_LINKS) throw Object.assign(new Error('too many links'), { code: 'ELOOP' });
      if (isForeign(stats)) throw unsafe(`The link ${next} belongs to another user, who could replace ${path}`);
      const target = readlinkSync(next);
      if (isAbsolute(target)) at = '/';
      names.unshift(...target.split('/').filter(isName));
    }
    return { file: statSync(at), folders };
  } catch (cause) {
    if (cause instanceof KeyferryError) throw cause;
    throw unreadableFile(path, 'The file', cause);
  }
}

/**
 * Members of the group must not be able to write to the file's own folder. In the folders above it this is allowed,
 * because it is common on shared machines.
 */
function requireFolder(folder: string, holdsFile: boolean, path: string): void {
  const stats = statSync(folder);
  const isSticky = (stats.mode & STICKY) !== 0;
  const forbiddenModes = holdsFile && stats.gid !== INSTALLERS[platform()] ? GROUP_OR_OTHERS_WRITE : OTHERS_WRITE;
  if ((stats.mode & forbiddenModes) !== 0 && !isSticky) {
    throw unsafe(`The folder ${folder} can be written by others, who could replace ${path}`);
  }
  if (isForeign(stats)) throw unsafe(`The folder ${folder} belongs to another user, who could replace ${path}`);
}

/** Files of root are always trusted. Root itself may use files of other users, because containers map user ids. */
function isForeign(stats: Stats): boolean {
  const user = process.getuid?.();
  return user !== undefined && user !== 0 && stats.uid !== user && stats.uid !== 0;
}

const unsafe = (message: string, hint?: string): KeyferryError =>
  new KeyferryError('file-unsafe', `${message}.`, { hint });
