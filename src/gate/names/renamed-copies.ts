/** The record of a check forgets a key at its destruction, and the mapping still needs the name of its copy then. */
import type { BoundDevice } from '../../device/adapter.ts';
import { conventionsOf } from '../../device/conventions.ts';
import { inParallel, keysAtOnce } from '../../device/in-parallel.ts';
import { hasMaterial, materialOf } from '../../device/proof/material.ts';
import { type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import type { KeyEntry } from '../../records/ledger/entry.ts';
import type { Arrival } from '../../records/ledger/facts.ts';
import type { FoundRename, Ledger } from '../../records/ledger/ledger.ts';
import type { CheckResult, ListedObject } from '../../records/ledger/records.ts';
import { DeviceIndex } from '../substitutes/device-index.ts';
import { isChosenId } from './given-names.ts';
import { allLabelsOn } from './label-lists.ts';
import { newNameOf, nullForKey, withoutReusedNames } from './renamed-arrivals.ts';
import { hasChangingNames } from './renamed-keys.ts';

type Checked = ListedObject & { readonly result: CheckResult };

/** Returns the copies and successors that have another name than their runs have recorded. */
export async function renamedCopies(
  objects: readonly Checked[],
  ledger: Ledger,
  { old, others }: { readonly old: BoundDevice; readonly others: readonly BoundDevice[] },
): Promise<readonly FoundRename[]> {
  const renames: (readonly FoundRename[])[] = [];
  for (const holder of others) {
    const { isToken, allowsEqualLabels } = conventionsOf(holder.settings);
    if (isToken || allowsEqualLabels) renames.push(await ofCheckedKeys(objects, ledger, old, holder));
    if (hasChangingNames(holder)) renames.push(await ofDestroyedKeys(old, ledger, holder));
  }
  return renames.flat();
}

/** One secret can have several names. So the copy that a check has compared need not be the recorded one. */
async function ofCheckedKeys(
  objects: readonly Checked[],
  ledger: Ledger,
  old: BoundDevice,
  holder: BoundDevice,
): Promise<readonly FoundRename[]> {
  const suspects: { readonly recorded: Arrival; readonly copy: Locator }[] = [];
  for (const object of objects) {
    const { copy } = object.result;
    if (!('key' in object) || copy?.serial !== holder.description.serial) continue;
    const recorded = ledger.find(object.key)?.arrivals.find(({ locator }) => locator.serial === copy.serial);
    if (recorded?.kind !== 'copy' || recorded.state === 'deleted' || recorded.by.run === null) continue;
    const { label, id } = recorded.locator;
    const isIdKnown = isChosenId(old, holder, id === object.key.locator.id);
    if (label !== copy.label || (isIdKnown && id !== copy.id)) suspects.push({ recorded, copy });
  }
  const hasKeptName = await inParallel(suspects, keysAtOnce([holder]), ({ recorded: { locator, by } }) =>
    hasMaterial(holder, locator, materialOf(locator, by.salt)).catch(nullForKey),
  );
  const moved = suspects.filter((_, at) => hasKeptName[at] !== true);
  const vacated = new Set(moved.map(({ recorded }) => locatorName(recorded.locator)));
  return moved
    .filter(({ copy }) => !isCopyOfRun(ledger, copy) || vacated.has(locatorName(copy)))
    .map(({ recorded, copy }) => ({ from: recorded.locator, to: copy, kcv: null, joins: true as const }));
}

/** A check also records a copy for each further name of its material, which does not make it the copy of that name. */
function isCopyOfRun(ledger: Ledger, copy: Locator): boolean {
  const origin = ledger.originOf(copy);
  const arrival = origin?.arrivals.find(({ locator }) => locatorName(locator) === locatorName(copy));
  return origin !== undefined && arrival?.by.run !== null;
}

/** The device is asked for material only if a name has vanished from its list. */
async function ofDestroyedKeys(old: BoundDevice, ledger: Ledger, holder: BoundDevice): Promise<readonly FoundRename[]> {
  const index = new DeviceIndex(holder);
  const vanished: Arrival[] = [];
  for (const entry of ledger.allKeys()) {
    const { serial, class: keyClass } = entry.locator;
    if (entry.destroyed === undefined || serial !== old.description.serial || keyClass === 'public') continue;
    for (const arrival of entry.arrivals) {
      const { locator, state } = arrival;
      if (state !== 'holds' || locator.serial !== holder.description.serial) continue;
      if (!(await allLabelsOn(index)).idsOf(locator).has(locator.id)) vanished.push(withMaterial(arrival, entry));
    }
  }
  const renames = await inParallel(withoutReusedNames(vanished, ledger), keysAtOnce([holder]), async (arrival) => {
    const to = await newNameOf(arrival, index, ledger).catch(nullForKey);
    return to === null ? [] : [{ from: arrival.locator, to, kcv: null, joins: true as const }];
  });
  return renames.flat();
}

/** A check records no fingerprint of a copy if the old key is disabled. Its retirement has compared the two. */
function withMaterial(arrival: Arrival, { compared }: KeyEntry): Arrival {
  if (arrival.kind !== 'copy' || arrival.locator.fingerprint !== null || compared === undefined) return arrival;
  return { ...arrival, by: compared.by, locator: { ...arrival.locator, fingerprint: compared.fingerprint } };
}
