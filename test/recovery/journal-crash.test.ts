/**
 * Kills processes with kill -9 while they append to a journal. Also tests that a run always has at most one owner, even
 * if processes are stopped or killed.
 */
import { describe, expect, it } from 'vitest';
import { lockRun } from '../../src/records/journal/run-lock.ts';
import { openJournal } from '../../src/records/journal/sqlite/sqlite-journal.ts';
import { A_RUN, collect } from '../support/journal/journal-fixtures.ts';
import { aJournal } from '../support/journal/journal-folder.ts';
import { startJournalProcess } from '../support/journal/journal-processes.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

describe('a journal whose owner is killed', () => {
  it.each([5, 40, 230])('still has all entries that were reported as durable, after %i items', async (items) => {
    const { dir, journal } = await aJournal(5_000);
    await journal.close();
    const owner = startJournalProcess('append', dir);
    await owner.line(1 + items);
    owner.signal('SIGKILL');
    await owner.ended();

    const lock = await lockRun(dir, A_RUN);
    const opened = await openJournal({ dir, run: A_RUN });
    await expect(opened.verifyChain()).resolves.toBeDefined();
    const migrated = new Set((await collect(opened.items(['migrated']))).map(({ item }) => item.index));
    const reported = owner.lines.slice(1).map(Number);
    expect(reported.length).toBeGreaterThanOrEqual(items);
    expect(reported.filter((item) => !migrated.has(item))).toEqual([]);
    expect(opened.counts().migrated).toBe(migrated.size);
    expect([...opened.openIntents()].length).toBeLessThanOrEqual(16);
    await opened.close();
    lock.release();
  });
});

describe('the lock of a run', () => {
  it('is held through SIGSTOP, names its holder, and is free after kill -9', async () => {
    const dir = folderOfTest();
    const owner = startJournalProcess('hold', dir);
    expect(await owner.line(1)).toBe('ready');
    owner.signal('SIGSTOP');

    const second = startJournalProcess('hold', dir);
    expect(await second.line(1)).toContain(`run-held Process ${owner.pid} on `);
    await second.ended();
    await expect(lockRun(dir, A_RUN)).rejects.toMatchObject({ code: 'run-held', exitCode: 6 });

    owner.signal('SIGKILL');
    await owner.ended();
    const lock = await lockRun(dir, A_RUN);
    const third = startJournalProcess('hold', dir);
    expect(await third.line(1)).toContain(`run-held Process ${process.pid} on `);
    await third.ended();
    lock.release();
  });
});
