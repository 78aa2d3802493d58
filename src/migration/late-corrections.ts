/** Names the edits of a migration that have come too late, because `migrate` never changes a key that has arrived. */
import { keys as counted } from '../encoding/quantities.ts';
import { firstNames } from '../encoding/wording.ts';
import { type KeyRecord, labelText, locatorName, shownName } from '../keys/key-record.ts';
import type { Arrival } from '../ledger/entry.ts';
import type { Ledger } from '../ledger/ledger.ts';
import { addTo } from '../lists-by-key.ts';
import { type Listing, namedSuccessorIn } from '../plan-model/key-list.ts';
import { givenInputs, type Work } from './stage.ts';

interface Arrivals {
  readonly ledger: Ledger;
  /** The serial number of the new device. */
  readonly serial: string | undefined;
  readonly listed: ReadonlyMap<string, Listing> | null;
}

/** Returns one sentence for the labels, and one for each input. */
export function lateCorrections(
  work: Work,
  keys: readonly { readonly record: KeyRecord }[],
  { ledger, serial, listed }: Arrivals,
): readonly string[] {
  const inputs = givenInputs(work);
  const namesByDifference = new Map<string, string[]>();
  for (const { record } of keys) {
    if (record.class === 'public' || record.versionOf !== undefined) continue;
    const arrival = ledger.find(record)?.arrival;
    if (arrival === undefined || arrival.locator.serial !== serial) continue;
    const label = givenLabel(arrival, record);
    const listing = listed?.get(locatorName(record.locator));
    // An adopted key has the label and the attributes that its application has given it.
    if (namedSuccessorIn(listing) !== undefined) continue;
    if (listing !== undefined && label !== null && !fitsLabel(label, listing.newName?.label ?? record.label))
      addTo(namesByDifference, 'another label than the list has now', label);
    for (const difference of changedInputs(arrival, inputs))
      addTo(namesByDifference, difference, label || shownName(record));
  }
  return [...namesByDifference].map(
    ([difference, names]) =>
      `${counted(names.length, 'key')} (${firstNames(names, 3)}) arrived on ${work.migration.to} with ${difference}. migrate does not change a key that has arrived.`,
  );
}

/** Returns the label that a run has given to the new key, or null if that is unknown. */
function givenLabel({ by, kind, locator }: Arrival, source: KeyRecord): string | null {
  // A check also finds copies that other tools have named.
  if (by.run === null) return null;
  if (kind !== 'service-copy') return labelText(locator.label) ?? null;
  if (by.aliasLabels === undefined) return null;
  return by.aliasLabels.get(locatorName(source.locator)) ?? source.label;
}

/** Devices replace the characters that they do not allow in a name, so only letters and digits count. */
function fitsLabel(actual: string, listed: string): boolean {
  const plain = (label: string): string => label.replaceAll(/[^a-z0-9]/gi, '');
  return listed === '' || plain(actual) === plain(listed);
}

/** An input that is absent now is no correction, because an earlier command may have got it with `-i`. */
function changedInputs({ by }: Arrival, inputs: Readonly<Record<string, string>>): readonly string[] {
  const differences: string[] = [];
  for (const [name, used] of Object.entries(by.lastingInputs ?? {})) {
    const wanted = inputs[name];
    // With `expires: keep`, an existing key keeps its expiry, and a new key never expires.
    if (wanted === undefined || wanted === 'keep') continue;
    const effective = used === 'keep' ? 'never' : used;
    if (wanted !== effective) differences.push(`${name}: ${effective}, but that input is ${wanted} now`);
  }
  return differences;
}
