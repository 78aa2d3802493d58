/** Data keys (DEKs) from a YubiHSM and from Vault, into AWS KMS and Vault, and as a part of a migration. */

import { publicEncrypt, randomBytes } from 'node:crypto';
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { filmed, imageSampler, restore } from '../../support/engine/crash-images.ts';
import { encryptKey } from '../../support/files/data-key-fixture.ts';
import { SimulatedDeks } from '../../support/files/kek-fixture.ts';
import { aws, serveBuiltKms } from '../../support/kms/kms-service-served.ts';
import { MigrationFixture, waits, work } from '../../support/migration/migration-fixture.ts';
import { everyNth, sized, soakTest } from '../../support/runner/sizes.ts';
import { simulatedKeys } from '../../support/secrets/canary-simulated-keys.ts';

const REWRAP = ['run', 'rewrap-data-keys', '-i', 'manifest=deks.csv', '--allow-plaintext', '--yes'];
const COMMIT = ['run', 'commit-data', '-i', 'manifest=deks.csv', '--yes'];
const STATEMENT = 'inputs: { elsewhere: none }';

const textOf = async (fixture: SimulatedDeks, ...args: readonly string[]): Promise<string> => {
  const { stdout, stderr } = await fixture.keyferry(...args);
  return (stdout + stderr).replaceAll(/\s+/g, ' ');
};

/** Both simulated Vaults have a key `payments` of their own. */
function betweenVaults(versions: number): SimulatedDeks {
  const fixture = new SimulatedDeks('vault', 'vault');
  rmSync(join(fixture.dir, 'migration.yaml'));
  fixture.fillVault(versions);
  fixture.vault('target', 'keys/payments');
  return fixture;
}

test('migrate takes the data keys under every algorithm of a YubiHSM to successors in AWS KMS', async () => {
  const fixture = new SimulatedDeks('yubihsm', 'kms');
  await fixture.fillYubiHsm();
  const first = await fixture.migrate(4);
  expect(waits(first)).toContain('plaintext');
  expect(existsSync(join(fixture.dir, 'ccm.key.reencrypted'))).toBe(false);
  expect(await textOf(fixture, 'migrate', '--dry-run')).toContain('applications must then call target');
  expect(work(await fixture.migrate(4, '--allow-plaintext'))).toEqual({ deks: 7 });
  expect(await textOf(fixture, 'overview')).toContain('migrate --cut-over');
  expect(work(await fixture.migrate(4, '--cut-over'))).toEqual({ 'cut-over': 7 });
  expect(await fixture.opened()).toEqual(fixture.dataKeys);
  expect(new Set(fixture.rows().map(({ algorithm, iv }) => `${algorithm}${iv}`))).toEqual(
    new Set(['aws-kms', 'aws-kms-rsa-oaep-sha256']),
  );
  await fixture.json(0, 'verify');

  // A later command neither needs the old files, nor trusts a key that is disabled.
  rmSync(join(fixture.dir, 'aes-cbc.key.original'));
  expect((await fixture.migrate(4)).stages.flatMap(({ blocked }) => blocked)).toEqual([]);
  await fixture.kms('DisableKey', { KeyId: fixture.rows()[0]?.key });
  expect((await fixture.keyferry('verify')).code).toBe(5);
  expect(fixture.leaks()).toEqual([]);
});

// In CI, the test above opens the files with the calls of this program.
soakTest('the program aws opens a file as it is', async () => {
  const fixture = new SimulatedDeks('vault', 'kms');
  fixture.fillVault(1);
  await fixture.migrate(4, '--allow-plaintext', '--cut-over');
  const served = await serveBuiltKms(['--state', 'simulated/target'], { cwd: fixture.dir });
  onTestFinished(async () => void (await served.stop('SIGTERM')));
  const args = ['decrypt', '--ciphertext-blob', 'fileb://v1.key'];
  const { stdout, stderr } = await aws(args, { url: served.facts.url ?? '', home: fixture.dir });
  expect(stdout, stderr).toContain(fixture.dataKeys.get('v1.key')?.toString('base64'));
});

test('the data keys of all versions of a transit key need every version until they are in place', async () => {
  const fixture = new SimulatedDeks('vault', 'vault');
  fixture.fillVault(3);
  fixture.describe(`deks: deks.csv\n${STATEMENT.replace(' }', ', allow_lost: hmac }')}`);
  await fixture.migrate(4);
  const needs = async (): Promise<number> =>
    JSON.stringify(await fixture.json(5, 'check')).match(/v1\.key still needs it/g)?.length ?? 0;
  expect(await needs()).toBe(3);
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  expect(await fixture.opened()).toEqual(fixture.dataKeys);
  expect(fixture.leaks()).toEqual([]);
});

test('a saved plan promises the data keys whose successors do not exist yet', async () => {
  const fixture = new SimulatedDeks('vault', 'kms');
  fixture.fillVault(1);
  await fixture.json(0, 'migrate', '--out', 'all.plan');
  const { stdout } = await fixture.keyferry(
    'migrate',
    'all.plan',
    '--yes',
    '--json',
    '--allow-plaintext',
    '--cut-over',
  );
  expect(work(JSON.parse(stdout))).toEqual({ replace: 1, deks: 1, 'cut-over': 1 });
  expect(await fixture.opened()).toEqual(fixture.dataKeys);
});

test('a data key from Vault gets AES-GCM on a PKCS#11 device, and a rollback brings the old file back', async () => {
  const fixture = new SimulatedDeks('vault', 'pkcs11');
  fixture.fillVault(1);
  const before = fixture.read('v1.key');
  const { runs } = await fixture.migrate(4, '--allow-plaintext', '--cut-over');
  expect(fixture.rows()).toMatchObject([{ algorithm: 'aes-gcm', iv: expect.stringMatching(/^[0-9a-f]{24}$/) }]);
  expect(fixture.read('v1.key')).toHaveLength(48);
  await fixture.json(0, 'rollback', runs.at(-1)?.run ?? '', '--yes');
  expect(fixture.read('v1.key')).toEqual(before);
});

// In CI, the first test has this source, and the test above has this target.
soakTest('data keys go from a YubiHSM to successors on a PKCS#11 device, also under RSA', async () => {
  const fixture = new SimulatedDeks('yubihsm', 'pkcs11');
  await fixture.fillYubiHsm();
  fixture.describe(`deks: deks.csv\n${STATEMENT}`);
  expect(work(await fixture.migrate(0, '--allow-plaintext', '--cut-over'))).toMatchObject({ deks: 7, 'cut-over': 7 });
  await fixture.json(0, 'verify');
  expect(fixture.leaks()).toEqual([]);
});

// CI has this protection in "migrate takes the data keys under every algorithm of a YubiHSM to successors in AWS KMS".
soakTest(
  'a key pair on a PKCS#11 device is retired when its data keys are under its successor in AWS KMS',
  async () => {
    const fixture = new SimulatedDeks('pkcs11', 'kms');
    fixture.write(
      'make.yaml',
      `keyferry: 1
playbook: make
devices: { source: pkcs11 }
prepare:
  - { id: pair, do: source.generate-rsa-key-pair, with: { label: kek, purpose: wrapping } }
  - { id: public, do: source.export-public-key, with: { key: "\${{ steps.pair.private_key }}" } }
  - { do: file.write, with: { path: kek.pem, data: "\${{ steps.public.pem }}" } }
`,
    );
    await fixture.json(0, 'run', 'make.yaml', '--yes');
    fixture.add({ path: 'a.key', key: 'kek', algorithm: 'rsa-oaep-sha256' }, (dataKey) =>
      publicEncrypt({ key: fixture.read('kek.pem'), oaepHash: 'sha256' }, dataKey),
    );
    fixture.describe(`deks: deks.csv\n${STATEMENT.replace(' }', ', allow_lost: "sign,unwrap" }')}`);
    await fixture.migrate(4, '--allow-plaintext');
    expect(await fixture.json(4, 'retire', '--step', '1', '--yes')).toMatchObject({ standing: { stillNeeded: 1 } });
    await fixture.migrate(0, '--cut-over');
    expect(await fixture.opened()).toEqual(fixture.dataKeys);
    await fixture.json(0, 'retire', '--step', '1', '--yes');
    expect(await fixture.json(0, 'retire', '--step', '2', '--yes')).toMatchObject({
      state: 'done',
      stages: [{ summary: { move: 1 } }],
    });
    expect(await textOf(fixture, 'check')).toContain('source can go');
  },
);

test('a result is not put in place if another key has taken the name of the new one', async () => {
  const fixture = betweenVaults(1);
  const before = fixture.read('v1.key');
  await fixture.json(0, ...REWRAP);
  fixture.vault('target', 'keys/payments/config', { deletion_allowed: true });
  fixture.vault('target', 'keys/payments', {}, 'DELETE');
  fixture.vault('target', 'keys/payments');
  expect(await textOf(fixture, ...COMMIT)).toContain('does not decrypt it: it is another key');
  expect(fixture.read('v1.key')).toEqual(before);
});

test('wrong rows fail without a result, and no error shows a data key', async () => {
  const fixture = betweenVaults(1);
  const encrypt = (key: string) => (dataKey: Buffer) =>
    fixture.vault('source', `encrypt/${key}`, { plaintext: dataKey.toString('base64') }).ciphertext ?? '';
  fixture.add({ path: 'other.key', key: 'payments' }, encrypt('other'));
  fixture.add({ path: 'digest.key', key: 'payments', sha256: 'ab'.repeat(32) }, encrypt('payments'));
  fixture.add({ path: 'typo.key', key: 'payments', 'new-key': 'paymnets' }, encrypt('payments'));
  fixture.add({ path: 'cbc.key', key: 'payments', algorithm: 'aes-cbc' }, () => randomBytes(48));
  const output =
    (await textOf(fixture, ...REWRAP, '--skip-blocked')) + (await textOf(fixture, 'status', 'latest', '--items'));
  for (const words of ['does not decrypt it', 'SHA-256 of the manifest', '"paymnets"', 'reads only vault-transit'])
    expect(output).toContain(words);
  const results = [...fixture.dataKeys.keys()].filter((name) => existsSync(join(fixture.dir, `${name}.reencrypted`)));
  expect(results).toEqual(['v1.key']);
  expect(fixture.leaks()).toEqual([]);
});

test('whole files are refused for a key of a service, with the way on', async () => {
  const fixture = new SimulatedDeks('pkcs11', 'vault');
  await fixture.fill('files-', 1, { isExportable: false });
  fixture.write('big.bin', randomBytes(64));
  fixture.write('files.csv', `path,key,algorithm,iv\nbig.bin,files-0001,aes-cbc,${'0a'.repeat(16)}\n`);
  fixture.describe('data: files.csv');
  for (const command of [
    ['migrate', '--dry-run'],
    ['plan', 'reencrypt-data', '-i', 'manifest=files.csv'],
  ])
    expect(await textOf(fixture, ...command)).toContain('convert the file with its application');
});

/** Returns a function that lists a data key under AES key wrap and one of the KEKs that the source has now. */
function adderOf(fixture: SimulatedDeks): (path: string, number?: number) => void {
  const keks = simulatedKeys(join(fixture.dir, 'simulated/source'));
  return (path, number = 1) =>
    fixture.add({ path, key: `kek-000${number}`, algorithm: 'aes-kw', sha256: '' }, (dataKey) =>
      encryptKey('aes-kw', Buffer.from(keks[number - 1]?.bytes ?? []), Buffer.of(), dataKey),
    );
}

soakTest('a wave takes only its own data keys, needs no plaintext, and goes on in a copy of the project', async () => {
  const fixture = new SimulatedDeks('pkcs11', 'pkcs11');
  await fixture.fill('kek-', 2, { isExportable: false });
  const add = adderOf(fixture);
  add('a.key', 1);
  add('b.key', 2);
  fixture.write('keys.csv', 'label,wave\nkek-0001,one\nkek-0002,two\n');
  fixture.describe(`keys: keys.csv\ndeks: deks.csv\n${STATEMENT}`);
  expect(work(await fixture.migrate(4, '--wave', 'one'))).toEqual({ replace: 1, deks: 1 });
  const copy = MigrationFixture.copyOf(fixture.dir);
  const { stdout } = await copy.keyferry('migrate', '--yes', '--json', '--wave', 'one', '--cut-over');
  expect(work(JSON.parse(stdout))).toEqual({ 'cut-over': 1 });
  const isCommitted = ({ dir }: MigrationFixture, name: string): boolean => existsSync(join(dir, `${name}.original`));
  expect([isCommitted(copy, 'a.key'), isCommitted(copy, 'b.key'), isCommitted(fixture, 'a.key')]).toEqual([
    true,
    false,
    false,
  ]);
  expect((await copy.keyferry('overview')).stdout).toMatch(/Next: keyferry migrate --wave two$/m);
  await copy.migrate(0, '--wave', 'two', '--cut-over');
});

soakTest('between PKCS#11 devices, the files of both manifests are put in place together', async () => {
  const fixture = new SimulatedDeks('pkcs11', 'pkcs11');
  await fixture.fill('kek-', 1, { isExportable: false });
  const add = adderOf(fixture);
  await fixture.json(0, 'simulator', 'encrypt', 'source', '--count', '1');
  add('a.key');
  const before = fixture.read('a.key');
  fixture.describe(`data: data/files.csv\ndeks: deks.csv\n${STATEMENT}`);
  const { stdout } = await fixture.keyferry('migrate', '--yes', '--json', '--cut-over');
  expect(work(JSON.parse(stdout))).toEqual({ replace: 1, deks: 1 });
  expect(fixture.read('a.key')).toEqual(before);
  const { stages } = await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  expect(stages.flatMap(({ stage, run }) => (run === undefined ? [] : stage))).toEqual([
    'data',
    'cut-over',
    'cut-over',
  ]);
  expect(fixture.read('a.key')).not.toEqual(before);

  add('b.key');
  expect(await textOf(fixture, 'check')).toContain('b.key still needs it');
});

const sample = imageSampler();

test.each(everyNth(2, ['kms', 'vault']))('a kill at any write loses no data key on its way into %s', async (target) => {
  const fixture = new SimulatedDeks('vault', target);
  fixture.fillVault(sized(1, 2));
  await fixture.migrate(4);
  const finish = () => fixture.keyferry('migrate', '--yes', '--allow-plaintext', '--cut-over', '--concurrency', '1');
  const images = await filmed(fixture, finish);
  expect(images.length).toBeGreaterThan(20);
  for (const image of sized(everyNth(5, sample(images)), images)) {
    restore(fixture, image);
    const { stdout, stderr } = await finish();
    expect(await fixture.opened().catch(String), `killed ${image.name}\n${stdout}${stderr}`).toEqual(fixture.dataKeys);
    expect(fixture.leaks()).toEqual([]);
  }
});
