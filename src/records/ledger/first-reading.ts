/**
 * Remembers which keys a device had when keyferry first read a statement `elsewhere`. The statement also covers keys
 * that appear later, although its author cannot have meant them. So the plan of a destruction names those keys.
 */

import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { isOtherKcv, type KeyRecord, locatorName } from '../../primitives/keys/key-record.ts';
import { renamesOn } from '../../primitives/keys/renames.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { STATE_RECORDS } from '../../primitives/storage/state-records.ts';
import { ledgerPath, recordPaths, valuesIn, writeLines } from './records.ts';
import { sharedFolder, versionsOf } from './shared-folder.ts';

const FORMAT = STATE_RECORDS.statement.version;

type Key = Pick<KeyRecord, 'locator' | 'kcv'>;

export interface Reading {
  /** The serial number of the old device. */
  readonly serial: string;
  readonly statement: string;
}

const pathOf = (home: string, { serial, statement }: Reading): string =>
  ledgerPath(home, 'statement', `${serial}/${statement}`);

/** Does nothing if the statement has been read before. A statement with another text is a new one. */
export async function recordFirstReading(home: string, reading: Reading, keys: readonly Key[]): Promise<void> {
  const path = pathOf(home, reading);
  if ((await versionsOf(home, path)).length > 0) return;
  function* lines(): Iterable<object> {
    for (const { locator, kcv } of keys) yield { name: locatorName(locator), kcv };
  }
  await writeLines(path, 'The keys of a statement', { format: FORMAT, at: Date.now(), ...reading }, lines());
}

/** Maps each statement to the time of its first reading, in milliseconds since the epoch. */
export async function firstReadings(home: string): Promise<ReadonlyMap<string, number>> {
  const times = new Map<string, number>();
  const paths = await Promise.all([home, sharedFolder(home)].map((folder) => recordPaths(folder, ['statement'])));
  for (const path of paths.flat()) {
    try {
      for await (const head of valuesIn(path)) {
        const { statement, at } = head as Partial<Reading & { readonly at: number }>;
        if (statement !== undefined && at !== undefined) times.set(statement, Math.min(at, times.get(statement) ?? at));
        break;
      }
    } catch (error) {
      // The plan of a destruction reports a damaged file.
      operatorError(error);
    }
  }
  return times;
}

/** Returns those of the keys that the device did not have at the first reading, on whichever computer. */
export async function keysSince(
  home: string,
  reading: Reading,
  keys: readonly KeyRecord[],
): Promise<readonly KeyRecord[]> {
  const paths = await versionsOf(home, pathOf(home, reading));
  const missing = await Promise.all(paths.map((path) => keysMissingIn(path, keys)));
  return [...new Set(missing.flat())];
}

async function keysMissingIn(path: string, keys: readonly KeyRecord[]): Promise<readonly KeyRecord[]> {
  const damaged = (how: string): KeyferryError =>
    new KeyferryError('journal-damaged', `${path} is damaged: ${how}`, {
      hint: 'Make sure that the statement "elsewhere" is true for all keys, and write it again in other words.',
    });
  const byName = new Map<string, KeyRecord[]>();
  for (const key of keys) {
    const formerNames = renamesOn(key.locator.serial)?.formerNames(key.locator) ?? [];
    for (const name of [key.locator, ...formerNames]) addTo(byName, locatorName(name), key);
  }
  const later = new Set(keys);
  for await (const line of valuesIn(path, damaged)) {
    const { name = '', kcv = null } = line as { readonly name?: string; readonly kcv?: string | null };
    for (const key of byName.get(name) ?? []) if (!isOtherKcv(kcv, key.kcv)) later.delete(key);
  }
  return [...later];
}
