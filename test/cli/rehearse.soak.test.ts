/**
 * Rehearses a migration whose devices are simulated already, so that its keys and refusals cost little.
 * rehearse-softhsm.soak.test.ts has real ones.
 */
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { readDevicesFile } from '../../src/operations/project/read-devices.ts';
import { lastJson } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { aKmsService } from '../support/kms/kms-service-client.ts';
import { type SimulatedMigration, simulatedMigration } from '../support/migration/simulated-migration.ts';
import { soakTest } from '../support/runner/sizes.ts';
import { newYubiFixture } from '../support/yubihsm/yubihsm-route-fixture.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 60_000 });

let fixture: SimulatedMigration;
const keyferry = (...args: readonly string[]) => runCli(args, { cwd: fixture.dir });
const names = (...path: readonly string[]): readonly string[] => readdirSync(join(fixture.dir, ...path)).sort();

beforeAll(async () => {
  fixture = await simulatedMigration({ count: 8, nonextractableShare: 0.25 });
});
afterAll(() => rmSync(fixture.dir, { recursive: true }));

test('writes a folder with the same keys and other bytes, and says first what it cannot know', async () => {
  const { code, stdout } = await keyferry('rehearse', 'rehearsal');
  expect(code).toBe(0);
  expect(stdout).toMatch(/^A rehearsal cannot know .*\nclassic: 8 keys/);
  expect(names('rehearsal')).toEqual(['README.md', 'devices.yaml', 'playbook.yaml', 'state']);
  expect(readFileSync(join(fixture.dir, 'rehearsal/README.md'), 'utf8')).toMatch(/^A rehearsal cannot know /);
  const real = await fixture.keys('classic');
  const listed = await runCli(['keys', 'classic', '--json'], { cwd: join(fixture.dir, 'rehearsal') });
  const twins = JSON.parse(listed.stdout).keys as typeof real;
  const withoutBytes = ({ label, id, attributes }: (typeof real)[number]) => ({ label, id, attributes });
  expect(twins.map(withoutBytes)).toEqual(real.map(withoutBytes));
  expect(twins.filter(({ kcv }) => real.some((key) => key.kcv === kcv))).toEqual([]);
});

test('refuses a folder that is not empty, and leaves it as it is', async () => {
  mkdirSync(join(fixture.dir, 'full'));
  writeFileSync(join(fixture.dir, 'full/notes.txt'), 'mine');
  const refusal = await keyferry('rehearse', 'full');
  expect(refusal).toMatchObject({ code: 2, stderr: expect.stringContaining('full exists and is not an empty folder') });
  expect(names('full')).toEqual(['notes.txt']);
});

test('leaves no folder if a device cannot be opened', async () => {
  const text = [
    'devices:',
    '  classic: { adapter: luna-classic, driver: simulated, state: state/classic }',
    '  lost: { adapter: pkcs11, driver: pkcs11, module: /nowhere/module.so, pin: { env: NO_PIN } }',
  ].join('\n');
  writeFileSync(join(fixture.dir, 'lost.yaml'), text, { mode: 0o600 });
  const refusal = await keyferry('rehearse', 'never', '-d', 'lost.yaml');
  expect(refusal).toMatchObject({ code: 7, stderr: expect.stringContaining('/nowhere/module.so') });
  expect(names().filter((name) => name.includes('never'))).toEqual([]);
});

soakTest('keeps unusual labels and the approvers', async () => {
  const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  writeFileSync(join(fixture.dir, 'auditor.pem'), publicKey.export({ type: 'spki', format: 'pem' }));
  const text = [
    'devices: { "1.5": { adapter: pkcs11, driver: simulated, token: "Z\\u00ad\\u00fcrich: \\"1\\"" } }',
    'approvers: { auditor: { public-key: auditor.pem } }',
  ].join('\n');
  writeFileSync(join(fixture.dir, 'unusual.yaml'), text, { mode: 0o600 });
  expect(await keyferry('rehearse', 'unusual', '-d', 'unusual.yaml')).toMatchObject({ code: 0, stderr: '' });
  const file = await readDevicesFile(join(fixture.dir, 'unusual/devices.yaml'));
  expect(file.devices['1.5']?.values.token).toBe('Z\u00adürich: "1"');
  expect(Object.keys(file.approvers)).toEqual(['auditor']);
});

test('names the devices that cannot be simulated with their keys', async () => {
  const text = [
    'devices:',
    '  classic: { adapter: luna-classic, driver: simulated, state: state/classic }',
    '  parcel: { adapter: parcel, driver: folder, path: parcel }',
  ].join('\n');
  writeFileSync(join(fixture.dir, 'parcel.yaml'), text, { mode: 0o600 });
  const made = await keyferry('rehearse', 'without', '-d', 'parcel.yaml', '--json');
  expect(made).toMatchObject({ code: 0, stderr: '' });
  expect(lastJson(made)).toMatchObject({
    without: ['parcel'],
    devices: [{ name: 'classic', keys: 8 }],
  });
});

test('copies the keys of a KMS into another account, so that no plan of the rehearsal fits the real one', async () => {
  const text =
    'devices: { account: { adapter: kms, driver: simulated, account: "210987654321", state: state/account } }';
  writeFileSync(join(fixture.dir, 'kms.yaml'), text, { mode: 0o600 });
  const { service, call } = await aKmsService({
    stateDir: join(fixture.dir, 'state/account'),
    account: '210987654321',
  });
  const usages = {
    SYMMETRIC_DEFAULT: 'ENCRYPT_DECRYPT',
    HMAC_384: 'GENERATE_VERIFY_MAC',
    ECC_NIST_P256: 'SIGN_VERIFY',
  };
  for (const [KeySpec, KeyUsage] of Object.entries(usages))
    await call('CreateKey', { KeySpec, KeyUsage, Description: `Zürich ${KeySpec}` });
  await service.close();
  const made = await keyferry('rehearse', 'cloud', '-d', 'kms.yaml', '--json');
  expect(lastJson(made)).toMatchObject({ devices: [{ name: 'account', keys: 3, differences: [] }] });
  const { stdout } = await runCli(['devices', '--json'], { cwd: join(fixture.dir, 'cloud') });
  expect(stdout).toContain('aws:');
  expect(stdout).not.toContain('210987654321');
});

soakTest('a KMS of a rehearsal accepts a key policy that names the real account', async () => {
  const options = { stateDir: null, account: '123456789012' };
  const statement = { Effect: 'Allow', Principal: { AWS: 'arn:aws:iam::210987654321:root' }, Action: 'kms:*' };
  const key = { Policy: JSON.stringify({ Version: '2012-10-17', Statement: [{ ...statement, Resource: '*' }] }) };
  const other = await aKmsService(options);
  expect(await other.refusal('CreateKey', key)).toBe('MalformedPolicyDocumentException');
  const twin = await aKmsService({ ...options, policyAccount: '210987654321' });
  expect(await twin.refusal('CreateKey', key)).toBe('none');
  expect(readFileSync(join(fixture.dir, 'cloud/devices.yaml'), 'utf8')).toContain('"policy-account":"210987654321"');
});

// CI has this protection in "writes a folder with the same keys and other bytes, and says first what it cannot know".
soakTest('copies the keys of a YubiHSM, which then have the same plan as the real ones', async () => {
  const token = await newYubiFixture(async (device) => {
    const common = { label: 'payments-Zürich', extractable: true };
    await device.perform({ action: 'generate-ec-key-pair', args: { ...common, curve: 'P-256' } });
    await device.perform({ action: 'generate-rsa-key-pair', args: { ...common, bits: 2048, purpose: 'signing' } });
    await device.perform({ action: 'generate-key', args: { ...common, type: 'aes', bits: 256 } });
    await device.perform({ action: 'generate-key', args: { label: 'stays', type: 'generic-secret', bits: 512 } });
  });
  const text = [
    'devices:',
    `  token: { adapter: yubihsm, driver: simulated, state: ${token.state('token')} }`,
    '  account: { adapter: kms, driver: simulated, state: state/empty }',
  ].join('\n');
  writeFileSync(join(fixture.dir, 'yubihsm.yaml'), text, { mode: 0o600 });
  const made = await keyferry('rehearse', 'usb', '-d', 'yubihsm.yaml', '--json');
  expect(made).toMatchObject({ code: 0, stderr: '' });
  const lacking = [expect.stringContaining('the rights of the login')];
  expect(lastJson(made)).toMatchObject({ devices: [{ name: 'token', differences: lacking }, { name: 'account' }] });
  const planIn = async (...args: readonly string[]) => {
    const { stdout } = await runCli(['plan', 'yubihsm-to-kms', '--items', '--json', ...args], { cwd: fixture.dir });
    const { items } = JSON.parse(stdout) as { readonly items: readonly Readonly<Record<string, unknown>>[] };
    return items.map(({ key: _, ...item }) => item);
  };
  const plan = await planIn('-d', 'usb/devices.yaml');
  expect(plan).toEqual(await planIn('-d', 'yubihsm.yaml'));
  // Both pairs have the same label, so they would get the same alias.
  expect(plan.map(({ action }) => action).sort()).toEqual(['block', 'move']);
});

soakTest('repeats the same faults with the same seed', async () => {
  for (const [dir, seed] of Object.entries({ first: '5', same: '5', other: '6' }))
    expect(await keyferry('rehearse', dir, '--faults', '--seed', seed)).toMatchObject({ code: 0 });
  // The delays are as long as this computer took to read a key.
  const faults = (dir: string) =>
    readFileSync(join(fixture.dir, dir, 'devices.yaml'), 'utf8').replace(
      /,?\{"call":"\w+","kind":"latency","ms":\d+\}/g,
      '',
    );
  expect(faults('first')).toContain('"kind":"lost-reply"');
  expect(faults('same')).toBe(faults('first'));
  expect(faults('other')).not.toBe(faults('first'));
});

test('a trial kills the run, resumes it, and finds every key in its place', async () => {
  const done = await keyferry('rehearse', 'tried', 'playbook.yaml', '--trials', '1', '--json');
  expect(done).toMatchObject({ code: 0, stderr: '' });
  expect(lastJson(done)).toMatchObject({
    trials: [
      { number: 0, kills: 0, problems: [], dir: null },
      { number: 1, problems: [], dir: null },
    ],
  });
  expect(names('tried').filter((name) => name.startsWith('trial'))).toEqual([]);
  expect(await fixture.keys('cluster')).toEqual([]);
});

test('trials refuse a folder whose devices are elsewhere', async () => {
  writeFileSync(
    join(fixture.dir, 'full/devices.yaml'),
    readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8').replaceAll('state/', '../state/'),
    {
      mode: 0o600,
    },
  );
  const refusal = await keyferry('rehearse', 'full', 'playbook.yaml', '--trials', '1');
  expect(refusal).toMatchObject({ code: 2, stderr: expect.stringContaining('classic, cluster') });
});

test.each([
  ['keys', 'is outside of the rehearsal; nothing was changed'],
  ['../keys', 'is outside of the rehearsal; nothing was changed'],
])('trials refuse to use files elsewhere: %s', async (folder, reason) => {
  mkdirSync(join(fixture.dir, 'keys'), { recursive: true });
  const files = `files=${folder.startsWith('.') ? folder : join(fixture.dir, folder)}/*.key`;
  const args = ['import-plaintext-key', '--trials', '1', '--allow-plaintext', '-i', files, '-i', 'after=shred'];
  const refusal = await keyferry('rehearse', 'imports', ...args);
  expect(refusal).toMatchObject({ code: 2, stderr: expect.stringContaining(reason) });
  expect(names()).not.toContain('imports');
});

test('trials ask for no secret', async () => {
  const args = ['yubihsm-backup', '--trials', '1', '-i', 'folder=backup', '-i', 'wrap_key=prompt'];
  const refusal = await keyferry('rehearse', 'asks', ...args);
  expect(refusal).toMatchObject({ code: 2, stderr: expect.stringContaining('-i wrap_key=env:VARIABLE') });
});
