/** Creates journals on disk that are deleted after each test. */
import type { Journal } from '../../../src/records/journal/journal.ts';
import type { JournalTuning } from '../../../src/records/journal/sqlite/journal-writer.ts';
import { createJournal } from '../../../src/records/journal/sqlite/sqlite-journal.ts';
import { folderOfTest } from '../runner/test-folders.ts';
import { A_RUN, aHead, planItems } from './journal-fixtures.ts';

/** Only inside of a test. */
export async function aJournal(
  items = 10,
  tuning: JournalTuning = {},
): Promise<{ readonly dir: string; readonly journal: Journal }> {
  const dir = folderOfTest();
  return { dir, journal: await createJournal({ dir, run: A_RUN, head: aHead(), items: planItems(items), ...tuning }) };
}
