/**
 * Keeps the newest item of each key and file, for each set of devices, as `report --all` lists them. The retirement of
 * a key has an item of its own, so that it hides neither the copy nor its proof. The items say only how runs have
 * ended. The ledger says what that proves.
 */

import { isDeepStrictEqual } from 'node:util';
import { ByName } from '../../primitives/keys/by-name.ts';
import { compactLocator, sharedText } from '../../primitives/keys/compact-record.ts';
import type { KeyRecord, Locator } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { type StoredItem, targetKeyOf } from '../../records/journal/journal.ts';
import { hasKeptItsCopy } from '../../records/ledger/run-facts.ts';
import { type Decision, decisionsIn } from '../../records/plans/decision.ts';
import { compactItem } from '../../records/plans/digest.ts';
import { type Listing, ownerColumnIn } from '../../records/plans/key-list.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { shownOutcome, workOf } from '../../records/plans/work.ts';
import type { FilteredView } from '../status/filtered-view.ts';
import { arrivalOf, isOtherSuccessor } from '../status/key-arrival.ts';
import type { Ownership } from '../status/ownership.ts';
import { type Membership, membershipIn } from '../status/recorded-rows.ts';
import type { RunRecord } from '../status/run-record.ts';

/** Until `assign` is called, an item has the wave and the owner that its run has recorded. */
export interface LatestItem extends Membership {
  readonly run: string;
  readonly plan: RunRecord['plan'];
  /** See `shownOutcome`. */
  readonly word: string | null;
  readonly stored: StoredItem;
  /** Set by a filter, because a statement with `…` in place of a name would no longer be read as one. */
  readonly decisions?: readonly Decision[];
}

export const decisionsOfItem = ({ decisions, stored: { item } }: LatestItem): readonly Decision[] =>
  decisions ?? (item.source.kind === 'key' ? decisionsIn(item.source) : []);

const recordOf = ({ stored }: LatestItem): KeyRecord =>
  (stored.item.source as Extract<PlanItem['source'], { kind: 'key' }>).record;

const locatorOf = (item: LatestItem): Locator => recordOf(item).locator;

/** Different keys can have one name, and each of them has its own item. */
class KeyItems {
  readonly #first = new ByName(locatorOf);
  /** Maps the first item with a name to the others. */
  readonly #namesakes = new Map<LatestItem, LatestItem[]>();
  /** The fingerprints that the present run has shown for the items with its last name. Its keys are sorted by name. */
  readonly seen = new Map<LatestItem, string | undefined>();

  find({ locator, kcv }: KeyRecord): LatestItem | undefined {
    const first = this.#first.get(locator);
    const all = first === undefined ? [] : [first, ...(this.#namesakes.get(first) ?? [])];
    if (!all.some((item) => this.seen.has(item))) this.seen.clear();
    const material = locator.fingerprint?.value;
    const free = all.filter((item) => !this.seen.has(item) || this.seen.get(item) === material);
    const mayBeSame = (item: LatestItem): boolean => kcv === null || recordOf(item).kcv === null;
    const item =
      free.find((each) => this.seen.has(each) || (kcv !== null && recordOf(each).kcv === kcv)) ??
      free.find((each) => mayBeSame(each) || !isFinished(each.stored));
    if (item !== undefined) this.seen.set(item, material);
    return item;
  }

  add(item: LatestItem): void {
    const first = this.#first.get(locatorOf(item));
    if (first === undefined) this.#first.set(item);
    else addTo(this.#namesakes, first, item);
    this.seen.set(item, locatorOf(item).fingerprint?.value);
  }
}

interface Index {
  readonly keys: KeyItems;
  /** By their paths. */
  readonly files: Map<string, LatestItem>;
}

export class LatestItems {
  readonly all: LatestItem[] = [];
  /** For each set of devices, with a second one for retirements. */
  readonly #indexes = new Map<string, Index>();

  /** Runs must be added from the oldest to the newest. */
  async add({ run, plan, items, entries }: RunRecord): Promise<void> {
    // A trial changes nothing, and the items of a rotation stay as they are.
    const { kind } = workOf(plan);
    if (kind === 'try' || kind === 'rotate') return;
    const isRetirement = kind === 'retire' || kind === 'destroy';
    const name = JSON.stringify([isRetirement, ...plan.devices.map(({ serial }) => serial).sort()]);
    const index = this.#indexes.get(name) ?? { keys: new KeyItems(), files: new Map() };
    this.#indexes.set(name, index);
    index.keys.seen.clear();
    const word = shownOutcome(plan);
    let previous: StoredItem | undefined;
    for await (const stored of items()) {
      const { source } = stored.item;
      const earlier = source.kind === 'key' ? index.keys.find(source.record) : index.files.get(source.path);
      if (!saysMore(stored, earlier?.stored) && !hasOtherSuccessor({ stored, plan }, earlier)) continue;
      if (earlier !== undefined && hasKeptItsCopy({ plan, entries }, stored)) continue;
      previous = withSharedParts(stored, previous);
      const latest = { run, plan, word, stored: previous, ...membershipIn(source.kind === 'key' ? source : {}) };
      if (earlier !== undefined) {
        Object.assign(earlier, latest);
        continue;
      }
      this.all.push(latest);
      if (source.kind === 'key') index.keys.add(latest);
      else index.files.set(source.path, latest);
    }
  }

  /** Gives each item its present wave and owner, and drops the items that a filter leaves out. Call this last. */
  assign(ownership: Ownership, view: FilteredView | undefined): void {
    this.#indexes.clear();
    for (const item of this.all.splice(0)) {
      const { wave, owner } = ownership.ofItem(item.stored.item, item.plan);
      if (view?.filter.shows({ wave, owner }) === false) continue;
      const masked = view && {
        stored: view.item(item.stored),
        decisions: decisionsOfItem(item).map((each) => view.hidden.decision(each)),
      };
      this.all.push(Object.assign(item, { wave, owner }, masked));
    }
  }

  /** Frees the memory. */
  clear(): void {
    this.all.length = 0;
    this.#indexes.clear();
  }
}

/** A later run says nothing new if it never processed the key, or if it skipped a key that an earlier run had moved. */
function saysMore({ state }: StoredItem, earlier: StoredItem | undefined): boolean {
  if (earlier === undefined) return true;
  if (state === 'pending') return earlier.state === 'pending';
  return state !== 'skipped' || !isFinished(earlier);
}

const isFinished = ({ state }: StoredItem): boolean => state === 'migrated' || state === 'replaced';

/** An adopted key can take the place of a generated successor. */
const hasOtherSuccessor = ({ stored, plan }: Pick<LatestItem, 'stored' | 'plan'>, earlier?: LatestItem): boolean =>
  earlier !== undefined && isOtherSuccessor(arrivalOf(stored, plan), arrivalOf(earlier.stored, earlier.plan));

/** Items that were read from a journal have their own copies of everything that most keys have in common. */
function withSharedParts(stored: StoredItem, previous: StoredItem | undefined): StoredItem {
  const { item, target, verification } = stored;
  const locator = targetKeyOf(stored)?.locator;
  return {
    ...stored,
    item: compactItem(withSharedListing(item, previous?.item), previous?.item),
    target: locator === undefined ? target : { ...(target as object), locator: compactLocator(locator) },
    verification:
      previous && isDeepStrictEqual(previous.verification, verification) ? previous.verification : verification,
  };
}

function withSharedListing(item: PlanItem, previous: PlanItem | undefined): PlanItem {
  const { source } = item;
  if (source.kind !== 'key') return item;
  const { record, wave, columns, otherHalf } = source;
  const earlier = previous?.source.kind === 'key' ? previous.source.columns : undefined;
  const listing = {
    ...(wave && { wave: sharedText(wave) }),
    ...(columns && { columns: isDeepStrictEqual(earlier, columns) ? earlier : columns }),
  };
  return { ...item, source: { kind: 'key', record, ...listing, ...(otherHalf && { otherHalf }) } };
}

/** In these columns, a list that began as a survey says what would happen without a disposition. */
const FORECAST = ['route', 'reason', 'to', 'by'];

/** Returns the cells that the run has recorded, with the wave and the owner of today. */
export function presentListingOf(item: LatestItem): Listing {
  const { stored, wave, owner } = item;
  const { source } = stored.item;
  const cells = source.kind === 'key' ? source.columns : undefined;
  const isOutdated = cells?.route !== undefined && decisionsOfItem(item).some(({ kind }) => kind === 'disposition');
  const columns = isOutdated
    ? Object.fromEntries(Object.entries(cells ?? {}).filter(([title]) => !FORECAST.includes(title)))
    : cells;
  const title = ownerColumnIn({ columns });
  return { wave: wave || undefined, columns: title === undefined ? columns : { ...columns, [title]: owner } };
}
