/**
 * Finds out which key has written a file after its cut-over. Applications rewrite such files, and people delete their
 * records. A conversion by the old row could then destroy content without an error, so "old" needs a proof.
 */

import { type Encryption, isNameOf, type ReencryptionRecord } from '../../../device/built-in/file-record.ts';
import type { Cells, FileHistory, ListedRow, StateQuestion } from '../../../device/built-in/file-states.ts';
import { dataKeyAlgorithm } from '../../../primitives/formats/encrypted-data/data-key.ts';
import { formOf } from './file-form.ts';
import { FoundFile } from './found-file.ts';
import { hasRowOfVanishedFile, isResultOfOtherPath } from './renamed-files.ts';
import { fitsFirstBlock, type Outcome, tryKey } from './result-proof.ts';
import type { Observation, Writer } from './state.ts';

const cellsIn = (rows: readonly ListedRow[]): Cells | undefined =>
  rows.findLast(({ problem }) => problem === null)?.values;

/** Returns null if nothing shows a cut-over, or if the record describes the file. */
export async function writerOf(seen: Observation, question: StateQuestion): Promise<Writer | null> {
  const { current, isThere, isOriginal, hasResult } = seen.file;
  const { state, record } = current;
  if (state !== 'none' || !isThere || isOriginal || seen.hasMovedOn) return null;
  if (record === null) return question.history ? await withoutRecord(seen, question, question.history) : null;
  const isBeforeCutOver = hasResult && record.replaces === undefined;
  if (!isBeforeCutOver) return await withRecord(seen, question, record);
  const isUnclear =
    hasRivalRow(seen, question, record) && !(await failsIfWrong(seen.file.path, cellsIn(seen.rows) ?? {}));
  return isUnclear ? 'two-rows' : null;
}

export const takesIvFromRow = ({ iv, isIvInFront }: Encryption): boolean => iv !== '' && isIvInFront !== true;

const ivIn = (cells: Cells | undefined): string => cells?.iv?.toLowerCase() ?? '';

/** True if the new manifest may have another key or IV from an application, which a conversion would erase. */
function hasRivalRow(seen: Observation, { history }: StateQuestion, record: ReencryptionRecord): boolean {
  if (seen.whyNewRowIsUnknown !== null) return true;
  // A row with a mistake can still hold the only copy of an IV.
  const [row, newRow] = [cellsIn(seen.rows), seen.newRows.at(-1)?.values];
  if (newRow === undefined || history?.wasListedAs(seen.file.path, newRow)) return false;
  if (newRow.key === row?.key && ivIn(newRow) === ivIn(row)) return false;
  const isRecorded = (version: Encryption): boolean =>
    isNameOf(newRow.key, version) && (version.isIvInFront === true || ivIn(newRow) === version.iv);
  return !isRecorded(record.original) && !isRecorded(record.result);
}

async function withRecord(seen: Observation, question: StateQuestion, record: ReencryptionRecord): Promise<Writer> {
  const { devices, key = record.original.key } = question;
  const attempt = async (recorded: Encryption, cells: Cells = {}): Promise<Outcome> => {
    const { iv = recorded.iv, aad = recorded.aad, sha256 } = cells;
    const encryption = { ...recorded, iv: iv.toLowerCase(), aad: aad.toLowerCase() };
    return (await tryKey(seen.file.path, { encryption, record, devices, sha256 })).outcome;
  };

  const row = cellsIn(seen.rows);
  const tryOldKey = (): Promise<Outcome> => attempt({ ...record.original, key }, row);
  // A key that both devices have decrypts all but the first block under any IV, so only a digest shows which is right.
  const isReplaced = hasOtherMaterial(record);
  const mayBeEither = isReplaced === false && record.result.isIvInFront !== true;
  const hasOtherIv = ivIn(row) !== (ivIn(cellsIn(seen.newRows)) || record.result.iv);
  if (mayBeEither && hasOtherIv && row?.sha256 && (await tryOldKey()) === 'proven') return 'old-key';

  const canProveRow = hasOtherIv && takesIvFromRow(record.result) && (await failsIfWrong(seen.file.path, row ?? {}));
  if (row?.iv !== undefined && canProveRow && (await attempt(record.result, row)) === 'proven') return 'old-row';

  // Only the application knows an IV that it has chosen itself, so its owners write it into a manifest.
  const isIvCertain = !mayBeEither || (showsCutOver(seen, record) && !offersBothIvs(seen, record));
  const withNewKey: Outcome[] = [];
  for (const cells of new Set([undefined, cellsIn(seen.newRows), row])) {
    const outcome = await attempt(record.result, cells);
    if (outcome === 'proven' || (outcome === 'readable' && isIvCertain)) return 'new-key';
    withNewKey.push(outcome);
  }

  const withOldKey = await tryOldKey();
  if (withOldKey === 'proven') return 'old-key';
  if (withOldKey === 'readable' && (isReplaced ?? withNewKey.some((each) => each !== 'untried')))
    return (await isOldIvInDoubt(seen, question, record)) ? 'two-rows' : 'old-key';
  // Some devices unwrap a data key, but cannot compute the digest that would prove it.
  return record.isDataKey === true && withNewKey.includes('untried') ? 'untried' : 'unknown';
}

/** An application can have got the new manifest, and still use the old device. */
async function isOldIvInDoubt(
  seen: Observation,
  question: StateQuestion,
  record: ReencryptionRecord,
): Promise<boolean> {
  if (hasRivalRow(seen, question, record)) return true;
  const { original } = record;
  const [iv, newIv] = [ivIn(cellsIn(seen.rows)), ivIn(cellsIn(seen.newRows))];
  if (!takesIvFromRow(original) || iv !== original.iv || newIv === iv || newIv.length !== iv.length) return false;
  const { devices, key = original.key } = question;
  return !(await fitsFirstBlock(seen.file.path, { encryption: { ...original, key }, record, devices }));
}

/** A result is also missing if somebody has deleted it before its cut-over. */
function showsCutOver({ file, rows, newRows }: Observation, { original, result }: ReencryptionRecord): boolean {
  const newRow = cellsIn(newRows);
  return (
    file.hasOriginal || ivIn(cellsIn(rows)) === result.iv || (newRow !== undefined && ivIn(newRow) !== original.iv)
  );
}

/** True if no manifest says whether the writer has taken the IV from before the cut-over, or the one from after it. */
function offersBothIvs({ rows, newRows }: Observation, { original, result }: ReencryptionRecord): boolean {
  const newIv = ivIn(cellsIn(newRows)) || result.iv;
  return original.iv !== result.iv && ivIn(cellsIn(rows)) === original.iv && [original.iv, result.iv].includes(newIv);
}

/** Returns undefined if the record has no two fingerprints that can be compared. */
export function hasOtherMaterial({ oldKey, newKey }: ReencryptionRecord): boolean | undefined {
  if (!oldKey || !newKey || oldKey.method !== newKey.method || oldKey.salt !== newKey.salt) return undefined;
  return oldKey.value !== newKey.value;
}

async function withoutRecord(seen: Observation, question: StateQuestion, history: FileHistory): Promise<Writer | null> {
  const { path } = seen.file;
  const row = cellsIn(seen.rows);
  if (row === undefined) return null;
  const cutOver = history.cutOverFrom(path, row.key ?? '');
  const digest = cutOver === undefined ? null : await new FoundFile(path).digest();
  if (digest === cutOver?.digest) return 'cut-over';
  if (cutOver === undefined && history.resultsInPlace().size > 0 && !(await failsIfWrong(path, row))) {
    if (await isResultOfOtherPath(path, row, history)) return 'cut-over';
    if (hasRowOfVanishedFile(row, history)) return 'renamed';
  }
  if (seen.whyNewRowIsUnknown !== null) return (await failsIfWrong(path, row)) ? null : 'two-rows';
  // People say that a file is old by removing both its record and its new row. A lost manifest says nothing.
  const newRow = seen.hasNewManifest ? seen.newRows.at(-1)?.values : cutOver && { ...row, iv: cutOver.iv ?? '' };
  if (newRow === undefined) return null;
  // The new manifest also repeats the rows of unconverted files, and people may have corrected those since.
  if (cutOver === undefined && (isSameEncryption(row, newRow, history) || history.wasListedAs(path, newRow)))
    return null;
  if (await failsIfWrong(path, row)) return null;

  const isEdited = cutOver === undefined ? history.wasListedAs(path, row) : ivIn(newRow) !== cutOver.iv;
  if (isEdited) return 'unknown';
  // A person has renamed `NAME.original` back. Its times prove nothing, because a rewritten file can keep them.
  if (digest === cutOver?.originalDigest) return 'old-key';
  // A data key looks random under every key.
  return history.isDataKey ? 'unknown' : await byTrial(path, { row, newRow }, question, history);
}

/** If the key of the new row provably does not read the file, a conversion makes nothing unreadable. */
async function byTrial(
  path: string,
  { row, newRow }: Readonly<Record<'row' | 'newRow', Cells>>,
  { devices }: StateQuestion,
  history: FileHistory,
): Promise<Writer> {
  const attempt = async (side: 'old' | 'new', cells: Cells): Promise<Outcome> => {
    const { key: name = '', algorithm = '', iv = '', aad = '' } = cells;
    const [key, rival] = await history.keysNamed(side, name);
    if (key === undefined || rival !== undefined) return 'untried';
    return (await tryKey(path, { encryption: { key, algorithm, iv, aad }, record: {}, devices })).outcome;
  };
  const withNewKey = await attempt('new', newRow);
  if (withNewKey !== 'refused' && withNewKey !== 'random') return 'unknown';
  const withOldKey = await attempt('old', row);
  return withOldKey === 'readable' || (withOldKey === 'random' && withNewKey === 'refused') ? 'old-key' : 'unknown';
}

/** A conversion gives each whole file a new IV. A data key may keep its IV. */
function isSameEncryption(one: Cells, other: Cells, { isDataKey }: FileHistory): boolean {
  const columns = isDataKey ? ['key', 'algorithm', 'iv'] : ['iv'];
  return columns.every((name) => one[name]?.toLowerCase() === other[name]?.toLowerCase());
}

/** These services refuse a wrong key. A row needs no algorithm only if its key belongs to one of them. */
const OF_SERVICE = /^(?:aws-kms.*|vault-transit)?$/;

/** True if the conversion itself refuses a file that its row does not describe. */
export async function failsIfWrong(path: string, { algorithm = '', sha256 }: Cells): Promise<boolean> {
  if (sha256 !== undefined) return true;
  const { algorithms, isCms } = await formOf(path, { algorithm });
  if (algorithms.length === 0) return isCms !== true && OF_SERVICE.test(algorithm);
  return algorithms.every((name) => name === 'aes-gcm' || dataKeyAlgorithm(name)?.isAuthenticated);
}
