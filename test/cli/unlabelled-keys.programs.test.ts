/** Java, NSS and Knot DNS create keys without a label. Screens and files must still give each key a name. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { CheckDocument } from '../../src/operations/report/documents.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { makeSoftHsmToken } from '../support/modules/softhsm.ts';

/**
 * `certificates` maps the id of each key to the label of its certificate, or to null if it has none. `target` is the
 * adapter of a simulated device, which takes the place of a second SoftHSM token.
 */
function withKeys(certificates: Readonly<Record<string, string | null>>, target?: string): MigrationFixture {
  const { conf, module, token, pin, dir } = makeSoftHsmToken();
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const env = { SOFTHSM2_CONF: conf, PIN: pin };
  makeSoftHsmToken({ dir, label: 'new' });
  const device = (name: string, label: string): string =>
    `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${module}, token: ${label}, pin: { env: PIN } }\n`;
  const newDevice =
    target === undefined ? device('target', 'new') : simulated('target', target, ', accepts-real-keys: true');
  const fixture = new MigrationFixture(device('source', token) + newDevice, env);
  const run = (line: string): void => {
    execFileSync('sh', ['-c', line], { cwd: fixture.dir, env: { ...process.env, ...env }, stdio: 'pipe' });
  };
  const tool = `pkcs11-tool --module ${module} --token-label ${token} --login --pin ${pin}`;
  for (const [id, label] of Object.entries(certificates)) {
    run('openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=Old -keyout k.pem -out c.pem');
    run(`${tool} -w k.pem -y privkey --id ${id} --sensitive --usage-sign`);
    if (label !== null) run(`${tool} -w c.pem -y cert --id ${id} --label ${label}`);
  }
  return fixture;
}

const requestsOf = ({ dir }: MigrationFixture): readonly string[] =>
  readdirSync(join(dir, 'requests'))
    .filter((name) => name.endsWith('.csr'))
    .sort();

test('a key goes by the label of its certificate, or by its id, and a statement names it by its id', async () => {
  const fixture = withKeys({ '0a': 'payroll', '0b': null, '0c': 'twice', '0d': 'twice' });
  fixture.describe('inputs: { subject: "CN={label}", elsewhere: "nothing, says Operations" }');
  const { stdout } = await fixture.keyferry('migrate', '--yes');
  expect(stdout).toContain('No certificate yet for 3 replaced keys (id 0c, id 0d, payroll).');
  expect(stdout).toContain("let the new key sign it with the application's tool");
  expect(stdout).toMatch(/- keys: \[[^\]]*"0a"[^\]]*\] {3}# "payroll"\n +# trust-statement: confirmed/);
  expect(requestsOf(fixture)).toEqual(['id-0b.csr', 'id-0c.csr', 'id-0d.csr', 'payroll.csr']);
  const request = join(fixture.dir, 'requests/id-0b.csr');
  expect(`${execFileSync('openssl', ['req', '-in', request, '-noout', '-subject'])}`).toMatch(/CN ?= ?0b\n/);
  expect((await fixture.keyferry('overview', '--items')).stdout).toMatch(/^payroll +ec-256/m);

  fixture.certify();
  const statement =
    'trust: [{ keys: ["0a", "0b", "0c", "0d"], statement: "all have the new keys, says Operations" }]\n';
  appendFileSync(join(fixture.dir, 'migration.yaml'), statement);
  await fixture.keyferry('migrate', '--yes');
  const { items } = await fixture.json<CheckDocument>(0, 'check', '--items');
  expect(items.find(({ id }) => id === '0a')).toMatchObject({
    label: '',
    name: 'payroll',
    trustStatement: expect.stringContaining('Operations'),
  });
});

test('the CSR that an earlier release has written is neither lost nor written again', async () => {
  const fixture = withKeys({ '0a': 'payroll', '0b': 'billing' });
  await fixture.keyferry('migrate', '--yes');
  renameSync(join(fixture.dir, 'requests/payroll.csr'), join(fixture.dir, 'requests/.csr'));
  renameSync(join(fixture.dir, 'requests/billing.csr'), join(fixture.dir, 'requests/-0b.csr'));
  expect((await fixture.keyferry('migrate', '--yes')).stdout).not.toContain('CSR written');
  // The missing public keys make the run do its steps for both keys.
  for (const name of ['payroll', 'billing']) rmSync(join(fixture.dir, `requests/${name}.pub.pem`));
  await fixture.json(0, 'run', 'replace-signing-keys', '--yes', '-i', 'prefix=', '-i', 'folder=requests');
  const names = readdirSync(join(fixture.dir, 'requests')).sort();
  expect(names).toEqual(['-0b.csr', '.csr', 'billing.pub.pem', 'payroll.pub.pem']);
});

test('the plan counts a listed key without a label, and Vault takes the name of its certificate', async () => {
  const fixture = withKeys({ '0a': 'payroll' }, 'vault');
  fixture.write('keys.csv', 'id\n0a\n');
  const { stdout } = await fixture.keyferry('plan', 'replace-signing-keys', '--keys', 'keys.csv', '-i', 'folder=.');
  expect(stdout).toMatch(/replace +1 key +payroll.*1 of 1 keys will be replaced/s);
  expect(stdout).not.toContain('the list names');
});
