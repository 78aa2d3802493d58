/** Finds a key that a run has changed, and that somebody has renamed since. */

import type { BoundDevice } from '../../device/adapter.ts';
import { followRenamedKeys } from '../../gate/names/renamed-keys.ts';
import { compactRecord } from '../../primitives/keys/compact-record.ts';
import { type KeyRecord, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { plannedMoment } from '../../records/ledger/run-moments.ts';
import { rankOf } from '../../records/order/moment.ts';
import type { GatedRun } from './pass-gate.ts';

/** Maps the former name of each key to which only a hint leads to its present name. */
type Doubts = ReadonlyMap<string, Locator>;

const SEARCHES = new WeakMap<BoundDevice, Promise<Doubts>>();

/**
 * Returns null if the key has no other name. A hint is enough, because a key that is disabled can give its proof
 * only after the rollback.
 */
export async function presentNameOf(run: GatedRun, holder: BoundDevice, planned: Locator): Promise<Locator | null> {
  const search = SEARCHES.get(holder) ?? searchOn(holder, run);
  SEARCHES.set(holder, search);
  search.catch(() => SEARCHES.delete(holder));
  const doubts = await search;
  const known = run.gate.ledger.names.presentName(planned, rankOf(plannedMoment(run.plan)));
  const present = doubts.get(locatorName(known)) ?? known;
  const isRenamed = present.serial === holder.description.serial && locatorName(present) !== locatorName(planned);
  return isRenamed ? { ...present, fingerprint: planned.fingerprint } : null;
}

async function searchOn(old: BoundDevice, { gate: { ledger }, devices }: GatedRun): Promise<Doubts> {
  const keys: KeyRecord[] = [];
  for await (const batch of old.device.inventory({ kcv: false })) keys.push(...batch.map((key) => compactRecord(key)));
  const others = [...devices.values()].filter(({ description }) => description.serial !== old.description.serial);
  await followRenamedKeys({ ledger, old, keys, hasPublicKeys: true, others, chosen: [] });
  const hinted = keys.flatMap(({ locator }) => {
    const entry = ledger.whereabouts.doubtAbout(locator);
    return entry === undefined ? [] : [[locatorName(entry.locator), locator] as const];
  });
  const doubts = new Map(hinted);
  // If two keys may be the recorded one, neither is enabled.
  for (const [name, locator] of hinted) if (doubts.get(name) !== locator) doubts.delete(name);
  return doubts;
}
