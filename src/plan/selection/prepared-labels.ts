/** Gives the prepared keys of a key service the labels of their old keys, because they have no tag with a label. */
import type { BoundDevice } from '../../device/adapter.ts';
import { conventionsOf } from '../../device/conventions.ts';
import { type KeyRecord, labelHex, labelText } from '../../primitives/keys/key-record.ts';
import { plainLabel } from '../../primitives/keys/plain-label.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { isPreparedKey } from '../../records/ledger/prepared-keys.ts';

/** Returns a function that leaves all other keys as they are. */
export function preparedLabels(
  { settings, description }: BoundDevice,
  ledger: Ledger | undefined,
): (record: KeyRecord) => KeyRecord {
  const labels = new Map<string, string | undefined>();
  for (const entry of (conventionsOf(settings).hasFixedPurpose && ledger?.whereabouts.keys()) || [])
    for (const { locator } of entry.arrivals)
      if (locator.serial === description.serial && isPreparedKey(entry, locator.id) && !labels.has(locator.id))
        labels.set(locator.id, labelText(locator.label));
  return (record) => {
    const label = labels.get(record.id);
    if (!label) return record;
    // The id of a generation depends on the locator. A later import knows only the plain label, from the generation.
    return { ...record, label, labelIsHex: false, locator: { ...record.locator, label: labelHex(plainLabel(label)) } };
  };
}
