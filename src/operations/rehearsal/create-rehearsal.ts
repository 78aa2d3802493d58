/**
 * Creates the folder of a rehearsal: reads the real devices and writes a folder in which simulated devices look like
 * them. Nothing on the real devices changes, and no key leaves them. People then practise the migration in that folder,
 * with the same commands as on the day.
 */
import { access, constants, readdir, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { TwinBuilder, TwinOriginal } from '../../device/twin.ts';
import type { DevicesFile } from '../../playbook/devices-file.ts';
import { readMigration } from '../../playbook/migration-file.ts';
import { Interruption } from '../../primitives/errors/interruption.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { buildFolder, fileError, writeWholeFile } from '../../primitives/storage/write-file.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import { namedDevice } from '../devices/open-devices.ts';
import { folderPlaybooks } from '../project/named-playbook.ts';
import { readDevices } from '../project/read-devices.ts';
import { USUAL_MIGRATION } from '../project/read-migration.ts';
import { adapterOf } from '../project/registry.ts';
import { DEVICES_FILE } from '../project/starter.ts';
import { type MigrationCopy, readMigrationCopy } from './migration-copy.ts';
import { type Original, readOriginals } from './originals.ts';
import { REHEARSAL_LIMITS, type Rehearsal, type RehearsedDevice, yamlOf } from './rehearsal.ts';
import { compareTwins, fillTwins, type Twins } from './twins.ts';

export interface RehearseOptions {
  readonly fingerprint: boolean;
  readonly faults: boolean;
  readonly seed: number;
}

/** Rejects with `usage` if the folder exists and is not empty. Nothing of it is left if this fails. */
export async function createRehearsal(
  caller: Caller,
  dir: string,
  options: SessionOptions & RehearseOptions,
  readme: (devices: readonly RehearsedDevice[], without: readonly string[]) => string,
): Promise<Rehearsal> {
  const path = resolve(dir);
  await requireUnused(path, dir);
  const file = await readDevices(options);
  const builders = await twinBuilders(file);
  const without = Object.keys(file.devices).filter((name) => !builders.has(name));
  if (builders.size === 0)
    throw new KeyferryError('usage', `No device in ${options.devices} can be simulated; nothing was written.`, {
      hint: 'Name a devices file with other devices: -d FILE',
    });
  const playbooks = [...(await folderPlaybooks(options.folder))].filter(([name]) => name !== DEVICES_FILE);
  const taken = [DEVICES_FILE, README, ...playbooks.map(([name]) => name)];
  const copy = await migrationOf(caller, options, { file, taken });
  const notice = caller.notice;
  const sayInterrupted = (): Promise<void> => notice(`Interrupted: ${dir} was not written.`);
  const releaseReading = caller.onInterrupt(sayInterrupted);
  const originals = await readOriginals(caller, options, {
    file,
    names: [...builders.keys()],
    withData: copy?.from,
  }).finally(releaseReading);
  let devices: readonly RehearsedDevice[] = [];
  const stop = new AbortController();
  const building = buildFolder(path, async (draft) => {
    const inDraft = { ...options, devices: join(draft, DEVICES_FILE), home: join(draft, '.keyferry') };
    const movable = Math.max(...originals.map(({ keys }) => keys.length));
    const faults = options.faults ? { seed: options.seed, keys: movable } : null;
    await writeDevicesFile(inDraft.devices, { file, originals, builders, faults });
    const filling = { originals, builders, signal: stop.signal };
    const { notes, keys } = await fillTwins(caller, inDraft, filling);
    devices = await compareTwins(caller, inDraft, { ...filling, notes });
    stop.signal.throwIfAborted();
    // It has only what opening the simulated devices has left.
    await rm(inDraft.home, { recursive: true });
    for (const [name, bytes] of playbooks) await writeWholeFile(join(draft, name), bytes);
    await copy?.write(draft, keys.get(copy.from) ?? []);
    await writeWholeFile(join(draft, README), readme(devices, without));
  });
  const release = caller.onInterrupt(async () => {
    stop.abort(new Interruption());
    await building.catch(sayInterrupted);
  });
  try {
    await building;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOTEMPTY' || code === 'EEXIST') throw notEmpty(dir);
    throw fileError(error, `The rehearsal could not be written to ${dir}`);
  } finally {
    release();
  }
  const migration = copy && { files: copy.files, samples: copy.samples, withoutInputs: copy.withoutInputs };
  return { dir, devices, without, playbooks: playbooks.map(([name]) => name), migration };
}

const README = 'README.md';

/** Playbooks can be rehearsed without a migration, so a mistake in one that nobody has named is no error. */
async function migrationOf(
  caller: Caller,
  { namedMigration, folder }: SessionOptions,
  { file, taken }: { readonly file: DevicesFile; readonly taken: readonly string[] },
): Promise<MigrationCopy | undefined> {
  if (folder === undefined) return undefined;
  const path = namedMigration ?? join(folder, USUAL_MIGRATION);
  try {
    const migration = readMigration(path);
    for (const name of [migration.from, migration.to]) namedDevice(file, name);
    return await readMigrationCopy(migration, taken);
  } catch (error) {
    if (namedMigration !== undefined || !(error instanceof KeyferryError)) throw error;
    await caller.notice(`The rehearsal does not get ${path}. ${error.message}`);
    return undefined;
  }
}

const notEmpty = (dir: string): KeyferryError =>
  new KeyferryError('usage', `${dir || 'This folder'} exists and is not an empty folder; nothing was written.`, {
    hint: 'Name a new folder, or delete this one if nobody needs it.',
  });

/** Reading the devices can take long, so a folder that cannot be written is refused before. */
async function requireUnused(path: string, dir: string): Promise<void> {
  const parent = dirname(path);
  // With the dot, a file is refused too.
  await access(`${parent}/.`, constants.W_OK).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR')
      throw fileError(error, `The folder ${dir} cannot be created`);
    throw new KeyferryError('usage', `${parent} is not an existing folder; nothing was written.`, {
      hint: 'Create this folder first, or name another one.',
    });
  });
  const names = await readdir(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return [];
    if (error.code === 'ENOTDIR') throw notEmpty(dir);
    throw fileError(error, `The folder ${dir} cannot be used`);
  });
  if (names.length > 0) throw notEmpty(dir);
}

/**
 * Maps the names of devices to the functions that build their twins. Devices that no simulator can look like are
 * missing.
 */
async function twinBuilders({ devices }: DevicesFile): Promise<ReadonlyMap<string, TwinBuilder>> {
  const builders = new Map<string, TwinBuilder>();
  for (const settings of Object.values(devices)) {
    const twin = (await adapterOf({ ...settings, driver: 'simulated' }, [])).drivers.simulated?.twin;
    if (twin !== undefined) builders.set(settings.name, twin);
  }
  return builders;
}

/**
 * Several entries of a devices file can be users of one cluster. Then they have one simulated device too. Without the
 * vendor's tool, an entry has a device of its own, because its simulated device has no users.
 */
function stateOf(original: Original, originals: readonly Original[]): string {
  const identityOf = ({ settings, description, surroundings }: Original): string =>
    JSON.stringify([settings.adapter, description.serial, surroundings.cluster !== undefined]);
  const first = originals.find((each) => identityOf(each) === identityOf(original)) ?? original;
  return `state/${first.settings.name}`;
}

async function writeDevicesFile(
  path: string,
  { file, originals, builders, faults }: Twins & Pick<TwinOriginal, 'faults'> & { readonly file: DevicesFile },
): Promise<void> {
  const devices = originals.map((original) => {
    const { name, adapter } = original.settings;
    const twin = builders.get(name)?.settings({ ...original, keys: original.keys.length, faults });
    return [name, { adapter, driver: 'simulated', state: stateOf(original, originals), ...twin }] as const;
  });
  const approvers = Object.values(file.approvers).map(
    ({ name, publicKeyFile }) => [name, { 'public-key': publicKeyFile }] as const,
  );
  const section = (title: string, entries: readonly (readonly [string, object])[]): readonly string[] =>
    entries.length === 0 ? [] : [`${title}:`, ...entries.map(([name, entry]) => `  ${yamlOf(name)}: ${yamlOf(entry)}`)];
  const lines = [`# ${REHEARSAL_LIMITS}`, ...section('devices', devices), ...section('approvers', approvers), ''];
  await writeWholeFile(path, lines.join('\n'));
}
