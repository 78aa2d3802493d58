/** Lists every object of the old devices once, with its place. */
import { isPublicObject } from '../../device/adapter.ts';
import type { ObjectEntry } from '../../records/ledger/entry.ts';
import type { Ledger, ReadDevice } from '../../records/ledger/ledger.ts';
import type { FileState } from '../../records/ledger/listed-files.ts';
import { objectName } from '../../records/ledger/record-facts.ts';
import { isAtLeast, outranks } from '../../records/order/moment.ts';
import { AssessedKey, type Place } from './assessed-key.ts';

export interface PlacedObject {
  readonly entry: ObjectEntry;
  readonly place: Extract<Place, 'moved' | 'leftBehind' | 'toDo'>;
}

export interface Places {
  readonly keys: readonly AssessedKey[];
  readonly objects: readonly PlacedObject[];
  /** The keys that a plan has counted and no inventory names. */
  readonly unnamed: readonly { readonly device: ReadDevice; readonly count: number }[];
  /** The files that were items of runs. */
  readonly files: readonly FileState[];
}

export function placesIn(ledger: Ledger): Places {
  const old = new Map(ledger.oldDevices.map((device) => [device.device.serial, device]));
  const named = new Map<string, number>();
  const keys: AssessedKey[] = [];
  for (const entry of ledger.keys()) {
    const { locator, destroyed, seen } = entry;
    const device = old.get(locator.serial);
    if (device === undefined) {
      if (destroyed !== undefined && ledger.isCounted(locator)) keys.push(new AssessedKey(ledger, entry));
      continue;
    }
    const wasCounted =
      locator.class !== 'public' && !entry.isLogin && (destroyed === undefined || outranks(destroyed, device.counted));
    if (wasCounted) named.set(locator.serial, (named.get(locator.serial) ?? 0) + 1);
    // Somebody has deleted the key, and no fact makes it part of the migration.
    const isGone = outranks(device.listed, seen) && destroyed === undefined && entry.arrivals.length === 0;
    if (!isGone && !entry.isLogin && ledger.isCounted(locator)) keys.push(new AssessedKey(ledger, entry));
  }
  // A key stays destroyed when an application creates another key with its name.
  for (const entry of ledger.keyObjects.displaced())
    if (entry.destroyed !== undefined && ledger.isCounted(entry.locator)) keys.push(new AssessedKey(ledger, entry));
  const destroyed = new Map([...old.keys()].map((serial) => [serial, ledger.destroyedPairs(serial)]));
  const objects = [...ledger.objects.values()]
    .filter(({ serial, object }) => old.has(serial) && !ledger.isTemporary(object))
    .filter(({ serial, object }) => !isPublicObject(object) || destroyed.get(serial)?.(object) !== true)
    .map(
      (entry): PlacedObject => ({
        entry,
        place: isCopied(entry, ledger) ? 'moved' : entry.decision ? 'leftBehind' : 'toDo',
      }),
    );
  const unnamed = [...old.values()].flatMap((device) => {
    const { counted, listed } = device;
    const count =
      counted === undefined || isAtLeast(listed, counted) ? 0 : counted.keys - (named.get(device.device.serial) ?? 0);
    return count > 0 ? [{ device, count }] : [];
  });
  return { keys, objects, unnamed, files: [...ledger.files.states] };
}

/** The newer one of a run and a check counts. */
function isCopied({ serial, object, copy, checked }: ObjectEntry, { objectCopies }: Ledger): boolean {
  const run = objectCopies.get(objectName(serial, object));
  return run !== undefined && outranks(run, checked) ? run.holds : copy !== undefined;
}

/** Returns the runs that have destroyed keys on this device, once for each key. */
export const destroyingRuns = (ledger: Ledger, serial: string | undefined): readonly (string | null)[] =>
  [...ledger.allKeys()].flatMap(({ locator, destroyed }) =>
    locator.serial === serial && destroyed ? [destroyed.by.run] : [],
  );
