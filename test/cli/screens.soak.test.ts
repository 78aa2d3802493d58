/** The screens and pages say what cannot be undone, and their counts agree. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { storeInHsm } from '../sequences/device-keys.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const QUICK = 'inputs: { wrapping_bits: 2048 }';

async function withKeysAndPairs(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 3);
  await fixture.json(0, 'simulator', 'fill', 'source', '--count', '2', '--type', 'ec-p256', '--prefix', 'web-');
  fixture.describe(QUICK);
  return fixture;
}

/** Returns all that a wide terminal shows. */
async function onTerminal({ dir }: MigrationFixture, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await runCli(args, { cwd: dir, columns: 400 });
  return stdout + stderr;
}

const ROUTINE = [/always-sensitive/, /has 1 certificate/];

test('a plan says what cannot be undone, and shows the routine only with --verbose', async () => {
  const fixture = await withKeysAndPairs();
  const locked = 'Cannot be undone\n  - The copies of 5 keys can never be exported again.';
  const plan = await onTerminal(fixture, 'plan', 'to-hsm', '-i', 'wrapping_bits=2048', '-i', 'extractable=false');
  expect(plan).toContain(locked);
  for (const pattern of [...ROUTINE, /throw-away/, /of 7 keys/]) expect(plan).not.toMatch(pattern);
  const verbose = await onTerminal(fixture, 'migrate', '--dry-run', '--verbose');
  for (const pattern of ROUTINE) expect(verbose).toMatch(pattern);
  const short = await onTerminal(fixture, 'migrate', '--dry-run');
  expect((await fixture.keyferry('migrate', '--dry-run')).stdout).toBe(short);
  expect(short).not.toContain('Cannot be undone');

  fixture.describe('inputs: { wrapping_bits: 2048, extractable: false }');
  const migrated = await onTerminal(fixture, 'migrate', '--yes');
  expect(migrated).toContain(locked);
  for (const pattern of [...ROUTINE, /canary:/]) expect(migrated).not.toMatch(pattern);

  expect(await onTerminal(fixture, 'retire', '--step', '1', '--yes', '--verbose')).toMatch(
    /restrict +5 keys.*canary:/s,
  );
  expect(await onTerminal(fixture, 'retire', '--step', '2', '--yes')).toMatch(/disable +3 keys.*skip +2 keys/s);
  const third = ['retire', '--step', '3', '--skip-wait', '--dry-run'];
  expect(await onTerminal(fixture, ...third)).toMatch(
    /Nobody has said what else is encrypted.*decisions:.*elsewhere:/s,
  );
});

soakTest('a device has one total, and its survey names what the routes do not show', async () => {
  const fixture = await withKeysAndPairs();
  await storeInHsm(join(fixture.dir, 'simulated/source'), 'config', Buffer.from('active=payments-0001'));
  await fixture.json(0, 'simulator', 'fill', 'source', '--count', '1', '--prefix', 'web-');
  fixture.describe('keys: keys.csv');
  fixture.write('keys.csv', 'label\npayments-0001\npayments-0002\npayments-0003\n');
  expect(await onTerminal(fixture, 'keys', 'source')).toMatch(/\n6 keys, not counting 2 public keys\n$/);
  expect(await onTerminal(fixture, 'check')).toContain('of 7 objects');
  const summary = await onTerminal(fixture, 'survey', 'source');
  const page = await onTerminal(fixture, 'survey', 'source', '--format', 'html');
  expect(summary).toMatch(/^source .* 6 keys/);
  for (const text of [summary, page]) {
    expect(text).toContain('keys.csv leaves out 3 keys: web-0001, web-0001, web-0002.');
    expect(text).toContain('another key has the same label');
    expect(text).toMatch(/source also has 1 object that no key takes along: .*config.* these are 7 objects/);
  }
  const labels = [...page.matchAll(/^,?\["([\w-]+)"/gm)].map(([, label]) => label);
  expect(labels).toEqual(['payments-0001', 'payments-0002', 'payments-0003', 'web-0001', 'web-0001', 'web-0002']);
});

soakTest('the page of a plan has columns for the list', async () => {
  const fixture = await withKeysAndPairs();
  const shown = async (...args: readonly string[]): Promise<readonly [screen: string, page: string]> => [
    await onTerminal(fixture, 'plan', ...args, '--html', 'plan.html'),
    readFileSync(join(fixture.dir, 'plan.html'), 'utf8'),
  ];
  fixture.write('keys.csv', 'label,new-label,wave,Owner\npayments-0001,ledger-2027,pilot,Security office\n');
  const [, page] = await shown('to-hsm', '--keys', 'keys.csv', '-i', 'wrapping_bits=2048');
  expect(page).toContain('<th>Label</th><th>New name</th><th>Wave</th><th>Owner</th>');
  expect(page).toContain('<td>payments-0001</td><td>ledger-2027</td><td>pilot</td><td>Security office</td>');
});
