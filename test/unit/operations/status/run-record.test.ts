import { describe, expect, test } from 'vitest';
import { jsonReport } from '../../../../src/operations/report/json.ts';
import { isOver, machineEvents, readRunRecord } from '../../../../src/operations/status/run-record.ts';
import type { Entry } from '../../../../src/records/journal/entry.ts';
import { collect } from '../../../support/journal/journal-fixtures.ts';
import { aPlanItem, aRecord, aReportJournal, REPORT_RUN } from '../../../support/journal/report-journal.ts';

const owner = (event: 'started' | 'stopped'): Entry => ({ kind: 'owner', event, pid: 1, host: 'here' });
const helper = (event: 'started' | 'lost' | 'stopped', pid: number, reason: string | null = null): Entry =>
  event === 'started'
    ? { kind: 'helper', event, pid, host: `host-${pid}`, operator: 'duty', version: '0.1.0', clockAheadMs: pid * 1000 }
    : { kind: 'helper', event, pid, host: `host-${pid}`, reason };
const phase = (from: string, to: string, reason: string | null = null): Entry => ({
  kind: 'phase',
  generation: 1,
  from,
  to,
  reason,
});
const made: Entry = {
  kind: 'outcome',
  call: { generation: 1, scope: 'prepare', item: null, step: 'pair', attempt: 1 },
  result: 'applied',
  settled: true,
  outputs: { private_key: { kind: 'key', device: 'target', locator: aRecord('wrap').locator } },
  error: null,
};
const items = [aPlanItem(0, aRecord('payments-1')), aPlanItem(1, aRecord('ff00', { labelIsHex: true }))];

const seconds = (at: number): string => String(new Date(at).getUTCSeconds());

describe('readRunRecord', () => {
  test('a run in the middle: its phase while a process has it, paused once that was killed, and what it holds', async () => {
    const journal = await aReportJournal(items, [
      owner('started'),
      phase('planned', 'preparing'),
      made,
      phase('preparing', 'moving'),
    ]);
    const owned = readRunRecord(journal, true);
    const record = readRunRecord(journal, false);
    const unknown = readRunRecord(journal, null);
    const report = JSON.parse((await collect(jsonReport(readRunRecord(journal, false)))).join('\n')) as unknown;
    await journal.close();
    expect(owned).toMatchObject({ run: REPORT_RUN, state: 'moving', reason: null, isOwned: true, leftovers: [] });
    const reason = 'its process on here ended unexpectedly; last phase: moving';
    expect(record).toMatchObject({ state: 'paused', reason, isOwned: false });
    expect(report).toMatchObject({ state: 'paused', reason });
    expect(unknown).toMatchObject({ state: 'moving', isOwned: false, isOutdated: true, sessions: [{ lostAt: null }] });
    expect(record.held).toMatchObject([
      {
        device: 'target',
        object: 'secret key (aes) label "wrap" id 0a',
        reason: 'held by this run until it ends; resume or cancel it',
      },
    ]);
    expect(isOver(record.state)).toBe(false);
  });

  test('a run that is over holds nothing, and counts only the time under an owner', async () => {
    const journal = await aReportJournal(items, [
      owner('started'),
      made,
      owner('stopped'),
      owner('started'),
      phase('moving', 'done'),
      { kind: 'leftover', device: 'target', object: 'secret aes "wrap"', reason: 'refused' },
      owner('stopped'),
    ]);
    const record = readRunRecord(journal, false);
    await journal.close();
    expect(record).toMatchObject({ state: 'done', isOwned: false, held: [], seconds: 5 });
    expect(record.leftovers).toEqual([{ device: 'target', object: 'secret aes "wrap"', reason: 'refused' }]);
  });

  test('a process that was killed has worked until its last call, and the next one says who it is', async () => {
    const next: Entry = { kind: 'owner', event: 'started', pid: 2, host: 'there', clockAheadMs: -4_999 };
    const check: Entry = { kind: 'check', name: 'verify', result: 'passed', detail: {} };
    const journal = await aReportJournal(items, [owner('started'), made, made, made, check, next, owner('stopped')]);
    const record = readRunRecord(journal, false);
    await journal.close();
    expect(record.seconds).toBe(4);
    expect(machineEvents(record, seconds)).toEqual([
      'The process on here ended unexpectedly at about 36. there continued the run at 38.',
    ]);
  });

  test('tells which machines were lost, gave up or had a wrong clock', async () => {
    const left: Entry = { kind: 'owner', event: 'stopped', pid: 1, host: 'here', handover: 'the device is gone' };
    const journal = await aReportJournal(items, [
      ...[
        owner('started'),
        phase('planned', 'moving'),
        helper('started', 3),
        helper('started', 4),
        helper('started', 5),
      ],
      ...[helper('lost', 3), helper('stopped', 4, 'no key could be moved'), helper('stopped', 5), left],
    ]);
    const abandoned = readRunRecord(journal, false);
    await journal.append(owner('started'));
    const record = readRunRecord(journal, true);
    await journal.close();
    expect(abandoned).toMatchObject({
      state: 'paused',
      reason: 'here left the run to other machines: the device is gone',
    });
    expect(machineEvents(record, seconds)).toEqual([
      'The clock of host-5 was 5 s ahead of the clock of the database, and so are its times.',
      'host-3 was lost before 38. Other machines took its keys.',
      'host-4 left its keys to other machines at 39: no key could be moved.',
      'here left the run at 41, because: the device is gone. Another process continued the run at 42.',
    ]);
  });

  test('says why a run stopped', async () => {
    const journal = await aReportJournal(items, [phase('moving', 'paused', 'too many keys failed')]);
    expect(readRunRecord(journal, false)).toMatchObject({ state: 'paused', reason: 'too many keys failed' });
    await journal.close();
  });
});

describe('jsonReport', () => {
  test('is one document with the run, every item and every check', async () => {
    const check: Entry = { kind: 'check', name: 'canary', result: 'passed', detail: { key: 'x' } };
    const journal = await aReportJournal(items, [owner('started'), check, phase('moving', 'done'), owner('stopped')]);
    const report: unknown = JSON.parse((await collect(jsonReport(readRunRecord(journal, false)))).join('\n'));
    await journal.close();
    expect(report).toMatchObject({
      run: REPORT_RUN,
      state: 'done',
      summary: { total: 2, migrated: 0, skipped: 0, failed: 0, pending: 2, needsAttention: 0 },
      plan: { playbook: 'a-to-b', digest: 'ab'.repeat(32) },
      items: [
        { key: '0000000000000000', label: 'payments-1', state: 'pending', source: { kcv: 'a1b2c3' }, target: null },
        { key: '0000000000000001', labelHex: 'ff00' },
      ],
      checks: expect.arrayContaining([
        expect.objectContaining({ name: 'canary', result: 'passed', detail: { key: 'x' } }),
      ]),
    });
  });

  test('is a document without items too', async () => {
    const journal = await aReportJournal([], []);
    expect(JSON.parse((await collect(jsonReport(readRunRecord(journal, false)))).join('\n'))).toMatchObject({
      items: [],
    });
    await journal.close();
  });
});
