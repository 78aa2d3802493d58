import { cp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { findRun, shortName } from '../../../../src/operations/project/find-run.ts';
import { openHome } from '../../../../src/primitives/storage/home.ts';
import { openSqlite } from '../../../../src/primitives/storage/sqlite.ts';
import type { Entry } from '../../../../src/records/journal/entry.ts';
import { keyferry } from '../../../support/cli/cli-in-process.ts';
import { aCall, anIntent, anItem, anOutcome } from '../../../support/journal/journal-fixtures.ts';
import { startJournalProcess } from '../../../support/journal/journal-processes.ts';
import { aPlanItem, aRecord, aReportJournal, REPORT_RUN } from '../../../support/journal/report-journal.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

/** The last entries of a process that was killed while it moved keys. */
const AT_WORK: readonly Entry[] = [
  { kind: 'owner', event: 'started', pid: 1, host: '' },
  { kind: 'phase', generation: 1, from: 'planned', to: 'moving', reason: null },
];

describe('a run whose process was killed', () => {
  test('is owned while the process lives and paused afterwards, in every command that shows it', async () => {
    const home = folderOfTest();
    await (await aReportJournal([aPlanItem(0, aRecord('payments-1'))], AT_WORK, home)).close();
    const shown = async (...command: string[]) => (await keyferry([...command, '--json', '--home', home])).json;
    const runs = async () => (await shown('runs')).runs;
    const owner = startJournalProcess('hold', join(home, 'runs', REPORT_RUN));
    await owner.line(1);
    expect(await shown('status')).toMatchObject({ state: 'moving', owned: true });
    expect(await runs()).toMatchObject([{ state: 'moving', owned: true }]);
    expect(await shown('report')).toMatchObject({ state: 'moving' });
    expect((await keyferry(['status', '--home', home])).stdout).toContain('Next: keyferry status latest --watch');

    const watching = shown('status', '--watch');
    owner.signal('SIGKILL');
    const dead = { state: 'paused', reason: expect.stringContaining('ended unexpectedly'), owned: false };
    expect(await watching).toMatchObject(dead);
    expect(await shown('status')).toMatchObject(dead);
    expect(await runs()).toMatchObject([{ state: 'paused', owned: false }]);
    expect(await shown('report')).toMatchObject({ state: 'paused' });
    expect((await keyferry(['status', '--home', home])).stdout).toContain('Next: keyferry resume latest');
  });
});

describe('the name of a run', () => {
  let home = '';
  beforeAll(async () => {
    home = temporaryFolder();
    for (const run of ['20261122-101530-abc123', '20261122-101530-abd999', '20261123-080000-000000'])
      await writeFile(join(await (await openHome(home)).createRun(run), 'journal.db'), '');
  });

  afterAll(() => rm(home, { recursive: true }));

  test.each([
    [undefined, '20261123-080000-000000'],
    ['latest', '20261123-080000-000000'],
    ['20261123', '20261123-080000-000000'],
    ['20261122-101530-abd', '20261122-101530-abd999'],
    ['20261122-101530-abc123', '20261122-101530-abc123'],
    // Reading such a run rejects, and suggests a similar one.
    ['2027', '2027'],
    ['', ''],
  ])('%s means %s', async (name, run) => {
    expect(await findRun(home, name)).toBe(run);
  });

  test('must be long enough to match only one run', async () => {
    await expect(findRun(home, '20261122')).rejects.toMatchObject({
      code: 'run-unknown',
      message: '2 runs begin with 20261122: 20261122-101530-abd999, 20261122-101530-abc123.',
    });
  });

  test('is latest in suggested commands, unless a newer run exists', async () => {
    expect(await shortName(home, '20261123-080000-000000')).toBe('latest');
    expect(await shortName(home, '20261122-101530-abc123')).toBe('20261122-101530-abc123');
  });
});

describe('a journal that somebody changed with SQL', () => {
  const KEYS = 500;
  let sound: string;
  beforeAll(async () => {
    sound = temporaryFolder();
    const keys = Array.from({ length: KEYS }, (_, index) => aPlanItem(index, aRecord(`payments-${index}`)));
    const journal = await aReportJournal(keys, AT_WORK, sound);
    // The last key is still to be moved. All that is altered below is older than the newest 1,000 entries.
    for (let item = 0; item < KEYS - 1; item++) {
      journal.note(anIntent(aCall(item)));
      journal.note(anOutcome(aCall(item)));
      journal.note(anItem(item, 'migrated'));
    }
    await journal.close();
  });
  afterAll(() => rm(sound, { recursive: true }));

  test.each([
    [
      'a changed entry',
      "UPDATE entries SET payload = replace(payload, 'migrated', 'failed') WHERE seq = 100",
      'entry 100 was altered',
    ],
    [
      'a changed line of the plan',
      "UPDATE items SET line = replace(line, 'payments-499', 'payments-007') WHERE idx = 499",
      'the items are not those',
    ],
    ['a changed key state', 'UPDATE states SET state = 1 WHERE idx = 499', 'the state of item 499'],
    ['a removed entry', 'DELETE FROM entries WHERE seq = 100', 'entry 100 is missing'],
    [
      'two exchanged keys',
      'UPDATE items SET line = (SELECT line FROM items other WHERE other.idx = 5 - items.idx) WHERE idx IN (2, 3)',
      'the items are not those',
    ],
    [
      'an entry that was moved to another key',
      'UPDATE entries SET item = 499 WHERE seq = 100',
      'the columns of entry 100',
    ],
  ])('is refused by resume, cancel and verify: %s', async (_, statement, found) => {
    const home = join(folderOfTest(), 'home');
    await cp(sound, home, { recursive: true });
    const database = openSqlite({ path: join(home, 'runs', REPORT_RUN, 'journal.db') });
    database.exec(statement);
    database.close();
    for (const command of [['resume'], ['cancel', '--yes'], ['verify']]) {
      const { code, stderr } = await keyferry([...command, REPORT_RUN, '--home', home, '--json']);
      expect([command, code, stderr]).toEqual([command, 8, expect.stringContaining(found)]);
      expect(JSON.parse(stderr).error.code).toBe('journal-damaged');
    }
  });

  test('is reported as damaged, not as finished, by a resume without a run name', async () => {
    const home = join(folderOfTest(), 'home');
    await cp(sound, home, { recursive: true });
    const database = openSqlite({ path: join(home, 'runs', REPORT_RUN, 'journal.db') });
    database.exec('UPDATE entries SET item = 1 WHERE seq = (SELECT max(seq) FROM entries)');
    database.close();
    const { code, stderr } = await keyferry(['resume', '--home', home, '--json']);
    expect([code, JSON.parse(stderr).error.code]).toEqual([8, 'journal-damaged']);
  });
});
