/** The screens of a migration suggest only what can help, and its evidence has the times of the events. */
import { cpSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';
import type { OpenWorkDocument } from '../../src/operations/report/documents.ts';
import { newPair, putPair } from '../support/migration/certified-keys.ts';
import { MigrationFixture, simulated, trusting, work } from '../support/migration/migration-fixture.ts';
import { atDay } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

function swapAddresses(fixture: MigrationFixture): void {
  const devices = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  fixture.write(
    'devices.yaml',
    devices.replace(/(?<=simulated\/)(source|target)/g, (name) => (name === 'target' ? 'source' : 'target')),
  );
}

soakTest('waves whose names give no order are listed, and the smallest comes first', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('app-', 3);
  fixture.write('keys.csv', 'label,wave\napp-0001,main\napp-0002,main\napp-0003,small\n');
  fixture.describe('keys: keys.csv');
  const { stdout } = await fixture.keyferry('migrate', '--dry-run');
  expect(stdout).toMatch(/they are: small, main\n {2}Next: keyferry migrate --wave small\n/);
});

soakTest(
  'a key that no route takes gets its reason, no escrow copy, and no task but the offer of a successor',
  async () => {
    const fixture = new MigrationFixture(
      simulated('source', 'yubihsm') + simulated('target', 'kms') + simulated('spare', 'yubihsm'),
    );
    await fixture.fill('legacy-', 1, { type: 'aes-128' });
    fixture.describe('escrow: spare');
    expect((await fixture.migrate(3, '--allow-plaintext')).runs).toEqual([]);
    expect((await fixture.keyferry('check')).stdout).toContain('only AES-256');
    const { openWork } = await fixture.json<OpenWorkDocument>(0, 'overview');
    expect(openWork).toMatchObject([
      { what: 'successor', objects: ['legacy-0001'], text: expect.stringContaining('only AES-256') },
    ]);
  },
);

soakTest('migrate ends well if a later run has moved the key that failed', async () => {
  const Action = ['Create*', 'List*', 'Describe*', 'Get*', 'Tag*', 'Import*', 'Sign', 'Verify'].map(
    (name) => `kms:${name}`,
  );
  const policy = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', Resource: '*', Action }] });
  const account = simulated('target', 'kms', `, account: "111122223333", wrapping-keys: 1, iam-policy: ${policy}`);
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + account + simulated('spare', 'yubihsm'));
  await fixture.fill('web-', 1, { type: 'ec-p256' });
  const administeredBy = (user: string): void =>
    fixture.describe(`escrow: spare\ninputs: { administrators: "arn:aws:iam::111122223333:user/${user}" }`);
  administeredBy('other');
  expect((await fixture.keyferry('migrate', '--yes')).code).not.toBe(0);
  administeredBy('keyferry');
  expect((await fixture.migrate(0)).state).toBe('done');
});

test('migrate refuses one token under two names, and a migration in the place of a plan', async () => {
  const source = simulated('source', 'pkcs11');
  const fixture = new MigrationFixture(source + source.replace('source', 'target'));
  await fixture.fill('app-', 1);
  expect(JSON.stringify(await fixture.migrate(2, '--dry-run'))).toContain('are the same device');
  expect(JSON.stringify(await fixture.migrate(2, 'migration.yaml'))).toContain('--migration migration.yaml');
});

test.each(
  everyNth(
    2,
    [
      ['spare', 'escrow: spare'],
      ['target', ''],
    ],
    1,
  ),
)('nothing clears or changes a device while source and %s have swapped their addresses', async (other, escrow) => {
  const names = ['source', 'target', 'spare'];
  const fixture = new MigrationFixture(names.map((name) => simulated(name, 'pkcs11')).join(''));
  await fixture.fill('app-', 1);
  await fixture.fill('fixed-', 1, { isExportable: false });
  const lines = `${escrow}\ninputs: { wrapping_bits: 2048 }`;
  fixture.describe(lines);
  await fixture.migrate(4);
  const devices = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  const swapped = devices.replace(new RegExp(`(?<=simulated/)(source|${other})`, 'g'), (name) =>
    name === other ? 'source' : other,
  );
  fixture.write('devices.yaml', swapped);
  for (const command of [['check'], ['migrate', '--yes'], ['retire', '--step', '1', '--yes']]) {
    const { code, stderr } = await fixture.keyferry(...command);
    expect([code, stderr]).toEqual([2, expect.stringContaining(`source and ${other} have swapped places`)]);
  }
  fixture.write('devices.yaml', devices);
  expect((await fixture.keyferry('check')).code).toBe(5);
  fixture.write('devices.yaml', swapped);
  fixture.write('migration.yaml', `keyferry: 1\nmigration: back\nfrom: source\nto: target\n${lines}\n`);
  expect((await fixture.keyferry('check')).stderr).not.toContain('swapped');
});

const WAY_BACK = 'keyferry: 1\nmigration: back\nfrom: source\nto: target\n';

test('after "can go", a way back by swapped addresses needs another name and consent', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'pkcs11'));
  await fixture.fill('app-', 1);
  fixture.describe('inputs: { wrapping_bits: 2048, extractable: true }');
  await fixture.migrate(0);
  swapAddresses(fixture);
  for (const command of [['check'], ['migrate', '--yes'], ['retire', '--step', '1', '--yes']])
    expect(JSON.stringify(await fixture.json(2, ...command))).toContain('swapped places');
  fixture.write('migration.yaml', WAY_BACK);
  expect(JSON.stringify(await fixture.retire(3, 1))).toContain('add copy to the input allow_lost');
  fixture.write('migration.yaml', `${WAY_BACK}inputs: { allow_lost: copy }\n`);
  expect(work(await fixture.retire(0, 1))).toEqual({ 'retire-1': 1 });
});

soakTest('a migration onward to a third device needs no consent', async () => {
  const fixture = new MigrationFixture(['source', 'target', 'third'].map((name) => simulated(name, 'pkcs11')).join(''));
  await fixture.fill('app-', 1);
  fixture.describe('inputs: { wrapping_bits: 2048, extractable: true }');
  await fixture.migrate(0);
  fixture.write('migration.yaml', 'keyferry: 1\nmigration: onward\nfrom: target\nto: third\n');
  await fixture.migrate(0);
  expect(work(await fixture.retire(0, 1))).toEqual({ 'retire-1': 1 });
});

test('a way back by swapped addresses needs a new plan file, and fills the escrow device too', async () => {
  const fixture = new MigrationFixture(['source', 'target', 'spare'].map((name) => simulated(name, 'pkcs11')).join(''));
  await fixture.fill('app-', 1);
  fixture.describe('escrow: spare\ninputs: { wrapping_bits: 2048, extractable: true }');
  await fixture.json(0, 'migrate', '--out', 'there.plan');
  await fixture.migrate(0, 'there.plan');
  swapAddresses(fixture);
  await fixture.fill('late-', 1);
  expect((await fixture.keyferry('migrate', 'there.plan', '--yes')).stderr).toMatch(/\[plan-devices]|swapped places/);
  fixture.write('migration.yaml', `${WAY_BACK}escrow: spare\ninputs: { wrapping_bits: 2048, extractable: true }\n`);
  await fixture.json(0, 'migrate', '--out', 'back.plan');
  await fixture.migrate(0, 'back.plan');
  for (const name of ['target', 'spare']) expect(await fixture.labels(name)).toEqual(['app-0001', 'late-0001']);
});

soakTest('the screens follow a renamed device, and a key that somebody deletes after step 2', async () => {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'pkcs11'));
  await fixture.fill('app-', 1);
  const lines = 'without-switch-off: true\ninputs: { wrapping_bits: 2048, unused: "all have moved, says Operations" }';
  fixture.describe(lines);
  await fixture.migrate(0);
  const before = `${fixture.dir}/source-before`;
  cpSync(join(fixture.dir, 'simulated/source'), before, { recursive: true });
  await fixture.fill('late-', 1);
  fixture.describe(lines.replace('all have moved', 'both have moved'));
  await fixture.migrate(0);
  await fixture.retire(0, 2);
  expect((await fixture.keyferry('overview')).stdout).toContain('2 old keys still work');
  // The earlier state of the device lacks the second key.
  const devices = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  fixture.write('devices.yaml', devices.replace('  source:', '  yubi:').replace('simulated/source', before));
  expect((await fixture.keyferry('check')).stderr).toContain('also in migration.yaml');
  fixture.write('migration.yaml', `keyferry: 1\nmigration: leave\nfrom: yubi\nto: target\n${lines}\n`);
  expect((await fixture.keyferry('overview')).stdout).toContain('Next: keyferry check\n');
  await fixture.keyferry('check');
  const { stdout } = await fixture.keyferry('overview');
  expect(stdout).toContain('keyferry check yubi target');
  expect(stdout).toMatch(/1 old key still works.* 1 old key is no longer listed/);
  const verified = await fixture.keyferry('verify', '--device', 'source=former');
  expect(verified.stdout + verified.stderr).toContain('pass --device source=NAME');
});

soakTest('operator, approvers and auditors read of an unanswered CSR, and a statement keeps its date', async () => {
  const UNANSWERED = 'No certificate has answered the CSRs for 1 replaced key (web)';
  const fixture = new MigrationFixture();
  await fixture.fill('data-', 1, { isExportable: false });
  await putPair(fixture, 'web', newPair());
  fixture.describe(`inputs: { subject: CN=web, elsewhere: "nothing, says Operations" }\n${trusting('web')}`);
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  const stated = Date.now();
  await atDay(31, async () => {
    const { stdout } = await fixture.keyferry('retire', '--step', '3', '--yes');
    expect(stdout).toContain(UNANSWERED);
    expect(stdout).toContain('Next: keyferry retire --step 3');
    const { requests } = await fixture.json<{ requests: { file: string }[] }>(0, 'approval-request');
    expect(readFileSync(resolve(fixture.dir, requests[0]?.file ?? ''), 'utf8')).toContain(UNANSWERED);
  });
  await atDay(32, async () => {
    await fixture.sign();
    const signed = Date.now() - 1000;
    expect((await fixture.retire(0, 3)).check?.sentence).toContain(
      'only public keys or certificates of destroyed keys',
    );
    await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
    const page = readFileSync(join(fixture.dir, 'evidence/report.html'), 'utf8').replaceAll(/<[^>]*>/g, ' ');
    const timeAfter = (words: string): number =>
      Date.parse(new RegExp(`${words}\\s+([\\d: -]+UTC)`).exec(page)?.[1] ?? '');
    expect(page).toContain(UNANSWERED);
    expect(timeAfter('nothing, says Operations')).toBeLessThanOrEqual(stated);
    expect(timeAfter('UTC to')).toBeGreaterThanOrEqual(signed);
  });
});

soakTest('the signers of a plan read its stages in short lines', async () => {
  const fixture = new MigrationFixture(['source', 'target', 'spare'].map((name) => simulated(name, 'pkcs11')).join(''));
  await fixture.fill('app-', 1);
  fixture.describe('escrow: spare\napproval: { quorum: 2 }');
  expect((await fixture.keyferry('migrate', '--out=-a.plan')).stdout).toContain('migrate ./-a.plan');
  const { requests } = await fixture.json<{ requests: { file: string }[] }>(0, 'approval-request', './-a.plan');
  const text = readFileSync(resolve(fixture.dir, requests[0]?.file ?? ''), 'utf8');
  expect(text).toContain('- Stage 1: 1 key will be copied to spare for safekeeping. These copies stay exportable.\n');
  expect(text).not.toMatch(/.{101}/);
});

soakTest('no suggested path begins with a hyphen, and a CSR keeps its released name', async () => {
  const fixture = new MigrationFixture();
  expect((await fixture.keyferry('init', '--yes', '--', '-new')).stdout).toContain('cd ./-new\n');
  await fixture.fill('app-', 1);
  await putPair(fixture, '=1+1', newPair());
  fixture.describe('inputs: { subject: CN=web }');
  const { stdout } = await fixture.keyferry('migrate', '--yes', '--home=-state');
  expect(stdout).toContain('requests/-1-1.csr');
  expect(stdout).toContain('--home ./-state');
  expect(stdout).not.toMatch(/\s-(1-1|state)/);
});

test.each(
  everyNth(2, [
    ['the move', 365, 0],
    ['step 2, which is taken again', 0, 365],
  ]),
)('a fast clock during %s hides no later run', async (_name, moveDay, stepDay) => {
  const fixture = new MigrationFixture();
  await fixture.fill('app-', 1);
  fixture.describe('inputs: { elsewhere: "nothing, says Operations" }');
  await atDay(moveDay, () => fixture.migrate(0));
  await fixture.retire(0, 1);
  if (stepDay > 0) {
    await atDay(stepDay, () => fixture.retire(0, 2));
    await fixture.json(0, 'rollback', (await fixture.json<{ run: string }>(0, 'status')).run, '--yes');
  }
  await fixture.retire(0, 2);
  expect((await fixture.keyferry('overview')).stdout).toContain('(step 2 of 3)');
  await atDay(31, async () => {
    await fixture.retire(4, 3);
    await fixture.sign();
    await fixture.retire(0, 3);
    expect((await fixture.keyferry('overview')).stdout).toMatch(/^1 of 1 key.* destroyed/);
    expect((await fixture.keyferry('report', '--all', '--format', 'csv')).stdout).toContain(',destroyed,');
  });
});
