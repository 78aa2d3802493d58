/** A move to AWS KMS ends when a second device has an exportable copy of each key. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { CheckDocument } from '../../src/operations/report/documents.ts';
import { STORES } from '../sequences/stores.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../support/kms/kms-route-files.ts';
import { MigrationFixture, simulated, waits, work } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const KMS = `, ${JSON.stringify({ 'wrapping-keys': 2, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE }).slice(1, -1)}`;
const ESCROW = 'escrow: spare\ninputs: { wrapping_bits: 2048, elsewhere: nothing }';

async function oneKey(from: string, to: string, spare: string): Promise<MigrationFixture> {
  const target = simulated('target', to, to === 'kms' ? KMS : '');
  const fixture = new MigrationFixture(simulated('source', from) + target + simulated('spare', spare));
  await fixture.fill('key-', 1, { type: 'ec-p256' });
  return fixture;
}

const findings = async (fixture: MigrationFixture, code: number): Promise<CheckDocument['counts']> =>
  (await fixture.json<CheckDocument>(code, 'check')).counts;

const emptySpare = ({ dir }: MigrationFixture): void => rmSync(join(dir, 'simulated/spare'), { recursive: true });

test('a YubiHSM can go to KMS once a spare YubiHSM has the keys, which gives lost material back', async () => {
  const fixture = await oneKey('yubihsm', 'kms', 'yubihsm');
  const [wait, ...others] = (await fixture.migrate(4)).waitingFor;
  expect([wait?.text, others]).toEqual([
    expect.stringMatching(/under "escrow".*migration.yaml is: escrow: DEVICE/),
    [],
  ]);
  fixture.describe(ESCROW);
  expect(await findings(fixture, 5)).toEqual({ 'no-escrow': 1 });
  expect(work(await fixture.migrate(0))).toEqual({ escrow: 1 });
  expect((await fixture.keyferry('status')).stdout).toContain('1 key: 1 escrow copy on spare');
  expect(await findings(fixture, 0)).toEqual({ same: 1 });
  await fixture.keyferry('report', '--all', '--format', 'mapping', '--out', 'mapping.csv');
  const mapping = readFileSync(join(fixture.dir, 'mapping.csv'), 'utf8');
  expect([mapping.includes(',target,'), mapping.includes('spare')]).toEqual([true, false]);

  STORES.kms.delete?.(join(fixture.dir, 'simulated/target'), 'key-0001');
  await findings(fixture, 5);
  const roles = ['--device', 'cluster=spare', '--device', 'account=target'];
  await fixture.json(0, 'run', 'kms-reimport', '--yes', ...roles, '-i', 'prefix=', '-i', 'lost=never');
  expect(await findings(fixture, 0)).toEqual({ same: 1 });
});

test('the runs of retire read the escrow device, and keep a key whose copy has left it', async () => {
  const fixture = await oneKey('pkcs11', 'kms', 'pkcs11');
  fixture.describe(ESCROW);
  const migrated = await fixture.migrate(0);
  expect(migrated.stages.map(({ stage, device }) => [stage, device])).toEqual([
    ['escrow', 'spare'],
    ['move', undefined],
  ]);
  await fixture.retire(0, 1);
  await fixture.retire(0, 2);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  const lost = MigrationFixture.copyOf(fixture.dir);
  emptySpare(lost);
  await lost.keyferry('retire', '--yes', '--step', '3', '--skip-wait');
  expect(await lost.labels('source')).toEqual(['key-0001']);
  await fixture.retire(0, 3, '--skip-wait');
  expect(await fixture.labels('source')).toEqual([]);
});

test('the escrow copy must be exportable, and neither copy is enough without the other', async () => {
  const fixture = await oneKey('pkcs11', 'pkcs11', 'pkcs11');
  fixture.describe(ESCROW);
  await fixture.migrate(0);
  expect(await fixture.labels('spare', 'key.extractable')).toEqual(['key-0001']);
  expect(await fixture.labels('target', 'key.extractable')).toEqual(['key-0001']);
  rmSync(join(fixture.dir, 'simulated/target'), { recursive: true });
  expect(await findings(fixture, 5)).toEqual({ 'only-here': 1 });
  expect(await fixture.json(0, 'overview')).toMatchObject({ counts: { moved: 0 } });

  // A copy that nobody can export takes the name on the escrow device.
  emptySpare(fixture);
  await fixture.json(
    0,
    'run',
    'to-hsm',
    '--yes',
    '--device',
    'target=spare',
    '-i',
    'wrapping_bits=2048',
    '-i',
    'extractable=false',
  );
  const { stdout } = await fixture.keyferry('migrate', '--yes', '--json');
  expect(waits(JSON.parse(stdout))).toEqual(['escrow']);
  expect(await findings(fixture, 5)).toEqual({ 'no-escrow': 1 });
});

test.each([
  ['target', '', 'escrow must name another device'],
  ['spare', simulated('spare', 'vault'), 'it is no HSM'],
  ['spare', simulated('target', 'pkcs11').replace('target', 'spare'), 'the same serial number as target'],
])('escrow: %s is refused if it is no second HSM (%#)', async (name, entry, message) => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'pkcs11') + entry);
  fixture.describe(`escrow: ${name}`);
  const { code, stderr } = await fixture.keyferry('migrate', '--yes');
  expect([code, stderr]).toEqual([2, expect.stringContaining(message)]);
});

// CI has this protection in "a YubiHSM can go to KMS once a spare YubiHSM has the keys, which gives lost material
// back".
soakTest('a YubiHSM goes to KMS with an escrow and a plan that two people have signed', async () => {
  const fixture = await oneKey('yubihsm', 'kms', 'yubihsm');
  await fixture.fill('data-', 1, { isExportable: false });
  fixture.describe(`${ESCROW}\napproval: { quorum: 2 }`);
  const { digest } = await fixture.json<{ digest: string }>(0, 'migrate', '--out', 'friday.plan');
  const plan = ['friday.plan', '--expect-digest', digest];
  expect(await fixture.migrate(4, ...plan)).toMatchObject({ runs: [], waitingFor: [{ what: 'signatures' }] });
  await fixture.sign('friday.plan');
  const migrated = await fixture.migrate(4, ...plan);
  expect([work(migrated), waits(migrated)]).toEqual([{ escrow: 1, move: 1, replace: 1 }, ['cut-over']]);
  expect(await fixture.migrate(0, ...plan, '--cut-over')).toMatchObject({ runs: [], check: { canGo: true } });
  expect(await fixture.labels('spare', 'key.extractable && !key.is_login')).toEqual(['key-0001']);
  expect(await findings(fixture, 0)).toEqual({ same: 1, replaced: 1 });
});

test.each([[[]], [['friday.plan']]])('migrate %j moves no key whose escrow copy is blocked', async (plan) => {
  // The pair has a certificate, which keyferry does not store on a YubiHSM.
  const fixture = await oneKey('pkcs11', 'pkcs11', 'yubihsm');
  await fixture.fill('other-', 1);
  fixture.describe(ESCROW);
  await fixture.json(3, 'migrate', '--out', 'friday.plan');
  const { stages } = await fixture.migrate(3, ...plan);
  expect(stages[1]?.blocked).toMatchObject([
    { reason: expect.stringContaining('escrow copy'), examples: ['key-0001'] },
  ]);
  expect(await fixture.labels('target')).toEqual(['other-0001']);
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  expect(work(await fixture.migrate(0))).toEqual({ move: 1 });
});

test('a list of keys that cannot be read hides no missing escrow copy', async () => {
  const fixture = await oneKey('pkcs11', 'pkcs11', 'pkcs11');
  fixture.write('keys.csv', 'label\nkey-0001\n');
  fixture.describe(`${ESCROW}\nkeys: keys.csv`);
  await fixture.migrate(0);
  emptySpare(fixture);
  expect(await findings(fixture, 5)).toEqual({ 'no-escrow': 1 });
  rmSync(join(fixture.dir, 'keys.csv'));
  expect(await findings(fixture, 5)).toEqual({ 'unknown-needs': 1 });
});

test('an AES key from Vault gets no second escrow copy after its new label was corrected', async () => {
  const devices = simulated('source', 'vault') + simulated('target', 'pkcs11') + simulated('spare', 'pkcs11');
  const fixture = new MigrationFixture(devices);
  await fixture.fill('key-', 1);
  fixture.describe(`${ESCROW.replace('inputs: {', 'inputs: { allow_lost: hmac,')}\nkeys: keys.csv`);
  fixture.write('keys.csv', 'label,new-label\nkey-00001,wrong\n');
  expect(work(await fixture.migrate(0))).toEqual({ escrow: 1, move: 1 });
  fixture.write('keys.csv', 'label,new-label\nkey-00001,right\n');
  expect(work(await fixture.migrate(0))).toEqual({});
  expect(await fixture.labels('spare')).toEqual(['wrong']);
});
