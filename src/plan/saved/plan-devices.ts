/** Makes sure that a stored plan runs only on the devices for which it was made. */

import type { BoundDevice } from '../../device/adapter.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Names } from '../../records/identity/names.ts';
import type { PlanHead } from '../../records/plans/model.ts';

/**
 * Compares the devices that are in use with those of the plan. Throws `plan-devices` with a list of all differences.
 * Names may differ, because the serial number identifies a device.
 */
export function checkPlanDevices(head: Pick<PlanHead, 'devices'>, devices: ReadonlyMap<string, BoundDevice>): void {
  const differences = head.devices.flatMap((planned) => {
    const bound = devices.get(planned.role);
    if (bound === undefined) {
      return [`no device is bound to ${planned.role}`];
    }
    const { description } = bound;
    return (['serial', 'adapter', 'trust'] as const).flatMap((what) =>
      description[what] === planned[what]
        ? []
        : [`${planned.role} has ${what} "${description[what]}" and the plan was made for "${planned[what]}"`],
    );
  });
  if (differences.length > 0) {
    throw new KeyferryError(
      'plan-devices',
      `The plan was made for other devices; nothing was done: ${differences.join('; ')}`,
    );
  }
}

/** Gives each planned device the serial number under which a check has recognised its keys since. */
export const withRestoredSerials = (
  planned: PlanHead['devices'],
  devices: ReadonlyMap<string, BoundDevice>,
  names: Names | undefined,
): PlanHead['devices'] =>
  planned.map((each) => {
    const serial = devices.get(each.role)?.description.serial ?? each.serial;
    return serial !== each.serial && names?.serialsOf(serial).includes(each.serial) ? { ...each, serial } : each;
  });
