/**
 * Remembers which keys a device had when keyferry first read a general statement `elsewhere`. Its author cannot have
 * meant a key that appeared later, so the statement does not cover such a key.
 */

import { basename } from 'node:path';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { isOtherKcv, type KeyRecord, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { STATE_RECORDS } from '../../primitives/storage/state-records.ts';
import { type FileForm, readHead, readLinesSync } from '../ledger/ledger-file.ts';
import { ledgerPath, recordPaths, writeLines } from '../ledger/records.ts';
import { ledgerNameOf, sharedFolder, versionsOf } from '../ledger/shared-folder.ts';
import type { Names } from './names.ts';

const FORMAT = STATE_RECORDS.statement.version;

type Key = Pick<KeyRecord, 'locator' | 'kcv'>;

interface Reading {
  /** The serial number of the old device. */
  readonly serial: string;
  readonly statement: string;
}

const pathOf = (home: string, { serial, statement }: Reading): string =>
  ledgerPath(home, 'statement', `${serial}/${statement}`);

/** Does nothing if the statement has been read before. A statement with another text is a new one. */
export async function recordFirstReading(
  home: string,
  reading: Reading & { readonly rank: number },
  keys: readonly Key[],
): Promise<void> {
  const path = pathOf(home, reading);
  if ((await versionsOf(home, path)).length > 0) return;
  function* lines(): Iterable<object> {
    for (const { locator, kcv } of keys) yield { name: locatorName(locator), kcv };
  }
  await writeLines(path, 'The keys of a statement', { format: FORMAT, at: Date.now(), ...reading }, lines());
}

interface ReadKeys {
  /** Maps each `locatorName` to the key check values of its keys. */
  readonly kcvs: ReadonlyMap<string, readonly (string | null)[]>;
  labels?: ReadonlySet<string>;
}

interface StoredReading extends Reading {
  /** Milliseconds since the epoch. */
  readonly at: number;
  /** See records/order. Absent in the files of releases up to 0.7.0. */
  readonly rank?: number | undefined;
  readonly path: string;
  /** Most commands ask about no statement, so the keys are read on demand. */
  keys?: ReadKeys;
}

/** A file that has lost whole lines covers fewer keys, so it needs no count. */
const READING: FileForm<StoredReading, { readonly name: string; readonly kcv?: string | null }> = {
  isHead: ({ serial, statement, at }) => Boolean(serial && statement) && typeof at === 'number',
  isLine: ({ name }) => typeof name === 'string',
  length: 'uncounted',
  remedy: 'Write the statement again in other words.',
};

/** The first readings of all statements, on this computer and on those that share its database. */
export class FirstReadings {
  readonly #byStatement = new Map<string, StoredReading[]>();
  /** The names of the files whose first line cannot be read. Their statements cover no key. */
  readonly #damaged: string[] = [];

  static async of(home: string): Promise<FirstReadings> {
    const readings = new FirstReadings();
    const folders = [home, sharedFolder(home)];
    const paths = await Promise.all(folders.map((folder) => recordPaths(folder, ['statement'])));
    for (const path of paths.flat()) {
      const head = await headOf(path).catch(operatorError);
      if (head instanceof Error) readings.#damaged.push(await ledgerNameOf(home, path));
      else addTo(readings.#byStatement, head.statement, head);
    }
    return readings;
  }

  /** Lets a reading count that this process has just recorded. */
  async add(home: string, reading: Reading): Promise<void> {
    const head = await headOf(pathOf(home, reading));
    addTo(this.#byStatement, head.statement, head);
  }

  statementsAbout(serials: readonly string[]): readonly string[] {
    const all = [...this.#byStatement.values()].flat();
    return all.flatMap(({ serial, statement }) => (serials.includes(serial) ? statement : []));
  }

  /** Returns milliseconds since the epoch, or infinity if the statement has not been read. */
  timeOf(statement: string): number {
    return Math.min(...(this.#byStatement.get(statement) ?? []).map(({ at }) => at));
  }

  /** True unless a reading of the statement lacks the key. */
  covers(statement: string, key: StatedKey, names: Names): boolean {
    const serials = names.serialsOf(key.locator.serial);
    const isDamaged = (serial: string): boolean => this.#damaged.includes(basename(pathOf('', { serial, statement })));
    if (this.#damaged.length > 0 && serials.some(isDamaged)) return false;
    const readings = this.#byStatement.get(statement) ?? [];
    return readings.every((reading) => !serials.includes(reading.serial) || hasKey(reading, key, names));
  }
}

/** A key as a statement knows it. A key with versions stands for all of them, and has only its label. */
export interface StatedKey extends Key {
  readonly hasVersions: boolean;
}

function hasKey(reading: StoredReading, key: StatedKey, names: Names): boolean {
  reading.keys ??= { kcvs: kcvsIn(reading.path) };
  const { keys, serial, rank } = reading;
  if (key.hasVersions) {
    // A rotation adds no key. Each version has its own id, so only the label stays the same.
    keys.labels ??= new Set([...keys.kcvs.keys()].map((name) => name.slice(name.lastIndexOf('/') + 1)));
    return keys.labels.has(key.locator.label);
  }
  return [key.locator, ...names.formerNames(key.locator)].some((name) => {
    const locator = { ...name, serial };
    const isKey = (kcv: string | null): boolean =>
      rank === undefined ? !isOtherKcv(kcv, key.kcv) : names.isSameObject({ locator, kcv, rank }, key);
    return keys.kcvs.get(locatorName(locator))?.some(isKey);
  });
}

async function headOf(path: string): Promise<StoredReading> {
  const { serial, statement, at, rank } = await readHead(path, READING);
  return { serial, statement, at, rank, path };
}

/** A file that cannot be read shows no key, so people must write the statement again. */
function kcvsIn(path: string): ReadKeys['kcvs'] {
  const keys = new Map<string, (string | null)[]>();
  try {
    for (const { name, kcv = null } of readLinesSync(path, READING)) addTo(keys, name, kcv);
  } catch {
    keys.clear();
  }
  return keys;
}
