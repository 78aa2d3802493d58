/** Opens the devices that migrations name under `escrow`. No playbook names them, but the gate must read them. */
import type { BoundDevice, DeviceSettings } from '../../device/adapter.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { Caller } from '../caller.ts';
import { namedDevice, type OpenDevice, type OpenedDevices, openDevices } from './open-devices.ts';
import { refuseSwappedDevices } from './swapped-devices.ts';

export interface EscrowRequest {
  /** The open devices whose keys are about to go. */
  readonly old: readonly BoundDevice[];
  readonly ledger: Ledger;
  /** All devices of the devices file. */
  readonly known: Readonly<Record<string, DeviceSettings>>;
  readonly open: OpenDevice;
}

/** `devices` stays as it is, and `close` closes the escrow devices too. */
export interface WithEscrows extends OpenedDevices {
  readonly escrows: readonly BoundDevice[];
}

/** A device that cannot be opened is named, and the gate then keeps the keys that need it. */
export async function withEscrows(
  caller: Caller,
  opened: OpenedDevices,
  { old, ledger, known, open }: EscrowRequest,
): Promise<WithEscrows> {
  for (const { settings, description } of old) ledger.noteName({ name: settings.name, serial: description.serial });
  const choices = old.flatMap(({ description }) => ledger.choicesOf(description.serial));
  const all = [opened];
  const close = async (): Promise<void> => void (await Promise.allSettled(all.map((each) => each.close())));
  const escrows: BoundDevice[] = [];
  for (const name of new Set(choices.flatMap(({ escrow }) => escrow ?? []))) {
    try {
      if (![...opened.devices.values()].some(({ settings }) => settings.name === name))
        all.push(await openDevices(caller, new Map([[name, namedDevice({ devices: known }, name)]]), open));
    } catch (error) {
      if (!(error instanceof KeyferryError) || error.code === 'interrupted') {
        await close();
        throw error;
      }
      await caller.notice(`The escrow device ${name} was not opened, so it cannot prove anything: ${error.message}`);
    }
    const device = all.flatMap(({ devices }) => [...devices.values()]).find(({ settings }) => settings.name === name);
    if (device !== undefined) escrows.push(device);
  }
  try {
    for (const device of old) refuseSwappedDevices(ledger, device, [...opened.devices.values(), ...escrows]);
  } catch (error) {
    await close();
    throw error;
  }
  return { devices: opened.devices, escrows, close };
}
