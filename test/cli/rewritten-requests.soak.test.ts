/** `migrate` writes lost and corrected CSRs again, and changes nothing else by that. */
import { existsSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { KMS_TARGET } from '../support/kms/hmac-keys.ts';
import { CertificateAuthority } from '../support/migration/certificate-authority.ts';
import { Authority, newPair, putCertificate, putPair, successorOf } from '../support/migration/certified-keys.ts';
import { MigrationFixture, simulated, trusting, work } from '../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const TARGETS = {
  pkcs11: simulated('target', 'pkcs11'),
  cloudhsm: simulated('target', 'cloudhsm'),
  yubihsm: simulated('target', 'yubihsm'),
  vault: simulated('target', 'vault'),
  kms: KMS_TARGET,
};

const extension = (oid: string, hex: string) => ({ oid, value: Buffer.from(hex, 'hex') });
const SERVER = extension('551d25', '300a06082b06010505070301');
const SERVER_AND_CLIENT = extension('551d25', '301406082b0601050507030106082b06010505070302');
const MUST_STAPLE = extension('2b06010505070118', '3003020105');

/** The key `web` has a certificate, and `web-tool` has none. */
async function twoSigners(target = TARGETS.pkcs11) {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + target);
  await fixture.labels('source');
  const [authority, pair] = [new Authority('Root'), newPair()];
  await putPair(fixture, 'web', pair);
  await putPair(fixture, 'web-tool', newPair());
  const extensions = [SERVER_AND_CLIENT, MUST_STAPLE];
  await putCertificate(fixture, 'source', 'web', authority.issue('web', pair.publicKey, { extensions }));
  const openssl = new CertificateAuthority(join(fixture.dir, 'authority'));
  const path = (name: string): string => join(fixture.dir, 'requests', name);
  const give = (inputs: string): void => fixture.describe(`${trusting('web-tool')}\ninputs: { ${inputs} }`);
  return { fixture, authority, openssl, path, give };
}

soakTest.each(everyNth(4, Object.entries(TARGETS)))(
  'corrected and lost CSRs lead to "can go" on %s',
  async (_, target) => {
    const { fixture, authority, openssl, path, give } = await twoSigners(target);
    give('subject: "CN=Exampel"');
    await fixture.migrate(4);
    const [keys, first] = [await fixture.labels('target'), readFileSync(path('web-tool.csr'))];

    give('subject: "CN=Example", curve: P-384');
    const corrected = await fixture.migrate(4);
    expect(work(corrected)).toEqual({ 'replace-pairs': 1 });
    expect(openssl.inspect(path('web-tool.csr'))).toContain('Example');
    expect(readdirSync(path('replaced')).map((name) => readFileSync(path(`replaced/${name}`)))).toEqual([first]);
    expect(corrected.check?.notes.join()).toMatch(/curve: P-256, but that input is P-384 now.*repeat migrate/);

    await fixture.migrate(4, '-i', 'csr_without=clientAuth, must-staple');
    rmSync(path('web.csr'));
    expect(work(await fixture.migrate(4))).toEqual({ 'replace-pairs': 1 });
    expect(openssl.inspect(path('web.csr'))).toContain('Server Authentication');
    expect(openssl.inspect(path('web.csr'))).not.toMatch(/Client Authentication|status_request/);

    fixture.write(
      'certificates/web.pem',
      `${authority.issue('web', successorOf(fixture, 'web'), { extensions: [SERVER] })}`,
    );
    fixture.write('certificates/tool.pem', openssl.issue(path('web-tool.csr')));
    expect(await fixture.labels('target')).toEqual(keys);
    rmSync(path('web.csr'));
    await fixture.migrate(0);
    expect(existsSync(path('web.csr'))).toBe(false);
  },
);

test('a plan file writes a lost CSR, and the successor stays that of the first run', async () => {
  const { fixture, openssl, path } = await twoSigners();
  const first = await fixture.migrate(4, '-i', 'subject=CN=tool', '-i', 'names=tool.example');
  renameSync(path('web.csr'), path('ticket-7.csr'));
  rmSync(path('web-tool.csr'));
  await fixture.migrate(0, '--out', 'plan.json');
  const again = await fixture.migrate(4, 'plan.json');
  expect(work(again)).toEqual({ 'replace-pairs': 1 });
  expect(openssl.inspect(path('web-tool.csr'))).toContain('DNS:tool.example');

  await fixture.keyferry('rollback', again.stages[0]?.run ?? '', '--yes');
  expect(await fixture.labels('target')).toEqual(['web', 'web-tool']);
  expect((await fixture.migrate(4)).stages).toEqual([]);

  const { stdout } = await fixture.keyferry('rollback', first.stages[0]?.run ?? '', '--dry-run', '--items');
  expect(stdout).toMatch(/web-tool +keep +this successor is the only copy/);
});

test('an answered CSR is written again only on request, and a foreign file stays', async () => {
  const { fixture, openssl, path, give } = await twoSigners();
  give('without_csr: true');
  await fixture.migrate(4);
  give('subject: "CN=first"');
  await fixture.migrate(4);
  fixture.write('certificates/tool.pem', openssl.issue(path('web-tool.csr')));
  give('subject: "CN=second"');
  expect((await fixture.migrate(4)).check?.notes.join()).toContain('-i rewrite_csr=true');
  expect(openssl.inspect(path('web-tool.csr'))).toContain('first');

  fixture.write('requests/web.csr', readFileSync(path('web-tool.csr'), 'utf8'));
  expect((await fixture.keyferry('migrate', '--yes')).stdout).toContain('is not a CSR of this key');
  expect(readFileSync(path('web.csr'))).toEqual(readFileSync(path('web-tool.csr')));

  fixture.write('requests/web.csr', 'my notes');
  const { stdout } = await fixture.keyferry('migrate', '--yes', '-i', 'rewrite_csr=true');
  expect(openssl.inspect(path('web-tool.csr'))).toContain('second');
  expect(stdout).toContain('is not a CSR of this key');
  expect(readFileSync(path('web.csr'), 'utf8')).toBe('my notes');
});

test('csr_without refuses a typo, keeps the last purposes, and accepts no other loss', async () => {
  const { fixture, authority, openssl, path, give } = await twoSigners();
  give('without_csr: true, csr_without: clientAuht');
  const refused = await fixture.keyferry('migrate', '--yes');
  expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining('no purpose or extension "clientAuht"') });
  expect(await fixture.labels('target')).toEqual([]);

  give('without_csr: true, csr_without: "clientAuth, 1.3.6.1.5.5.7.3.1"');
  expect((await fixture.keyferry('migrate', '--yes')).stdout).toContain('keeps its purposes');
  expect(openssl.inspect(path('web.csr'))).toContain('Server Authentication');

  give('without_csr: true, csr_without: clientAuth');
  await fixture.migrate(4);
  fixture.write(
    'certificates/web.pem',
    `${authority.issue('web', successorOf(fixture, 'web'), { extensions: [SERVER] })}`,
  );
  expect(JSON.stringify((await fixture.migrate(4)).waitingFor)).toContain('TLS features');
});
