/** Recognises an unfinished conversion whose plan no longer fits its files or their rows. */

import type { FileRow } from '../../../device/built-in/described-files.ts';
import { NO_RENAMES } from '../../../device/built-in/file-record.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../../primitives/errors/or-error.ts';
import { statIfThere } from '../../../primitives/storage/read-file.ts';
import { loadFileJob } from '../../project/file-job.ts';
import { withRecord } from '../../project/read-run.ts';

/** Such a run would fail each of these files, and stop after every failure. A new plan goes by their content. */
export function hasTouchedFiles(home: string, run: string): Promise<boolean> {
  return withRecord(home, run, async (record) => {
    for await (const { item, state, error } of record.items()) {
      const { source } = item;
      const isOpen = state === 'pending' || error?.code === 'file-changed';
      if (!isOpen || source.kind !== 'file' || source.row === undefined) continue;
      const stats = await statIfThere(source.path);
      if (stats !== null && Number(stats.mtimeMs) !== Date.parse(source.row.modified)) return true;
    }
    return false;
  });
}

const cellsOf = ({ values }: FileRow): string => JSON.stringify(Object.entries(values).sort());

/** True if people have corrected or removed the row of a file that the run would still convert by its old row. */
export async function hasCorrectedRows(home: string, run: string, manifest: string | undefined): Promise<boolean> {
  if (manifest === undefined) return false;
  const listed = await (await loadFileJob()).files
    .newOwner('each-time', NO_RENAMES)
    .filesIn(manifest)
    .catch(operatorError);
  // The next plan reports the mistakes of the manifest.
  if (listed instanceof KeyferryError) return false;

  const rows = new Set(listed.flatMap(({ row }) => (row === undefined ? [] : cellsOf(row))));
  return await withRecord(home, run, async (record) => {
    for await (const {
      item: { action, source },
    } of record.items(['pending']))
      if (action === 'move' && source.kind === 'file' && source.row && !rows.has(cellsOf(source.row))) return true;
    return false;
  });
}
