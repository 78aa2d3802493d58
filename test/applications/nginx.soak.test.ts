/** nginx serves TLS with a key on a token, and a client checks its chain and its host name. It opens no port. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { installed } from '../support/runner/installed.ts';
import { ApplicationFixture, keyUri, WAITING } from './fixture.ts';
import { startServer } from './server.ts';

const HOST = 'shop.example.org';
const TEMPORARY_FOLDERS = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'];

function configureNginx(fixture: ApplicationFixture, key: string, chain: string): string[] {
  const { dir } = fixture;
  fixture.writeLines(
    'nginx.conf',
    ...['daemon off;', 'master_process off;', 'pid nginx.pid;', 'error_log stderr;', 'events {}'],
    ...['http {', 'access_log off;', ...TEMPORARY_FOLDERS.map((name) => `${name}_temp_path ${name};`)],
    ...['server {', `listen unix:${dir}/tls.sock ssl;`, `ssl_certificate ${chain};`],
    ...[`ssl_certificate_key "engine:pkcs11:${key}";`, 'return 200 "welcome";', '}', '}'],
  );
  return [installed('nginx'), '-p', dir, '-e', 'stderr', '-c', 'nginx.conf'];
}

/** Starts nginx, loads its page, and writes the certificate that the client has accepted to `file`. */
async function visit(fixture: ApplicationFixture, key: string, chain: string, file: string): Promise<void> {
  for (const name of ['tls.sock', 'nginx.pid']) rmSync(join(fixture.dir, name), { force: true });
  const stop = await startServer(fixture, configureNginx(fixture, key, chain), 'nginx.pid');
  const checks = `-CAfile authority/root.pem -verify_hostname ${HOST} -verify_return_error`;
  const client = `openssl s_client -unix tls.sock -ign_eof ${checks}`;
  const output = await fixture.do(`printf 'GET / HTTP/1.0\\r\\n\\r\\n' | ${client}`);
  await stop();
  expect(output).toMatch(/Verify return code: 0 \(ok\).*200 OK.*welcome/s);
  fixture.write(file, output);
}

async function visitedServer(isExportable: boolean): Promise<ApplicationFixture> {
  const fixture = new ApplicationFixture('nginx', 'libengine-pkcs11-openssl', 'opensc');
  fixture.configureEngine();
  fixture.createAuthority();
  await fixture.generateSigningKey('shop', '01', isExportable);
  const key = `-engine pkcs11 -keyform engine -key "${keyUri('old', 'shop')}"`;
  const extensions = `-addext subjectAltName=DNS:${HOST} -addext extendedKeyUsage=serverAuth`;
  await fixture.do(`openssl req -new ${key} -subj /CN=Shop ${extensions} -out first.csr`);
  fixture.certify('first.csr', 'shop.pem');
  await fixture.storeCertificate('shop.pem', 'shop', '01');
  await visit(fixture, keyUri('old', 'shop'), 'shop.pem', 'earlier.pem');
  return fixture;
}

async function expectBothVerified(fixture: ApplicationFixture): Promise<void> {
  const checks = `-CAfile authority/root.pem -untrusted authority/issuer.pem -purpose sslserver -verify_hostname ${HOST}`;
  expect(await fixture.do(`openssl verify ${checks} earlier.pem later.pem`)).toBe('earlier.pem: OK\nlater.pem: OK\n');
}

test('nginx serves with a key that has moved, under the URI from the mapping', async () => {
  const fixture = await visitedServer(true);
  await fixture.do('keyferry migrate');
  await fixture.removeOldToken();

  const [key] = await fixture.mapping();
  await visit(fixture, String(key?.new_location), 'shop.pem', 'later.pem');
  await expectBothVerified(fixture);
});

test('the old key of nginx stays until its successor has a certificate with the host name', async () => {
  const fixture = await visitedServer(false);
  fixture.stateThatNoDataNeedsKeys();
  await fixture.type('keyferry migrate', WAITING);
  const authority = '-CA authority/issuer.pem -CAkey authority/issuer.key';
  // This CA copies no extensions. Its key is in a file, so it must not load the engine.
  const signing = `openssl x509 -req -in requests/shop.csr ${authority} -days 7 -out certificates/shop.pem`;
  await fixture.do(`OPENSSL_CONF=/dev/null ${signing}`);
  const withoutName = `-CAfile authority/root.pem -untrusted authority/issuer.pem -verify_hostname ${HOST}`;
  await fixture.expectRefusal(`openssl verify ${withoutName} certificates/shop.pem`, /hostname mismatch/);
  expect(await fixture.type('keyferry migrate', WAITING)).toContain(HOST);
  await fixture.expectOldTokenNeeded();

  fixture.certify('requests/shop.csr', 'certificates/shop.pem');
  await fixture.do('keyferry migrate');
  await fixture.removeOldToken();

  const [key] = await fixture.mapping();
  await visit(fixture, String(key?.new_location), String(key?.certificate), 'later.pem');
  await expectBothVerified(fixture);
});
