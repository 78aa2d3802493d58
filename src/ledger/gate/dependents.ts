/** Says whether a key service may need the material of a key that is about to be destroyed. */
import { existsSync } from 'node:fs';
import { type BoundDevice, isKind } from '../../device/adapter.ts';
import { withoutTag } from '../../device/serial-numbers.ts';
import type { Ledger } from '../ledger.ts';
import { FINDINGS } from './findings.ts';
import type { OldKey } from './old-key.ts';
import { findWay, type Way, type WaySearch } from './other-ways.ts';

export interface Scene {
  readonly ledger: Ledger;
  /** Maps roles to open devices. */
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** The devices on which the gate tries files that a later migration has converted again. */
  readonly readers?: ReadonlyMap<string, BoundDevice> | undefined;
}

/**
 * Returns null if no service may need the material again, or if a tested backup contains the material. Copies on other
 * devices are not considered here. `seenOn` names a service that shows an imported copy. Such a service needs the
 * material even if no run in this state directory has imported it.
 */
export async function whyServiceNeeds(old: OldKey, ledger: Ledger, seenOn?: string): Promise<string | null> {
  const service = ledger.serviceOf(old.record);
  const name = service?.name ?? seenOn;
  if (name === undefined || (await hasTriedBackup(old, ledger))) return null;
  return serviceNeed(name, service?.by.run ? `run ${service.by.run}` : 'an earlier import');
}

/** AWS KMS gives no material out, so a key that it shares with another device was imported. */
export const isImportedCopy = ({ on, record }: Way): boolean =>
  on !== undefined && isKind(on.bound.settings, 'kms') && record?.attributes.local === false;

/** Asks the devices, and not the ledger, for a service that has imported the key. `way` is the best way to the key. */
export async function importingService(search: WaySearch, way: Way): Promise<string | undefined> {
  if (way.record?.expiresAt !== undefined) return way.on?.bound.settings.name ?? 'a key service';
  const { exportable, attributes } = search.old.record;
  // Keeping a key that can never be exported would not help the service.
  if (!exportable && attributes.extractable === false) return undefined;
  if (isImportedCopy(way)) return way.on?.bound.settings.name;
  if (!FINDINGS[way.finding].mayGo) return undefined;
  for (const index of search.others) {
    if (index === way.on || !isKind(index.bound.settings, 'kms')) continue;
    const found = await findWay({ ...search, others: [index] });
    // A symmetric key cannot be compared after its import, and neither can a key that has lost its material.
    if (isImportedCopy(found) || found.finding === 'not-comparable' || found.finding === 'lost-use')
      return index.bound.settings.name;
  }
  return undefined;
}

export const serviceNeed = (name: string, run: string): string =>
  `${name} got its material in ${run}, and may need it again: after a loss or an expiry, the key on ${name} works only when the same material is ` +
  'imported again; first make an exportable copy on another HSM, with escrow in the migration or with to-hsm, or a backup that another HSM has tried';

/** The backup must be on this computer, and the pair that opens it must be on another device than the key. */
export async function hasTriedBackup(old: OldKey, ledger: Ledger): Promise<boolean> {
  const { serial } = old.record.locator;
  for (const packing of old.entry?.packings ?? []) {
    const folder = ledger.folders.get(packing.locator.serial);
    const trial = ledger.find({ locator: packing.locator })?.trial;
    if (packing.state !== 'holds' || !folder?.isBackup || trial === undefined || trial.at < packing.at) continue;
    // Tags of serial numbers are ignored here. Different tags prove that there are two devices only if one command has
    // opened both devices.
    const isOpenedElsewhere =
      trial.by.devices.every((device) => withoutTag(device.serial) !== withoutTag(serial)) &&
      !ledger.folders.isClosed(folder);
    if (isOpenedElsewhere && existsSync(folder.path) && (await old.wasSourceOf(packing)) === true) return true;
  }
  return false;
}
