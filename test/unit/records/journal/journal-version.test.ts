import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { userVersion } from '../../../../src/primitives/storage/sqlite.ts';
import { GroupWriter, openForWriting } from '../../../../src/records/journal/sqlite/commit-group.ts';
import { entryRow } from '../../../../src/records/journal/sqlite/journal-writer.ts';
import { JOURNAL_FILE } from '../../../../src/records/journal/sqlite/schema.ts';
import { A_RUN, aCheck } from '../../../support/journal/journal-fixtures.ts';
import { aJournal } from '../../../support/journal/journal-folder.ts';

async function aClosedJournal(version?: number) {
  const { dir, journal } = await aJournal();
  await journal.close();
  const database = openForWriting(join(dir, JOURNAL_FILE));
  onTestFinished(() => database.close());
  if (version !== undefined) database.exec(`PRAGMA user_version = ${version}`);
  return { dir, database };
}

describe('the version of a journal', () => {
  it('is 2 if the journal is new, so that older releases do not misread it', async () => {
    expect(userVersion((await aClosedJournal()).database)).toBe(2);
  });

  it('rises in the transaction that writes the next entry of an old journal', async () => {
    const { dir, database } = await aClosedJournal(1);
    const writer = new GroupWriter({ database, run: A_RUN, dir });
    const row = entryRow({ seq: 3, at: 0, payload: '', closes: 0, entry: aCheck('later') });
    const group = { rows: [row], hashes: new Uint8Array(32) };
    writer.write(group);
    writer.rollBack();
    expect(userVersion(database)).toBe(1);
    writer.write(group);
    writer.commit();
    expect(userVersion(database)).toBe(2);
  });
});
