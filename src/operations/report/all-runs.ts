/**
 * Shows the latest state of each key after several runs, for `report --all`. A key that one run could not move may have
 * arrived with a later run.
 */

import { locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { targetKeyOf } from '../../records/journal/journal.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { Moment } from '../../records/order/moment.ts';
import { decisionInWords } from '../../records/plans/decision.ts';
import { isEscrow } from '../../records/plans/model.ts';
import { Exposures } from '../status/exposures.ts';
import type { FilteredView } from '../status/filtered-view.ts';
import type { Ownership } from '../status/ownership.ts';
import { outcomeOf, type RunRecord } from '../status/run-record.ts';
import { SuccessorFiles } from '../status/successor-files.ts';
import type { FilterNotice } from '../status/view-filter.ts';
import { type Checks, checkedPlace } from './checked-places.ts';
import { type CsvColumns, csvHeading, csvLine, REPORT_COLUMNS, type ReportRow, reportRow } from './csv.ts';
import { filterField, itemJson, jsonListLines, summaryJson } from './json.ts';
import { KeyDecisions } from './key-decisions.ts';
import { decisionsOfItem, type LatestItem, LatestItems, presentListingOf } from './latest-items.ts';
import {
  lossesOf,
  type MappedKey,
  type Mapping,
  type Mappings,
  mappedKeysOf,
  mappingOf,
  supersedes,
} from './mapping.ts';
import {
  checksIn,
  copiesUnderOtherLabels,
  renamesIn,
  underFormerNames,
  underOwnNames,
  withNewestPlaces,
  withPresentName,
} from './present-names.ts';

/** Collects runs, which must be added from the oldest to the newest. */
export class AllRuns {
  readonly latest = new LatestItems();
  readonly exposures = new Exposures();
  readonly successorFiles = new SuccessorFiles();
  readonly records: RunRecord[] = [];
  /** Messages about runs whose journals cannot be read. */
  readonly unreadable: string[] = [];
  checks: Checks = new Map();
  /** Set if the items are only those of one owner or wave. */
  filter: FilterNotice | undefined;
  /** Set by `assign`. */
  decisions: KeyDecisions | undefined;
  #ownership: Ownership | undefined;
  readonly #mapped = new Map<string, MappedKey>();
  /** The rows of keys that have also arrived on another device with the same name. */
  readonly #rivals = new Map<string, MappedKey[]>();
  /** All rows under a name that may have passed from one old key to another, from the oldest to the newest. */
  readonly #namesakes = new Map<string, MappedKey[]>();
  readonly #isMapping: boolean;
  readonly #rollbacks: Moment[] = [];

  /**
   * `isMapping`: collects only the old and new place of each key, and no states. With 100,000 keys, the states would
   * need most of the memory.
   */
  constructor(isMapping = false) {
    this.#isMapping = isMapping;
  }

  get mappings(): Mappings {
    return { runs: this.records.map(({ run }) => run), keys: this.#mappingRows(), filter: this.filter };
  }

  /** Reads all keys of the record, so its journal must be open. */
  async add(record: RunRecord): Promise<void> {
    this.records.push(record);
    await this.successorFiles.add(record);
    if (this.#isMapping) return await this.#addMapped(record);
    await this.latest.add(record);
    await this.exposures.add(record);
  }

  /** Call this after all runs are added. */
  async addPresentNames(home: string): Promise<void> {
    const checks = await checksIn(home);
    for (const [identity, rivals] of this.#rivals) {
      const checked = checkedPlace([...rivals, ...[this.#mapped.get(identity) ?? []].flat()], checks);
      if (checked !== undefined) this.#mapped.set(identity, checked);
    }

    const renames = await renamesIn(home);
    for (const [shared, rows] of this.#namesakes)
      for (const key of underOwnNames(rows, renames)) {
        const identity = identityOf(key);
        if (identity === shared || !this.#mapped.has(identity)) this.#mapped.set(identity, key);
      }
    if (renames.newestAt > 0)
      for (const [identity, key] of this.#mapped) this.#mapped.set(identity, withPresentName(key, renames));

    const devices = this.records.flatMap(({ plan }) => plan.devices);
    for await (const key of copiesUnderOtherLabels(home, devices, { since: this.#rollbacks, renames })) {
      const hasRow = [key, ...underFormerNames(key, renames)].some((each) => this.#mapped.has(identityOf(each)));
      if (!hasRow) this.#mapped.set(identityOf(key), key);
    }
    for (const key of withNewestPlaces(this.#mapped.values(), renames)) this.#mapped.set(identityOf(key), key);
  }

  /** Gives everything its present owner and wave, and applies the filter. Call this last. */
  assign(ledger: Ledger, ownership: Ownership, view: FilteredView | undefined): void {
    this.checks = ledger.checks;
    this.filter = view?.document;
    this.#ownership = ownership;
    if (view !== undefined) this.records.splice(0, Infinity, ...this.records.map((record) => view.record(record)));
    this.latest.assign(ownership, view);
    this.decisions = new KeyDecisions(ledger, this.latest.all);
    for (const [identity, key] of this.#mapped) {
      const { names, old, arrived } = key;
      const row = ownership.ofRecorded({ locator: old.locator, kcv: null }, arrived, { wave: '', owner: names.owner });
      const lost = lossesOf(ledger, old.locator, arrived, names.lost.split(',').filter(Boolean));
      if (view?.filter.shows(row) === false) this.#mapped.delete(identity);
      else Object.assign(names, { owner: row.owner, lost: lost.join(',') });
    }
  }

  /** Returns the waves for which these runs have worked. The empty text stands for the keys without a wave. */
  wavesOf(runs: readonly string[]): readonly string[] {
    const recorded = runs.flatMap((run) => [...(this.#ownership?.wavesOf(run) ?? [])]);
    if (recorded.length > 0) return [...new Set(recorded)];
    // A run over files records no wave, but the keys of the files have one.
    return [...new Set(this.latest.all.flatMap(({ run, wave }) => (runs.includes(run) ? wave : [])))];
  }

  async #addMapped(record: RunRecord): Promise<void> {
    if (record.counts.rolledBack !== undefined) this.#rollbacks.push(...record.moments.work);
    // Applications must not be pointed to the escrow device.
    if (isEscrow(record.plan)) return;
    for await (const key of mappedKeysOf(record)) {
      const identity = identityOf(key);
      const earlier = this.#mapped.get(identity);
      if (earlier !== undefined && !isSameArrival(key, earlier))
        this.#namesakes.set(identity, [...(this.#namesakes.get(identity) ?? [earlier]), key]);
      if (earlier !== undefined && !supersedes(key, earlier)) continue;
      if (earlier !== undefined && earlier.arrival.locator.serial !== key.arrival.locator.serial)
        addTo(this.#rivals, identity, earlier);
      this.#mapped.set(identity, key);
    }
  }

  *#mappingRows(): Iterable<Mapping> {
    for (const key of this.#mapped.values()) yield mappingOf(key, this.successorFiles);
  }
}

const identityOf = ({ names }: MappedKey): string =>
  JSON.stringify([names.old_device, names.old_id, names.label, names.class, names.type, names.new_device]);

/** A run that has only found the key in the same place says nothing new. */
const isSameArrival = (later: MappedKey, earlier: MappedKey): boolean =>
  later.isFound && locatorName(later.arrival.locator) === locatorName(earlier.arrival.locator);

/** The state `migrated` means only that a run has done its work on an item. This says what that work was. */
const resultOf = ({ stored, word }: LatestItem): string => outcomeOf(stored, word);

export function targetDeviceOf({ stored, plan }: LatestItem): string | null {
  const serial = targetKeyOf(stored)?.locator.serial;
  return plan.devices.find((device) => device.serial === serial)?.name ?? null;
}

/** These columns follow those of a single run. The first two tell the rows of one key apart. */
export const ALL_RUNS_COLUMNS: CsvColumns<LatestItem> = {
  result: resultOf,
  target_device: targetDeviceOf,
  owner: ({ owner }) => owner,
  decisions: (item) => decisionsOfItem(item).map(decisionInWords).join('; '),
};

const COLUMNS: CsvColumns<ReportRow & LatestItem> = { ...REPORT_COLUMNS, ...ALL_RUNS_COLUMNS };

export async function* allRunsCsv(all: AllRuns): AsyncIterable<string> {
  yield csvHeading(COLUMNS);
  for (const item of all.latest.all)
    yield csvLine(COLUMNS, {
      ...reportRow(item.run, item.stored, item.plan),
      ...item,
      listing: presentListingOf(item),
    });
}

export async function* allRunsJson({ records, unreadable, latest, filter }: AllRuns): AsyncIterable<string> {
  const listed = records.map((record) => ({
    ...summaryJson(record),
    startedAt: new Date(record.startedAt).toISOString(),
  }));
  yield `{"runs":${JSON.stringify(listed)},"unreadable":${JSON.stringify(unreadable)},${filterField(filter)}"items":[`;
  yield* jsonListLines(latest.all, (item) => ({
    run: item.run,
    ...itemJson(item.stored, item.plan),
    ...presentListingOf(item),
    owner: item.owner || undefined,
    decisions: decisionsOfItem(item),
    result: resultOf(item),
  }));
  yield ']}';
}
