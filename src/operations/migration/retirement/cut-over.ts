/**
 * Records that the applications have changed to the successors. On a device whose keys keyferry cannot disable,
 * nothing else marks that moment, and the old keys can encrypt new data until then.
 */

import { dueCutOvers } from '../../../gate/retirement/due-cut-overs.ts';
import { locatorName } from '../../../primitives/keys/key-record.ts';
import { writeRecord } from '../../../records/ledger/records.ts';
import { ledgerIn } from '../../project/read-ledger.ts';
import type { OpenMigration } from '../progress.ts';
import type { FoundStages } from '../stages/find-stages.ts';

/**
 * Leaves out the keys that still have listed files under them. If `agrees` answers no, nothing is recorded. Returns the
 * number of keys without listed files that it has recorded.
 */
export async function recordCutOver(
  { options, migration }: OpenMigration,
  { listed, versions }: Pick<FoundStages, 'listed' | 'versions'>,
  agrees?: (keys: number) => Promise<boolean>,
): Promise<number> {
  let total = 0;
  const ledger = await ledgerIn(options.home, options);
  for (const { device } of ledger.oldDevices) {
    if (!ledger.migrationsOf(device.serial).some(({ name }) => name === migration.migration)) continue;
    const { lines, stated } = dueCutOvers(ledger, {
      isMeant: ({ locator }) => locator.serial === device.serial && listed?.has(locatorName(locator)) !== false,
      latestOf: (key) => versions.latestOf(key),
    });
    if (lines.length === 0 || (stated > 0 && (await agrees?.(stated)) === false)) continue;
    const head = {
      kind: 'cut-over',
      ...ledger.positions.next(),
      device,
      others: [],
      salt: '',
      isComplete: false,
    } as const;
    await writeRecord(options.home, { ...head, total: lines.length }, lines);
    total += lines.filter(({ successorFrom }) => successorFrom !== undefined).length;
  }
  return total;
}
