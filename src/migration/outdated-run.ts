/** Recognises an unfinished conversion whose plan no longer fits its files, as after a new export or checkout. */
import { withRecord } from '../session/project/read-run.ts';
import { statIfThere } from '../storage/read-file.ts';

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
