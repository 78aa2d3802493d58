/** The simulators refuse what the documents of a vendor say, and keyferry names the cause. */
import { expect, test } from 'vitest';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const QUICK = ['to-hsm', '-i', 'wrapping_bits=2048'];
const SOURCE = simulated('source', 'pkcs11');

async function shown(fixture: MigrationFixture, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await fixture.keyferry(...args);
  return (stdout + stderr).replaceAll(/\s+/g, ' ');
}

soakTest(
  'an nShield that refuses the exportable canary shows its refusal, and the variable that allows it',
  async () => {
    const fixture = new MigrationFixture();
    await fixture.fill('data-', 1);
    const devices = simulated('source', 'pkcs11', ', nshield: true') + simulated('target', 'pkcs11');
    fixture.write('devices.yaml', `devices:\n${devices}`);
    const text = await shown(fixture, 'run', ...QUICK, '--yes');
    expect(text).toMatch(/C_GenerateKey: CKR_TEMPLATE_INCONSISTENT.*tokenkeys to CKNFAST_OVERRIDE_SECURITY_ASSURANCES/);
    expect(await fixture.labels('source')).toHaveLength(1);
    expect(await fixture.labels('target')).toEqual([]);
  },
);

soakTest('with an nShield as the target, check and the plan of retire ask for a backup of kmdata', async () => {
  const fixture = new MigrationFixture(SOURCE + simulated('target', 'pkcs11', ', nshield: true'));
  await fixture.fill('data-', 1);
  await fixture.json(0, 'run', ...QUICK, '--yes');
  const { stages, check } = await fixture.retire(0, 1, '--dry-run');
  expect(stages[0]?.notes.join()).toMatch(/kmdata.*back up/);
  expect(check?.notes.join()).toMatch(/kmdata.*back up/);
});

soakTest('a triple-DES key arrives on a Luna in FIPS mode with a note, and only once', async () => {
  const fixture = new MigrationFixture(SOURCE + simulated('target', 'luna-classic', ', fips: true'));
  await fixture.fill('pin-', 1, { type: 'des3' });
  expect(await shown(fixture, 'run', ...QUICK, '--yes')).toMatch(
    /will not be able to encrypt or wrap: pin-0001.*1 migrated/,
  );
  expect(await fixture.json(0, 'plan', ...QUICK)).toMatchObject({ summary: { move: 0, block: 0, duplicate: 1 } });
});

test('a denied multi-Region key names the permission of IAM', async () => {
  const faults = ', faults: [{ operation: CreateKey, kind: no-linked-role }]';
  const fixture = new MigrationFixture(SOURCE + simulated('target', 'kms', faults));
  await fixture.fill('data-', 1);
  const run = ['run', 'to-kms', '--yes'];
  expect(await shown(fixture, ...run, '-i', 'multi_region=yes')).toContain('needs iam:CreateServiceLinkedRole');
  expect(await shown(fixture, ...run)).toContain('1 migrated');
});

soakTest('the plan warns about the pairs above the limit of a cluster for asymmetric keys', async () => {
  const fixture = new MigrationFixture(SOURCE + simulated('target', 'cloudhsm'));
  await fixture.fill('web-', 3, { type: 'ec-p256' });
  await fixture.json(0, 'simulator', 'fill', 'target', '--type', 'ec-p256', '--count', '1663');
  // Of 7 places, the wrapping pair takes 2.
  const text = await shown(fixture, 'plan', ...QUICK, '--items', '-i', 'without_certificates=true');
  expect(text.match(/may not fit: target has room for 7 more private and public keys/g)).toHaveLength(1);
  expect(text).toContain('3 of 3 keys will move');
});
