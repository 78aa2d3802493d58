/**
 * Claims tell other processes what a process is using, so that two of them never change the same thing. A claim
 * consists of two files: a lock that its process holds, and the hashes of everything that it uses. The claim of a
 * killed process has lost its lock, so it keeps nobody away. The hashes are short and salted, so the file names
 * nothing. One lock for the whole folder ensures that no other process can claim the same thing between the look at all
 * claims and the new claim.
 *
 * If a process claims what a killed one was using, its claim stays as a file without a lock. The killed run finds it
 * there when it continues.
 */
import { hash, randomBytes } from 'node:crypto';
import { chmodSync, lstatSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { isLocked, type Lock, lockForRun, ownerFile, tryLock, withLock } from './lock.ts';
import { readRegularFile } from './read-file.ts';
import { fileError } from './write-file.ts';

export interface ClaimFolder {
  readonly path: string;
  /** True if all accounts of this computer use the folder. The claims in it then do not name their runs. */
  readonly isShared: boolean;
}

/**
 * All accounts must choose the same folder, so the choice depends only on the system, and never on TMPDIR or HOME. In a
 * folder with the sticky bit, nobody can delete the files of others. /dev/shm comes after /run/lock, because systemd
 * deletes a user's files there when the user logs out (RemoveIPC,
 * https://www.freedesktop.org/software/systemd/man/latest/logind.conf.html). /tmp comes last, because a service can
 * have its own.
 */
const SHARED_FOLDERS = ['/run/lock', '/dev/shm', '/tmp'];
const STICKY_FOR_ALL = 0o1777;

/** Returns the folder in which all accounts of this computer see each other's claims, or null if there is none. */
export function sharedClaims(folders: readonly string[] = SHARED_FOLDERS): ClaimFolder | null {
  const path = folders.find((folder) => {
    const stats = statSync(folder, { throwIfNoEntry: false });
    return stats?.isDirectory() === true && (stats.mode & STICKY_FOR_ALL) === STICKY_FOR_ALL;
  });
  return path === undefined ? null : { path, isShared: true };
}

export interface ClaimRequest<Conflict> {
  readonly run: string;
  /** The text that all claims of the run have. They never keep each other away. */
  readonly own: string;
  /** Everything else that this process will use. Only hashes of these texts leave the process. */
  texts(): AsyncIterable<string> | Iterable<string>;
  /**
   * `claims` returns true if the other process has claimed this text. Resolves with null if both processes can work at
   * the same time.
   */
  findConflict(claims: (text: string) => boolean): Promise<Conflict | null>;
  /**
   * How long to wait while others compare their claims. With 100,000 keys this takes about a second. Default: 30
   * seconds.
   */
  readonly waitMs?: number;
}

export interface Claim extends Lock {
  /**
   * Two texts that are equal if no process claimed or released anything in between, and none was killed: `before` of a
   * claim, and `after` of an earlier one of this process.
   */
  readonly before: string;
  readonly after: string;
}

/** The claim of another process that is in the way. */
export interface Refusal<Conflict> {
  readonly conflict: Conflict;
  /** The lock of that process. In a private folder, `lockOwner` names its run. */
  readonly lock: string;
  readonly pid: number;
  /** The account of the process. */
  readonly uid: number;
}

const PATIENCE_MS = 30_000;
const PREFIX = 'keyferry-';
const CLAIM = /^keyferry-(\d+)-[0-9a-f]{12}\.db$/;

/**
 * Claims all texts, or returns what is in the way. Rejects with `device-busy`, `disk-full` or `state-unwritable` if the
 * folder cannot be used. Nothing is claimed then.
 */
export async function claim<Conflict>(
  folder: ClaimFolder,
  request: ClaimRequest<Conflict>,
): Promise<Claim | Refusal<Conflict>> {
  const { path } = folder;
  return await withFolder(folder, request.waitMs ?? PATIENCE_MS, async () => {
    const modifiedAt = timeOf(path);
    let live = 0;
    let isMeetingKilled = false;
    for (const { lock, pid, others } of claimsIn(folder)) {
      const isOwn = others.has(request.own);
      if (!others.isHeld && (isOwn || others.isForgotten)) deleteClaim(lock);
      if (others.isHeld) live += 1;
      if (isOwn) continue;
      // A comparison can take a second. Devices on other hosts count as lost if their heartbeats are not answered.
      await new Promise(setImmediate);
      const conflict = await request.findConflict((text) => others.has(text));
      if (conflict === null) continue;
      if (others.isHeld) return { conflict, lock, pid, uid: others.uid };
      isMeetingKilled = true;
    }
    const { release } = await writeClaim(folder, request, isMeetingKilled);
    return { release, before: `${modifiedAt}/${live}`, after: `${timeOf(path)}/${live + 1}` };
  });
}

/** Returns what `before` would be for a claim that is made now. Rejects like `claim`. */
export const stateOfClaims = (folder: ClaimFolder): Promise<string> =>
  withFolder(folder, PATIENCE_MS, async () => {
    const modifiedAt = timeOf(folder.path);
    return `${modifiedAt}/${[...claimsIn(folder)].filter(({ others }) => others.isHeld).length}`;
  });

async function withFolder<Result>(
  { path, isShared }: ClaimFolder,
  waitMs: number,
  work: () => Promise<Result>,
): Promise<Result> {
  const purpose = `the list of running processes in ${path}`;
  try {
    return await withLock({ path: join(path, `${PREFIX}claims.db`), waitMs, purpose, isShared }, work);
  } catch (error) {
    throw fileError(error, `The list of running processes in ${path} cannot be used`);
  }
}

/** A folder is modified when a file appears in it or disappears from it. */
const timeOf = (folder: string): bigint => statSync(folder, { bigint: true }).mtimeNs;

/**
 * Returns a function that says whether another run has claimed a text since this time, in milliseconds since the epoch.
 * The folder forgets claims after a while, and /run/lock when the computer restarts.
 */
export function earlierClaims(folder: ClaimFolder, own: string, since: number): (text: string) => boolean {
  const claims = [...claimsIn(folder, false)].map(({ others }) => others);
  const later = claims.filter((others) => others.modifiedAt >= since && !others.has(own));
  return (text) => later.some((others) => others.has(text));
}

interface ReadClaim {
  readonly uid: number;
  readonly isHeld: boolean;
  /** True if a claim without a lock is so old or so large that it is deleted. */
  readonly isForgotten: boolean;
  /** Milliseconds since the epoch. */
  readonly modifiedAt: number;
  has(text: string): boolean;
}

/** Room for ten million names. The file of another account could have any size. */
const MAX_BYTES = 67_108_864;
/**
 * /run/lock often has only 5 MB. A large run that is killed leaves many keys undone, which show that somebody else
 * moved them.
 */
const REMEMBERED_BYTES = 65_536;
const REMEMBERED_MS = 30 * 86_400_000;
const READABLE_BY_ALL = 0o004;
const contentOf = (lock: string): string => lock.replace(/\.db$/, '.claim');

/**
 * The claims without a lock that this process has read. Nobody locks such a claim again, and a computer can remember
 * hundreds of them, which a process would otherwise open for each of its own claims.
 */
const unlocked = new Map<string, ReadClaim>();

/** Without the lock of the folder, a claim may be half written. So it counts as held, and is not touched. */
function* claimsIn(
  { path, isShared }: ClaimFolder,
  hasFolderLock = true,
): Iterable<{ readonly lock: string; readonly pid: number; readonly others: ReadClaim }> {
  // The age of a file is measured by the clock that wrote its time. The clock of this process may differ.
  const now = statSync(path).mtimeMs;
  const names = readdirSync(path);
  // A private folder has few files, so its size does not show that remembered claims are gone.
  if (isShared && unlocked.size > names.length) unlocked.clear();
  for (const name of names) {
    const [, pid] = CLAIM.exec(name) ?? [];
    const lock = join(path, name);
    const others = pid === undefined ? null : readClaim(lock, hasFolderLock, now);
    if (others !== null) yield { lock, pid: Number(pid), others };
  }
}

/** Returns null if there is no complete claim. */
function readClaim(lock: string, hasFolderLock: boolean, now: number): ReadClaim | null {
  const stats = lstatSync(lock, { throwIfNoEntry: false });
  // Other accounts can put anything here. A named pipe would stop this process.
  if (!stats?.isFile()) return null;
  const known = unlocked.get(lock);
  if (known?.modifiedAt === stats.mtimeMs && now - stats.mtimeMs <= REMEMBERED_MS) return known;
  // A process makes both files readable before it starts its work. It was killed before that, or is still writing them.
  if ([lock, contentOf(lock)].some(isPrivateToOtherAccount)) return null;
  const isHeld = !hasFolderLock || isLocked(lock);
  let content: Buffer;
  try {
    content = readRegularFile(contentOf(lock), MAX_BYTES);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    // The process has released its claim since the check of its lock, or was killed before the claim was complete.
    if (!isHeld) deleteClaim(lock);
    return null;
  }
  const salt = content.toString('hex', 0, SALT_BYTES);
  const hashes = new Set<number>();
  for (let at = SALT_BYTES; at + HASH_BYTES <= content.length; at += HASH_BYTES)
    hashes.add(content.readUIntBE(at, HASH_BYTES));
  const read: ReadClaim = {
    uid: stats.uid,
    isHeld,
    isForgotten: content.length > REMEMBERED_BYTES || now - stats.mtimeMs > REMEMBERED_MS,
    modifiedAt: stats.mtimeMs,
    has: (text) => hashes.has(hashOf(salt, text)),
  };
  if (!isHeld && !read.isForgotten) unlocked.set(lock, read);
  return read;
}

function isPrivateToOtherAccount(path: string): boolean {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  return stats !== undefined && stats.uid !== process.getuid?.() && (stats.mode & READABLE_BY_ALL) === 0;
}

const SALT_BYTES = 16;
/**
 * The longest integer that Buffer can read. With 100,000 keys on both sides, two different names meet in one of 30,000
 * cases.
 */
const HASH_BYTES = 6;

/** `salt` is hex. */
const hashOf = (salt: string, text: string): number =>
  hash('sha256', `${salt} ${text}`, 'buffer').readUIntBE(0, HASH_BYTES);

/** With `isRemembered`, the claim stays in the folder after its release. */
async function writeClaim(
  folder: ClaimFolder,
  request: Pick<ClaimRequest<unknown>, 'run' | 'own' | 'texts'>,
  isRemembered: boolean,
): Promise<Lock> {
  const lock = join(folder.path, `${PREFIX}${process.pid}-${randomBytes(6).toString('hex')}.db`);
  const held = folder.isShared ? tryLock(lock) : await lockForRun(lock, request.run);
  if (held === null) throw new KeyferryError('device-busy', `Another process has locked the new file ${lock}`);
  const release = (): void => {
    // The files are deleted before the lock is released. After the release, another process may look at them.
    if (!isRemembered) deleteClaim(lock);
    held.release();
  };
  try {
    const saltBytes = randomBytes(SALT_BYTES);
    const salt = saltBytes.toString('hex');
    const hashes = [hashOf(salt, request.own)];
    for await (const text of request.texts()) hashes.push(hashOf(salt, text));
    const content = Buffer.alloc(SALT_BYTES + hashes.length * HASH_BYTES);
    saltBytes.copy(content);
    for (const [index, hash] of hashes.entries())
      content.writeUIntBE(hash, SALT_BYTES + index * HASH_BYTES, HASH_BYTES);
    writeFileSync(contentOf(lock), content, { flag: 'wx', mode: 0o600 });
    if (folder.isShared) for (const file of [lock, contentOf(lock)]) chmodSync(file, 0o644);
    return { release };
  } catch (error) {
    deleteClaim(lock);
    held.release();
    throw error;
  }
}

function deleteClaim(lock: string): void {
  for (const file of [contentOf(lock), ownerFile(lock), lock]) {
    try {
      rmSync(file, { force: true });
    } catch {
      // In a shared folder, only the account of the process can delete its files. Without the lock they have no effect.
    }
  }
}
