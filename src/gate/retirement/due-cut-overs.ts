/** Finds the replaced keys whose applications a cut-over declares to have changed to the successors. */
import { readsData } from '../../primitives/keys/data-readers.ts';
import type { KeyEntry } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { RecordLine } from '../../records/ledger/records.ts';
import type { KeyWhereabouts } from '../../records/ledger/whereabouts.ts';
import { awaitsCutOver } from '../needs/unlisted-data.ts';

interface Choice {
  isMeant(key: KeyWhereabouts): boolean;
  /** Returns the latest version that the device shows now. */
  latestOf(key: KeyWhereabouts): number | undefined;
}

/** `stated` counts the keys about which people are asked. For the others, files in place show the cut-over. */
export function dueCutOvers(ledger: Ledger, choice: Choice): { lines: readonly RecordLine[]; stated: number } {
  const lines: RecordLine[] = [];
  let stated = 0;
  for (const key of ledger.keys()) {
    if (!choice.isMeant(key)) continue;
    const latest = choice.latestOf(key) ?? key.versions?.latest;
    const line = lineOf(key, latest, ledger);
    if (line === null) continue;
    lines.push(line);
    if (awaitsCutOver(ledger, key) || latest !== key.versions?.latest) stated += 1;
  }
  return { lines, stated };
}

/** Returns null if the key cannot have its cut-over yet, or if the ledger has it already. */
function lineOf(key: KeyEntry, latestVersion: number | undefined, ledger: Ledger): RecordLine | null {
  const { locator, kind, kcv, exportable, uses, versions, arrival } = key;
  if (arrival?.kind !== 'successor') return null;
  const isRotated = (latestVersion ?? 0) > (key.replacedVersion ?? Number.POSITIVE_INFINITY);
  if (!readsData(key, uses) && !isRotated) return null;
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
