/** Counts how far the objects of a migration have come, and collects what the operator has stated about them. */
import { shownName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { KeyEntry } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import type { Places } from './places.ts';
import { stepsInForce } from './retirement.ts';

/** The number of objects that have reached each milestone. An object also counts for those that it has passed. */
export type Milestones = Readonly<
  Record<'arrived' | 'finished' | 'decryptOnly' | 'switchedOff' | 'statedUnused' | 'destroyed', number>
>;

export function milestonesOf(places: Places, ledger: Ledger): Milestones {
  const copied = places.objects.filter(({ place }) => place === 'moved').length;
  const arrived = places.keys.filter(({ arrival, place }) => arrival !== null && place !== 'needsAttention');
  // The place does not show what was still open when a key was destroyed or left behind.
  const finished = arrived.filter(({ entry, arrival, place }) => {
    if (place === 'otherFormat') return false;
    const lacksCertificate = arrival === 'replaced' && entry.isCertified !== false && entry.certificate?.isMissing;
    return !lacksCertificate && ledger.openDataOf(entry) === null && !ledger.awaitsTrust(entry);
  });
  const isDestroyed = ({ destroyed }: KeyEntry): boolean => destroyed !== undefined;
  // A key that was destroyed on a statement has never been switched off.
  const wasOff = (entry: KeyEntry): boolean => isDestroyed(entry) && !entry.isStatedUnused;
  const countOf = (isMeant: (entry: KeyEntry) => boolean): number =>
    places.keys.filter(({ entry }) => isMeant(entry)).length;
  return {
    arrived: arrived.length + copied,
    finished: finished.length + copied,
    decryptOnly: countOf((entry) => wasOff(entry) || stepsInForce(entry) > 0),
    switchedOff: countOf((entry) => wasOff(entry) || stepsInForce(entry) === 2),
    statedUnused: countOf(({ isStatedUnused }) => isStatedUnused),
    destroyed: countOf(isDestroyed),
  };
}

/** The operator gives these assurances before a replaced key may be deleted. keyferry cannot verify them. */
export interface Assurances {
  /** Maps each statement about unlisted data to the time of its first record, or to null if no run has used it. */
  readonly statements: ReadonlyMap<string, number | null>;
  /** The number of keys whose applications use the successor, according to `migrate --cut-over`. */
  readonly cutOvers: number;
  /** Maps each statement about trust to the names of the signing keys for which the gate has accepted it. */
  readonly trust: ReadonlyMap<string, readonly string[]>;
  /** Maps each statement that keys are unused to the names of these keys, which cannot be switched off. */
  readonly unused: ReadonlyMap<string, readonly string[]>;
}

export function assurancesOf(places: Places, ledger: Ledger): Assurances {
  const statements = new Map<string, number | null>();
  let cutOvers = 0;
  const trust = new Map<string, string[]>();
  const unused = new Map<string, string[]>();
  for (const { entry, arrival } of places.keys) {
    if (entry.isStatedUnused) addTo(unused, entry.unused?.text ?? '', shownName(entry));
    const trusted = acceptedTrust(entry, ledger);
    if (trusted !== undefined) addTo(trust, trusted, shownName(entry));
    if (arrival !== 'replaced' && !entry.hasOtherFormat) continue;
    if (entry.cutOver !== undefined && entry.cutOver === entry.arrival?.by.run) cutOvers += 1;
    const { text: recorded = null, at = 0 } = entry.statement ?? {};
    if (recorded !== null)
      statements.set(recorded, Math.min(at, statements.get(recorded) ?? at, ledger.firstReadings.timeOf(recorded)));
    const current = entry.destroyed === undefined ? ledger.statementOf(entry) : null;
    if (current !== null && !statements.has(current)) statements.set(current, null);
  }
  return { statements, cutOvers, trust, unused };
}

function acceptedTrust(entry: KeyEntry, ledger: Ledger): string | undefined {
  if (entry.locator.class !== 'private' || entry.successor === undefined || ledger.awaitsTrust(entry)) return undefined;
  // A destruction that an earlier release has planned records no statement, although its gate has read one.
  return entry.trust?.statement ?? (entry.destroyed && ledger.trustIn(namedKey(entry))[0]?.text);
}
