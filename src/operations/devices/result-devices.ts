/**
 * Opens the devices that prove re-encrypted files before they replace the old ones. Playbooks need not declare these
 * devices, because the records of the files name them by their serial numbers.
 */

import type { DeviceSettings } from '../../device/adapter.ts';
import type { NamesOfKeys } from '../../device/built-in/file-record.ts';
import type { FileStates } from '../../device/built-in/file-states.ts';
import { itemFiles } from '../../plan/selection/sources.ts';
import type { Json, Playbook } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError, orNull } from '../../primitives/errors/or-error.ts';
import type { Caller } from '../caller.ts';
import { type OpenDevice, type OpenedDevices, openDevices } from './open-devices.ts';

interface ResultDevices {
  readonly playbook: Playbook;
  readonly inputs: Readonly<Record<string, Json>>;
  /** All devices of the devices file. */
  readonly known: Readonly<Record<string, DeviceSettings>>;
  readonly open: OpenDevice;
  /** True if the old files may come back, so that their keys must be seen. */
  readonly isRollback: boolean;
  /** True if the plan exists already, and its files are to be replaced or put back. */
  readonly needsManifest?: boolean;
  readonly fileStates?: FileStates | undefined;
  readonly names: NamesOfKeys;
  /** With these, no record is read. */
  readonly serials?: ReadonlySet<string> | undefined;
}

/** The names that most playbooks use come first, so that usually no other device is opened. */
const FIRST = ['target', 'source'];

/** A device that cannot be opened is named, and the plan then blocks the files that need it. */
export async function withResultDevices(
  caller: Caller,
  opened: OpenedDevices,
  { known, open, ...work }: ResultDevices,
): Promise<OpenedDevices> {
  return await withDevicesBySerial(caller, opened, { serials: await serialsOfResults(work), known, open });
}

/** Adds the devices of the devices file that have these serial numbers to those that are open. */
export async function withDevicesBySerial(
  caller: Caller,
  opened: OpenedDevices,
  { serials, known, open }: Pick<ResultDevices, 'known' | 'open'> & { readonly serials: ReadonlySet<string> },
): Promise<OpenedDevices> {
  const missing = new Set(serials);
  const devices = new Map(opened.devices);
  for (const { description } of devices.values()) missing.delete(description.serial);
  const all = [opened];
  const names = [...FIRST.filter((name) => Object.hasOwn(known, name)), ...Object.keys(known)];
  for (const name of new Set(names)) {
    const settings = known[name];
    const isOpen = [...devices.values()].some((device) => device.settings.name === name);
    if (missing.size === 0 || settings === undefined || isOpen) continue;
    try {
      const more = await openDevices(caller, new Map([[name, settings]]), open);
      const [device] = more.devices.values();
      if (device === undefined || !missing.delete(device.description.serial)) {
        await more.close();
        continue;
      }
      all.push(more);
      // A role of the playbook can have the name of another device.
      const role = devices.has(name) ? `${name} of the devices file` : name;
      devices.set(role, { ...device, role });
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      await caller.notice(`Device ${name} was not opened, so it cannot prove anything: ${error.message}`);
    }
  }
  return { devices, close: async () => void (await Promise.allSettled(all.map((each) => each.close()))) };
}

/**
 * Returns the serial numbers of the devices that prove the results which the playbook puts in place. Their records name
 * them.
 */
async function serialsOfResults({
  playbook: { each, over },
  inputs,
  isRollback,
  needsManifest = false,
  fileStates,
  names,
  serials: planned,
}: Omit<ResultDevices, 'known' | 'open'>): Promise<ReadonlySet<string>> {
  const serials = new Set<string>();
  const isCommitting = each.some(({ spec }) => spec.establishes === 'result-in-place');
  if (over?.kind !== 'files' || !isCommitting) return serials;
  if (planned !== undefined) return planned;
  const owner = fileStates ?? over.adapter.newOwner('each-time', names);
  // The planner reports a manifest or a record that cannot be read.
  const listed = await itemFiles(over, { inputs, steps: {} }, { fileStates }).catch(operatorError);
  // Without its devices, each file of a planned run would fail, and nothing would name the cause.
  if (needsManifest && listed instanceof KeyferryError && listed.code === 'manifest-invalid') throw listed;
  for (const { path } of listed instanceof KeyferryError ? [] : listed.files) {
    const record = orNull(() => owner.recordOf(path));
    if (record === null) continue;
    for (const serial of await over.adapter.serialsToProve(path, record, isRollback)) serials.add(serial);
  }
  return serials;
}
