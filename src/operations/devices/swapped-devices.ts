/**
 * Notices that two names of the devices file have swapped their devices, as after a mistake with ports or slots. The
 * receiver has the same keys, so it would pass for a restored old device, and be cleared in place of the real one.
 */

import type { BoundDevice } from '../../device/adapter.ts';
import { isConstantSerial, isOneDevice, serialText, WAY_TO_TWO_DEVICES } from '../../device/serial-numbers.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Ledger, Transfer } from '../../records/ledger/ledger.ts';

interface Swap extends Transfer {
  /** The file of the migration. */
  readonly file: string;
}

export function refuseSwappedDevices(ledger: Ledger, old: BoundDevice, others: readonly BoundDevice[]): void {
  const [swap] = swapsOf(ledger, old, others);
  if (swap === undefined) return;
  throw new KeyferryError('usage', `${swappedPlaces(swap)}, so nothing was done. ${formerDirection(swap)}`, {
    hint: `Correct their addresses, and compare the serial numbers with: keyferry devices. If the keys should now go the other way, give the migration another name in ${swap.file}.`,
  });
}

/** Finds the transfers of a current migration to `old`, where the name of the receiver now leads to the sender. */
function swapsOf(ledger: Ledger, old: BoundDevice, others: readonly BoundDevice[]): Swap[] {
  const { name } = old.settings;
  return [...ledger.transfers.values()].flatMap(({ migration, from, to }) => {
    const isSwapped =
      from.name === name &&
      to.serial === old.description.serial &&
      others.some(({ settings, description }) => settings.name === to.name && description.serial === from.serial);
    const current = ledger.migrations.find((each) => each.name === migration && each.from === name);
    return isSwapped && current !== undefined ? { migration, from, to, file: current.file } : [];
  });
}

const swappedPlaces = ({ from, to }: Swap): string =>
  `${from.name} and ${to.name} have swapped places in the devices file`;

const formerDirection = ({ from, to }: Swap): string =>
  `The migration has copied keys from the serial number ${serialText(from.serial)} to ${serialText(to.serial)}, but ${from.name} now leads to ${serialText(to.serial)}.`;

/** Two names in the devices file can stand for one token. */
export function requireOtherDevices(
  old: BoundDevice,
  others: readonly BoundDevice[],
  verb: 'checked' | 'done' = 'checked',
): void {
  const same = others.find(({ description }) => isOneDevice(description.serial, old.description.serial));
  if (same === undefined) return;
  if (same.settings.name !== old.settings.name && isConstantSerial(old.description.serial))
    throw new KeyferryError(
      'usage',
      `${old.settings.name} and ${same.settings.name} show the same serial number, and nothing proves that they are two devices, so nothing was ${verb}.`,
      { hint: `${WAY_TO_TWO_DEVICES}.` },
    );
  throw new KeyferryError(
    'usage',
    `${old.settings.name} and ${same.settings.name} are the same device, so nothing was ${verb}.`,
    {
      hint:
        verb === 'done'
          ? 'Correct the token of one of them in the devices file.'
          : 'Name the old device first, and then the devices that have its keys now.',
    },
  );
}
