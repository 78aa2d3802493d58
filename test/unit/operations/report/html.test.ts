import { createHash } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { csvReport } from '../../../../src/operations/report/csv.ts';
import { htmlReport } from '../../../../src/operations/report/html.ts';
import { readRunRecord } from '../../../../src/operations/status/run-record.ts';
import { type Entry, VERIFY_CHECK } from '../../../../src/records/journal/entry.ts';
import type { PlanItem } from '../../../../src/records/plans/model.ts';
import { anItem, collect } from '../../../support/journal/journal-fixtures.ts';
import { aPlanItem, aRecord, aReportJournal } from '../../../support/journal/report-journal.ts';
import { openPage, scriptsOf } from '../../../support/journal/report-page.ts';

const started: Entry = {
  kind: 'owner',
  event: 'started',
  pid: 1,
  host: 'vault-1',
  operator: 'auditor',
  version: '0.1.0',
};
const stopped: Entry = { kind: 'owner', event: 'stopped', pid: 1, host: 'vault-1' };
const done: Entry = { kind: 'phase', generation: 1, from: 'moving', to: 'done', reason: null };

async function pageOf(items: readonly PlanItem[], entries: readonly Entry[]): Promise<string> {
  const journal = await aReportJournal(items, entries);
  const page = (await collect(htmlReport(readRunRecord(journal, false)))).join('\n');
  await journal.close();
  return page;
}

const withoutScript = (page: string): string => page.slice(0, page.lastIndexOf('<script>'));

const keysNamed = (...labels: readonly string[]): PlanItem[] =>
  labels.map((label, index) => aPlanItem(index, aRecord(label)));

describe('the report page', () => {
  test('says what happened, what needs attention, and who did it', async () => {
    const detail = { same: 1, different: 1, notCompared: 0 };
    const page = await pageOf(keysNamed('one', 'two', 'three'), [
      started,
      anItem(0, 'migrated'),
      anItem(1, 'migrated'),
      anItem(2, 'failed', { reason: 'the device refused it' }),
      done,
      stopped,
      anItem(1, 'needs-attention', { reason: 'verify: no such key', wasMigrated: true }),
      { kind: 'check', name: VERIFY_CHECK, result: 'failed', detail },
    ]);
    expect(page).toContain('<h1>1 of 3 keys moved, and 2 keys need attention.</h1>');
    expect(page).toMatch(/The comparison of 2026-11-22 .* UTC found 1 key missing or different/);
    expect(page).toMatch(/1 key: failed \(the device refused it\)<\/th><\/tr><tr><td>three<\/td>/);
    expect(page).toContain('auditor on vault-1');
    expect(page).toContain('Operator: auditor');
    expect(page).toContain('not recorded');
    expect(withoutScript(page)).not.toMatch(/NaN|undefined|null|\[object/);
  });

  test('says how many keys the run compared', async () => {
    const verification = { method: 'encrypt-ecb', strength: 'strong', result: 'same' } as const;
    const page = await pageOf(keysNamed('one', 'two'), [
      started,
      anItem(0, 'migrated', { verification }),
      done,
      stopped,
    ]);
    expect(page).toContain('The run compared 1 of 1 key with the source on arrival');
    expect(page).toContain('Nobody has compared them again');
  });

  test('does not ask to compare the keys of a run that has only replaced keys', async () => {
    const page = await pageOf(keysNamed('one'), [started, anItem(0, 'replaced'), done, stopped]);
    expect(page).toContain('No key was moved, so there is nothing to compare.');
    expect(page).not.toContain('Nobody has compared');
  });

  test('of an old run without an operator, and of a run without keys, says so', async () => {
    const old = await pageOf([], [{ kind: 'owner', event: 'started', pid: 1, host: '' }, done]);
    expect(old).toContain('There were only steps that run once, and nothing failed.');
    expect(old).toContain('not recorded on a host that was not recorded');
    expect(withoutScript(old)).not.toMatch(/NaN|undefined|Infinity/);
  });

  test.each([
    ['failed', 'The run failed: 0 of 1 key moved.'],
    ['cancelled', 'The run was cancelled: 0 of 1 key moved.'],
    ['waiting', 'The run is not finished (waiting): 0 of 1 key moved.'],
  ])('never calls a run a success if it is %s', async (to, sentence) => {
    const page = await pageOf(keysNamed('one'), [started, { ...done, to, reason: 'nobody signed' } as Entry, stopped]);
    expect(page).toContain(`<h1>${sentence}</h1>`);
    expect(page).toContain(`The run is ${to}: nobody signed.`);
  });

  test('names the digest of the full list', async () => {
    const journal = await aReportJournal(keysNamed('one'), []);
    const record = readRunRecord(journal, false);
    const csv = (await collect(csvReport(record))).map((line) => `${line}\n`).join('');
    const page = (await collect(htmlReport(record))).join('\n');
    await journal.close();
    expect(page).toContain(createHash('sha256').update(csv).digest('hex'));
  });
});

describe('text from devices', () => {
  const HOSTILE = [
    '</script><script>alert(1)</script>',
    '<img src=x onerror=alert(1)>',
    '"><svg onload=alert(1)>',
    '<!--<script>',
    "'; alert(1); '",
    '${alert(1)}&lt;b&gt;',
  ];

  test('never becomes HTML or script', async () => {
    const harmless = await pageOf(keysNamed(...HOSTILE.map(() => 'x')), [started]);
    const entries = HOSTILE.map((text, index) => anItem(index, 'failed', { reason: text }));
    const leftovers = HOSTILE.map((text): Entry => ({ kind: 'leftover', device: text, object: text, reason: text }));
    const operator: Entry = { ...started, operator: HOSTILE[0], host: HOSTILE[1] ?? '' } as Entry;
    const page = await pageOf(keysNamed(...HOSTILE), [operator, ...entries, ...leftovers]);
    const scripts = scriptsOf(page);
    expect(scripts.map(({ attributes }) => attributes)).toEqual([' id="data" type="application/json"', '']);
    expect(scripts[1]).toEqual(scriptsOf(harmless)[1]);
    expect(page).not.toMatch(/<img|<svg onload|<!--/);
    expect(
      openPage(page)
        .rows()
        .map(([label]) => label),
    ).toEqual(HOSTILE);
  });

  test('shows invisible characters as escapes', async () => {
    const page = await pageOf(keysNamed('pay\u202estnem', 'a\u0000b'), []);
    expect(
      openPage(page)
        .rows()
        .map(([label]) => label),
    ).toEqual(['pay\\u{202e}stnem', 'a\\u{0}b']);
    expect(page).not.toContain('\u202e');
  });
});

describe('the table of keys', () => {
  test('loads nothing, and shows the first 200 of 10,000 keys', async () => {
    const labels = Array.from({ length: 10_000 }, (_, index) => `payments-${index}`);
    const page = await pageOf(keysNamed(...labels), [started, anItem(7, 'failed', { reason: 'refused' })]);
    expect(page).toContain('default-src &#39;none&#39;');
    expect(page).not.toMatch(/ (src|href)=|@import|url\(/);
    const table = openPage(page);
    expect(table.rows()).toHaveLength(200);
    expect(table.matches()).toBe('10,000 keys, the first 200 shown');

    table.search('FAILED payments');
    expect(table.rows()).toEqual([['payments-7', 'aes-256', 'failed', '0a', '', 'a1b2c3', '', 'refused', '']]);
    expect(table.matches()).toBe('1 key');

    table.search('');
    table.sort(0);
    expect(table.rows()[10]?.[0]).toBe('payments-10');
    table.sort(0);
    expect(table.rows()[0]?.[0]).toBe('payments-9999');
  });
});
