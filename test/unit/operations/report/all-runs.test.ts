import { expect, test } from 'vitest';
import { AllRuns, allRunsCsv, allRunsJson } from '../../../../src/operations/report/all-runs.ts';
import { allRunsPage } from '../../../../src/operations/report/all-runs-page.ts';
import { overviewOf } from '../../../../src/operations/status/overview.ts';
import { readRunRecord } from '../../../../src/operations/status/run-record.ts';
import type { Entry } from '../../../../src/records/journal/entry.ts';
import { anItem, collect } from '../../../support/journal/journal-fixtures.ts';
import { arrived, ledgerAfter, recordedRun, stored } from '../../../support/journal/ledger-runs.ts';
import { aPlanItem, aRecord, aReportJournal } from '../../../support/journal/report-journal.ts';
import { openPage } from '../../../support/journal/report-page.ts';

test('the report on all runs takes the state of each key from the last run that handled it', async () => {
  const all = new AllRuns();
  const addRun = async (run: string, labels: readonly string[], entries: readonly Entry[]): Promise<void> => {
    const journal = await aReportJournal(
      labels.map((label, index) => aPlanItem(index, aRecord(label))),
      entries,
    );
    await all.add({ ...readRunRecord(journal, false), run });
    await journal.close();
  };
  await addRun(
    'first',
    ['arrived', 'refused', 'lost', 'not begun'],
    [anItem(0, 'migrated'), anItem(1, 'failed', { reason: 'busy' }), anItem(2, 'migrated')],
  );
  await addRun(
    'second',
    ['refused', 'arrived', 'lost', 'not begun', 'new'],
    [
      anItem(0, 'migrated'),
      anItem(1, 'skipped', { reason: 'already-there: it is there' }),
      anItem(2, 'needs-attention', { reason: 'verify: no such key' }),
    ],
  );
  all.unreadable.push('Run third cannot be read.');

  const rows = (await collect(allRunsCsv(all))).slice(1).map((line) => line.split(','));
  expect(rows.map((row) => [row[2], row[0], row[7]])).toEqual([
    ['arrived', 'first', 'migrated'],
    ['refused', 'second', 'migrated'],
    ['lost', 'second', 'needs-attention'],
    ['not begun', 'second', 'pending'],
    ['new', 'second', 'pending'],
  ]);
  const json = JSON.parse((await collect(allRunsJson(all))).join('\n'));
  expect(json.items.map(({ run }: { run: string }) => run)).toEqual(rows.map(([run]) => run));
  expect(json).toMatchObject({ runs: [{ run: 'first' }, { run: 'second' }], unreadable: [expect.any(String)] });

  const ledger = await ledgerAfter(
    recordedRun(1, 'copy', [arrived(aRecord('arrived')), stored(aRecord('new'), 'pending')]),
  );
  const overview = overviewOf({ ledger, records: [], unreadable: all.unreadable });
  const build = { version: '1.2.3', commit: 'c0ffee', code: 'ab'.repeat(32) };
  const page = (await collect(allRunsPage(all, { overview, verdicts: [], build }))).join('\n');
  expect(page).toContain('<h1>1 of 2 keys is on the target.</h1>');
  expect(page).toMatch(/keyferry 1\.2\.3.*<code>c0ffee<\/code>/);
  expect(page).toContain('Run third cannot be read.');
  expect(openPage(page).rows()[2]?.slice(0, 3)).toEqual(['lost', 'aes-256', 'needs attention']);
});
