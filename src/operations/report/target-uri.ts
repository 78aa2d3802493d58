/** Gives the PKCS#11 URI (RFC 7512) by which applications find a key on its new device. */
import { PKCS11_ADAPTERS } from '../../device/migration-abilities.ts';
import { withoutTag } from '../../device/serial-numbers.ts';
import { pkcs11Uri } from '../../primitives/encoding/pkcs11-uri.ts';
import { type KeyClass, type Locator, labelText } from '../../primitives/keys/key-record.ts';
import { type StoredItem, targetKeyOf } from '../../records/journal/journal.ts';
import type { PlanDevice, PlanHead } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';

const TYPES: Readonly<Record<KeyClass, string>> = {
  secret: 'secret-key',
  private: 'private',
  public: 'public',
  'public-key': 'public',
  certificate: 'cert',
  data: 'data',
};

/** Returns null unless the run has left the key, or its successor, on a PKCS#11 device. */
export function targetUri(stored: StoredItem, plan: PlanHead): string | null {
  const locator = targetKeyOf(stored)?.locator;
  if (locator === undefined || !['migrated', 'replaced', 'skipped'].includes(stored.state)) return null;
  const device = plan.devices.find(({ serial }) => serial === locator.serial);
  return device === undefined || !leavesKeys(plan) ? null : uriOn(device, locator);
}

/** Returns null unless the device has PKCS#11. */
export function uriOn(device: PlanDevice, locator: Locator): string | null {
  if (!PKCS11_ADAPTERS.includes(device.adapter)) return null;
  // The serial number has the slot behind it if the module shows one number for several tokens.
  const [, serial = withoutTag(device.serial), slot] = /^(.*)@(\d+)$/.exec(device.serial) ?? [];
  return pkcs11Uri({
    'slot-id': slot,
    serial,
    token: device.label,
    // The id of a data object is its application, for which URIs have no attribute.
    id: locator.id === '' || locator.class === 'data' ? undefined : Buffer.from(locator.id, 'hex'),
    object: labelText(locator.label) ?? Buffer.from(locator.label, 'hex'),
    type: TYPES[locator.class],
  });
}

export const leavesKeys = (plan: PlanHead): boolean => ['move', 'replace'].includes(workOf(plan).kind);
