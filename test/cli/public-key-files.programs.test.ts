/** Every new key pair gets a file with its public key, and a pair without a certificate can go without a CSR. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';

const HELD = { type: 'ec-p256', isExportable: false };

/** The source gets the pair `web-0001` with a certificate, and the pair `ssh` without one. */
async function withTwoPairs(target: string): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', target));
  await fixture.fill('web-', 1, HELD);
  const pair = { purpose: 'signing', curve: 'P-256', label: 'ssh', id: '0a0b', extractable: false };
  const prepare = [{ do: 'source.generate-ec-key-pair', with: pair }];
  fixture.write('own.yaml', JSON.stringify({ keyferry: 1, playbook: 'own', devices: { source: 'pkcs11' }, prepare }));
  await fixture.json(0, 'run', 'own.yaml', '--home', 'application', '--yes');
  return fixture;
}

test.each(['pkcs11', 'yubihsm', 'kms', 'vault'])('%s gives the public key of each new pair', async (target) => {
  const fixture = await withTwoPairs(target);
  fixture.describe('inputs: { without_csr: true }');
  const result = await fixture.migrate(4);
  expect(result.requests).toEqual([expect.stringMatching(/requests\/web-0001.csr$/)]);
  expect(result.publicKeyFiles).toHaveLength(2);
  const cwd = join(fixture.dir, 'requests');
  expect(readdirSync(cwd).sort()).toEqual(['ssh.pub.pem', 'web-0001.csr', 'web-0001.pub.pem']);
  const requested = execFileSync('openssl', ['req', '-in', 'web-0001.csr', '-noout', '-pubkey'], { cwd });
  expect(readFileSync(join(cwd, 'web-0001.pub.pem'), 'utf8')).toBe(`${requested}`);
});

test('a pair without a certificate gets its label as the subject, which the plan shows and an input corrects', async () => {
  const fixture = await withTwoPairs('pkcs11');
  const { code, stdout } = await fixture.keyferry('migrate', '--dry-run');
  expect([code, stdout]).toEqual([0, expect.stringContaining('CN={label}')]);
  const show = ['req', '-in', 'requests/ssh.csr', '-noout', '-subject', '-nameopt', 'RFC2253'];
  const subjectWith = async (lines: string): Promise<readonly [string, number]> => {
    fixture.describe(lines);
    const { runs } = await fixture.migrate(4);
    return [execFileSync('openssl', show, { cwd: fixture.dir, encoding: 'utf8' }).trim(), runs.length];
  };
  expect(await subjectWith('')).toEqual(['subject=CN=ssh', 1]);
  expect(await subjectWith('inputs: { subject: "CN={label}" }')).toEqual(['subject=CN=ssh', 0]);
  expect(await subjectWith('inputs: { subject: "CN={label}, O=Example" }')).toEqual(['subject=CN=ssh,O=Example', 1]);
});

test('another file with the name of the public key blocks the pair, and stays as it is', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('web-', 1, HELD);
  mkdirSync(join(fixture.dir, 'requests'));
  const other = readFileSync(join(fixture.dir, 'admin1.pem'), 'utf8');
  fixture.write('requests/web-0001.pub.pem', other);
  expect((await fixture.keyferry('migrate', '--yes')).stdout).toContain('is not the public key of this key');
  expect(await fixture.labels('target')).toEqual([]);
  expect(readFileSync(join(fixture.dir, 'requests/web-0001.pub.pem'), 'utf8')).toBe(other);
});

test('an adopted pair gets its file too', async () => {
  const fixture = await withTwoPairs('pkcs11');
  const run = ['run', 'replace-signing-keys', '--yes', '-i', 'prefix=ssh', '-i', 'without_csr=true'];
  for (const folder of ['generated', 'adopted']) {
    mkdirSync(join(fixture.dir, folder));
    await fixture.json(0, ...run, '-i', `folder=${folder}`, '--home', `${folder}-state`);
  }
  const read = (folder: string): string => readFileSync(join(fixture.dir, folder, 'ssh.pub.pem'), 'utf8');
  expect(read('adopted')).toBe(read('generated'));
});
