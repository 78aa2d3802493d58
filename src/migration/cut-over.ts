/**
 * Records that the applications have changed to the successors. On a device whose keys keyferry cannot switch off,
 * nothing else marks that moment, and the old keys can encrypt new data until then.
 */
import { locatorName } from '../keys/key-record.ts';
import { writeRecord } from '../ledger/records.ts';
import { ledgerIn } from '../session/read-ledger.ts';
import type { OpenMigration } from './progress.ts';

/**
 * Leaves out the keys that still have listed files under them. `listed` is null if all keys are meant. Returns the
 * number of keys that it has recorded.
 */
export async function recordCutOver(
  { options, migration }: OpenMigration,
  listed: ReadonlyMap<string, unknown> | null,
): Promise<number> {
  let total = 0;
  const ledger = await ledgerIn(options.home, options);
  for (const { device } of ledger.oldDevices) {
    if (!ledger.migrationsOf(device.serial).some(({ name }) => name === migration.migration)) continue;
    const lines = [...ledger.keys()]
      .filter(({ locator }) => locator.serial === device.serial && listed?.has(locatorName(locator)) !== false)
      .filter((key) => ledger.awaitsCutOver(key) && ledger.filesOf(key).length === 0)
      .map(({ locator, kind, kcv, exportable, uses, versions, successor }) => ({
        key: { locator: { ...locator, fingerprint: null }, kind, kcv, exportable, uses, versions },
        isCertified: false,
        successorFrom: successor?.by.run ?? undefined,
      }));
    const head = { kind: 'cut-over', at: Date.now(), device, others: [], salt: '', isComplete: false } as const;
    if (lines.length > 0) await writeRecord(options.home, { ...head, total: lines.length }, lines);
    total += lines.length;
  }
  return total;
}
