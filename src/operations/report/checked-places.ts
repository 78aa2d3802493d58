/**
 * One name in the devices file can have stood for several new devices, for example for a wrong token. Runs may have
 * brought a key to each of them. Applications belong on the device with which the newest check has compared.
 */

import type { RecordHead } from '../../records/ledger/records.ts';
import { isAtLeast, type Moment } from '../../records/order/moment.ts';
import type { KeyArrival } from '../status/key-arrival.ts';

/** The newest check of each old device, by its serial number. */
export type Checks = ReadonlyMap<string, Pick<RecordHead, 'at' | 'position' | 'others'>>;

export interface Place {
  readonly old: Pick<KeyArrival, 'locator'>;
  readonly arrival: KeyArrival;
  readonly arrived: Moment;
}

/** Chooses among the places of one key. Returns undefined unless a check is newer than all of them, and names one. */
export function checkedPlace<Each extends Place>(places: readonly Each[], checks: Checks): Each | undefined {
  return places.findLast(({ old, arrival: { device, locator } }) => {
    const check = checks.get(old.locator.serial);
    if (check === undefined || !places.every(({ arrived }) => isAtLeast(check, arrived))) return false;
    return check.others.some(({ name, serial }) => name === device?.name && serial === locator.serial);
  });
}
