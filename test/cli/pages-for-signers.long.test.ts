/** The pages of a migration answer the first questions of a change board and of an auditor. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

/** Returns the words of a page, without its style sheet and its script. */
const textOf = (page: string): string =>
  page
    .slice(page.indexOf('<body'), page.indexOf('<script'))
    .replace(/<[^>]+>/g, ' ')
    .replace(/\s+/g, ' ');

const wholePage = async (fixture: MigrationFixture): Promise<string> =>
  textOf((await fixture.keyferry('overview', '--format', 'html')).stdout);

soakTest('the plan and the evidence of a signed migration with waves and a replaced key', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 2);
  await fixture.fill('data-', 1, { isExportable: false });
  fixture.write('keys.csv', 'label,wave,Owner\npay-0001,pilot,<R&D>\npay-0002,rest,Cards\ndata-0001,REST,Archive\n');
  const inputs = 'inputs: { wrapping_bits: 2048, elsewhere: "nothing, says Security office" }';
  const decisions = 'decisions: [{ keys: [data-0001], extractable: true }]';
  fixture.describe(`keys: keys.csv\napproval: { quorum: 2 }\n${inputs}\n${decisions}`);
  const { digest } = await fixture.migrate(0, '--out', 'all.plan');

  const plan = textOf((await fixture.keyferry('plan', 'show', 'all.plan', '--format', 'html')).stdout);
  const summary = plan.slice(0, plan.indexOf('Signatures'));
  expect(summary).toContain('2 of 3 objects will be copied, and 1 will be replaced.');
  expect(summary).toContain('2 will be copied 1 will be replaced by new keys');
  expect(summary).toContain('pilot 1 0 &lt;R&amp;D&gt; REST 1 1 Archive, Cards');
  expect(summary).toMatch(new RegExp(`source old device .* SIM\\w+ .* Duration About .* Digest ${digest}`));
  expect(summary).toMatch(/How to back out .* deletes the copies .* keeps the successors.* needs new signatures/);
  expect(summary).not.toMatch(/original files|cannot be decrypted|Nothing/);
  expect(summary).toContain('What stays behind on source 1 old key (data-0001)');

  await fixture.sign('all.plan');
  const { runs } = await fixture.migrate(0, 'all.plan');
  await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
  const evidence = textOf(readFileSync(join(fixture.dir, 'evidence', 'report.html'), 'utf8'));
  const [answers = ''] = evidence.split('What needs attention');
  expect(answers).toContain('source can go in this rehearsal. This says nothing about real devices.');
  expect(answers).toContain(`${digest} Signed by admin1, admin2. 2 runs followed this plan.`);
  expect(answers).toContain('admin1, admin2, with 2 signatures in total');
  expect(answers).toContain('No recorded run has a step that is marked as exposing plaintext.');
  expect(answers).toMatch(/2 exportable copies on target .*: pay-0001, pay-0002\. .*1 exportable successor on target/);
  expect(evidence).toMatch(/Wave Moved Replaced Owners pilot 1 0 &lt;R&amp;D&gt; rest 1 1 Archive, Cards/);
  expect(evidence.match(/approved \(2 of 2\)/g)).toHaveLength(1);
  const { code } = JSON.parse(readFileSync(join(fixture.dir, 'evidence', 'build.json'), 'utf8'));
  expect(evidence).toContain(`Digest of the code ${code}`);
  const ofRun = textOf((await fixture.keyferry('report', '--format', 'html')).stdout);
  expect(ofRun).toContain(`Digest of the migration’s plan ${digest}`);
  expect(evidence + ofRun).not.toMatch(/prepare_\d/);

  const verify = ['evidence', 'verify', 'evidence', '--key', 'admin1.pem'];
  expect((await fixture.keyferry(...verify)).stdout).toContain('with 2 valid approvals');
  expect(await fixture.json(0, ...verify)).toMatchObject({ approvals: 4 });

  await fixture.json(0, 'rollback', String(runs[0]?.run), '--yes');
  const afterRollback = await wholePage(fixture);
  expect(afterRollback).toMatch(/No current check shows that source can go\..* is outdated, because/);
  expect(afterRollback).not.toMatch(/exportable copies on|source can go in/);
  await fixture.json(5, 'check');
  expect(await wholePage(fixture)).toMatch(/source cannot go yet\..*What needs attention .*Keep source, because/);
});

test('the page gives no verdict without a check', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 1);
  await fixture.json(0, 'run', 'to-hsm', '--yes', '-i', 'wrapping_bits=2048');
  const page = await wholePage(fixture);
  expect(page).toContain('No check of source is recorded, so nothing here shows that it can go.');
  expect(page).toContain('No run has followed a saved plan of the whole migration.');
  expect(page).toContain('Runs have created 1 exportable copy on target');
  expect(page).toContain('What needs attention Keep source until a new check says that it can go.');
});
