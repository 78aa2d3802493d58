/** Old keys stay for needs that no list shows: data in the old format, imported material, and keys that are newer. */
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { STORES } from '../sequences/stores.ts';
import { SimulatedDeks } from '../support/files/kek-fixture.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../support/kms/kms-route-files.ts';
import { MigrationFixture, simulated, waits } from '../support/migration/migration-fixture.ts';
import { everyNth } from '../support/runner/sizes.ts';

const HELD = { isExportable: false };
const STATED = 'elsewhere: "nothing, says Operations"';
const LOSSES = 'allow_lost: "wrap,unwrap,sign,verify,derive"';
const KMS = `, ${JSON.stringify({ 'wrapping-keys': 2, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE }).slice(1, -1)}`;
const SPARE = simulated('spare', 'pkcs11');

const counts = async (fixture: MigrationFixture, code: number, ...args: string[]): Promise<unknown> =>
  (await fixture.json(code, 'check', ...args)).counts;

test('an AES key whose only copy is in Vault needs the statement, or a copy on an HSM', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'vault') + SPARE);
  await fixture.fill('archive-', 1);
  fixture.describe(`inputs: { ${LOSSES} }`);
  expect(waits(await fixture.migrate(4))).toEqual(['data']);
  expect((await fixture.keyferry('overview')).stdout).toContain('moved, old key may be needed');
  expect((await fixture.retire(4, 1)).runs).toEqual([]);
  expect(await counts(fixture, 5, '--home', 'other')).toEqual({ 'other-format': 1 });

  fixture.describe(`inputs: { ${LOSSES}, ${STATED} }`);
  expect((await fixture.json(0, 'check', '--items')).items).toMatchObject([
    { finding: 'same', statement: 'nothing, says Operations' },
  ]);
  fixture.describe(`escrow: spare\ninputs: { ${LOSSES}, wrapping_bits: 2048 }`);
  expect((await fixture.migrate(0)).check?.counts).toEqual({ same: 1 });
});

test('without the state directory, AWS KMS still keeps the last device with an exportable copy', async () => {
  const devices = [simulated('source', 'pkcs11'), simulated('target', 'kms', KMS), SPARE, simulated('third', 'pkcs11')];
  const fixture = new MigrationFixture(devices.join(''));
  await fixture.fill('payments-aes-', 1);
  await fixture.fill('payments-ec-', 1, { type: 'ec-p256' });
  fixture.describe(`escrow: spare\ninputs: { ${LOSSES}, wrapping_bits: 2048 }`);
  await fixture.migrate(0);
  await fixture.json(
    0,
    'run',
    'to-hsm',
    '--device',
    'target=third',
    '-i',
    'wrapping_bits=2048',
    '-i',
    'extractable=false',
    '--yes',
  );
  expect(await counts(fixture, 5, '--home', 'a')).toEqual({ same: 1, 'not-comparable': 1 });

  rmSync(join(fixture.dir, 'migration.yaml'));
  for (const old of ['source', 'spare'])
    expect(await counts(fixture, 5, old, 'target', '--home', old)).toEqual({ 'service-need': 1, 'not-comparable': 1 });
  // The copies on the third HSM are not exportable.
  expect(await counts(fixture, 5, 'spare', 'third', 'target', '--home', 'b')).toEqual({ 'service-need': 2 });
  expect(await counts(fixture, 0, 'spare', 'source', 'target', '--home', 'c')).toEqual({ same: 2 });
});

test('a replaced Vault key needs a new cut-over after each rotation', async () => {
  const fixture = new MigrationFixture(simulated('source', 'vault') + simulated('target', 'pkcs11'));
  const rotate = () => STORES.vault.change?.(join(fixture.dir, 'simulated/source'), 'aes-00001');
  await fixture.fill('aes-', 1, HELD);
  fixture.describe(`inputs: { ${STATED} }`);
  await fixture.migrate(0, '--cut-over');
  await rotate();
  const { code, stdout } = await fixture.keyferry('check');
  expect([code, stdout]).toEqual([
    5,
    expect.stringMatching(/rotated after the cut-over.*Next: keyferry migrate --cut-over/s),
  ]);
  expect(waits(await fixture.migrate(4))).toEqual(['cut-over']);
  await rotate();
  expect((await fixture.migrate(0, '--cut-over')).check?.counts).toEqual({ replaced: 3 });
});

test.for(everyNth(2, ['migrate --cut-over', 'run commit-data -i manifest=deks.csv']))(
  'a rotation also needs a new cut-over after %s has put the data keys in place',
  async (command) => {
    const fixture = new SimulatedDeks('vault', 'vault');
    fixture.fillVault(1);
    fixture.describe(`deks: deks.csv\ninputs: { ${STATED} }`);
    await fixture.migrate(4, '--allow-plaintext');
    await fixture.json(0, ...command.split(' '), '--yes');
    await fixture.json(0, 'check');
    fixture.vault('source', 'keys/payments/rotate');
    expect(waits(await fixture.migrate(4))).toEqual(['cut-over']);
    expect((await fixture.migrate(0, '--cut-over')).check?.counts).toEqual({ replaced: 2 });
  },
);

async function withLateKey(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.fill('early-', 1, HELD);
  fixture.describe(`inputs: { ${STATED} }`);
  await fixture.migrate(0);
  await fixture.fill('late-', 1, HELD);
  await fixture.fill('movable-', 1);
  return fixture;
}

test('a general statement covers no later key, until it is written again in other words', async () => {
  const fixture = await withLateKey();
  const { check, edit } = await fixture.migrate(4);
  expect(check?.counts).toEqual({ same: 1, replaced: 1, 'open-data': 1 });
  expect(edit?.lines.join()).toMatch(/# elsewhere: none \d{4}-\d\d-\d\d/);
  expect((await fixture.keyferry('check', '--items')).stdout).toMatch(/late-0001.*appeared after/s);
  expect((await fixture.keyferry('overview')).stdout).toMatch(/other\s+words/);
  await fixture.keyferry('retire', '--step', '1', '--yes');
  expect(await fixture.labels('source', 'key.encrypt')).toEqual(['late-0001']);
  fixture.describe('inputs: { elsewhere: "nothing, also under the new key, says Operations" }');
  await fixture.migrate(0);
});

test('a statement covers no key that appears between a saved plan and its run', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('early-', 1, HELD);
  fixture.describe(`inputs: { ${STATED} }`);
  await fixture.json(0, 'migrate', '--out', 'saved.plan');
  await fixture.fill('late-', 1, HELD);
  await fixture.migrate(4, 'saved.plan');
  expect((await fixture.migrate(4)).check?.counts).toEqual({ replaced: 1, 'open-data': 1 });
});

test('the row of a later key speaks for it, even in the words of the general statement', async () => {
  const fixture = await withLateKey();
  fixture.write('keys.csv', 'label,elsewhere\nearly-0001,\nmovable-0001,\nlate-0001,"nothing, says Operations"\n');
  fixture.describe(`keys: keys.csv\ninputs: { ${STATED} }`);
  await fixture.migrate(0);
});

test('a script that repeats its statement destroys no later key', async () => {
  const fixture = await withLateKey();
  await fixture.migrate(4);
  fixture.describe('');
  const steps = 'each: [{ do: source.delete-key, with: { key: "${{ key }}" } }]';
  const head = 'keyferry: 1\nplaybook: tidy\ndevices: { source: pkcs11 }\ninputs: { elsewhere: { type: string } }';
  fixture.write('tidy.yaml', `${head}\nkeys: { from: source }\n${steps}\n`);
  await fixture.keyferry('run', 'tidy.yaml', '--yes', '--skip-blocked', '-i', 'elsewhere=nothing, says Operations');
  expect(await fixture.labels('source')).toEqual(['late-0001']);
});

test('a statement whose record is damaged covers no key', async () => {
  const fixture = await withLateKey();
  const ledger = join(fixture.dir, '.keyferry/ledger');
  for (const name of readdirSync(ledger).filter((each) => each.startsWith('answers-')))
    fixture.write(`.keyferry/ledger/${name}`, 'damaged\n');
  expect((await fixture.migrate(4)).check?.counts).toEqual({ 'unknown-needs': 3 });
});
