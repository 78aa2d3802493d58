/**
 * Says whether the trials of a rehearsal have left the right keys on the devices. Every trial must end like a run that
 * nobody disturbed.
 */

import { ATTRIBUTE_NAMES, type KeyRecord, keyKind, readable } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';

/** Maps the names of devices to their keys. All fingerprints have the same salt. */
export type DeviceKeys = ReadonlyMap<string, readonly KeyRecord[]>;

/** Ids of runs, which are part of some labels. */
const RUN_ID = /\b\d{8}-\d{6}-[0-9a-f]{6}\b/g;

const printOf = ({ class: keyClass, locator }: KeyRecord): string | null =>
  locator.fingerprint === null ? null : JSON.stringify([keyClass, locator.fingerprint]);

const labelOf = (key: KeyRecord): string => readable(key.label.replace(RUN_ID, 'RUN'));

/** Returns a sentence for each key that a run has put on a device more than once, whatever the copies are called. */
export function repeatedArrivals(before: DeviceKeys, after: DeviceKeys): readonly string[] {
  const known = new Set([...before.values()].flat().map(printOf));
  return [...after].flatMap(([device, keys]) => {
    const earlier = new Set(before.get(device)?.map(printOf));
    const arrivals = new Map<string, KeyRecord[]>();
    for (const key of keys) {
      const print = printOf(key);
      if (print !== null && known.has(print) && !earlier.has(print)) addTo(arrivals, print, key);
    }
    return [...arrivals.values()].flatMap((copies) =>
      copies.length === 1 ? [] : [`${copies.map(labelOf).join(' and ')} on ${device} are the same key`],
    );
  });
}

/**
 * Returns a sentence for each key that is missing, changed or too many after a trial. `expected` is the result of a run
 * that nobody disturbed.
 */
export function deviations(before: DeviceKeys, expected: DeviceKeys, actual: DeviceKeys): readonly string[] {
  const earlier = [...before.values()].flat();
  const ids = new Set(earlier.map(({ id }) => id));
  const prints = new Set(earlier.map(printOf));
  /** Keys and ids that a run generates are different each time, so only their names and attributes count. */
  const identityOf = (device: string, key: KeyRecord): string =>
    JSON.stringify([
      [device, key.class, keyKind(key), key.curve, labelOf(key)],
      ids.has(key.id) ? key.id : 'new',
      prints.has(printOf(key)) ? printOf(key) : 'new',
      ATTRIBUTE_NAMES.map((name) => key.attributes[name]),
      key.restrictions,
    ]);
  const differences = new Map<string, { readonly words: string; count: number }>();
  const count = (keys: DeviceKeys, change: 1 | -1): void => {
    for (const [device, records] of keys) {
      for (const key of records) {
        const identity = identityOf(device, key);
        const words = `the ${keyKind(key)} ${key.class} key ${labelOf(key)} on ${device}`;
        const difference = differences.get(identity) ?? { words, count: 0 };
        difference.count += change;
        differences.set(identity, difference);
      }
    }
  };
  count(actual, 1);
  count(expected, -1);
  return [...differences.values()].flatMap(({ words, count: surplus }) => {
    if (surplus === 0) return [];
    return [surplus < 0 ? `${words} is missing or has changed` : `${words} is not expected there`];
  });
}
