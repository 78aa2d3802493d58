/**
 * Migrations from and to modules that cannot read some attributes of any key.
 *
 * CI has this kind of test in softhsm-vendors.long.test.ts.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCli } from '../../support/cli/built-cli.ts';
import { MigrationFixture, simulated } from '../../support/migration/migration-fixture.ts';
import { P11_KIT_CLIENT, serveToken } from '../../support/modules/p11-kit.ts';
import { makeSoftHsmToken } from '../../support/modules/softhsm.ts';

const CONSENT = 'allow_lost=wrap-template,unwrap-template,derive-template';

test('behind p11-kit 0.24, the plan says that the templates cannot be read, and one consent moves all keys', async () => {
  const { dir, module, conf, pin, ...old } = makeSoftHsmToken({ label: 'old' });
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  makeSoftHsmToken({ label: 'new', dir });
  const generate = ['--module', module, '--token-label', 'old', '--pin', pin, '--keygen', '--key-type', 'AES:32'];
  for (const id of ['01', '02', '03', '04', '05'])
    execFileSync('pkcs11-tool', [...generate, '--label', `pay-${id}`, '--id', id, '--sensitive', '--extractable'], {
      env: { ...process.env, SOFTHSM2_CONF: conf },
      stdio: 'ignore',
    });
  const env = { ...(await serveToken({ dir, module, conf, pin, ...old })), PIN: pin };
  const entry = (name: string, path: string, token: string): string =>
    `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${path}, token: ${token}, pin: { env: PIN } }\n`;
  const { dir: cwd } = new MigrationFixture(entry('source', P11_KIT_CLIENT, 'old') + entry('target', module, 'new'));
  const keyferry = (...args: readonly string[]) => startCli(args, { cwd, env }).result;

  const { code, stdout } = await keyferry('plan', 'to-hsm', '--trace', 'trace');
  expect([code, stdout]).toEqual([3, expect.stringContaining('derive-template cannot be read on the old device')]);
  expect(stdout).toContain(CONSENT);
  expect(stdout).not.toContain('cannot give its copy');
  const failures = readFileSync(join(cwd, 'trace'), 'utf8').match(/CKR_DEVICE_ERROR/g) ?? [];
  expect(failures.length).toBeLessThan(150);
  expect(await keyferry('run', 'to-hsm', '--yes', '-i', 'wrapping_bits=2048', '-i', CONSENT)).toMatchObject({
    code: 0,
  });
  expect(await keyferry('check', 'source', 'target')).toMatchObject({ code: 0 });
});

test('keys and pairs move between two devices that show neither templates nor check values', async () => {
  const defects = ', defects: [unreadable-templates, unreadable-check-value]';
  const fixture = new MigrationFixture(simulated('source', 'pkcs11', defects) + simulated('target', 'pkcs11', defects));
  await fixture.fill('aes', 2);
  await fixture.fill('rsa', 1, { type: 'rsa-2048' });
  await fixture.json(0, 'run', 'to-hsm', '--yes', '-i', 'wrapping_bits=2048', '-i', CONSENT);
  await fixture.json(0, 'check', 'source', 'target');
  // Another state directory has no consent, and two unknown values do not count as equal.
  const { code, stdout } = await fixture.keyferry('check', 'source', 'target', '--home', 'other', '--items');
  expect([code === 0, stdout]).toEqual([false, expect.stringContaining('may lack the restriction')]);
});
