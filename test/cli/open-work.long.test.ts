/** The screens of a migration say what is left, and agree with each other. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import type { MigrationDocument } from '../../src/operations/report/documents.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { lastBlockOn, pasted, withStatement } from '../support/cli/pasted-block.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../support/kms/kms-route-files.ts';
import { MigrationFixture, simulated, work } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const DAY_MS = 86_400_000;
const STATED = 'inputs: { elsewhere: "nothing, says Operations" }';
const QUICK_KMS = Object.entries({ region: 'eu-west-1', 'wrapping-keys': 2, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE })
  .map(([name, value]) => `, ${name}: ${JSON.stringify(value)}`)
  .join('');
const TO_KMS = simulated('source', 'yubihsm') + simulated('spare', 'yubihsm') + simulated('target', 'kms', QUICK_KMS);

const dayIn = (days: number): string => new Date(Date.now() + days * DAY_MS).toISOString().slice(0, 10);
const kindsOf = ({ openWork = [] }: Partial<MigrationDocument>): string[] => openWork.map(({ what }) => what);
const screenOf = async (fixture: MigrationFixture, ...args: string[]): Promise<string> =>
  (await fixture.keyferry(...args)).stdout;

test('a block that nobody has filled in does not count, and lets no key go', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('fixed-', 1, { isExportable: false });
  await fixture.fill('sign-', 1, { type: 'ec-p256', isExportable: false });
  fixture.describe('inputs: { subject: "CN={label}" }');
  await fixture.migrate(4);
  const before = readFileSync(join(fixture.dir, 'migration.yaml'), 'utf8');
  const block = lastBlockOn(await screenOf(fixture, 'check'));
  if (block === undefined) throw new Error('check shows no block');
  fixture.write('migration.yaml', pasted(before, block));
  expect(kindsOf(await fixture.migrate(4))).toEqual(expect.arrayContaining(['data', 'trust']));
  fixture.write('migration.yaml', pasted(before, { ...block, lines: block.lines.map(withStatement) }));
  expect(kindsOf(await fixture.migrate(4)).filter((kind) => kind === 'data' || kind === 'trust')).toEqual([]);
});

soakTest('the plan of a pilot names what its own keys will ask for, and its file keeps that', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pilot-', 1);
  await fixture.fill('fixed-', 1, { isExportable: false });
  await fixture.fill('sign-', 1, { type: 'ec-p256', isExportable: false });
  fixture.write('keys.csv', 'label,wave\npilot-0001,main\nfixed-0001,pilot\nsign-0001,pilot\n');
  fixture.describe('keys: keys.csv\napproval: { quorum: 2 }');
  const plan = await fixture.json<MigrationDocument>(0, 'migrate', '--wave', 'pilot', '--out', 'pilot.plan');
  expect(kindsOf(plan)).toEqual(['signatures', 'certificates', 'data', 'trust', 'destruction']);
  expect(plan.next).toBe('keyferry migrate pilot.plan');
  const shown = await screenOf(fixture, 'plan', 'show', 'pilot.plan');
  const page = await screenOf(fixture, 'plan', 'show', 'pilot.plan', '--format', 'html');
  for (const { text } of plan.openWork ?? [])
    expect([shown, page.replaceAll('&#39;', "'").replaceAll('&quot;', '"')]).toEqual(
      Array(2).fill(expect.stringContaining(text)),
    );
});

test('a statement that is missing after a plan file needs no new plan', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('fixed-', 1, { isExportable: false });
  await fixture.json(0, 'migrate', '--out', 'all.plan');
  expect(await fixture.migrate(4, 'all.plan')).toMatchObject({ next: 'keyferry check' });
  fixture.describe(STATED);
  expect(await screenOf(fixture, 'check')).toMatch(/^source can go: [\s\S]*Next: keyferry retire --step 1/);
});

soakTest('--items lists the keys in a dry run, and before the question', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 2);
  expect(await screenOf(fixture, 'migrate', '--dry-run', '--items')).toBe(await screenOf(fixture, 'plan', '--items'));
  const { stdout } = await runCli(['migrate', '--items'], { cwd: fixture.dir, isOnScreen: true });
  expect(stdout).toMatch(/payments-0002 .* will move\n[\s\S]*Go ahead\?/);
});

soakTest('all screens name the waiting time of an edited playbook, and tell step 1 from step 2', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 1);
  await fixture.migrate(0);
  await fixture.retire(0, 1);
  expect(await screenOf(fixture, 'overview', '--items')).toMatch(/1 +\S stopped encrypting\n(?![\s\S]*disabled)/);
  await fixture.retire(0, 2);
  const shipped = readFileSync(join(import.meta.dirname, '../../playbooks/retire-keys-3-destroy.yaml'), 'utf8');
  fixture.write('retire-keys-3-destroy.yaml', shipped.replace('default: 30', 'default: 90'));
  fixture.describe(STATED);
  const [usual, edited] = [dayIn(30), dayIn(90)];
  for (const command of [['overview'], ['check'], ['retire'], ['report', '--all', '--format', 'html']]) {
    const screen = await screenOf(fixture, ...command);
    expect([command, screen.includes(usual), screen.includes(edited)]).toEqual([command, false, true]);
  }
  fixture.write('retire-keys-3-destroy.yaml', shipped.replace('"${{ inputs.after_days }}"', '60'));
  expect(await screenOf(fixture, 'overview')).not.toContain(usual);
});

soakTest('a pair that only decrypts gets step 1 for its public key, and then step 2', async () => {
  const fixture = new MigrationFixture();
  const change = (half: string, name: string, value: boolean): string =>
    `  - { do: source.set-attribute, with: { key: "\${{ steps.pair.${half}_key }}", name: ${name}, from: ${!value}, value: ${value} } }\n`;
  const pair = '{ purpose: signing, label: mail, id: "0a", extractable: true }';
  fixture.write(
    'generate.yaml',
    'keyferry: 1\nplaybook: generate\ndevices: { source: pkcs11 }\nprepare:\n' +
      `  - { id: pair, do: source.generate-rsa-key-pair, with: ${pair} }\n` +
      [change('private', 'decrypt', true), change('private', 'sign', false), change('public', 'encrypt', true)].join(
        '',
      ),
  );
  expect(await fixture.keyferry('run', 'generate.yaml', '--yes', '--home', 'application')).toMatchObject({ code: 0 });
  expect(await fixture.migrate(0)).toMatchObject({ next: 'keyferry retire --step 1' });
  expect(await fixture.retire(0, 1)).toMatchObject({ runs: [{ state: 'done' }], next: 'keyferry retire --step 2' });
  expect(await fixture.json(0, 'keys', 'source', '--where', 'key.encrypt')).toEqual({ keys: [] });
  expect(await fixture.labels('source', 'key.decrypt')).toEqual(['mail']);
});

test('a key in KMS without an escrow has moved, and the overview names the expiry of its copy', async () => {
  const fixture = new MigrationFixture(TO_KMS);
  await fixture.fill('sign-', 1, { type: 'ec-p256' });
  fixture.describe('inputs: { expires: 60d }');
  await fixture.migrate(4);
  expect(await fixture.json(0, 'overview')).toMatchObject({
    counts: { moved: 1, needsAttention: 0 },
    openWork: [{ what: 'escrow-device' }],
  });
  fixture.describe('escrow: spare\ninputs: { expires: 60d }');
  await fixture.migrate(0);
  expect(await fixture.json(0, 'overview')).toMatchObject({ attention: [] });
  const end = dayIn(60);
  const overviewIn = async (days: number): Promise<string> => {
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + days * DAY_MS, shouldAdvanceTime: true });
    return await screenOf(fixture, 'overview').finally(() => vi.useRealTimers());
  };
  expect(await overviewIn(40)).toContain(`on target expires on ${end}`);
  expect(await overviewIn(70)).toMatch(new RegExp(`has expired on ${end}[\\s\\S]*Next: keyferry check`));
});

test('--cut-over asks on a terminal before it records its statement, and asks no script', async () => {
  const fixture = new MigrationFixture(TO_KMS);
  await fixture.fill('disk-', 1, { isExportable: false });
  fixture.describe(STATED);
  await fixture.migrate(4);
  const script = MigrationFixture.copyOf(fixture.dir);
  expect(await script.json(0, 'migrate', '--cut-over')).toMatchObject({ cutOverKeys: 1 });

  const onScreen = (answer: string) =>
    runCli(['migrate', '--cut-over'], { cwd: fixture.dir, isOnScreen: true, answer });
  const declined = await onScreen('n');
  expect(declined.stdout).toContain(
    'The evidence will say that your applications no longer use 1 replaced key. Is that true? [y/N] n',
  );
  expect([declined.code, (await fixture.keyferry('check')).code]).toEqual([4, 5]);
  expect(await onScreen('y')).toMatchObject({ code: 0, stdout: expect.stringContaining('Recorded:') });
});

soakTest('migrate has no work for a key in KMS that has been retired since', async () => {
  const fixture = new MigrationFixture(TO_KMS.replaceAll('yubihsm', 'pkcs11'));
  await fixture.fill('sign-', 1, { type: 'ec-p256' });
  await fixture.fill('disk-', 1);
  fixture.describe('escrow: spare\ninputs: { allow_lost: "wrap,unwrap,sign,verify" }');
  await fixture.migrate(0, '--allow-plaintext');
  for (const step of [1, 2]) {
    await fixture.retire(0, step);
    expect(work(await fixture.migrate(0))).toEqual({});
  }
});

soakTest('a file beside the migration does not block the key whose CSR will get its name', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('sign-', 1, { type: 'ec-p256', isExportable: false });
  fixture.write('sign-0001.csr', 'the request of the old key');
  await fixture.json(0, 'migrate', '--out', 'all.plan');
  expect(existsSync(join(fixture.dir, 'requests'))).toBe(false);
  expect(work(await fixture.migrate(4, 'all.plan'))).toEqual({ 'replace-pairs': 1 });
});
