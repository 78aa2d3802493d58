/** SoftHSM stands for an old cluster on a host without cloudhsm-cli. */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { MigrationFixture, waits } from '../../support/migration/migration-fixture.ts';
import { makeSoftHsmToken } from '../../support/modules/softhsm.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

test('a cluster that cannot show quorums and users can go only after a consent and a decision', async () => {
  const dir = folderOfTest();
  const { module, pin, conf } = makeSoftHsmToken({ dir, label: 'source', pin: 'admin1:password-1' });
  makeSoftHsmToken({ dir, label: 'target', pin });
  const env = { SOFTHSM2_CONF: conf, PIN: pin };
  const key = '--keygen --key-type AES:32 --label orders --id 01 --extractable --sensitive --private'.split(' ');
  const login = ['--module', module, '--token-label', 'source', '--pin', pin];
  execFileSync('pkcs11-tool', [...login, ...key], { env: { ...process.env, ...env }, stdio: 'ignore' });
  const entry = (name: string): string =>
    `  ${name}: { adapter: cloudhsm, driver: pkcs11, module: ${module}, token: ${name}, pin: { env: PIN }, tool: none }\n`;
  const fixture = new MigrationFixture(entry('source') + entry('target'), env);

  expect(waits(await fixture.migrate(4))).toEqual(['decision', 'uses']);
  const { code, stdout, stderr } = await fixture.keyferry('check');
  expect([code, stdout + stderr]).toEqual([5, expect.stringMatching(/\[orders\]\n +# allow-lost: "quorum"/)]);
  expect(stdout + stderr).toContain('cloudhsm-cli');
  fixture.describe('inputs: { allow_lost: quorum }');
  expect(await fixture.json(5, 'check')).toMatchObject({
    items: [{ label: 'other crypto users', finding: 'hidden' }],
    notes: expect.arrayContaining([expect.stringMatching(/Let cloudhsm-cli list the users .*users,NAME,REASON$/)]),
  });
  fixture.write('leave.csv', 'label,by,reason\nother crypto users,the HSM team,the cluster has only one user\n');
  fixture.describe('leave: leave.csv\ninputs: { allow_lost: quorum }');
  await fixture.migrate(0);
  await fixture.json(0, 'check');
});
