/**
 * Tells apart NSS databases, whose tokens all show the same serial number. Their files are the proof. A slot, a label
 * or a module proves nothing. Neither does an object that only one entry lists, because two logins on one token can
 * each have objects of their own, and share others.
 */
import { createHash } from 'node:crypto';
import { type BigIntStats, realpathSync, statSync } from 'node:fs';
import { basename, isAbsolute, join } from 'node:path';
import type { BoundDevice, DeviceSettings } from '../device/adapter.ts';
import { hasTag, withoutTag, ZERO_SERIAL } from '../device/serial-numbers.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { operatorError } from '../errors/or-error.ts';
import { readRecord, recordPaths } from '../ledger/records.ts';
import type { SessionOptions } from './caller.ts';
import { runsIn } from './find-run.ts';
import { readDevices } from './read-devices.ts';
import { recordOf } from './read-run.ts';

interface Database {
  /** The real path of the file with the keys. */
  readonly path: string;
  /** The files with the keys and with the certificates. */
  readonly files: readonly BigIntStats[];
}

/** Other parameters, such as `tokens`, can lead to further databases. NSS ignores the case of the names. */
const PARAMETER = /(configdir|certPrefix|keyPrefix|secmod|flags)=(?:'([^'\\]*)'|"([^"\\]*)"|([\w:/.,-]*))(?:\s+|$)/giy;

/** Returns null unless the settings leave no doubt about the files that the module opens. */
function databaseOf({ driver, remote, values }: DeviceSettings): Database | null {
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

/**
 * Returns the tag for the serial number of an NSS database, if the devices file has a second one. Stored runs and
 * checks keep their devices: if they or the serial numbers in `planned` have the number, they decide.
 */
export async function serialTagOf(
  settings: DeviceSettings,
  options: SessionOptions,
  planned: readonly string[] = [],
): Promise<string | undefined> {
  const database = databaseOf(settings);
  if (database === null) return undefined;
  const tag = createHash('sha256').update(database.path).digest('hex').slice(0, 16);
  const known = [...planned, ...(await storedSerials(options.home))];
  if (known.some(hasTag)) return tag;
  if (known.includes(ZERO_SERIAL)) return undefined;
  const { devices } = await readDevices(options);
  return Object.values(devices).some((other) => areTwoDatabases(settings, other)) ? tag : undefined;
}

/** Leaves out the runs and records that cannot be read. The ledger reports them. */
async function storedSerials(home: string): Promise<readonly string[]> {
  const devices: { readonly serial: string }[] = [];
  for (const run of await runsIn(home)) {
    const record = await recordOf(home, run).catch(operatorError);
    if (!(record instanceof KeyferryError)) devices.push(...record.plan.devices);
  }
  for (const path of await recordPaths(home)) {
    const record = await readRecord(path).catch(operatorError);
    if (!(record instanceof KeyferryError)) devices.push(record.head.device, ...record.head.others);
  }
  return devices.map(({ serial }) => serial);
}

export type Described = Pick<BoundDevice, 'settings' | 'description'>;

/** Returns an error if only a tag separates `device` from one of the others, and their files do not prove two. */
export function doubtAbout(device: Described, others: readonly Described[]): KeyferryError | null {
  const { settings, description } = device;
  const doubtful = others.find(
    (other) =>
      other.description.serial !== description.serial &&
      withoutTag(other.description.serial) === withoutTag(description.serial) &&
      !areTwoDatabases(settings, other.settings),
  );
  if (doubtful === undefined) return null;
  const names = [doubtful.settings.name, settings.name].sort().join(' and ');
  return new KeyferryError('usage', `${names} show the same serial number, and may be one device; nothing was done.`, {
    hint: 'To move keys between them, use a devices file with only these two devices, and a new state directory.',
  });
}
