/** A run whose journal comes from a backup deletes nothing that applications have begun to depend on. */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { startCli } from '../support/cli/built-cli.ts';
import { MigrationFixture, preparedOnce, simulated } from '../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const INPUTS = 'inputs: { wrapping_bits: 2048, elsewhere: "nothing else, says Operations" }';
const EDITED = INPUTS.replace(' }', ', allow_lost: end-date }');

/** The first call of an action is usually that of the canary. */
async function killedAt(
  action: string,
  kind: object,
  { target = 'pkcs11', nth = 2, lines = INPUTS } = {},
): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', target));
  await fixture.fill('pay-', 3, kind);
  fixture.describe(lines);
  const signals = [{ signal: 'SIGKILL', kind: 'intent', action, nth, isStored: true }] as const;
  expect((await startCli(['migrate', '--yes'], { cwd: fixture.dir, signals }).result).signal).toBe('SIGKILL');
  return fixture;
}

/** Stands for the tool of the old device, so it has a state directory of its own. */
async function letSign(fixture: MigrationFixture, value: boolean): Promise<void> {
  const change = `key: '\${{ key }}', name: sign, from: ${!value}, value: ${value}`;
  const head = `keyferry: 1\nplaybook: sign\ndevices: { source: pkcs11 }`;
  const keys = `keys: { from: source, where: 'key.class == "private"' }`;
  fixture.write('sign.yaml', `${head}\n${keys}\neach: [{ do: source.set-attribute, with: { ${change} } }]\n`);
  await fixture.json(0, 'run', 'sign.yaml', '--yes', '--home', 'vendor-tool');
}

/** The backup is taken during the run, which then ends, and the old keys lose a use. */
async function restoredAfterStep1(fixture: MigrationFixture, isByHand = false): Promise<MigrationFixture> {
  const [home, backup] = [join(fixture.dir, '.keyferry'), join(fixture.dir, 'backup')];
  cpSync(home, backup, { recursive: true });
  await fixture.keyferry('migrate', '--yes');
  await (isByHand ? letSign(fixture, false) : fixture.retire(0, 1));
  rmSync(home, { recursive: true });
  renameSync(backup, home);
  return fixture;
}

async function objectsOn(fixture: MigrationFixture): Promise<object[]> {
  const { keys } = await fixture.json<{ keys: object[] }>(0, 'keys', 'target');
  return keys.map((key) => ({ ...key, handle: undefined }));
}

describe.each(
  everyNth(2, [
    ['key pairs', 'unwrap-key', 'rsa-2048'],
    ['AES keys', 'unwrap-key', 'aes-256'],
  ]),
)('a restored run of %s', (_, action, type) => {
  const restored = preparedOnce(async () => await restoredAfterStep1(await killedAt(action, { type })));

  test.each([
    ['is continued', INPUTS],
    ['meets an edited migration', EDITED],
  ])('%s, and one migrate leads on to step 2', async (_, inputs) => {
    const fixture = await restored();
    const before = await objectsOn(fixture);
    fixture.describe(inputs);
    const { code, stdout, stderr } = await fixture.keyferry('migrate', '--yes');
    expect(stdout + stderr).not.toMatch(/different key material|Deleting/);
    expect([code, stdout + stderr]).toEqual([0, expect.stringContaining('source can go')]);
    expect(await objectsOn(fixture)).toEqual(before);
    await fixture.retire(0, 1);
    await fixture.retire(0, 2);
  });

  test('is cancelled, and keeps all copies', async () => {
    const fixture = await restored();
    const before = await objectsOn(fixture);
    await fixture.keyferry('cancel', '--yes');
    expect(await objectsOn(fixture)).toEqual(before);
    await fixture.migrate(0);
  });
});

soakTest(
  'a restored run of keys that prove themselves only by signing ends, and the next plan names the remedy',
  async () => {
    const fixture = await restoredAfterStep1(await killedAt('unwrap-key', { type: 'ec-p256' }));
    const before = await objectsOn(fixture);
    const { code, stdout } = await fixture.keyferry('migrate', '--yes');
    expect([code, stdout]).toEqual([3, expect.stringContaining('let it sign (CKA_SIGN)')]);
    expect(await objectsOn(fixture)).toEqual(before);

    await letSign(fixture, true);
    await fixture.migrate(0);
  },
);

test.each([
  ['successor', 'write-public-key', false, { nth: 1, lines: 'inputs: { without_csr: true }' }],
  ['key in AWS KMS', 'import-key-material', true, { target: 'kms', lines: '' }],
])('a restored run that is cancelled keeps a %s that it takes for unfinished', async (_, action, isExportable, how) => {
  const fixture = await restoredAfterStep1(await killedAt(action, { type: 'ec-p256', isExportable }, how), true);
  const before = await objectsOn(fixture);
  await fixture.keyferry('cancel', '--yes');
  expect(await objectsOn(fixture)).toEqual(before);
  expect((await fixture.keyferry('migrate', '--yes')).stdout).toContain('source cannot go yet');
  expect(await objectsOn(fixture)).toEqual(before);
});

test('a cancel names each part of a key before it deletes it', async () => {
  const fixture = await killedAt('unwrap-key', { type: 'ec-p256' });
  const { stderr } = await fixture.keyferry('cancel', '--yes');
  expect(stderr).toMatch(/Deleting the unfinished public key \(ec\) label "pay-0001" id \w+ on target/);
});
