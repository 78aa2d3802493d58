import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { userVersion } from '../../../../src/primitives/storage/sqlite.ts';
import type { Entry, ItemState } from '../../../../src/records/journal/entry.ts';
import { GroupWriter, openForWriting } from '../../../../src/records/journal/sqlite/commit-group.ts';
import { entryRow } from '../../../../src/records/journal/sqlite/journal-writer.ts';
import { JOURNAL_FILE, versionOf } from '../../../../src/records/journal/sqlite/schema.ts';
import { openJournal } from '../../../../src/records/journal/sqlite/sqlite-journal.ts';
import { A_RUN, aCall, aCheck, aHead, anIntent, anItem, anOutcome } from '../../../support/journal/journal-fixtures.ts';
import { aJournal } from '../../../support/journal/journal-folder.ts';

async function aClosedJournal(version?: number) {
  const { dir, journal } = await aJournal();
  await journal.close();
  const database = openForWriting(join(dir, JOURNAL_FILE));
  onTestFinished(() => database.close());
  if (version !== undefined) database.exec(`PRAGMA user_version = ${version}`);
  return { dir, database };
}

/** An entry of a later release: its state is not known to version 1. */
const LATER = anItem(1, 'of a later release' as ItemState);

describe('the version of a journal', () => {
  it('is 2 if the journal is new, so that older releases do not misread it', async () => {
    expect(userVersion((await aClosedJournal()).database)).toBe(2);
  });

  it('stays 1 while an old journal gets entries that version 1 knows', async () => {
    const { dir, database } = await aClosedJournal(1);
    const journal = await openJournal({ dir, run: A_RUN });
    for (const entry of [anIntent(aCall(1)), anOutcome(aCall(1)), anItem(1, 'replaced')]) await journal.append(entry);
    await journal.resetItems(['replaced'], 2);
    await journal.close();
    expect(userVersion(database)).toBe(1);
  });

  it('rises in the transaction that writes the first entry unknown to version 1', async () => {
    const { dir, database } = await aClosedJournal(1);
    const writer = new GroupWriter({ database, run: A_RUN, dir });
    const row = { ...entryRow({ seq: 3, at: 0, payload: '', closes: 0, entry: aCheck('later') }), version: 2 };
    const group = { rows: [row], hashes: new Uint8Array(32) };
    writer.write(group);
    writer.rollBack();
    expect(userVersion(database)).toBe(1);
    writer.write(group);
    writer.commit();
    expect(userVersion(database)).toBe(2);
  });

  it.each<[string, Entry, number]>([
    ['an entry that version 1 knows', aCheck('a check'), 1],
    ['the head of a new journal', aHead(), 2],
    ['an item in a new state', LATER, 2],
    ['a new kind of entry', { ...aCheck('later'), kind: 'later' } as unknown as Entry, 2],
    ['a call in a new scope', anIntent({ ...aCall(1), scope: 'later' as 'each' }), 2],
  ])('must be right for %s', (_case, entry, version) => {
    expect(versionOf(entry)).toBe(version);
  });
});
