/** Collects the waves and owners that the lists of keys named when the runs were planned. */
import { compactLocator, sharedText } from '../../primitives/keys/compact-record.ts';
import { locatorName } from '../../primitives/keys/key-record.ts';
import type { Sighting } from '../../records/identity/names.ts';
import { plannedMoment } from '../../records/ledger/run-moments.ts';
import { rankOf } from '../../records/order/moment.ts';
import { type Listing, ownerIn } from '../../records/plans/key-list.ts';
import type { RunRecord } from './run-record.ts';

/** The cells of an object in the list of keys. A text is empty if the list names nothing. */
export interface Membership {
  readonly wave: string;
  readonly owner: string;
}

export const membershipIn = (listing: Listing): Membership => ({
  wave: sharedText(listing.wave ?? ''),
  owner: sharedText(ownerIn(listing)),
});

export class RecordedRows {
  /** The newest row of each key, oldest first. Two keys can have had one name, so the KCV is part of the map's key. */
  readonly #rows = new Map<string, Sighting & Membership>();
  readonly #wavesOfRuns = new Map<string, ReadonlySet<string>>();

  /** Runs must be added from the oldest to the newest, while their journals are open. */
  async add({ run, plan, items }: RunRecord): Promise<void> {
    if (plan.keyList === undefined) return;
    const rank = rankOf(plannedMoment(plan));
    const waves = new Set<string>();
    for await (const { item } of items()) {
      const { source } = item;
      if (source.kind !== 'key' || source.record.class === 'public') continue;
      const membership = membershipIn(source);
      waves.add(membership.wave);
      if (membership.wave === '' && membership.owner === '') continue;
      const { locator, kcv } = source.record;
      const name = `${locatorName(locator)} ${kcv}`;
      this.#rows.delete(name);
      this.#rows.set(name, { locator: compactLocator({ ...locator, fingerprint: null }), kcv, rank, ...membership });
    }
    if (waves.size > 0) this.#wavesOfRuns.set(run, waves);
  }

  get rows(): Iterable<Sighting & Membership> {
    return this.#rows.values();
  }

  /** Returns undefined for a run without a list, and for a run that has worked only on files. */
  wavesOf(run: string): ReadonlySet<string> | undefined {
    return this.#wavesOfRuns.get(run);
  }
}
