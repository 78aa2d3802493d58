/**
 * Keeps the newest item of each key and file, for each set of devices, as `report --all` lists them. The retirement of
 * a key has an item of its own, so that it hides neither the copy nor its proof. The items say only how runs have
 * ended. The ledger says what that proves.
 */

import { isDeepStrictEqual } from 'node:util';
import { ByName } from '../../primitives/keys/by-name.ts';
import { compactLocator, sharedText } from '../../primitives/keys/compact-record.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import { type StoredItem, targetKeyOf } from '../../records/journal/journal.ts';
import { hasKeptItsCopy } from '../../records/ledger/run-facts.ts';
import { compactItem } from '../../records/plans/digest.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { shownOutcome, workOf } from '../../records/plans/work.ts';
import { arrivalOf, isOtherSuccessor } from '../status/key-arrival.ts';
import type { RunRecord } from '../status/run-record.ts';
import { listed } from './migration-plan-lines.ts';

export interface LatestItem {
  readonly run: string;
  readonly plan: RunRecord['plan'];
  /** See `shownOutcome`. */
  readonly word: string | null;
  readonly stored: StoredItem;
  /** The cells of the key in the list of keys, or empty texts. */
  readonly wave: string;
  readonly owner: string;
}

const locatorOf = ({ stored }: LatestItem): Locator =>
  (stored.item.source as Extract<PlanItem['source'], { kind: 'key' }>).record.locator;

interface Index {
  readonly keys: ByName<LatestItem>;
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
    const index = this.#indexes.get(name) ?? { keys: new ByName(locatorOf), files: new Map() };
    this.#indexes.set(name, index);
    const word = shownOutcome(plan);
    let previous: StoredItem | undefined;
    for await (const stored of items()) {
      const { source } = stored.item;
      const earlier = source.kind === 'key' ? index.keys.get(source.record.locator) : index.files.get(source.path);
      if (!saysMore(stored, earlier?.stored) && !hasOtherSuccessor({ stored, plan }, earlier)) continue;
      if (earlier !== undefined && hasKeptItsCopy({ plan, entries }, stored)) continue;
      previous = withSharedParts(stored, previous);
      const { wave, owner } = listed(source.kind === 'key' ? source : {});
      const latest = { run, plan, word, stored: previous, wave: sharedText(wave), owner: sharedText(owner) };
      if (earlier !== undefined) {
        Object.assign(earlier, latest);
        continue;
      }
      this.all.push(latest);
      if (source.kind === 'key') index.keys.set(latest);
      else index.files.set(source.path, latest);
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
  return state !== 'skipped' || (earlier.state !== 'migrated' && earlier.state !== 'replaced');
}

/** An adopted key can take the place of a generated successor. */
const hasOtherSuccessor = ({ stored, plan }: Pick<LatestItem, 'stored' | 'plan'>, earlier?: LatestItem): boolean =>
  earlier !== undefined && isOtherSuccessor(arrivalOf(stored, plan), arrivalOf(earlier.stored, earlier.plan));

/** Items that were read from a journal have their own copies of everything that most keys have in common. */
function withSharedParts(stored: StoredItem, previous: StoredItem | undefined): StoredItem {
  const { item, target, verification } = stored;
  const locator = targetKeyOf(stored)?.locator;
  return {
    ...stored,
    item: compactItem(withoutListing(item), previous?.item),
    target: locator === undefined ? target : { ...(target as object), locator: compactLocator(locator) },
    verification:
      previous && isDeepStrictEqual(previous.verification, verification) ? previous.verification : verification,
  };
}

function withoutListing(item: PlanItem): PlanItem {
  const { source } = item;
  return { ...item, source: source.kind === 'key' ? { kind: 'key', record: source.record } : source };
}
