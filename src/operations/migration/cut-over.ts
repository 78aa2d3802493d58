/**
 * Records that the applications have changed to the successors. On a device whose keys keyferry cannot switch off,
 * nothing else marks that moment, and the old keys can encrypt new data until then.
 */
import { awaitsCutOver } from '../../gate/needs/unlisted-data.ts';
import { canReadData, locatorName } from '../../primitives/keys/key-record.ts';
import type { KeyEntry } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { type RecordLine, writeRecord } from '../../records/ledger/records.ts';
import { ledgerIn } from '../project/read-ledger.ts';
import type { FoundStages } from './find-stages.ts';
import type { OpenMigration } from './progress.ts';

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
    const lines: RecordLine[] = [];
    // The files that a run has put in place show the cut-over of their keys, so nobody is asked about those keys.
    let stated = 0;
    for (const key of ledger.keys()) {
      if (key.locator.serial !== device.serial || listed?.has(locatorName(key.locator)) === false) continue;
      const latest = versions.latestOf(key) ?? key.versions?.latest;
      const line = lineOf(key, latest, ledger);
      if (line === null) continue;
      lines.push(line);
      if (awaitsCutOver(ledger, key) || latest !== key.versions?.latest) stated += 1;
    }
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

/** Returns null if the key cannot have its cut-over yet, or if the ledger has it already. */
function lineOf(key: KeyEntry, latestVersion: number | undefined, ledger: Ledger): RecordLine | null {
  const { locator, kind, kcv, exportable, uses, versions, arrival } = key;
  if (arrival?.kind !== 'successor') return null;
  const isRotated = (latestVersion ?? 0) > (key.replacedVersion ?? Number.POSITIVE_INFINITY);
  if (!canReadData(locator.class, uses) && !isRotated) return null;
  const files = ledger.filesOf(key);
  if (files.some(({ place }) => place !== 'in-place')) return null;
  if (!awaitsCutOver(ledger, key) && latestVersion === key.cutOverVersion) return null;
  return {
    key: { locator: { ...locator, fingerprint: null }, kind, kcv, exportable, uses, versions },
    isCertified: false,
    // A rollback can take listed files back, and their cut-over with them.
    successorFrom: files.length === 0 ? (arrival.by.run ?? undefined) : key.cutOver,
    latestVersion,
  };
}
