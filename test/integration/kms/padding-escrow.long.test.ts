/** SoftHSM pads private keys, so AWS KMS may not take a key pair from there again. */
import { expect, test } from 'vitest';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../../support/kms/kms-route-files.ts';
import { MigrationFixture, simulated, work } from '../../support/migration/migration-fixture.ts';
import { makeSoftHsmToken } from '../../support/modules/softhsm.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

const KMS = `, ${JSON.stringify({ 'wrapping-keys': 2, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE }).slice(1, -1)}`;
const INPUTS = 'inputs: { wrapping_bits: 2048, elsewhere: none }';
const PADS = /soft appends zero bytes to private keys.*name another HSM under .?"escrow/;

test('neither the plan nor the check accepts SoftHSM as the escrow of a key pair, and their remedy works', async () => {
  const { module, pin, conf } = makeSoftHsmToken({ dir: folderOfTest(), label: 'soft' });
  const soft = `  soft: { adapter: pkcs11, driver: pkcs11, module: ${module}, token: soft, pin: { env: PIN } }\n`;
  const others = simulated('source', 'pkcs11') + simulated('target', 'kms', KMS) + simulated('spare', 'pkcs11');
  const fixture = new MigrationFixture(others + soft, { SOFTHSM2_CONF: conf, PIN: pin });
  await fixture.fill('pair-', 1, { type: 'ec-p256' });
  fixture.describe(`escrow: soft\n${INPUTS}`);
  const plan = await fixture.keyferry('migrate', '--dry-run', '--json');
  expect([plan.code, plan.stdout]).toEqual([3, expect.stringMatching(PADS)]);

  // An earlier release or a single playbook has put the copy there.
  fixture.describe('inputs: { elsewhere: none }');
  await fixture.migrate(4);
  const copying = ['--device', 'source=source', '--device', 'target=soft', '-i', 'prefix=', '-i', 'extractable=true'];
  await fixture.json(0, 'run', 'to-hsm', '--yes', ...copying, '-i', 'wrapping_bits=2048');
  fixture.describe(`escrow: soft\n${INPUTS}`);
  const check = await fixture.json(5, 'check');
  expect(check.counts).toEqual({ 'service-need': 1 });
  expect(JSON.stringify(check)).toMatch(PADS);
  expect((await fixture.keyferry('overview')).stdout).not.toMatch(/has no exportable copy/);

  fixture.describe(`escrow: spare\n${INPUTS}`);
  expect(work(await fixture.migrate(0))).toEqual({ escrow: 1 });
  await fixture.json(0, 'check');
});
