/** Recognises network file systems, on which locks do not work. */
import { statfs } from 'node:fs/promises';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { fileError } from './write-file.ts';

/**
 * Network file systems by their type number in statfs(2), from linux/magic.h and the headers of each file system. All
 * FUSE file systems have the same number, so local ones are refused together with sshfs. macOS uses other numbers, so
 * nothing is recognised there.
 */
const NETWORK_FILE_SYSTEMS: ReadonlyMap<number, string> = new Map([
  [0x6969, 'NFS'],
  [0x517b, 'SMB'],
  [0xff534d42, 'CIFS'],
  [0xfe534d42, 'SMB2'],
  [0x0102_1997, '9P'],
  [0x6573_5546, 'FUSE (sshfs and others)'],
  [0x00c3_6400, 'Ceph'],
  [0x5346_414f, 'AFS'],
  [0x6b41_4653, 'AFS'],
  [0x7375_7245, 'Coda'],
  [0x564c, 'NCP'],
  [0x0bd0_0bd0, 'Lustre'],
  [0x4750_4653, 'GPFS'],
  [0x7461_636f, 'OCFS2'],
  [0x0116_1970, 'GFS2'],
  [0x1983_0326, 'BeeGFS'],
  [0xaad7_aaea, 'PanFS'],
  [0x786f_4256, 'a VirtualBox shared folder'],
  [0xbacb_acbc, 'a VMware shared folder'],
]);

/** Only the field `type` is used. */
export type Statfs = (path: string) => Promise<{ readonly type: number }>;

/**
 * Rejects with `state-network` if the path is on a network file system. Locks are not reliable there, so two processes
 * could own one run, and the shared memory of SQLite does not work between hosts.
 */
export async function assertLocalDisk(path: string, readStatfs: Statfs = statfs): Promise<void> {
  const { type } = await readStatfs(path).catch((error) => {
    throw fileError(error, `${path} cannot be used`);
  });
  // Some systems return the number as a signed integer.
  const name = NETWORK_FILE_SYSTEMS.get(type >>> 0);
  if (name === undefined) return;
  throw new KeyferryError('state-network', `${path} is on ${name}, where locks are not reliable. Nothing was started.`);
}

/** False for a network file system, and if the system gives no answer. */
export const isLocalDisk = (path: string): Promise<boolean> =>
  statfs(path).then(
    ({ type }) => !NETWORK_FILE_SYSTEMS.has(type >>> 0),
    () => false,
  );
