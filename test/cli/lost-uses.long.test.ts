import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { MigrationFixture, simulated, waits } from '../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

interface Checked {
  readonly counts: Record<string, number>;
  readonly lostUses?: { readonly allowLost: string };
}

async function movedTo(adapter: string, more = ''): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', adapter) + more);
  await fixture.fill('payments-', 1);
  expect(waits(await fixture.migrate(4))).toEqual(['uses']);
  return fixture;
}

const STEP_1 = ['run', 'retire-keys-1-stop-encrypting', '--yes'];

describe.each(everyNth(2, ['vault', 'yubihsm']))('a copy in %s that lacks uses', (adapter) => {
  test('keeps the old key until the migration names every lost use', async () => {
    const fixture = await movedTo(adapter);
    const { counts, lostUses } = await fixture.json<Checked>(5, 'check');
    const names = String(lostUses?.allowLost).split(',');
    expect([counts, names]).toEqual([{ 'lost-use': 1 }, expect.arrayContaining(['unwrap', 'sign'])]);

    fixture.describe(`inputs: { allow_lost: "${names.filter((name) => name !== 'unwrap')}" }`);
    expect((await fixture.keyferry('check')).stdout).toContain('Copies lack unwrap.');
    expect((await fixture.keyferry('retire', '--yes', '--step', '1')).code).not.toBe(0);
    expect(await fixture.labels('source', 'key.encrypt')).toHaveLength(1);

    fixture.describe(`inputs: { allow_lost: "${names}", elsewhere: nothing }`);
    await fixture.json(0, 'check');
    await fixture.retire(0, 1);
    expect(await fixture.labels('source', 'key.encrypt')).toEqual([]);
  });
});

test('a plain retirement names the input that consents, and obeys it', async () => {
  const fixture = await movedTo('vault');
  const blocked = await fixture.keyferry(...STEP_1);
  expect([blocked.code, blocked.stdout + blocked.stderr]).toEqual([3, expect.stringContaining('allow_lost')]);
  await fixture.json(0, ...STEP_1, '-i', 'allow_lost=sign,verify,wrap,unwrap');
  expect(await fixture.labels('source', 'key.encrypt')).toEqual([]);
});

test('consent on the command line counts for that command only', async () => {
  const fixture = await movedTo('vault');
  await fixture.json(0, 'check', '-i', 'allow_lost=sign,verify,wrap,unwrap', '-i', 'elsewhere=nothing');
  await fixture.json(5, 'check');
  await fixture.json(2, 'check', '-i', 'allow_lost=unwarp');
});

test('a use is not lost if another checked copy has it', async () => {
  const fixture = await movedTo('vault', simulated('spare', 'pkcs11'));
  await fixture.json(0, 'run', 'to-hsm', '--yes', '--device', 'target=spare', '-i', 'wrapping_bits=2048');
  await fixture.json(5, 'check', 'source', 'target');
  await fixture.json(0, 'check', 'source', 'target', 'spare');
});

soakTest('Luna to CloudHSM needs no consent', async () => {
  const fixture = new MigrationFixture(simulated('source', 'luna-classic') + simulated('target', 'cloudhsm'));
  for (const type of ['aes-128', 'aes-256', 'des3']) await fixture.fill(`${type}-`, 1, { type });
  await fixture.migrate(0);
  expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true, counts: { same: 3 } });
});

test('a decision covers a key whose copy lacks uses', async () => {
  const fixture = await movedTo('vault');
  fixture.write('leave.csv', 'label,by,reason\npayments-0001,Security office,only encrypts\n');
  expect(await fixture.json(0, 'check', '--leave', 'leave.csv')).toMatchObject({ counts: { 'left-behind': 1 } });
});

test('the attributes of a playbook are consent to the uses that they disable', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 1);
  const shipped = readFileSync(new URL('../../playbooks/to-hsm.yaml', import.meta.url), 'utf8');
  fixture.write('own.yaml', shipped.replace('attributes: { extractable', 'attributes: { unwrap: false, extractable'));
  await fixture.json(0, 'run', 'own.yaml', '--yes', '-i', 'wrapping_bits=2048');
  expect(await fixture.labels('target', 'key.unwrap')).toEqual([]);
  await fixture.json(0, 'check');
});
