/** Says whether the old version of a converted file may still be needed, so that its key must stay. */
import { type BigIntStats, statSync } from 'node:fs';
import { earlierRecords, type ReencryptionRecord } from '../../../device/built-in/file-record.ts';
import type { OpenDevices } from '../../../device/built-in/file-states.ts';
import { fileStampOf } from './found-file.ts';
import { originalPath, resultPath } from './reencrypted-file.ts';
import { hasDigest } from './result-proof.ts';
import type { Observation } from './state.ts';

/** A digest that was added after the conversion is compared with the result, so the old file is not needed for it. */
export async function isConfirmed(
  { file, rows, newRows }: Pick<Observation, 'file' | 'rows' | 'newRows'>,
  conversion: ReencryptionRecord,
  devices: OpenDevices,
): Promise<boolean> {
  const { state, record } = file.current;
  if (record === null) return false;
  const chain = [record, ...earlierRecords(record)];
  if (chain.slice(0, chain.indexOf(conversion)).some(({ proof }) => proof === 'sha256')) return true;

  const place = state === 'ready' ? resultPath(file.path) : file.path;
  const version = state === 'none' && file.isOriginal ? record.original : record.result;
  // An application that rewrites a file puts its digest into the new manifest, whatever it has read before.
  for (const { values } of state === 'committed' ? [...rows, ...newRows] : rows) {
    if (values.sha256 === undefined) continue;
    const ownIv = state === 'none' ? values.iv?.toLowerCase() : undefined;
    for (const iv of new Set([version.iv, ownIv ?? version.iv]))
      if (await hasDigest(place, { encryption: { ...version, iv }, record, devices }, values.sha256)) return true;
  }
  return false;
}

const statsOf = (path: string): BigIntStats | undefined => statSync(path, { bigint: true, throwIfNoEntry: false });

/** True if the file at `oldPath` has a name besides these two. An interrupted cut-over leaves it under both. */
export function isLinkedElsewhere(path: string, oldPath: string): boolean {
  const [file, kept] = [statsOf(path), statsOf(oldPath)];
  const isOneFile = file !== undefined && file.dev === kept?.dev && file.ino === kept.ino;
  return ((kept ?? file)?.nlink ?? 1n) > (isOneFile ? 2n : 1n);
}

/** `number` counts the migrations of the file, and is 0 for the latest one. later-migration.ts numbers the others. */
export function hasOtherLinks(path: string, { original, hadOtherLinks }: ReencryptionRecord, number: number): boolean {
  const oldPath = number === 0 ? originalPath(path) : `${originalPath(path)}.${number}`;
  const kept = statsOf(oldPath);
  if (kept !== undefined && isLinkedElsewhere(path, oldPath)) return true;
  // Only the old file itself shows that its other names are gone. A copy of it has never had them.
  return hadOtherLinks === true && (kept === undefined || fileStampOf(kept).inode !== original.inode);
}
