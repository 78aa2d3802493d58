/**
 * Opens the devices to which earlier runs have brought keys, for a playbook that destroys keys and names no other
 * device. The gate can then tell a key with a copy from one that exists nowhere else.
 */
import type { Caller } from '../caller.ts';
import type { OpenedDevices } from './open-devices.ts';
import type { EscrowRequest } from './open-escrows.ts';
import { withDevicesBySerial } from './result-devices.ts';

export async function withCopyHolders(
  caller: Caller,
  opened: OpenedDevices,
  { old, ledger, known, open }: EscrowRequest,
): Promise<OpenedDevices> {
  const oldSerials = old.map(({ description }) => description.serial);
  const [serials, names] = [new Set<string>(), new Set<string>()];
  for (const { locator, arrivals, destroyed } of old.length === 0 ? [] : ledger.whereabouts.keys()) {
    if (destroyed !== undefined || !oldSerials.includes(locator.serial)) continue;
    for (const { state, locator: copy, by } of arrivals) {
      const holder = by.devices.find(({ serial }) => serial === copy.serial);
      if (state !== 'holds' || holder === undefined) continue;
      serials.add(holder.serial);
      names.add(holder.name);
    }
  }
  // No other device of the devices file is asked for its PIN.
  const holders = Object.fromEntries(Object.entries(known).filter(([name]) => names.has(name)));
  return await withDevicesBySerial(caller, opened, { serials, known: holders, open });
}
