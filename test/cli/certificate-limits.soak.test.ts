/**
 * A CloudHSM cluster holds 60 certificates, and throttles the calls for them.
 *
 * In CI, certified-keys.long.test.ts has devices that do not store a certificate.
 */
import { expect, test } from 'vitest';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';

const DEVICES = simulated('source', 'pkcs11') + simulated('target', 'cloudhsm', ', certificate-storage: true');
const QUICK = ['to-hsm', '-i', 'wrapping_bits=2048'];

test('the plan blocks the key whose certificate does not fit, and names the way to move it alone', async () => {
  const fixture = new MigrationFixture(DEVICES);
  await fixture.fill('web-', 61, { type: 'ec-p256' });
  const text = (await fixture.keyferry('plan', ...QUICK)).stdout.replaceAll(/\s+/g, ' ');
  expect(text).toContain('60 of 61 keys will move');
  expect(text).toMatch(/holds at most 60, has 0, and gets 60 earlier in this plan; .*without_certificates=true/);
  const alone = await fixture.keyferry('run', ...QUICK, '--yes', '-i', 'without_certificates=true');
  expect(alone.stdout).toContain('61 migrated');
  // The certificates of keys that are already there count too.
  expect((await fixture.keyferry('plan', ...QUICK)).stdout).toContain('60 of 61 keys');
});

test('certificates arrive at the rates of one HSM', async () => {
  const fixture = new MigrationFixture(DEVICES);
  await fixture.fill('web-', 3, { type: 'ec-p256' });
  await fixture.json(0, 'run', ...QUICK, '--yes');
  expect(await fixture.json(0, 'check', 'source', 'target')).toMatchObject({ canGo: true });
});
