/**
 * Brings the mapping up to date with what checks have seen since the runs. People rename copies, and other tools make
 * copies under names of their own. An application needs the name of today.
 */

import { type Locator, labelText, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { Names } from '../../records/identity/names.ts';
import { readRenames } from '../../records/identity/rename-records.ts';
import { isCleared } from '../../records/ledger/findings.ts';
import { type RecordHead, readRecord, recordPaths } from '../../records/ledger/records.ts';
import { byRank, type Moment, outranks, rankOf } from '../../records/order/moment.ts';
import type { PlanDevice } from '../../records/plans/model.ts';
import type { Checks } from './checked-places.ts';
import { MAPPING_COLUMNS, type MappedKey, supersedes } from './mapping.ts';

export async function renamesIn(home: string): Promise<Names> {
  const renames = new Names();
  const rethrow = (error: unknown): never => {
    throw error;
  };
  for (const rename of await readRenames(home, rethrow)) renames.add(rename);
  return renames;
}

export async function checksIn(home: string): Promise<Checks> {
  const heads: RecordHead[] = [];
  for (const path of await recordPaths(home, ['check'])) heads.push((await readRecord(path)).head);
  return new Map(heads.sort(byRank).map((head) => [head.device.serial, head]));
}

const textOf = (label: string): string => labelText(label) ?? label;

export function withPresentName(key: MappedKey, renames: Names): MappedKey {
  const { device, locator } = key.arrival;
  const present = renames.presentName(locator, rankOf(key.arrived));
  if (locatorName(present) === locatorName(locator)) return key;
  return {
    ...key,
    names: { ...key.names, new_id: present.id, new_label: textOf(present.label) },
    arrival: { ...key.arrival, device: device && { ...device, serial: present.serial }, locator: present },
  };
}

/** A renamed key has a row under each name by which a run has known it. Returns these rows with its newest place. */
export function withNewestPlaces(keys: Iterable<MappedKey>, renames: Names): readonly MappedKey[] {
  const renamed = new Set(renames.keys.map(locatorName));
  const byObject = new Map<string, MappedKey[]>();
  for (const key of renamed.size === 0 ? [] : keys) {
    const { locator, displacedAt } = renames.trace({ locator: key.old.locator, kcv: null, rank: rankOf(key.arrived) });
    const name = locatorName(locator);
    if (displacedAt === undefined && renamed.has(name)) addTo(byObject, `${name} ${key.names.new_device}`, key);
  }
  return [...byObject.values()].flatMap((rows) => {
    const sorted = rows.toSorted((one, other) => byRank(one.arrived, other.arrived));
    const newest = sorted.reduce((earlier, later) => (supersedes(later, earlier) ? later : earlier));
    const others = rows.filter((row) => row !== newest);
    return others.map(({ old, names: { label, old_id, old_device } }) => ({
      ...newest,
      old,
      names: { ...newest.names, label, old_id, old_device },
    }));
  });
}

/**
 * Takes rows under one name, from the oldest to the newest. If that name has passed from one old key to another,
 * returns a row for each of them under its present name. Otherwise returns none.
 */
export function underOwnNames(rows: readonly MappedKey[], renames: Names): readonly MappedKey[] {
  const byObject = new Map<string, MappedKey>();
  for (const row of rows) {
    const { old, names, arrived } = row;
    const { locator, displacedAt } = renames.trace({ locator: old.locator, kcv: null, rank: rankOf(arrived) });
    const earlier = byObject.get(locatorName(locator));
    if (displacedAt === undefined && (earlier === undefined || supersedes(row, earlier)))
      byObject.set(locatorName(locator), {
        ...row,
        old: { ...old, shownAs: locator },
        names: { ...names, old_id: locator.id, label: textOf(locator.label) },
      });
  }
  return byObject.size > 1 ? [...byObject.values()] : [];
}

const EMPTY_ROW = Object.fromEntries(MAPPING_COLUMNS.map((name) => [name, ''])) as MappedKey['names'];

/**
 * Yields the copies that checks have found, if they have another label than their old keys. `devices` are those of the
 * runs, because only a plan knows enough about a device for a URI. A rollback after `since` may have deleted such a
 * copy, unless its old key is destroyed.
 */
export async function* copiesUnderOtherLabels(
  home: string,
  devices: readonly PlanDevice[],
  { since, renames }: { readonly since: readonly Moment[]; readonly renames: Names },
): AsyncIterable<MappedKey> {
  const deviceOf = ({ serial }: Locator): PlanDevice | undefined => devices.find((each) => each.serial === serial);
  // See ledger/found-copies.ts for the copies in refusals.
  for (const path of await recordPaths(home, ['check', 'refusal'])) {
    const { head, lines } = await readRecord(path);
    if (head.kind === 'check' && since.some((rollback) => outranks(rollback, head))) continue;
    for await (const line of lines()) {
      if (!('key' in line) || line.result?.copy === undefined || !isCleared(line.result)) continue;
      const [{ locator }, copy] = [line.key, renames.presentName(line.result.copy, rankOf(head))];
      if (copy.label === locator.label) continue;
      const names = {
        ...EMPTY_ROW,
        ...{ label: textOf(locator.label), class: locator.class, type: locator.type },
        ...{ old_device: head.device.name, old_id: locator.id, outcome: 'already there' },
        new_device: [...head.others, ...devices].find(({ serial }) => serial === copy.serial)?.name ?? '',
        ...{ new_id: copy.id, new_label: textOf(copy.label), new_type: copy.type },
      };
      const arrival = { device: deviceOf(copy), locator: copy, sameKey: 'yes' } as const;
      yield { names, old: { device: deviceOf(locator), locator }, arrival, isFound: true, arrived: head };
    }
  }
}

/** Returns the row under each former name of its old key. A run has the row under the name that the key had then. */
export const underFormerNames = (key: MappedKey, renames: Names): readonly MappedKey[] =>
  renames
    .formerNames(key.old.locator)
    .map(({ id, label }) => ({ ...key, names: { ...key.names, old_id: id, label: textOf(label) } }));
