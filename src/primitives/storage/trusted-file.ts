/**
 * Checks that other users cannot change a file, and cannot replace it by changing a folder or link on its path. This is
 * important for the devices file, which can start programs, and for files with secrets. Only file modes are checked. On
 * Linux, access control lists also show in the group bits.
 */
import { lstatSync, readFileSync, readlinkSync, type Stats, statSync } from 'node:fs';
import { platform } from 'node:os';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { quotedPath } from '../encoding/shell-word.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { unreadableFile } from './read-file.ts';

const GROUP_OR_OTHERS_WRITE = 0o022;
const OTHERS_WRITE = 0o002;
const GROUP_OR_OTHERS_READ = 0o044;
const STICKY = 0o1000;

/** The largest number of symbolic links to follow. Linux has the same limit. */
const MAX_LINKS = 40;

/** The folder with the devices files that come with keyferry. */
const SHIPPED = fileURLToPath(new URL('../../../playbooks', import.meta.url));
const OWN_CODE = fileURLToPath(import.meta.url);

/** A file or folder through which other people could change or read the trusted file. */
interface Flaw {
  readonly path: string;
  readonly message: string;
  /** Names these people, such as `group 100`. */
  readonly people: string;
  readonly kind: 'owner' | 'write' | 'read';
}

/**
 * Throws `file-unreadable`, or `file-unsafe` in these cases: the group or others can write the file or its folder;
 * others can write a folder above it; or one of them belongs to another user and keyferry does not run as root. Sticky
 * folders such as /tmp are allowed, because other users cannot replace files there. The folders that symbolic links
 * lead through are checked too.
 */
export function requireTrustworthy(path: string, { isSecret }: { readonly isSecret: boolean }): void {
  const way = wayTo(path);
  let flaws = flawsOn(way, path, isSecret);
  if (flaws.length > 0 && !isSecret && dirname(way.realPath) === SHIPPED) {
    // People who can change keyferry's code gain nothing from changing a file beside it.
    const trusted = new Set(flawsOn(wayTo(OWN_CODE), OWN_CODE, false).map(({ people }) => people));
    flaws = flaws.filter(({ people }) => !trusted.has(people) && !trusted.has(EVERYBODY));
  }
  const [first] = flaws;
  if (first === undefined) return;
  if (flaws.every(({ kind }) => kind === 'read') && isCredential(path, way.file))
    throw unsafe(
      `The secret file ${path} looks like a credential of systemd, and its mode does not show who can read it`,
      `For a secret in the devices file, write { command: [cat, ${JSON.stringify(resolve(path))}] }. Otherwise, let the service copy the file with: install -m 600`,
    );
  throw unsafe(first.message, remedyFor(flaws));
}

const EVERYBODY = 'everybody';

function flawsOn({ file, realPath, folders, links }: Way, path: string, isSecret: boolean): readonly Flaw[] {
  const flaws: Flaw[] = [];
  const checkOwner = (at: string, stats: Stats, message: string): void => {
    if (isForeign(stats)) flaws.push({ kind: 'owner', path: at, people: `user ${stats.uid}`, message });
  };
  const checkWriters = (at: string, stats: Stats, forbiddenModes: number, message: string): void => {
    const people = (stats.mode & OTHERS_WRITE) === 0 ? `group ${stats.gid}` : EVERYBODY;
    if ((stats.mode & forbiddenModes) !== 0) flaws.push({ kind: 'write', path: at, people, message });
  };

  const risk = `who could replace ${path}`;
  for (const [link, stats] of links) checkOwner(link, stats, `The link ${link} belongs to another user, ${risk}`);
  checkOwner(realPath, file, `The file ${path} belongs to another user`);
  checkWriters(realPath, file, GROUP_OR_OTHERS_WRITE, `The file ${path} can be written by others`);
  if (isSecret && (file.mode & GROUP_OR_OTHERS_READ) !== 0) {
    const message = `The secret file ${path} can be read by others`;
    flaws.push({ kind: 'read', path: realPath, people: EVERYBODY, message });
  }
  for (const [folder, holdsFile] of folders) {
    const stats = statSync(folder);
    checkWriters(
      folder,
      stats,
      forbiddenIn(stats, holdsFile),
      `The folder ${folder} can be written by others, ${risk}`,
    );
    checkOwner(folder, stats, `The folder ${folder} belongs to another user, ${risk}`);
  }
  return flaws;
}

/** One line of shell removes all flaws, so that the operator does not meet them one after the other. */
function remedyFor(flaws: readonly Flaw[]): string {
  const pathsWith = (kind: Flaw['kind']): string =>
    flaws.flatMap((flaw) => (flaw.kind === kind ? quotedPath(flaw.path) : [])).join(' ');
  const [foreign, writable, readable] = [pathsWith('owner'), pathsWith('write'), pathsWith('read')];
  // Another owner for a folder could lock its user out.
  if (foreign !== '') return 'Check that nobody has changed the content, and copy the file into a folder of your own.';

  const commands: string[] = [];
  if (readable !== '') commands.push(`chmod 600 ${readable}`);
  if (writable !== '') commands.push(`chmod go-w ${writable}`);
  const first =
    readable === '' ? 'Check that nobody has changed the content' : 'Change the secret if others may have read it';
  return `${first}, and run: ${commands.join(' && ')}`;
}

/**
 * systemd gives a service its credentials as read-only files with an ACL, whose mask shows in the group bits. They lie
 * below /run/credentials, or below a folder with that name for the services of a user.
 */
const isCredential = (path: string, { mode }: Stats): boolean =>
  (mode & 0o777) === 0o440 && resolve(path).includes('/credentials/');

interface Way {
  readonly file: Stats;
  readonly realPath: string;
  readonly links: readonly (readonly [string, Stats])[];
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
  const links: [string, Stats][] = [];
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
      links.push([next, stats]);
      if (links.length > MAX_LINKS) throw Object.assign(new Error('too many links'), { code: 'ELOOP' });
      const target = readlinkSync(next);
      if (isAbsolute(target)) at = '/';
      names.unshift(...target.split('/').filter(isName));
    }
    return { file: statSync(at), realPath: at, links, folders };
  } catch (cause) {
    throw unreadableFile(path, 'The file', cause);
  }
}

/**
 * Members of the group must not be able to write to the file's own folder. In the folders above it this is allowed,
 * because it is common on shared machines.
 */
function forbiddenIn(folder: Stats, holdsFile: boolean): number {
  if ((folder.mode & STICKY) !== 0) return 0;
  return holdsFile && !isInstallers(folder.gid) ? GROUP_OR_OTHERS_WRITE : OTHERS_WRITE;
}

/**
 * True for a group that may install programs for all users: `admin` on macOS, which owns the folders of Homebrew, and
 * `staff` on Debian (/usr/local, Debian Policy §9.1.2). Other distributions give the number 50 to groups such as `ftp`.
 */
export function isInstallers(gid: number, system: string = platform(), groupFile = '/etc/group'): boolean {
  if (system === 'darwin') return gid === 80;
  if (system !== 'linux' || gid !== 50) return false;
  try {
    return /^staff:[^:\n]*:50:/m.test(readFileSync(groupFile, 'utf8'));
  } catch {
    // A group without a known name gets no trust.
    return false;
  }
}

/** Files of root are always trusted. Root itself may use files of other users, because containers map user ids. */
function isForeign(stats: Stats): boolean {
  const user = process.getuid?.();
  return user !== undefined && user !== 0 && stats.uid !== user && stats.uid !== 0;
}

const unsafe = (message: string, hint: string): KeyferryError =>
  new KeyferryError('file-unsafe', `${message}.`, { hint });
