/** Lets the rollback of a retirement find a key that somebody has renamed since. It gives no right to delete a key. */
import type { Outputs } from '../../device/adapter.ts';
import { onCode, readIfThere, refOn } from '../../device/proof/material.ts';
import { inWords, isKeyRef, type Locator, labelText, locatorName, usesIn } from '../../primitives/keys/key-record.ts';
import type { StoredItem } from '../../records/journal/journal.ts';
import { workOf } from '../../records/plans/work.ts';
import { withRetry } from '../calls/retry.ts';
import { boundDevice } from '../calls/run-devices.ts';
import { sourceRole } from '../step/item-context.ts';
import type { GatedRun } from '../step/pass-gate.ts';
import { presentNameOf } from '../step/present-name.ts';

/** Returns null if the run is no retirement, or if the key of the item has no other name. */
export async function renamedSource(run: GatedRun, { item: { source } }: StoredItem): Promise<Locator | null> {
  if (source.kind !== 'key' || workOf(run.plan).kind !== 'retire') return null;
  const holder = boundDevice(run.devices, sourceRole(run.playbook));
  const { locator, attributes } = source.record;
  return await withRetry(run.clock, async () => {
    const now = await readIfThere(holder, refOn(holder, locator)).catch(onCode('key-ambiguous', null));
    // A key that has lost none of its uses may be another key with this name.
    const isSwitchedOff = now !== null && usesIn(now.attributes).length < usesIn(attributes).length;
    return isSwitchedOff ? null : await presentNameOf(run, holder, locator);
  });
}

/** Returns the item as if the plan had seen its key under this name. */
export function withSourceNamed(stored: StoredItem, locator: Locator): StoredItem {
  const { source } = stored.item;
  if (source.kind !== 'key') return stored;
  const label = labelText(locator.label) ?? stored.item.label;
  return { ...stored, item: { ...stored.item, label, source: { ...source, record: { ...source.record, locator } } } };
}

/** The output of a switch-off has the key one level down, beside a text that names it. */
export function withKeyNamed(outputs: Outputs, former: Locator, present: Locator): Outputs {
  const { id, label } = present;
  const renamed = (value: unknown): unknown => {
    if (typeof value === 'string') return value.replace(inWords(former), () => inWords(present));
    if (isKeyRef(value))
      return locatorName(value.locator) === locatorName(former)
        ? { ...value, locator: { ...value.locator, id, label } }
        : value;
    const hasKey = typeof value === 'object' && value !== null && 'key' in value;
    return hasKey ? withKeyNamed(value, former, present) : value;
  };
  return Object.fromEntries(Object.entries(outputs).map(([name, value]) => [name, renamed(value)]));
}
