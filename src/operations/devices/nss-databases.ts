/** Tells apart NSS databases by their files. Unlike a comparison of objects, this also works for empty databases. */
import { type BigIntStats, realpathSync, statSync } from 'node:fs';
import { basename, isAbsolute, join } from 'node:path';
import type { DeviceSettings } from '../../device/adapter.ts';

interface Database {
  /** The real path of the file with the keys. */
  readonly path: string;
  /** The files with the keys and with the certificates. */
  readonly files: readonly BigIntStats[];
}

/** Other parameters, such as `tokens`, can lead to further databases. NSS ignores the case of the names. */
const PARAMETER = /(configdir|certPrefix|keyPrefix|secmod|flags)=(?:'([^'\\]*)'|"([^"\\]*)"|([\w:/.,-]*))(?:\s+|$)/giy;

/** Returns null unless the settings leave no doubt about the files that the module opens. */
export function databaseOf({ driver, remote, values }: DeviceSettings): Database | null {
  const { module, 'library-parameters': text } = values;
  if (driver !== 'pkcs11' || remote !== undefined || typeof module !== 'string' || typeof text !== 'string')
    return null;
  const matches = [...text.trim().matchAll(PARAMETER)];
  const parameters = new Map(matches.map(([, name = '', ...value]) => [name.toLowerCase(), value.join('')]));
  if (matches.map(([whole]) => whole).join('') !== text.trim() || parameters.size < matches.length) return null;
  const [, folder = ''] = /^sql:(.*)$/.exec(parameters.get('configdir') ?? '') ?? [];
  if (!isAbsolute(folder)) return null;
  try {
    // A proxy, such as the client of p11-kit, can ignore the parameters.
    if (!/^libsoftokn3\.(so|dylib)$/.test(basename(realpathSync(module)))) return null;
    // `join` would resolve ".." before the links that precede it.
    const real = realpathSync.native(folder);
    const path = realpathSync.native(join(real, `${parameters.get('keyprefix') ?? ''}key4.db`));
    const certificates = join(real, `${parameters.get('certprefix') ?? ''}cert9.db`);
    return { path, files: [path, certificates].map((file) => statSync(file, { bigint: true })) };
  } catch {
    // A file that cannot be seen proves nothing.
    return null;
  }
}

/** Another mount can show the same file under another inode number, but not with another size or time. */
const mayBeOneFile = (one: BigIntStats, other: BigIntStats): boolean =>
  one.dev === other.dev ? one.ino === other.ino : one.size === other.size && secondsOf(one) === secondsOf(other);

const secondsOf = ({ mtimeMs }: BigIntStats): bigint => mtimeMs / 1000n;

export function areTwoDatabases(first: DeviceSettings, second: DeviceSettings): boolean {
  const [one, other] = [databaseOf(first), databaseOf(second)];
  if (one === null || other === null) return false;
  return one.files.every((file) => other.files.every((each) => !mayBeOneFile(file, each)));
}
