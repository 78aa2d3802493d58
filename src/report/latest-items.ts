/**
 * Keeps the newest item of each key and file, for each set of devices, as `report --all` lists them. It says only how
 * runs have ended. The ledger says what that proves.
 */
import type { StoredItem } from '../journal/journal.ts';
import { targetKeyOf } from '../journal/journal.ts';
import { compactLocator, compactRecord } from '../keys/compact-record.ts';
import { locatorName } from '../keys/key-record.ts';
import { outcomeWord, workOf } from '../plan-model/work.ts';
import type { RunRecord } from './run-record.ts';

export interface LatestItem {
  readonly run: string;
  readonly plan: RunRecord['plan'];
  /** See `outcomeWord`. */
  readonly word: string | null;
  readonly stored: StoredItem;
}

export class LatestItems {
  readonly all: LatestItem[] = [];
  /** For each set of devices: maps the name of a key, or the path of a file, to its index in `all`. */
  readonly #indexes = new Map<string, Map<string, number>>();

  /** Runs must be added from the oldest to the newest. */
  async add({ run, plan, items }: RunRecord): Promise<void> {
    // A trial changes nothing, and the items of a rotation stay as they are.
    if (['try', 'rotate'].includes(workOf(plan).kind)) return;
    const devices = JSON.stringify(plan.devices.map(({ serial }) => serial).sort());
    const indexes = this.#indexes.get(devices) ?? new Map<string, number>();
    this.#indexes.set(devices, indexes);
    const word = outcomeWord(plan);
    for await (const stored of items()) {
      const { source } = stored.item;
      const name = source.kind === 'key' ? locatorName(source.record.locator) : source.path;
      const index = indexes.get(name) ?? this.all.length;
      if (!saysMore(stored, this.all[index]?.stored)) continue;
      indexes.set(name, index);
      this.all[index] = { run, plan, word, stored: withSharedParts(stored) };
    }
  }
}

/** A later run says nothing new if it never processed the key, or if it skipped a key that an earlier run had moved. */
function saysMore({ state }: StoredItem, earlier: StoredItem | undefined): boolean {
  if (earlier === undefined) return true;
  if (state === 'pending') return earlier.state === 'pending';
  return state !== 'skipped' || (earlier.state !== 'migrated' && earlier.state !== 'replaced');
}

/**
 * Items that were read from a journal have their own copies of texts and attributes that most keys have in common, and
 * of the id, label and fingerprint that a copy has in common with its source.
 */
function withSharedParts(stored: StoredItem): StoredItem {
  const { item } = stored;
  if (item.source.kind !== 'key') return stored;
  const record = compactRecord(item.source.record);
  const locator = targetKeyOf(stored)?.locator;
  const target = locator && { ...(stored.target as object), locator: compactLocator(locator, record.locator) };
  return { ...stored, item: { ...item, source: { kind: 'key', record } }, target: target ?? stored.target };
}
