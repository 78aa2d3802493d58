/** `migrate` leads past the habits and limits that Thales and AWS document. */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { makeSoftHsmToken } from '../support/modules/softhsm.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

test('a triple-DES key gets an AES successor on a cluster in FIPS mode, with the input that the plan names', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'cloudhsm', ', fips: true'));
  const step = '{ do: source.generate-key, with: { type: des3, bits: 192, label: pin-key } }';
  fixture.write('make.yaml', `keyferry: 1\nplaybook: make\ndevices: { source: pkcs11 }\nprepare: [${step}]\n`);
  await fixture.json(0, 'run', 'make.yaml', '--yes', '--home', 'elsewhere');
  const { code, stdout } = await fixture.keyferry('migrate', '--dry-run');
  expect([code, stdout]).toEqual([3, expect.stringContaining('for an AES successor, use -i type=aes-256')]);
  fixture.describe('inputs: { type: aes-256, elsewhere: "nothing, says Operations" }');
  await fixture.migrate(0);
  expect(await fixture.labels('target', 'key.type == "aes"')).toEqual(['pin-key']);
});

test('a pair without an id, as the samples of Thales create it, gets a successor with an id', async () => {
  const dir = folderOfTest();
  const { module, pin, conf } = makeSoftHsmToken({ dir, label: 'old' });
  const env = { SOFTHSM2_CONF: conf, PIN: pin };
  const pair = ['--keypairgen', '--key-type', 'EC:prime256v1', '--label', 'signer'];
  const login = ['--module', module, '--token-label', 'old', '--pin', pin];
  execFileSync('pkcs11-tool', [...login, ...pair], { env: { ...process.env, ...env }, stdio: 'ignore' });
  const source = `  source: { adapter: pkcs11, driver: pkcs11, module: ${module}, token: old, pin: { env: PIN } }\n`;
  const fixture = new MigrationFixture(source + simulated('target', 'cloudhsm'), env);
  expect(await fixture.labels('source', 'key.id == ""')).toEqual(['signer']);
  fixture.describe('inputs: { without_csr: true }');
  await fixture.migrate(4);
  expect(await fixture.labels('target', 'key.id != ""')).toEqual(['signer']);
});
