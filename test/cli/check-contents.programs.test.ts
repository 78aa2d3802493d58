/** `check` counts everything that a store holds, and says what it has not seen. */
import { X509Certificate } from 'node:crypto';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { CheckDocument } from '../../src/operations/report/documents.ts';
import { REPOSITORY, startCli } from '../support/cli/built-cli.ts';
import { keystoreFolder, writeCertifiedKeys } from '../support/files/keystore-files.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';

const files = keystoreFolder();
writeCertifiedKeys(files);
const TARGET = simulated('target', 'pkcs11', ', accepts-real-keys: true');
const text = (...names: string[]): string => names.map((name) => files.read(name)).join('');
const block = (label: string): string => `-----BEGIN ${label}-----\nc2VjcmV0\n-----END ${label}-----\n`;
const jwkOf = (name: string) => new X509Certificate(files.read(name)).publicKey.export({ format: 'jwk' });
const SECRET_JWK = { kty: 'oct', kid: 'data', alg: 'A128GCM', k: 'MDEyMzQ1Njc4OWFiY2RlZg' };

const check = (fixture: MigrationFixture, code: number): Promise<CheckDocument> =>
  fixture.json(code, 'check', 'source', 'target', '--items');

test.each<[string, () => string | Buffer, string[]]>([
  [
    'a key with its chain and its public key',
    () => text('ec.pem', 'ec.crt', 'ca.crt') + files.openssl('pkey -in ec.pem -pubout'),
    [],
  ],
  [
    'the descriptions of OpenSSL',
    () =>
      `Bag Attributes\n    friendlyName: web\nKey Attributes: <No Attributes>\n${text('ec.pem')}${files.openssl('x509 -in ec.crt -text -subject')}`,
    [],
  ],
  ['another certificate', () => text('ec.pem', 'ec.crt', 'rsa.crt'), ['certificate rsa']],
  ['an unknown block', () => text('ec.pem') + block('AES KEY'), ['data AES KEY']],
  ['a PKCS#7 message', () => text('ec.pem') + block('PKCS7'), ['data PKCS7']],
  ['a PKCS#7 bundle', () => text('ec.pem') + files.openssl('crl2pkcs7 -nocrl -certfile ec.crt -certfile ca.crt'), []],
  ['another public key', () => text('ec.pem') + files.openssl('pkey -in rsa.pem -pubout'), ['public-key PUBLIC KEY']],
  ['a password beside the key', () => `${text('ec.pem')}database: hunter2\n`, ['data text outside the blocks']],
  [
    'a trusted certificate in PKCS#12',
    () => files.openssl('pkcs12 -export -inkey ec.pem -in ec.crt -certfile rsa.crt -passout pass:'),
    ['certificate rsa'],
  ],
  [
    'a public key in a JWK set',
    () => JSON.stringify({ keys: [SECRET_JWK, { ...jwkOf('rsa.crt'), kid: 'partner' }] }),
    ['public-key partner'],
  ],
])('a key file with %s', async (_what, content, open) => {
  const fixture = new MigrationFixture(`  source: { adapter: keystore, driver: file, path: file }\n${TARGET}`);
  fixture.write('file', content());
  const result = await check(fixture, 5);
  const others = result.items.filter(({ kind }) => ['certificate', 'public-key', 'data'].includes(kind));
  expect([result.complete, others.map(({ kind, label }) => `${kind} ${label}`)]).toEqual([true, open]);
  expect(JSON.stringify(result)).not.toContain('hunter2');
});

test('the certificates of a key in a file count with their key', async () => {
  const fixture = new MigrationFixture(`  source: { adapter: keystore, driver: file, path: file }\n${TARGET}`);
  fixture.write('file', text('ec.pem', 'ec.crt', 'ca.crt'));
  const run = ['run', 'to-hsm', '--yes', '--allow-plaintext'];
  await fixture.json(0, ...run, '-i', 'without_certificates=true');
  expect((await check(fixture, 5)).items).toMatchObject([{ kind: expect.stringMatching(/^ec/), mayGo: false }]);
});

test('the KMS keys that the caller may not read keep the account from going', async () => {
  const account = (more = ''): string =>
    simulated(
      'account',
      'kms',
      `, region: eu-west-1, wrapping-keys: 1, quotas: { GetParametersForImport: 100 }${more}`,
    );
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + account());
  await fixture.fill('key-', 1);
  await fixture.json(0, 'run', 'to-kms', '--yes', '--device', 'target=account');
  const denied = account(', faults: [{ operation: DescribeKey, kind: access-denied, every: 1 }]');
  fixture.write('devices.yaml', `devices:\n${TARGET}${denied}`);
  const result = await fixture.json<CheckDocument>(5, 'check', 'account', 'target');
  expect(result).toMatchObject({ complete: false, items: [{ label: 'hidden keys', finding: 'hidden' }] });
});

test('the separate HMAC keys keep the old Vault until their loss is accepted', async () => {
  const fixture = new MigrationFixture(simulated('source', 'vault') + simulated('target', 'vault'));
  await fixture.fill('key-', 2);
  const { stdout } = await fixture.keyferry('migrate', '--dry-run', '--verbose');
  expect(stdout).toMatch(/2 keys will lack the separate HMAC key.*key-00001, key-00002[\s\S]*allow-lost: "hmac"/);
  expect((await fixture.migrate(4)).check).toMatchObject({ canGo: false, counts: { 'lost-use': 2 } });
  await fixture.json(0, 'verify');
  fixture.describe('inputs: { allow_lost: hmac }');
  expect((await fixture.migrate(0)).check).toMatchObject({ canGo: true, complete: true });
});

test('an adapter that does not declare its list complete keeps the exit code, and the check says so', async () => {
  const fixture = new MigrationFixture();
  const example = readFileSync(join(REPOSITORY, 'examples/folder-vault/adapter.js'), 'utf8');
  mkdirSync(join(fixture.dir, 'node_modules'));
  symlinkSync(REPOSITORY, join(fixture.dir, 'node_modules/keyferry'));
  const source = '  source: { adapter: folder-vault, driver: folder, folder: vault, password: { env: PASSWORD } }\n';
  fixture.write('devices.yaml', `adapters: { folder-vault: { file: ./adapter.mjs } }\ndevices:\n${source}${TARGET}`);
  const checkWith = async (code: string): Promise<unknown> => {
    fixture.write('adapter.mjs', code);
    const result = await startCli(['check', '--json'], { cwd: fixture.dir, env: { PASSWORD: 'correct horse' } }).result;
    return { code: result.code, ...JSON.parse(result.stdout) };
  };
  expect(await checkWith(example)).toMatchObject({ code: 0, complete: true, notes: [] });
  const seen = expect.stringContaining('has seen only keys');
  expect(await checkWith(example.replace('otherObjects', 'unused'))).toMatchObject({
    code: 0,
    complete: false,
    notes: [seen],
  });
  expect((await fixture.keyferry('overview')).stdout).toEqual(seen);
});
