/** An escrow copy counts only if AWS KMS could import the key from there again. */
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { KMS_TARGET, withHmacKeys } from '../../support/kms/hmac-keys.ts';
import { simulated, work } from '../../support/migration/migration-fixture.ts';
import { asAdministrator } from '../../support/yubihsm/working-keys.ts';

test('neither a YubiHSM nor an untested device is the escrow of an HMAC key, and the remedy works', async () => {
  const value = randomBytes(32);
  const untested = simulated('untested', 'pkcs11', ', capabilities: { probe: false }');
  const spares = simulated('spare', 'yubihsm') + untested + simulated('third', 'pkcs11');
  const fixture = await withHmacKeys([{ label: 'mac', bytes: 32, value }], KMS_TARGET, spares);
  const describe = (escrow: string): void =>
    fixture.describe(`${escrow}\ninputs: { elsewhere: none, hmac_hash: sha256${escrow && ', wrapping_bits: 2048'} }`);
  describe('escrow: untested');
  const plan = await fixture.keyferry('migrate', '--dry-run', '--json');
  expect([plan.code, plan.stdout]).toEqual([3, expect.stringContaining('untested has probe: false')]);

  describe('');
  await fixture.migrate(4);
  await asAdministrator({ dir: fixture.dir, device: 'spare' }, async (client) => {
    const can = ['sign-hmac', 'verify-hmac', 'exportable-under-wrap'] as const;
    await client.create('put-hmac-key', { label: 'mac', algorithm: 'hmac-sha256', can }, value);
  });
  describe('escrow: spare');
  const check = await fixture.json(5, 'check');
  expect(check.counts).toEqual({ 'service-need': 1 });
  expect(JSON.stringify(check)).toContain('spare exports HMAC keys only to another YubiHSM');

  describe('escrow: third');
  expect(work(await fixture.migrate(0))).toEqual({ escrow: 1 });
});
