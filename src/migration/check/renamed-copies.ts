/** The record of a check forgets a key at its destruction, and the mapping still needs the name of its copy then. */
import type { BoundDevice } from '../../device/adapter.ts';
import { conventionsOf } from '../../device/conventions.ts';
import type { FoundRename, Ledger } from '../../ledger/ledger.ts';
import type { CheckResult, ListedObject } from '../../ledger/records.ts';

/** Returns the copies that the check has compared under another name than their runs have recorded. */
export function renamedCopies(
  objects: readonly (ListedObject & { readonly result: CheckResult })[],
  ledger: Ledger,
  holders: readonly BoundDevice[],
): readonly FoundRename[] {
  const renames: FoundRename[] = [];
  for (const { settings, description } of holders) {
    const { isToken, allowsEqualLabels } = conventionsOf(settings);
    for (const object of isToken || allowsEqualLabels ? objects : []) {
      const { copy } = object.result;
      if (!('key' in object) || copy?.serial !== description.serial) continue;
      const recorded = ledger.find(object.key)?.arrivals.find(({ locator }) => locator.serial === copy.serial);
      if (recorded?.kind !== 'copy' || recorded.state === 'deleted' || recorded.by.run === null) continue;
      // Other devices choose the ids, and a plan that only finds a copy there records the id of the old key.
      const { label, id } = recorded.locator;
      if (label !== copy.label || (isToken && id !== copy.id))
        renames.push({ from: recorded.locator, to: copy, kcv: null });
    }
  }
  return renames;
}
