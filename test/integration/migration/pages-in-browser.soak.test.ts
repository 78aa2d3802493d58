/** Opens the HTML pages in Chromium, to test them as people see them. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { serveLivePage } from '../../../src/cli/views/live-page.ts';
import { type SurveyedDevice, surveyPage } from '../../../src/operations/migration/survey/survey-page.ts';
import { AllRuns } from '../../../src/operations/report/all-runs.ts';
import { allRunsPage } from '../../../src/operations/report/all-runs-page.ts';
import { htmlReport } from '../../../src/operations/report/html.ts';
import { html } from '../../../src/operations/report/markup.ts';
import { pageLines } from '../../../src/operations/report/page.ts';
import { planPage } from '../../../src/operations/report/plan-page.ts';
import { overviewOf } from '../../../src/operations/status/overview.ts';
import { type RunRecord, readRunRecord } from '../../../src/operations/status/run-record.ts';
import { readable } from '../../../src/primitives/keys/key-record.ts';
import { type Entry, VERIFY_CHECK } from '../../../src/records/journal/entry.ts';
import { type Browser, startBrowser } from '../../support/journal/browser.ts';
import { anItem, collect } from '../../support/journal/journal-fixtures.ts';
import { ledgerAfter, recordedRun } from '../../support/journal/ledger-runs.ts';
import { aPlanHead, aPlanItem, aRecord, aReportJournal } from '../../support/journal/report-journal.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const KEYS = 10_000;
const LABELS = "[...document.querySelectorAll('#rows tr')].map((row) => row.cells[0].textContent)";
/** Chromium needs minutes on a busy machine. */
const PATIENCE = { timeout: 300_000 };
/** In CSS pixels, which are 1/96 inch. A4 paper is 210 mm wide and has two margins of 16 mm. */
const PAPER_WIDTH = Math.floor(((210 - 32) / 25.4) * 96);

const session = { pid: 1, host: 'vault-1', operator: 'auditor', version: '0.1.0' };
const items = Array.from({ length: KEYS }, (_, index) => aPlanItem(index, aRecord(`payments-${index}`)));

let dir: string;
let browser: Browser;
beforeAll(async () => {
  dir = temporaryFolder();
  browser = await startBrowser();
}, PATIENCE.timeout);
afterAll(async () => {
  await browser.close();
  rmSync(dir, { recursive: true });
});

function saved(name: string, text: string): string {
  writeFileSync(join(dir, name), text);
  return pathToFileURL(join(dir, name)).href;
}

/** A run with a pause, failures, an approval, and a comparison that found a missing key. */
async function pageOfRun(
  change: (record: RunRecord) => RunRecord = (record) => record,
  isLive = false,
): Promise<string> {
  const entries: readonly Entry[] = [
    { kind: 'owner', event: 'started', ...session },
    ...items.slice(0, 50).map(({ index }) => anItem(index, 'migrated')),
    { kind: 'owner', event: 'stopped', ...session },
    { kind: 'owner', event: 'started', ...session },
    anItem(50, 'failed', { reason: '<script>alert("a label from a device")</script>' }),
    anItem(51, 'migrated'),
    { kind: 'phase', generation: 1, from: 'moving', to: 'done', reason: null },
    { kind: 'owner', event: 'stopped', ...session },
    anItem(51, 'needs-attention', { reason: 'verify: no such key', wasMigrated: true }),
    { kind: 'check', name: VERIFY_CHECK, result: 'failed', detail: { same: 50, different: 1, notCompared: 0 } },
  ];
  const journal = await aReportJournal(items, entries);
  const record = readRunRecord(journal, false);
  const request = { generation: 1, step: 'arrived', quorum: 1, nonce: '0a', expiresAt: record.startedAt };
  const approvals = {
    ...record.approvals,
    records: [{ state: 'granted' as const, request, approvers: ['custodian'], earlier: [] }],
  };
  const page = (await collect(htmlReport(change({ ...record, approvals }), { isLive }))).join('\n');
  await journal.close();
  return page;
}

describe('the report page', () => {
  test('needs no network, and can be searched and sorted', PATIENCE, async () => {
    const page = await browser.open(saved('report.html', await pageOfRun()));
    const loaded = await page.evaluate<number>("performance.getEntriesByType('navigation')[0].loadEventEnd");
    process.stderr.write(`Chromium loaded a report of ${KEYS} keys in ${Math.round(loaded)} ms\n`);
    expect(await page.evaluate('document.body.innerText')).toMatch(
      /50 of 10,000 keys moved, and 2 keys need attention[\s\S]*Witness: custodian/,
    );
    expect(await page.evaluate(LABELS)).toHaveLength(200);

    const search = (text: string): Promise<void> =>
      page.evaluate(
        `document.getElementById('search').value = '${text}'; document.getElementById('search').dispatchEvent(new Event('input'))`,
      );
    await search('FAILED payments');
    expect(await page.evaluate(LABELS)).toEqual(['payments-50']);
    await search('');
    const click = "document.querySelector('th[data-column] button').click()";
    await page.evaluate(`${click}; ${click}`);
    expect(await page.evaluate(`${LABELS}[0]`)).toBe(`payments-${KEYS - 1}`);

    expect(page.requests).toEqual([]);
    expect(page.errors).toEqual([]);
  });

  soakTest(
    'fits on A4 paper with the problems, the keys that did not move and the lines to sign, but without the list of all keys',
    PATIENCE,
    async () => {
      const page = await browser.open(saved('report.html', await pageOfRun()));
      const pdf = Buffer.from(
        String((await page.send('Page.printToPDF', { preferCSSPageSize: true })).data),
        'base64',
      ).toString('latin1');
      const sizes = [...pdf.matchAll(/\/MediaBox \[0 0 ([\d.]+) ([\d.]+)\]/g)].map(([, width, height]) =>
        [width, height].map((points) => Math.round((Number(points) / 72) * 25.4)),
      );
      expect(sizes.length).toBeGreaterThan(0);
      // Almost all of these keys did not move. The paper names the first two thousand.
      expect(sizes.length).toBeLessThan(60);
      expect(new Set(sizes.map(String))).toEqual(new Set(['210,297']));

      await page.send('Emulation.setEmulatedMedia', { media: 'print' });
      await page.send('Emulation.setDeviceMetricsOverride', {
        width: PAPER_WIDTH,
        height: 1000,
        deviceScaleFactor: 1,
        mobile: false,
      });
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(PAPER_WIDTH);
      const printed = await page.evaluate('document.body.innerText');
      expect(printed).toMatch(/no such key[\s\S]*Signatures[\s\S]*SHA-256[\s\S]*Operator: auditor/);
      expect(printed).not.toContain('All keys');
    },
  );

  soakTest('follows a run, keeps the search text, and shows the final report when the run ends', PATIENCE, async () => {
    const moving = (moved: number) => (record: RunRecord) => ({
      ...record,
      state: 'moving',
      isOwned: true,
      counts: { ...record.counts, migrated: moved },
    });
    const live = await serveLivePage(await pageOfRun(moving(1), true));
    const elsewhere = await fetch(new URL('/', live.address));
    expect([elsewhere.status, await elsewhere.text()]).toEqual([404, '']);

    const page = await browser.open(live.address);
    await page.evaluate("document.getElementById('search').value = 'payments-50'");
    live.show(await pageOfRun(moving(2), true));
    await page.until("document.querySelector('h1').textContent.includes('2 of 10,000 keys moved')");
    expect(await page.evaluate('document.getElementById("live").textContent')).toBe('This page follows the run.');
    expect(await page.evaluate(`${LABELS}[0]`)).toBe('payments-50');

    await live.close(await pageOfRun());
    await page.until("document.querySelector('h1').textContent.startsWith('50 of')");
    await page.until('document.getElementById("live").textContent === ""');
    expect(page.errors).toEqual([]);
    await expect(fetch(live.address)).rejects.toThrow();
  });
});

describe('pages with long labels, with text in other scripts and with line breaks', () => {
  const LABELS_OF_PEOPLE = [
    'the-key-of-the-card-personalisation-system-of-the-data-centre-in-Frankfurt-number-0001',
    'K'.repeat(120),
    '支付密钥主控制系统东京数据中心支付密钥主控制系统东京数据中心',
    'one line\nanother <b>line</b>',
  ];
  const records = LABELS_OF_PEOPLE.map((label, index) => aRecord(label, { id: `${index}`.padStart(32, 'ab') }));
  const staying = records.map((record, index) =>
    aPlanItem(index, record, { action: 'skip', reason: 'not extractable' }),
  );

  async function ofAllRuns(): Promise<AsyncIterable<string>> {
    const journal = await aReportJournal(
      staying,
      staying.map(({ index }) => anItem(index, 'skipped', { reason: 'not extractable' })),
    );
    const all = new AllRuns();
    await all.add(readRunRecord(journal, false));
    await journal.close();
    const ledger = await ledgerAfter(
      recordedRun(
        1,
        'copy',
        all.latest.all.map(({ stored }) => stored),
      ),
    );
    const overview = overviewOf({ ledger, records: all.records, unreadable: [] });
    return allRunsPage(all, { overview, verdicts: [], build: { version: '1', commit: null, code: 'ab'.repeat(32) } });
  }
  const survey: SurveyedDevice = {
    device: {
      name: 'lab',
      label: 'token',
      serial: 'S1',
      manufacturer: 'maker',
      model: 'model',
      trust: 'simulated',
    },
    targets: ['cloud'],
    simulated: ['lab'],
    keys: records.map((record) => ({ record, route: 're-encrypt', reason: 'not extractable', concerns: [] })),
    at: new Date(0),
    list: { command: 'survey lab --format csv', sha256: 'ab'.repeat(32) },
  };
  const summary = { total: staying.length, move: 0, skip: staying.length, block: 0, duplicate: 0 };
  const PAGES = {
    plan: () => planPage({ head: aPlanHead({ summary }), items: staying }),
    survey: () => surveyPage(survey),
    'all runs': ofAllRuns,
  };

  test.each(everyNth(3, Object.entries(PAGES)))(
    'the page of %s cuts nothing off, on a small screen and on paper',
    PATIENCE,
    async (name, write) => {
      const page = await browser.open(saved(`${name}.html`, (await collect(await write())).join('\n')));
      for (const [media, width] of [
        ['screen', 800],
        ['print', PAPER_WIDTH],
      ] as const) {
        await page.send('Emulation.setEmulatedMedia', { media });
        await page.send('Emulation.setDeviceMetricsOverride', {
          width,
          height: 1000,
          deviceScaleFactor: 1,
          mobile: false,
        });
        const cut =
          "[...document.querySelectorAll('html, .wide, td')].filter((part) => part.scrollWidth > part.clientWidth + 1)";
        expect(await page.evaluate(`${cut}.map((part) => part.textContent.slice(0, 80))`), media).toEqual([]);
      }
      const printed = await page.evaluate('document.body.innerText');
      for (const label of LABELS_OF_PEOPLE) expect(printed).toContain(readable(label));
      expect(printed).toMatch(/4 keys: .*\s*.*not extractable[\s\S]*token[\s\S]*[\da-f]{64}/);
      expect(page.errors).toEqual([]);
    },
  );
});

soakTest('all columns of the keys of a whole migration fit into a window of 1,200 pixels', PATIENCE, async () => {
  const row = {
    Label: 'payments-master-0001',
    Type: 'aes-256',
    State: 'already there (cluster)',
    'Source id': 'ab'.repeat(16),
    'Target id': 'ab'.repeat(16),
    KCV: 'a63056',
    'Compared by': 'encrypt-ecb (same)',
    Why: 'private keys are not wrappable by partition policy',
    URI: 'pkcs11:serial=SIM3829c0e64462;object=payments-master-0001;type=secret-key',
    Wave: 'second wave',
    Owner: 'PKI Operations',
    Run: '20261231-020119-02eeaf',
  };
  const lines = pageLines({
    title: 'Keys',
    subtitle: '',
    sentence: 'Keys',
    shares: [],
    sections: [],
    columns: Object.keys(row),
    keys: [row],
    rowOf: (key) => ({ style: 'moved', cells: Object.values(key) }),
    closing: ['End', html``],
  });
  const page = await browser.open(saved('wide.html', [...lines].join('\n')));
  await page.send('Emulation.setDeviceMetricsOverride', {
    width: 1200,
    height: 900,
    deviceScaleFactor: 1,
    mobile: false,
  });
  expect(await page.evaluate(LABELS)).toEqual([row.Label]);
  const hidden = "document.querySelector('.wide').scrollWidth - document.querySelector('.wide').clientWidth";
  expect(await page.evaluate(hidden)).toBe(0);
});

test('the page of a plan needs no network either', PATIENCE, async () => {
  const head = aPlanHead({ summary: { total: KEYS, move: KEYS, skip: 0, block: 0, duplicate: 0 } });
  const page = await browser.open(saved('plan.html', (await collect(planPage({ head, items }))).join('\n')));
  expect(await page.evaluate('document.body.innerText')).toMatch(/10,000 of 10,000 keys will move[\s\S]*Approved by/);
  expect(await page.evaluate(LABELS)).toHaveLength(200);
  expect([page.requests, page.errors]).toEqual([[], []]);
});
