/** Writes the open objects of a check as a list for `leave`. It counts only after people have filled it in. */
import { labelText } from '../../../primitives/keys/key-record.ts';
import { groupBy } from '../../../primitives/lists-by-key.ts';
import { isCleared } from '../../../records/ledger/findings.ts';
import type { CheckResult, ListedObject } from '../../../records/ledger/records.ts';
import { csvCell } from '../../report/csv.ts';
import type { Ownership } from '../../status/ownership.ts';
import { checkRow } from './check-report.ts';

type CheckedObject = ListedObject & { readonly result: CheckResult };

/** Returns the open objects, except those that `migrate` will bring with their wave. */
export function candidatesToLeave(
  objects: readonly CheckedObject[],
  ownership: Ownership,
  serial: string,
): readonly CheckedObject[] {
  const waves = groupBy(objects, (object) => {
    const { wave } = 'key' in object ? ownership.ofKey(object.key) : ownership.ofObject(serial, object.other);
    return wave.toLowerCase();
  });
  const waiting = new Set<CheckedObject>();
  for (const [wave, members] of waves) {
    if (wave === '') continue;
    const hasBegun = members.some(({ result }) => result.finding !== 'only-here');
    for (const object of members) {
      const { finding, blocked } = object.result;
      if (finding === 'only-here' && (!hasBegun || blocked === undefined)) waiting.add(object);
    }
  }
  return objects.filter((object) => !isCleared(object.result) && !waiting.has(object));
}

export function leaveCsv(objects: readonly CheckedObject[]): string {
  const rows = objects.map((object) => {
    const { label, id } = 'key' in object ? object.key.locator : object.other;
    const { kind, reason, label: shown } = checkRow(object);
    // A label that is no text has no form in a list, and an object without label and id goes by its name.
    const name = label === '' && id === '' ? shown : (labelText(label) ?? '');
    // With 0x, no spreadsheet turns the id into a number.
    return [name, id === '' ? '' : `0x${id}`, '', '', kind, reason].map(csvCell).join(',');
  });
  return ['label,id,by,reason,type,finding', ...rows].map((line) => `${line}\r\n`).join('');
}
