/** The two calls of Linux that help to replace a file while other programs write it. Callers must work without them. */
import { closeSync } from 'node:fs';
import { constants } from 'node:os';
import { dirname } from 'node:path';
import { isLocalDisk } from '../../../primitives/storage/local-disk.ts';
import { openRegularFile } from '../../../primitives/storage/read-file.ts';
import { type Libc, loadLibc } from '../libc.ts';

/** From linux/fcntl.h and linux/fs.h. */
const AT_FDCWD = -100;
const RENAME_FLAGS = { 'no-replace': 1, exchange: 2 } as const;
const F_SETSIG = 10;
const F_SETLEASE = 1024;
const F_RDLCK = 0;

/** renameat2(2) answers with these codes if the kernel, the file system or a sandbox does not offer a flag. */
const UNSUPPORTED = ['EINVAL', 'ENOSYS', 'ENOTSUP', 'EPERM'];

/** Renames in one step. Returns false if this is not possible here. Throws errors of the file system. */
export type AtomicRename = (from: string, to: string, how: keyof typeof RENAME_FLAGS) => boolean;

export async function atomicRename(): Promise<AtomicRename> {
  const libc = await loadLibc();
  const rename = libc && renameat2Of(libc);
  if (libc === null || rename === null) return () => false;
  return (from, to, how) => {
    const result = rename(AT_FDCWD, from, AT_FDCWD, to, RENAME_FLAGS[how]);
    if (result < 0 && UNSUPPORTED.includes(libc.errorCode())) return false;
    libc.checked(result, 'rename');
    return true;
  };
}

/** Returns null for musl, and for glibc before 2.28. */
function renameat2Of(libc: Libc): ReturnType<Libc['func']> | null {
  try {
    return libc.func('int renameat2(int, const char *, int, const char *, unsigned int)');
  } catch {
    return null;
  }
}

export type Writers = 'none' | 'some' | 'unknown';

/**
 * Says whether a program has the file open for writing. Linux grants a read lease only if none has, see fcntl(2). It
 * answers only the owner of the file and root, and does not know the programs of other computers.
 */
export async function writersOf(path: string): Promise<Writers> {
  const libc = await loadLibc();
  if (libc === null || !(await isLocalDisk(dirname(path)))) return 'unknown';
  const fcntl = libc.func('int fcntl(int, int, int)');
  const descriptor = openRegularFile(path);
  try {
    // A program that opens the file now causes a signal. The default signal, SIGIO, would end this process.
    if (fcntl(descriptor, F_SETSIG, constants.signals.SIGURG) < 0) return 'unknown';
    if (fcntl(descriptor, F_SETLEASE, F_RDLCK) === 0) return 'none';
    return libc.errorCode() === 'EAGAIN' ? 'some' : 'unknown';
  } finally {
    // This also ends the lease.
    closeSync(descriptor);
  }
}
