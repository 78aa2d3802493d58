/**
 * Finds out which key has written a file after its cut-over. Applications rewrite such files, and people delete their
 * records. A conversion by the old row could then destroy content without an error, so "old" needs a proof.
 */
import type { Encryption, ReencryptionRecord } from '../../../device/built-in/file-record.ts';
import type { Cells, FileHistory, ListedRow, StateQuestion } from '../../../device/built-in/file-states.ts';
import { dataKeyAlgorithm } from '../../../formats/encrypted-data/data-key.ts';
import { statIfThere } from '../../../storage/read-file.ts';
import { formOf } from './file-form.ts';
import { isFile } from './reencrypted-file.ts';
import { isCertain, type Outcome, tryKey } from './result-proof.ts';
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
  return isBeforeCutOver ? null : await withRecord(seen, question, record);
}

async function withRecord(seen: Observation, question: StateQuestion, record: ReencryptionRecord): Promise<Writer> {
  const { devices, key = record.original.key } = question;
  const attempt = async (recorded: Encryption, cells: Cells = {}): Promise<Outcome> => {
    const { iv = recorded.iv, aad = recorded.aad, sha256 } = cells;
    const encryption = { ...recorded, iv: iv.toLowerCase(), aad: aad.toLowerCase() };
    return (await tryKey(seen.file.path, { encryption, record, devices, sha256 })).outcome;
  };

  // Only the application knows an IV that it has chosen itself, so its owners write it into a manifest.
  const row = cellsIn(seen.rows);
  const withNewKey: Outcome[] = [];
  for (const cells of new Set([undefined, cellsIn(seen.newRows), row])) {
    const outcome = await attempt(record.result, cells);
    if (isCertain(outcome)) return 'new-key';
    withNewKey.push(outcome);
  }

  const withOldKey = await attempt({ ...record.original, key }, row);
  if (withOldKey === 'proven') return 'old-key';
  // A key that both devices have decrypts all but the first block under any IV.
  const isRefused = withNewKey.includes('refused') && !withNewKey.includes('random');
  const isReplaced = hasOtherMaterial(record) ?? isRefused;
  if (isReplaced && (withOldKey === 'readable' || (withOldKey === 'random' && isRefused))) return 'old-key';
  return record.isDataKey === true && withNewKey.every((each) => each === 'untried') ? 'untried' : 'unknown';
}

/** Returns undefined if the record has no two fingerprints that can be compared. */
function hasOtherMaterial({ oldKey, newKey }: ReencryptionRecord): boolean | undefined {
  if (!oldKey || !newKey || oldKey.method !== newKey.method || oldKey.salt !== newKey.salt) return undefined;
  return oldKey.value !== newKey.value;
}

async function withoutRecord(
  { file: { path }, rows, newRows }: Observation,
  { devices }: StateQuestion,
  history: FileHistory,
): Promise<Writer | null> {
  const [row, newRow] = [cellsIn(rows), newRows.at(-1)?.values];
  if (row === undefined) return null;
  const cutOver = history.cutOverFrom(path, row.key ?? '');
  if (cutOver?.digest !== undefined && (await hasContent(path, cutOver.digest))) return 'cut-over';
  // People who have put the old file back by hand say so by removing both its record and its new row.
  if (newRow === undefined) return null;
  // The new manifest also repeats the rows of unconverted files, and people may have corrected those since.
  if (cutOver === undefined && (isSameEncryption(row, newRow, history) || history.wasListedAs(path, newRow)))
    return null;
  if (await failsIfWrong(path, row)) return null;
  // A data key looks random under every key.
  if (history.isDataKey) return 'unknown';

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

/** True if the conversion itself refuses a file that its row does not describe. */
async function failsIfWrong(path: string, { algorithm = '', sha256 }: Cells): Promise<boolean> {
  if (sha256 !== undefined) return true;
  const { algorithms } = await formOf(path, { algorithm });
  return algorithms.every((name) => name === 'aes-gcm' || dataKeyAlgorithm(name)?.isAuthenticated);
}

async function hasContent(path: string, sha256: string): Promise<boolean> {
  const size = Number((await statIfThere(path))?.size);
  return await isFile(path, { size, sha256, modified: '', inode: '' });
}
