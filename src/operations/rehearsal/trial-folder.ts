/**
 * Creates the folder of one trial: a copy of the rehearsal with faults of its own, and with approvers whose private
 * keys the trial has.
 */
import type { KeyObject } from 'node:crypto';
import { cp, mkdir, readdir, writeFile } from 'node:fs/promises';
import { join, resolve, sep } from 'node:path';
import type { DeviceDescription, DeviceSettings } from '../../device/adapter.ts';
import type { DevicesFile } from '../../playbook/devices-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { newKeyPair } from '../../primitives/keys/new-key-pair.ts';
import { readDevicesFile } from '../project/read-devices.ts';
import { driverOf } from '../project/registry.ts';
import { DEVICES_FILE } from '../project/starter.ts';

/** The faults of a trial are chosen to fit these devices and their number of keys. */
export interface RehearsedKeys {
  readonly descriptions: ReadonlyMap<string, DeviceDescription>;
  /** The number of keys on the device that has most of them. */
  readonly most: number;
}

export interface TrialFolder {
  readonly dir: string;
  /** Maps the names of the approvers to their private keys. */
  readonly approvers: ReadonlyMap<string, KeyObject>;
  /** Ends all planned faults, as if somebody had repaired the devices. */
  repair(): Promise<void>;
}

const isWithin = (folder: string, path: unknown): boolean => resolve(String(path)).startsWith(resolve(folder) + sep);

/** A trial changes only its own copy of the folder, so the folder must hold everything that its devices store. */
export async function requireSimulated(dir: string): Promise<DevicesFile> {
  const file = await readDevicesFile(join(dir, DEVICES_FILE));
  const storeOf = ({ driver, values }: DeviceSettings): unknown =>
    driver === 'simulated' ? values.state : driver === 'folder' ? values.path : undefined;
  const outside = Object.values(file.devices).filter(
    (settings) => settings.remote !== undefined || !isWithin(dir, storeOf(settings)),
  );
  if (outside.length === 0) return file;
  const names = outside.map(({ name }) => name).join(', ');
  throw new KeyferryError('not-simulated', `${dir} is no rehearsal, because it does not hold the keys of ${names}.`, {
    hint: 'Name a new folder, or one that keyferry rehearse has written. Paths in its devices file must be relative.',
  });
}

/** `seed` chooses the faults. Null: only those that the devices file of the rehearsal has. */
export async function createTrialFolder(
  rehearsal: string,
  dir: string,
  { seed, keys }: { readonly seed: number | null; readonly keys: RehearsedKeys },
): Promise<TrialFolder> {
  await mkdir(dir, { mode: 0o700 });
  // A folder cannot be copied into itself, so its parts are copied one after the other. A link would lead out of the
  // copy.
  for (const name of await readdir(rehearsal))
    if (!/^trial-\d/.test(name))
      await cp(join(rehearsal, name), join(dir, name), { recursive: true, dereference: true });
  const file = await requireSimulated(dir);
  const approvers = new Map<string, KeyObject>();
  const publicKeys: Record<string, unknown> = {};
  for (const name of Object.keys(file.approvers)) {
    const { publicKey, privateKey } = newKeyPair({ namedCurve: 'P-256' });
    approvers.set(name, privateKey);
    const path = join(dir, `approver-${name}.pem`);
    await writeFile(path, publicKey.export({ type: 'spki', format: 'pem' }), { mode: 0o600 });
    publicKeys[name] = { 'public-key': path };
  }
  const write = async (choose: (settings: DeviceSettings) => Promise<Faults> | Faults): Promise<void> => {
    const devices: Record<string, unknown> = {};
    for (const settings of Object.values(file.devices)) {
      const { name, adapter, driver, values } = settings;
      devices[name] = { adapter, driver, ...values, ...(await choose(settings)) };
    }
    const text = asciiJson({ devices, ...(approvers.size > 0 ? { approvers: publicKeys } : {}) });
    await writeFile(join(dir, DEVICES_FILE), text);
  };
  if (seed !== null || approvers.size > 0)
    await write((settings) => (seed === null ? {} : faultsOf(settings, seed, keys)));
  return { dir, approvers, repair: () => write((settings) => ({ ...delaysOf(settings), 'hsm-faults': undefined })) };
}

/** Replaces these settings of a device. */
interface Faults {
  readonly faults?: readonly unknown[];
  /** Faults of single HSMs of a cluster. All trials have those of the rehearsal. */
  readonly 'hsm-faults'?: undefined;
}

/** Returns the entries of the setting `faults` that apply to every call. They are the rehearsal's delays. */
function delaysOf({ values }: DeviceSettings): Faults {
  const own = values.faults as readonly Readonly<Record<string, unknown>>[] | undefined;
  if (own === undefined) return {};
  return { faults: own.filter(({ nth, every, probability }) => (nth ?? every ?? probability) === undefined) };
}

/** JSON is valid YAML. keyferry refuses files with invisible characters, so labels that have some need escapes. */
const asciiJson = (value: unknown): string =>
  JSON.stringify(value, null, 2).replace(
    /[^\n -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

async function faultsOf(
  settings: DeviceSettings,
  seed: number,
  { descriptions, most }: RehearsedKeys,
): Promise<Faults> {
  const description = descriptions.get(settings.name);
  const { twin } = await driverOf(settings);
  if (twin === undefined || description === undefined) return {};
  const original = { description, surroundings: {}, keys: most, callMs: 0, faults: { seed, keys: most } };
  const planned = (twin.settings(original).faults ?? []) as readonly unknown[];
  // With few keys, several faults meet the same call, and only the first one happens. So each trial begins with another
  // one.
  const first = planned.length === 0 ? 0 : seed % planned.length;
  return { faults: [...planned.slice(first), ...planned.slice(0, first), ...(delaysOf(settings).faults ?? [])] };
}
