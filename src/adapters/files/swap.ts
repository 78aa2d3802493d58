/** Puts a result in the place of its file, and takes it back. */
import { renameSync, statSync } from 'node:fs';
import { link, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { FileMark } from '../../device/built-in/file-record.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { syncFolder } from '../../primitives/storage/disk-sync.ts';
import { statIfThere } from '../../primitives/storage/read-file.ts';
import { copyRightsAt } from './access-rights.ts';
import { isFile } from './listed/found-file.ts';

export const failed = (message: string, hint?: string): KeyferryError =>
  new KeyferryError('file-changed', message, { hint });

interface Swap {
  readonly path: string;
  /** Describes the file that must be at `path`, and its new name. */
  readonly old: FileMark;
  readonly oldPath: string;
  /** Describes the file that replaces `old`, and its current name. */
  readonly next: FileMark;
  readonly nextPath: string;
  /** Describes an unreadable file that may be at `path`, with `old` at `oldPath`. The swap overwrites it. */
  readonly unreadable?: FileMark | undefined;
  /** False if an earlier release has written the file at `path`, without the ACL that it should have. */
  readonly hasRights: boolean;
}

/** Leaves out the time of the last change (ctime), because a new link changes it too. Null: there is no such file. */
function stampOf(path: string): string | null {
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false });
  return stats === undefined ? null : `${stats.ino} ${stats.size} ${stats.mtimeNs}`;
}

/**
 * Puts another file in the place of `path`, and keeps what was there. Refuses if any of the files is not the expected
 * one. Each change can be repeated after a crash. `path` exists at every moment, except on file systems without hard
 * links.
 */
export async function swap({ path, old, oldPath, next, nextPath, unreadable, hasRights }: Swap): Promise<void> {
  let compared = stampOf(path);
  const isKept = (await statIfThere(oldPath)) !== null;
  if (isKept && !(await isFile(oldPath, old)))
    throw failed(`${oldPath} already exists and is a different file`, 'Delete it if nobody needs it any more.');
  const isUnreadable = unreadable !== undefined && (await isFile(path, unreadable));
  const isMoved = isKept && (isUnreadable || (await statIfThere(path)) === null);
  if (!(await isFile(nextPath, next))) throw failed(`${nextPath} is not complete, or has changed`);
  // The rights can have changed since the other file was written.
  if (hasRights && (await statIfThere(path)) !== null) await copyRightsAt(path, nextPath);
  // Applications write to `path`, so it is compared last.
  const changed = (): KeyferryError => failed(`${path} has changed since it was re-encrypted`);
  if (!isMoved && !(await isFile(path, old))) throw changed();
  let isLinked = !isKept;
  if (!isKept) {
    await link(path, oldPath).catch(async (error: NodeJS.ErrnoException) => {
      if (!['EPERM', 'ENOTSUP', 'EOPNOTSUPP'].includes(error.code ?? '')) throw error;
      await rename(path, oldPath);
      [isLinked, compared] = [false, null];
    });
    await syncFolder(dirname(path));
  }
  // The comparison and the disk can take long. Nothing is awaited between this last look and the rename.
  if (stampOf(path) !== compared) {
    if (isLinked) await rm(oldPath);
    throw changed();
  }
  renameSync(nextPath, path);
  await syncFolder(dirname(path));
}
