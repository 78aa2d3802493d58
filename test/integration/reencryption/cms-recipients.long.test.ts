/** OpenSSL writes CMS messages before a migration, and opens them afterwards with the certificate of the new key. */
import { execFileSync } from 'node:child_process';
import { createPrivateKey } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { inHsm, readHsm } from '../../sequences/device-keys.ts';
import { readFile, STATED, screenOf } from '../../support/files/listed-data.ts';
import { MigrationFixture, simulated } from '../../support/migration/migration-fixture.ts';
import { makeSoftHsmToken } from '../../support/modules/softhsm.ts';
import { makeRsa } from '../../support/pkcs11/cryptoki-module.ts';
import { everyNth } from '../../support/runner/sizes.ts';
import { asAdministrator } from '../../support/yubihsm/working-keys.ts';

const KEY = 'payments-mail';
const ENCRYPT = 'cms -encrypt -binary -aes256 -outform der';

const opensslIn =
  ({ dir }: MigrationFixture) =>
  (line: string): string =>
    execFileSync('openssl', line.split(' '), { cwd: dir, encoding: 'utf8', stdio: 'pipe' });

function writeKeyOf(fixture: MigrationFixture, device: string): void {
  const [key] = readHsm(join(fixture.dir, 'simulated', device)).keys;
  fixture.write(`${device}.key`, key?.rsa?.export({ format: 'pem', type: 'pkcs8' }) ?? '');
}

test.each(
  everyNth(2, [
    ['stores it', simulated('target', 'pkcs11'), ''],
    ['has neither certificates nor PKCS#1 v1.5', simulated('target', 'cloudhsm', ', fips: true'), 'rsa-oaep-sha256'],
  ]),
)('messages wait for the new certificate and name it, if the new device %s', async (_how, target, chosen) => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + target);
  const openssl = opensslIn(fixture);
  await fixture.labels('source');
  const name = { TOKEN: true, LABEL: KEY, ID: 'a' };
  await inHsm(join(fixture.dir, 'simulated/source'), (opened) =>
    makeRsa(opened, name, { ...name, SENSITIVE: true, SIGN_RECOVER: false }),
  );
  writeKeyOf(fixture, 'source');
  // The authority is also the second recipient.
  openssl('req -x509 -newkey rsa:2048 -nodes -subj /CN=Root -keyout root.key -out root.pem');
  fixture.write('extensions', 'subjectKeyIdentifier=hash\n');
  const issue = 'x509 -req -CA root.pem -CAkey root.key -extfile extensions';
  openssl('req -new -key source.key -subj /CN=mail -out old.csr');
  openssl(`${issue} -in old.csr -out old.pem`);
  await fixture.json(
    0,
    'run',
    'store-certificates',
    '-i',
    'files=old.pem',
    '--device',
    'target=source',
    '--home',
    'other',
    '--yes',
  );
  const messages = { serial: '-binary', identifier: '-keyid', streamed: '-stream' };
  for (const [path, option] of Object.entries(messages))
    openssl(`${ENCRYPT} -in extensions ${option} -out ${path} old.pem root.pem`);
  fixture.write(
    'deks.csv',
    `path,key,new-algorithm\n${Object.keys(messages)
      .map((path) => `${path},${KEY},${chosen}\n`)
      .join('')}`,
  );
  fixture.describe(`deks: deks.csv\n${STATED}`);
  fixture.acceptResults();

  for (const options of [['--cut-over'], []])
    expect(await screenOf(fixture, 'migrate', '--yes', ...options)).toMatch(/^exit 4.*CMS messages wait for them/);
  expect(existsSync(join(fixture.dir, 'serial.reencrypted'))).toBe(false);
  if (chosen !== '') {
    // The authority withdraws the certificate that the rewrapped messages name.
    openssl(`${issue} -in requests/${KEY}.csr -out certificates/new.pem`);
    await fixture.migrate(4);
  }
  openssl(`${issue} -in requests/${KEY}.csr -out certificates/new.pem`);
  await fixture.migrate(0, '--cut-over');
  writeKeyOf(fixture, 'target');
  for (const path of Object.keys(messages))
    for (const reader of ['-inkey target.key -recip certificates/new.pem', '-inkey root.key -recip root.pem'])
      expect(openssl(`cms -decrypt -inform der -in ${path} ${reader}`)).toBe('subjectKeyIdentifier=hash\n');
  expect((await fixture.migrate(0, '--cut-over')).runs).toEqual([]);
});

test('a message under OAEP with SHA-256 keeps its YubiHSM until it has a padding of SoftHSM', async () => {
  const token = makeSoftHsmToken({ dir: join(new MigrationFixture().dir, 'softhsm'), label: 'new', pin: '1234' });
  const target = `  target: { adapter: pkcs11, driver: pkcs11, module: ${token.module}, token: new, pin: { env: PIN } }\n`;
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + target, {
    SOFTHSM2_CONF: token.conf,
    PIN: '1234',
  });
  const openssl = opensslIn(fixture);
  openssl('req -x509 -newkey rsa:2048 -nodes -subj /CN=kek -keyout kek.key -out kek.pem');
  const { p = '', q = '' } = createPrivateKey(readFile(fixture, 'kek.key')).export({ format: 'jwk' });
  const primes = Buffer.concat([p, q].map((prime) => Buffer.from(prime, 'base64url')));
  await asAdministrator(fixture, (client) =>
    client.create(
      'put-asymmetric-key',
      { id: 0x10, label: 'kek', algorithm: 'rsa2048', can: ['decrypt-oaep', 'exportable-under-wrap'] },
      primes,
    ),
  );
  fixture.write('plain', 'the content');
  openssl(`${ENCRYPT} -in plain -out a.dek -recip kek.pem -keyopt rsa_padding_mode:oaep -keyopt rsa_oaep_md:sha256`);
  fixture.write('deks.csv', 'path,key\na.dek,kek\n');
  fixture.describe(`deks: deks.csv\n${STATED}`);

  expect(await screenOf(fixture, 'migrate', '--yes', '--allow-plaintext', '--cut-over')).toContain(
    'write rsa-oaep-sha1 into the column new-algorithm',
  );
  expect(await screenOf(fixture, 'check')).toMatch(
    /^exit 5.*no device with a copy can decrypt it with rsa-oaep-sha256/,
  );
  fixture.write('deks.csv', 'path,key,new-algorithm\na.dek,kek,rsa-oaep-sha1\n');
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  expect(openssl('cms -decrypt -inform der -in a.dek -inkey kek.key -recip kek.pem')).toBe('the content');
});
