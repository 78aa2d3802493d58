/** Finds the successors and copies that have a new name, or whose device has a new serial number. */
import type { BoundDevice } from '../../device/adapter.ts';
import { inParallel, keysAtOnce } from '../../device/in-parallel.ts';
import {
  type Material,
  materialOf,
  provesMaterial,
  readIfThere,
  refOn,
  saltBytes,
} from '../../device/proof/material.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type KeyRecord, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { recogniseKey } from '../../primitives/keys/recognise-key.ts';
import type { KeyEntry } from '../../records/ledger/entry.ts';
import type { Arrival } from '../../records/ledger/facts.ts';
import type { FoundRename, Ledger } from '../../records/ledger/ledger.ts';
import { DeviceIndex } from '../substitutes/device-index.ts';

/** A failure with one key proves nothing. The question about that key meets the failure again, and reports it. */
export function nullForKey(error: unknown): null {
  if (error instanceof KeyferryError && error.scope !== 'run') return null;
  throw error;
}

/** Returns the fingerprint of the key with the salt and the method of `like`. A private key is not used for it. */
export async function fingerprintNow(holder: BoundDevice, locator: Locator, like: Material): Promise<Material | null> {
  const key = refOn(holder, { ...locator, fingerprint: null });
  const request = { key, salt: saltBytes(like.salt), methods: [like.fingerprint.method] };
  const fingerprint = await holder.device.fingerprint(request).catch(nullForKey);
  return fingerprint && { fingerprint, salt: like.salt };
}

interface Devices {
  readonly old: BoundDevice;
  readonly holders: readonly BoundDevice[];
}

/** `gone` has the entries of old keys that no longer exist. Listed files may still be encrypted with their new keys. */
export async function renamedArrivals(
  ledger: Ledger,
  { keys, gone }: { readonly keys: readonly KeyRecord[]; readonly gone: readonly KeyEntry[] },
  { old, holders }: Devices,
): Promise<readonly FoundRename[]> {
  const renames: FoundRename[] = [];
  for (const holder of holders) {
    const index = new DeviceIndex(holder);
    const serials = [holder.description.serial, ...ledger.formerSerials(holder, [old, ...holders])];
    const arrivalIn = (entry: KeyEntry | undefined): Arrival | undefined => {
      const arrivals = entry?.arrivals.filter(({ state }) => state !== 'deleted') ?? [];
      return serials.flatMap((serial) => arrivals.filter(({ locator }) => locator.serial === serial))[0];
    };
    const arrivalOf = (key: KeyRecord): Arrival | undefined => {
      const arrival = arrivalIn(ledger.find(key));
      if (arrival?.kind !== 'copy' || arrival.locator.serial !== serials[0]) return arrival;
      // A check finds a renamed copy by its material. Only the records of listed files need its name before that.
      return ledger.namesFiles && ledger.filesOf(key).length > 0 ? arrival : undefined;
    };
    const search = async (arrival: Arrival | undefined): Promise<void> => {
      const to = arrival && (await newNameOf(arrival, index, ledger).catch(nullForKey));
      if (arrival && to) renames.push({ from: arrival.locator, to, kcv: null, joins: true });
    };
    await inParallel(keys.filter(arrivalOf), keysAtOnce([holder]), (key) => search(arrivalOf(key)));
    const withFiles = ledger.namesFiles ? gone.filter((entry) => ledger.filesOf(entry).length > 0) : [];
    const orphans = withFiles.flatMap((entry) => arrivalIn(entry) ?? []);
    await inParallel(withoutReusedNames(orphans, ledger), keysAtOnce([holder]), search);
  }
  return renames;
}

/**
 * A rename holds for all earlier facts with its name. So it cannot be recorded for a key whose name a run has given to
 * another key since.
 */
export function withoutReusedNames(arrivals: readonly Arrival[], ledger: Ledger): readonly Arrival[] {
  if (arrivals.length === 0) return arrivals;
  const counts = new Map(arrivals.map(({ locator }) => [locatorName(locator), 0]));
  for (const entry of ledger.allKeys())
    for (const { locator, state } of entry.arrivals) {
      const count = state === 'deleted' ? undefined : counts.get(locatorName(locator));
      if (count !== undefined) counts.set(locatorName(locator), count + 1);
    }
  return arrivals.filter(({ locator }) => counts.get(locatorName(locator)) === 1);
}

/** Returns null if the key still has its name, or if no key of the device proves to be this one. */
export async function newNameOf({ by, locator }: Arrival, index: DeviceIndex, ledger: Ledger): Promise<Locator | null> {
  const holder = index.bound;
  const material = materialOf(locator, by.salt);
  if (material === undefined) return null;
  const namesake = { ...locator, serial: holder.description.serial, uniqueId: undefined };
  const isProven = async (key: Locator): Promise<boolean> =>
    recogniseKey({ locator }, { locator: key }, (await provesMaterial(holder, key, material)) === true) === 'same';
  if (namesake.serial !== locator.serial) {
    if (await isProven(namesake)) return namesake;
  } else if ((await readIfThere(holder, refOn(holder, locator, material))) !== null) {
    const now = await fingerprintNow(holder, locator, material);
    // A sample is random, so it differs from every fingerprint.
    if (now === null || material.fingerprint.sample || now.fingerprint.value === material.fingerprint.value)
      return null;
  }
  const others = (await index.withMaterial(material)).filter(
    (key) => locatorName(key) !== locatorName(namesake) && ledger.originOf(key) === undefined,
  );
  const hinted = others.filter((key) => recogniseKey({ locator }, { locator: key }) !== 'other');
  for (const key of new Set([...hinted, ...others])) if (await isProven(key)) return key;
  return null;
}
