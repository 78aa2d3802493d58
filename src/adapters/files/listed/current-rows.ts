/**
 * Finds out how the files of a manifest are encrypted now. The record beside a file says it as long as the file is the
 * old one or its result. After the commit, applications write files and people delete records. The new manifest of an
 * earlier commit may then be the only place that has an IV, so its rows are not dropped without a reason.
 */

import { hash } from 'node:crypto';
import type { FileServices } from '../../../device/built-in/connection.ts';
import type { ManifestRow } from '../../../device/built-in/described-files.ts';
import {
  type Encryption,
  type FileReading,
  isNameOf,
  NO_RENAMES,
  type ReencryptionRecord,
} from '../../../device/built-in/file-record.ts';
import { giveWay } from '../../../device/in-parallel.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { hasName } from '../../../primitives/keys/key-name.ts';
import { labelText } from '../../../primitives/keys/key-record.ts';
import { FileNames, listedPath } from '../../../primitives/storage/file-names.ts';
import { statIfThere } from '../../../primitives/storage/read-file.ts';
import type { Manifest } from '../manifest.ts';
import type { CorrectedRow } from '../new-manifest/kept-versions.ts';
import { fileFailure } from '../reencryption.ts';
import { versionOf } from './found-file.ts';
import { isRewritten, readListedFile, readRecord } from './reencrypted-file.ts';
import { type Outcome, tryKey, tryKeys } from './result-proof.ts';
import { failsIfWrong, hasOtherMaterial, takesIvFromRow } from './writer.ts';

type Cells = ManifestRow['values'];

interface Run extends Pick<FileServices, 'devices' | 'names' | 'wasListedAs'> {
  /** True if an application has written these cells into the new manifest since keyferry first read it. */
  readonly isRecent?: ((cells: Cells) => boolean) | undefined;
}

interface RowProof {
  /** Null if the row is right as it is. */
  readonly cells: Cells | null;
  readonly isUnproven?: boolean;
  /** The SHA-256 of the file. It is set if `cells` replace an IV that only the new manifest had. */
  readonly correctedFor?: string;
}

/** Maps each path to its last proof. A proof holds while the file and its two rows are those of `subject`. */
export type RowProofs = Map<string, { readonly subject: string; readonly proof: RowProof }>;

export interface CurrentRows {
  /** The rows of the manifest, and after them those that only the earlier new manifest has. */
  readonly rows: readonly ManifestRow[];
  /** Maps the index of a row to its new cells. An empty text empties a cell. */
  readonly changes: ReadonlyMap<number, Cells>;
  /** The files that keep the row of an earlier commit, although neither a record nor a key proves it. */
  readonly unproven: readonly string[];
  readonly corrected: readonly CorrectedRow[];
}

export interface ManifestFile {
  readonly path: string;
  readonly manifest: Manifest;
}

/** `earlier` is the new manifest that an earlier commit has written. Rejects if a device does not answer. */
export async function currentRows(
  list: ManifestFile,
  earlier: ManifestFile | null,
  { proofs, ...run }: Run & { readonly proofs?: RowProofs },
): Promise<CurrentRows> {
  const names = new FileNames();
  const pathOf = ({ values }: ManifestRow): string => listedPath(list.path, values.path ?? '', names);
  const earlierRows = new Map<string, ManifestRow>();
  for (const row of earlier?.manifest.rows ?? []) if (row.problem === null) earlierRows.set(pathOf(row), row);
  const times = { list: await writtenAt(list), earlier: await writtenAt(earlier) };
  const rows = [...list.manifest.rows];
  const changes = new Map<number, Cells>();
  const unproven: string[] = [];
  const corrected: CorrectedRow[] = [];
  const look = async (index: number, path: string, row: Cells): Promise<Cells | null> => {
    const file = { path, row, earlier: earlierRows.get(path)?.values, times, ...run };
    const subject = hash('sha256', JSON.stringify([versionOf(path), row, file.earlier]), 'base64');
    const known = proofs?.get(path);
    const proof = known?.subject === subject ? known.proof : await proveRow(file, list.path === earlier?.path);
    proofs?.set(path, { subject, proof });
    const { cells, isUnproven, correctedFor } = proof;
    if (isUnproven) unproven.push(row.path ?? path);
    if (correctedFor !== undefined) corrected.push({ path: row.path ?? path, sha256: correctedFor });
    if (cells !== null) changes.set(index, cells);
    return cells;
  };
  const unlisted = new Map(earlierRows);
  for (const [index, row] of rows.entries()) {
    if (row.values.path === undefined) continue;
    const path = pathOf(row);
    unlisted.delete(path);
    await giveWay(index);
    const cells = await look(index, path, row.values);
    // From its cut-over on, applications keep their own columns of a row in the new manifest. Before that, they
    // can only fill its empty cells.
    const before = earlierRows.get(path);
    if (before?.others === undefined) continue;
    const isTakenOver = cells !== null && !run.wasListedAs?.(path, before.values);
    const kept = Object.entries(before.others).filter(([name, cell]) => isTakenOver || (cell && !row.others?.[name]));
    if (kept.length === 0) continue;
    rows[index] = { ...row, others: { ...row.others, ...Object.fromEntries(kept) } };
    changes.set(index, cells ?? {});
  }
  for (const [path, { values, others }] of unlisted) {
    const index = rows.push({ place: '', values, others, problem: null, text: '' }) - 1;
    changes.set(index, { ...values, ...(await look(index, path, values)) });
  }
  return { rows, changes, unproven, corrected };
}

const writtenAt = async (file: ManifestFile | null): Promise<number> =>
  Number((file && (await statIfThere(file.path)))?.mtimeNs ?? 0) / 1e6;

/**
 * Returns the first mistake in a row of the earlier new manifest that may hold the only copy of an IV, or null. That
 * manifest also repeats wrong rows of the old one. A row is written again if a record describes its file, or if the
 * file was never converted.
 */
export async function mistakeInNewRows(list: ManifestFile, earlier: ManifestFile): Promise<string | null> {
  const wrong = earlier.manifest.rows.filter(({ problem }) => problem !== null);
  if (wrong.length === 0) return null;
  const texts = new Set(list.manifest.rows.map(({ text }) => text));
  const paths = new Set(list.manifest.rows.map(({ values }) => values.path));
  const names = new FileNames();
  for (const { values, text, problem } of wrong) {
    if (texts.has(text)) continue;
    if (values.path === undefined || !paths.has(values.path)) return problem;
    if (await needsItsRow(listedPath(list.path, values.path, names))) return problem;
  }
  return null;
}

/** True if the earlier new manifest has no row for a listed file whose IV only that row could give. */
export async function lacksNeededRow(list: ManifestFile, earlier: ManifestFile): Promise<boolean> {
  const paths = new Set(earlier.manifest.rows.map(({ values }) => values.path));
  const names = new FileNames();
  for (const [index, { values }] of list.manifest.rows.entries()) {
    if (values.path === undefined || paths.has(values.path)) continue;
    await giveWay(index);
    // No record describes a file that cannot be read.
    if (await needsItsRow(listedPath(list.path, values.path, names)).catch(() => true)) return true;
  }
  return false;
}

async function needsItsRow(path: string): Promise<boolean> {
  const file = await readListedFile(path, readRecord(path, NO_RENAMES));
  const isDescribed = file.isOriginal || file.inPlace !== null;
  return !isDescribed && (file.latest !== null || file.hasOriginal);
}

interface ListedFile extends Run {
  readonly path: string;
  readonly row: Cells;
  /** The row of the file in the earlier new manifest. */
  readonly earlier: Cells | undefined;
  /** When the two manifests were last written, in milliseconds since the epoch. */
  readonly times: Readonly<Record<'list' | 'earlier', number>>;
}

/** True if the earlier new manifest only repeats the row of an unconverted file, perhaps before a correction. */
const isCopiedRow = ({ path, earlier, wasListedAs }: ListedFile): boolean =>
  earlier === undefined || wasListedAs?.(path, earlier) === true;

/** `isOwnPlace` is true if the two manifests are one file. */
async function proveRow(file: ListedFile, isOwnPlace: boolean): Promise<RowProof> {
  const { path } = file;
  try {
    const seen = await readListedFile(path, readRecord(path, file.names), { isQuick: true });
    let isUnproven = false;
    const cells = await cellsNow(file, seen, () => {
      isUnproven = true;
    });
    return (await withRowAhead(file, seen, { cells, isOwnPlace })) ?? { cells, isUnproven };
  } catch (cause) {
    // An unreadable file keeps its earlier row, so that the IVs of the other files are still written.
    const error = fileFailure(path, cause);
    if (!(error instanceof KeyferryError) || error.code !== 'file-unreadable') throw error;
    return { cells: earlierCells(file) };
  }
}

/**
 * An application can write the row first, and its file afterwards. Until then, the record still describes the file, and
 * the row looks wrong. So a recent row stays, and an older one is corrected only if its IV is kept. Returns null if the
 * row has nothing that would be lost.
 */
async function withRowAhead(
  file: ListedFile,
  { path, latest, inPlace, isOriginal }: FileReading,
  { cells, isOwnPlace }: { readonly cells: Cells | null; readonly isOwnPlace: boolean },
): Promise<RowProof | null> {
  const { row, earlier, times } = file;
  const content = inPlace?.result ?? (isOriginal ? latest?.original : undefined);
  if (earlier === undefined || latest === null || content === undefined) return null;
  if (cells === null && isOwnPlace) return null;
  const versions = [latest, latest.replaces, latest.earlier].flatMap((each) =>
    each ? [each.original, each.result] : [],
  );
  const isKnown = (name: 'iv' | 'aad'): boolean =>
    earlier[name] === undefined ||
    [...versions, ...(isOwnPlace ? [] : [row])].some(
      (each) => each[name]?.toLowerCase() === earlier[name]?.toLowerCase(),
    );
  const hasOwnIv = !isKnown('aad') || (content.isIvInFront !== true && !isKnown('iv'));
  const hasOwnKey = earlier.key !== row.key && !versions.some((each) => isNameOf(earlier.key, each));
  if (!(hasOwnIv || hasOwnKey) || isCopiedRow(file)) return null;
  if (file.isRecent?.(earlier)) return { cells: earlierCells(file), isUnproven: true };
  // A row from before the cut-over of this result belongs to a former content of the file.
  const isFormer = inPlace !== null && times.earlier < Number((await statIfThere(path))?.ctimeNs) / 1e6;
  return hasOwnIv && !isFormer ? { cells, correctedFor: content.sha256 } : null;
}

/** Returns null if the row is right as it is. */
async function cellsNow(file: ListedFile, seen: FileReading, onUnproven: () => void): Promise<Cells | null> {
  const { row, times } = file;
  const { latest: record, inPlace, isOriginal } = seen;
  if (record === null) {
    if (isCopiedRow(file)) return null;
    const cells = earlierCells(file);
    // Either somebody has deleted the record after the commit, or has corrected the row.
    if (cells !== null && times.list > times.earlier) onUnproven();
    return cells;
  }
  if (inPlace !== null) return { ...addedDigest(file, inPlace), ...newCells(row, inPlace) };
  // The row may belong to the earlier migration, whose result is the old file of the later one.
  if (isOriginal && record.earlier !== undefined)
    return oldCells(row, record) ?? newCells(row, { result: record.original });
  if (isOriginal) return oldCells(row, record);
  const committed = seen.hasResult ? record.replaces : record;
  if (committed === undefined)
    return isCopiedRow(file) || hasIv(file.earlier ?? {}, record.result) ? oldCells(row, record) : earlierCells(file);
  return await rewrittenCells(file, seen, committed, onUnproven);
}

/** A digest that people have added to the new manifest may be the only sign of a damaged result. */
function addedDigest({ row, earlier }: ListedFile, { result }: ReencryptionRecord): Cells {
  return earlier?.sha256 !== undefined && row.sha256 === undefined && hasIv(earlier, result)
    ? { sha256: earlier.sha256 }
    : {};
}

/** Tries the new key on the file with the IV, the AAD and the digest of a row. */
async function tryRow({ path, devices }: ListedFile, record: ReencryptionRecord, cells: Cells): Promise<Outcome> {
  const { iv = record.result.iv, aad = record.result.aad, sha256 } = cells;
  return (await tryKey(path, { encryption: { ...record.result, iv, aad }, record, devices, sha256 })).outcome;
}

/** Returns the cells of a file that an application has written since its commit, with the old or the new key. */
async function rewrittenCells(
  file: ListedFile,
  { hasOriginal }: FileReading,
  record: ReencryptionRecord,
  onUnproven: () => void,
): Promise<Cells | null> {
  const { path, row, earlier, devices } = file;
  const { original, result } = record;
  const hasTwoIvs =
    earlier !== undefined && takesIvFromRow(result) && row.iv?.toLowerCase() !== earlier.iv?.toLowerCase();
  const canProveRow = hasTwoIvs && (await failsIfWrong(path, row));
  if (canProveRow && row.iv !== undefined && (await tryRow(file, record, row)) === 'proven')
    return { ...newCells(row, record), iv: row.iv, ...(row.aad !== undefined && { aad: row.aad }) };
  const isEdited = (cells: Cells | undefined): boolean =>
    cells !== undefined &&
    ((result.isIvInFront !== true && cells.iv !== undefined && !hasIv(cells, original) && !hasIv(cells, result)) ||
      (cells.aad !== undefined && ![original.aad, result.aad].includes(cells.aad.toLowerCase())) ||
      (!isNameOf(cells.key, original) && !isNameOf(cells.key, result)));
  // Only the application knows an IV that it has chosen itself. Its cells in the old manifest stay there in any case.
  const edited = [earlier, row].find(isEdited);
  if (edited !== undefined) return edited === row ? null : earlierCells(file);
  // An application can also choose the old IV again. A trial of CBC shows no IV, so it cannot overrule that row.
  if (earlier !== undefined && hasIv(earlier, original) && isNameOf(earlier.key, result)) {
    const outcome = await tryRow(file, record, earlier);
    const isDeclared =
      !isCopiedRow(file) &&
      takesIvFromRow(result) &&
      original.iv !== result.iv &&
      earlier.algorithm === result.algorithm;
    const isKept = isDeclared ? outcome !== 'refused' : outcome === 'proven' && earlier.sha256 !== undefined;
    if (isKept) return earlierCells(file) ?? {};
  }
  const reading = await tryKeys(path, record, devices);
  const wasCommitted = hasOriginal || hasIv(earlier ?? row, result);
  // Under a moved key, both keys read a file whose result was deleted before its cut-over.
  if (!wasCommitted && (reading === null || hasOtherMaterial(record) === false)) return null;
  // The application may keep a newer IV in a manifest that was moved away, and CBC does not show a wrong one.
  const isIvGuessed = earlier === undefined && takesIvFromRow(result) && result.algorithm !== 'aes-gcm';
  if (reading === null || isIvGuessed) onUnproven();
  const cells = reading?.key === 'old' ? oldCells(row, record) : newCells(row, record);
  // The digest of the manifest belongs to the content from before.
  const sha256 = earlier?.sha256 === row.sha256 ? '' : (earlier?.sha256 ?? '');
  return {
    ...cells,
    ...(reading === null ? {} : { iv: reading.iv }),
    ...(row.sha256 === undefined && sha256 === '' ? {} : { sha256 }),
  };
}

/** True if applications would not find the present key, algorithm and IV of a file that was cut over. */
export function isBehind(file: FileReading, row: Cells, newRow: Cells | undefined): boolean {
  const { state, record } = file.current;
  if (record === null) return false;
  const { original, result } = record;
  if (isRewritten(file) && !hasIv(row, result)) {
    const isRowEdited = !hasIv(row, original);
    return newRow === undefined ? !isRowEdited : isRowEdited && hasIv(newRow, result);
  }
  if (state !== 'committed') return false;
  // People may have put the new manifest in the place of the old one.
  const cells = newRow ?? row;
  const hasOldName =
    [original, result].some((each) => isNameOf(cells.key, each)) && !isNameOf(cells.key, { key: result.key });
  return hasOldName || !hasIv(cells, result) || (cells.algorithm ?? result.algorithm) !== result.algorithm;
}

function newCells(row: Cells, { result }: Pick<ReencryptionRecord, 'result'>): Cells {
  const { algorithm, iv, aad } = result;
  const newKey = row['new-key'];
  return {
    algorithm,
    iv,
    key: result.needsKeyId === true ? result.key.id : nameOf(result, newKey ?? row.key),
    ...(newKey === undefined ? {} : { 'new-key': '' }),
    ...(row['new-algorithm'] === undefined ? {} : { 'new-algorithm': '' }),
    ...(row.encoding !== undefined && result.isOfService === true ? { encoding: '' } : {}),
    ...(aad === '' && row.aad === undefined ? {} : { aad }),
  };
}

/** Returns the cells of the old file if the row still describes the result of a commit that was rolled back. */
function oldCells(row: Cells, { original, result }: ReencryptionRecord): Cells | null {
  const hasNewKey = isNameOf(row.key, result) && !isNameOf(row.key, original);
  const hasNewAlgorithm = row.algorithm === result.algorithm && result.algorithm !== original.algorithm;
  if (!hasNewKey && !hasNewAlgorithm && (!hasIv(row, result) || hasIv(row, original))) return null;
  const { algorithm, iv, aad } = original;
  return {
    algorithm,
    iv,
    ...(aad === result.aad ? {} : { aad }),
    ...(hasNewKey ? { key: nameOf(original), 'new-key': row.key ?? '' } : {}),
  };
}

/** Returns the cells in which the earlier new manifest differs, or null if there are none. */
function earlierCells({ row, earlier }: ListedFile): Cells | null {
  if (earlier === undefined) return null;
  const columns = Object.keys({ ...row, ...earlier }).filter((name) => name !== 'path' && row[name] !== earlier[name]);
  return columns.length === 0 ? null : Object.fromEntries(columns.map((name) => [name, earlier[name] ?? '']));
}

const hasIv = ({ iv = '' }: Cells, encryption: Encryption): boolean => iv.toLowerCase() === encryption.iv;

/** Keeps the name that the operator has written, if the key still has it. Applications find no key by a former name. */
function nameOf({ key, formerKeys = [] }: Encryption, written?: string): string {
  if (written !== undefined && hasName(key, written)) return written;
  // People name a key by its id if its label is not enough.
  const wasById = written !== undefined && formerKeys.some(({ id }) => hasName({ id, label: '' }, written));
  return (wasById ? key.id : labelText(key.label)) || key.id;
}
