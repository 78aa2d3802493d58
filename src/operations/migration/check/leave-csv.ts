/** Writes the open objects of a check as a list for `leave`. It counts only after people have filled it in. */
import { labelText } from '../../../primitives/keys/key-record.ts';
import { isCleared } from '../../../records/ledger/findings.ts';
import type { CheckResult, ListedObject } from '../../../records/ledger/records.ts';
import { csvCell } from '../../report/csv.ts';
import { checkRow } from './check-report.ts';

export function leaveCsv(objects: readonly (ListedObject & { readonly result: CheckResult })[]): string {
  const rows = objects
    .filter(({ result }) => !isCleared(result))
    .map((object) => {
      const { label, id } = 'key' in object ? object.key.locator : object.other;
      const { kind, reason, label: shown } = checkRow(object);
      // A label that is no text has no form in a list, and an object without label and id goes by its name.
      const name = label === '' && id === '' ? shown : (labelText(label) ?? '');
      // With 0x, no spreadsheet turns the id into a number.
      return [name, id === '' ? '' : `0x${id}`, '', '', kind, reason].map(csvCell).join(',');
    });
  return ['label,id,by,reason,type,finding', ...rows].map((line) => `${line}\r\n`).join('');
}
