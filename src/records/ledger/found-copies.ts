/**
 * Keeps the copies of destroyed keys that no run has made. Only the last check of the old device knows them, and the
 * next check replaces its record.
 */
import type { KeyView } from './entry.ts';
import type { Ledger } from './ledger.ts';
import { type RecordLine, writeLastingLines } from './records.ts';

/** Call it before a check of the device with this serial number. */
export async function keepFoundCopies(home: string, ledger: Ledger, serial: string): Promise<void> {
  const check = ledger.checks.get(serial);
  if (check === undefined) return;
  const lines: RecordLine[] = [];
  for (const entry of ledger.keys()) {
    if (entry.destroyed === undefined || entry.locator.serial !== serial) continue;
    const { locator, kind, kcv, exportable } = entry;
    const key: KeyView = { locator, kind, kcv, exportable, uses: [] };
    for (const { by, state, locator: copy } of entry.arrivals)
      if (by === check.by && state === 'holds')
        lines.push({ key, isCertified: false, result: { finding: 'same', reason: 'a check has compared it', copy } });
  }
  if (lines.length === 0) return;
  const head = { ...ledger.positions.next(), device: check.device, salt: check.by.salt };
  await writeLastingLines(home, head, lines, 'found-copies');
}
