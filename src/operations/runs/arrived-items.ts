/** Says which run `keyferry verify` takes by default, and in which run `verify --all` compares each key and file. */

import { withoutBackupMark } from '../../device/names/backup-mark.ts';
import { type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import type { StoredItem } from '../../records/journal/journal.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';
import { hasMovedOn, itemsOnTarget } from '../../workflows/checks/verify-run.ts';
import { runsIn } from '../project/find-run.ts';
import { readRun } from '../project/read-run.ts';
import type { KnownRuns } from '../status/known-runs.ts';

/** Returns the newest run that has something to compare. Rejects if a newer run cannot be read. */
export async function newestComparable(home: string): Promise<string | undefined> {
  for (const run of await runsIn(home)) {
    const hasItems = await readRun(home, run, async (journal) => {
      if (!workOf(journal.head().plan as PlanHead).isComparable) return false;
      for await (const _ of itemsOnTarget(journal)) return true;
      return false;
    });
    if (hasItems) return run;
  }
  return undefined;
}

/** A key can have arrived on several devices, each time with another run. */
const arrivalName = (source: Locator, serial: string): string => `${serial} ${locatorName(withoutBackupMark(source))}`;

const namesOf = ({ item: { source } }: StoredItem, { devices }: PlanHead): readonly string[] =>
  source.kind === 'file' ? [source.path] : devices.map(({ serial }) => arrivalName(source.record.locator, serial));

interface RunArrivals {
  readonly names: Set<string>;
  has(stored: StoredItem): boolean;
}

/**
 * Gives every key and file that has arrived to one run. Lost keys are among them, so they fail until they are back.
 * Keys that a rollback has deleted are not.
 */
export async function arrivalsByRun(home: string, known: KnownRuns): Promise<ReadonlyMap<string, RunArrivals>> {
  const { ledger } = known;
  const records = known.records.filter(({ plan }) => workOf(plan).isComparable);
  const byRun = new Map<string | null, Set<string>>(records.map(({ run }) => [run, new Set()]));
  for (const { locator: source, arrivals } of ledger.whereabouts.keys()) {
    // A run knows a key by the name that it had then, and by the serial number that its device had.
    const former = ledger.names.formerNames(source);
    for (const { by, state, locator } of arrivals)
      if (state !== 'deleted' && !hasMovedOn(ledger, locator))
        for (const name of [source, ...former]) byRun.get(by.run)?.add(arrivalName(name, locator.serial));
  }
  // A file belongs to the newest run that has written a result, because later runs may only have found it.
  const paths = new Set<string>();
  for (const { run } of ledger.files.runs.size === 0 ? [] : records.toReversed())
    await readRun(home, run, async (journal) => {
      for await (const { item } of itemsOnTarget(journal)) {
        if (item.source.kind !== 'file') return;
        const { path } = item.source;
        const { place, state } = ledger.files.stateOf(path) ?? {};
        const isTakenBack = place === 'old' && state === 'open';
        if (!paths.has(path) && !isTakenBack) byRun.get(run)?.add(path);
        // A file with a key can be imported into several devices.
        if (place !== null) paths.add(path);
      }
    });
  return new Map(
    records.flatMap(({ run, plan }): [string, RunArrivals][] => {
      const names = byRun.get(run);
      if (names === undefined || names.size === 0) return [];
      return [[run, { names, has: (stored) => namesOf(stored, plan).some((name) => names.has(name)) }]];
    }),
  );
}

/** Returns the runs with keys or files that this run does not compare, and those that cannot be read. */
export async function otherRunsWithArrivals(home: string, known: KnownRuns, run: string): Promise<readonly string[]> {
  const others = [...(await arrivalsByRun(home, known))].filter(([other]) => other !== run);
  if (others.length > 0)
    await readRun(home, run, async (journal) => {
      const plan = journal.head().plan as PlanHead;
      for await (const stored of itemsOnTarget(journal))
        for (const name of namesOf(stored, plan)) for (const [, { names }] of others) names.delete(name);
    });
  const open = others.flatMap(([other, { names }]) => (names.size === 0 ? [] : other));
  return [...open, ...known.ledger.unreadable].sort();
}
