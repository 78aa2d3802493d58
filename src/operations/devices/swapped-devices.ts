/**
 * Notices that two names of the devices file have swapped their devices, as after a mistake with ports or slots. The
 * receiver has the same keys, so it would pass for a restored old device, and be cleared in place of the real one.
 */
import type { BoundDevice } from '../../device/adapter.ts';
import { serialText } from '../../device/serial-numbers.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';

/** Throws `usage` if `old` has received the keys of its migration, and the name of that receiver now leads to them. */
export function refuseSwappedDevices(ledger: Ledger, old: BoundDevice, others: readonly BoundDevice[]): void {
  const { name } = old.settings;
  for (const { migration, from, to } of ledger.transfers.values()) {
    const isSwapped =
      from.name === name &&
      to.serial === old.description.serial &&
      others.some(({ settings, description }) => settings.name === to.name && description.serial === from.serial);
    const current = ledger.migrations.find((each) => each.name === migration && each.from === name);
    if (!isSwapped || current === undefined) continue;
    throw new KeyferryError(
      'usage',
      `${name} and ${to.name} have swapped places in the devices file, so nothing was done. The migration has copied keys from the serial number ${serialText(from.serial)} to ${serialText(to.serial)}, but ${name} now leads to ${serialText(to.serial)}.`,
      {
        hint: `Correct their addresses, and compare the serial numbers with: keyferry devices. If the keys should now go the other way, give the migration another name in ${current.file}.`,
      },
    );
  }
}
