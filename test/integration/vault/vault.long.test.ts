/**
 * The adapter vault against a real server. keyferry has only the policies of docs/devices/vault.md, and the tests are
 * root.
 */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { vault } from '../../../src/adapters/vault/adapter.ts';
import type { Adapter } from '../../../src/device/adapter.ts';
import { type KeyRef, labelHex } from '../../../src/primitives/keys/key-record.ts';
import { conformance } from '../../conformance/shipped-suite.ts';
import { lastJson, startCli } from '../../support/cli/built-cli.ts';
import { runCli, type Said } from '../../support/cli/cli-in-process.ts';
import { runKilling } from '../../support/cli/killed-runs.ts';
import { keystoreFolder, writeCertifiedKeys } from '../../support/files/keystore-files.ts';
import { KnownToken, P256, TOKEN_PIN } from '../../support/kms/kms-route-softhsm.ts';
import { CertificateAuthority } from '../../support/migration/certificate-authority.ts';
import { makeSoftHsmToken } from '../../support/modules/softhsm.ts';
import { PlaybookFixture } from '../../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';
import { playChains } from '../../support/vault/vault-chains.ts';
import { NOT_FOR_VAULT, openVault } from '../../support/vault/vault-devices.ts';
import { type Data, type Interceptor, VaultServer } from '../../support/vault/vault-server.ts';

const files = keystoreFolder();
const server = new VaultServer();
/** Keys leave the mount `old` and arrive in `transit`. Only one mount receives keys, because its RSA key takes long. */
const env: Record<string, string> = {};

beforeAll(async () => {
  await server.start();
  for (const mount of ['transit', 'old']) await server.call('POST', `sys/mounts/${mount}`, { type: 'transit' });
  await server.call('GET', 'transit/wrapping_key');
  env.VAULT_ADDR = server.address;
  env.VAULT_CACERT = server.caFile;
  env.VAULT_TOKEN = await server.token(await server.printedPolicy('target', 'transit'));
  env.BACK_TOKEN = await server.token(await server.printedPolicy('source', 'transit'));
  env.OLD_TOKEN = await server.token(await server.printedPolicy('source', 'old'));
}, 120_000);
afterAll(() => server.stop());

conformance(
  'vault, real',
  vault as Adapter,
  () => openVault('https', { address: server.address, mount: 'transit', 'ca-cert': server.caFile }, server.root),
  NOT_FOR_VAULT,
);

const VAULT = 'adapter: vault, driver: https';
const OLD = `${VAULT}, mount: old, token: { env: OLD_TOKEN }`;
const SIMULATED = 'adapter: pkcs11, driver: simulated, accepts-real-keys: true, state: state/hsm';
const behind = (address: string): string => `${VAULT}, address: "${address}", token: { env: VAULT_TOKEN }`;
const base64 = (text: string): string => Buffer.from(text).toString('base64');
const bytesOf = (result: string): Buffer => Buffer.from(result.split(':')[2] ?? '', 'base64');

class Fixture extends PlaybookFixture {
  env: Record<string, string> = { ...env };

  constructor(devices: Readonly<Record<string, string>>) {
    super();
    this.use(devices);
  }

  use(devices: Readonly<Record<string, string>>): void {
    const lines = Object.entries(devices).map(([name, settings]) => `  ${name}: { ${settings} }\n`);
    this.write('devices.yaml', `devices:\n${lines.join('')}`);
  }

  override keyferry(...args: string[]): Promise<Said> {
    return runCli(args, { cwd: this.dir, env: this.env });
  }

  async sample(prefix: string, count: number): Promise<void> {
    await this.json('simulator', 'fill', 'source', '--count', String(count), '--prefix', prefix);
  }

  /** Maps the label of each key to its action, its reason and its notes. */
  async plan(...args: string[]): Promise<Record<string, string>> {
    const { items } = (await this.keyferry('plan', ...args, '--json')).json as Data;
    return Object.fromEntries(
      items.map((item: Data) => [item.label, [item.action, item.reason, ...item.notes].join(' | ')]),
    );
  }

  tool(program: string, args: string, input: string | Buffer = ''): Buffer {
    return execFileSync(program, args.split(' '), { cwd: this.dir, input, stdio: 'pipe' });
  }
}

const versionsOf = async (name: string): Promise<number | undefined> =>
  (await server.call('GET', `transit/keys/${name}`))?.latest_version;

test('AES, HMAC, RSA and EC keys move from SoftHSM to Vault and back, and openssl confirms each copy', async () => {
  const old = new KnownToken('old');
  const [aes, hmac] = [old.makeAes('a aes'), old.makeHmac('a-hmac')].map(({ secrets }) =>
    Buffer.from(secrets[0]?.bytes ?? []).toString('hex'),
  );
  const pairs = [old.makeRsa('a-rsa'), old.makeEc('a-ec', P256)];
  old.makeHmac('padded', 100);
  const { module, dir } = makeSoftHsmToken({ dir: old.token.dir, label: 'new', pin: TOKEN_PIN });
  const hsm = (token: string): string =>
    `adapter: pkcs11, driver: pkcs11, module: ${module}, token: ${token}, pin: { env: PIN }`;
  const fixture = new Fixture({ source: hsm('old'), target: VAULT });
  Object.assign(fixture.env, { PIN: TOKEN_PIN, SOFTHSM2_CONF: join(dir, 'softhsm2.conf') });
  expect(await fixture.plan('to-vault')).toMatchObject({
    'a aes': expect.stringMatching(/^move.*a_x20_aes/),
    padded: expect.stringMatching(/^block/),
  });
  const { run } = await fixture.json(
    'run',
    'to-vault',
    '--yes',
    '-i',
    'prefix=a',
    '-i',
    'exportable=true',
    '-i',
    'allow_lost=purpose',
  );
  expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 4, different: 0, notCompared: 0 });
  expect(await server.names('transit')).toEqual(['a-ec', 'a-hmac', 'a-rsa', 'a_x20_aes']);

  const message = 'sixteen bytes ok';
  fixture.write('message', message);
  const mac = fixture.tool('openssl', `dgst -sha256 -binary -mac HMAC -macopt hexkey:${hmac}`, message);
  const verify = (label: string, signature: Buffer): string => {
    fixture.write('public', pairs.find((pair) => pair.label === label)?.publicKey ?? '');
    fixture.write('signature', signature);
    return String(fixture.tool('openssl', 'dgst -sha256 -keyform DER -verify public -signature signature', message));
  };
  const input = base64(message);
  const sealed = bytesOf((await server.call('POST', 'transit/encrypt/a_x20_aes', { plaintext: input })).ciphertext);
  // The data of GCM is that of CTR, from the counter 2 on.
  const ctr = `enc -d -aes-256-ctr -K ${aes} -iv ${sealed.toString('hex', 0, 12)}00000002`;
  expect(String(fixture.tool('openssl', ctr, sealed.subarray(12, -16)))).toBe(message);
  expect(bytesOf((await server.call('POST', 'transit/hmac/a-hmac', { input })).hmac)).toEqual(mac);
  for (const { label } of pairs) {
    const { signature } = await server.call('POST', `transit/sign/${label}`, {
      input,
      signature_algorithm: 'pkcs1v15',
    });
    expect(verify(label, bytesOf(signature))).toBe('Verified OK\n');
  }

  fixture.use({ source: `${VAULT}, token: { env: BACK_TOKEN }`, target: hsm('new') });
  const back = ['run', 'to-hsm', '--yes', '-i', 'wrapping_bits=2048'];
  expect((await fixture.json(...back)).summary).toMatchObject({ total: 4, migrated: 4 });
  expect((await fixture.json(...back)).summary).toMatchObject({ migrated: 0, skipped: 4 });
  expect(await server.names('transit', 'keyferry')).toEqual([]);
  const keys: Data = await fixture.keys('target');
  const use = (label: string, operation: string, data: string | Buffer = message): Buffer => {
    const { id } = keys.find((key: Data) => key.label === label);
    fixture.write('input', data);
    fixture.tool(
      'pkcs11-tool',
      `--module ${module} --token-label new --pin ${TOKEN_PIN} --id ${id} ${operation} -i input -o output`,
    );
    return readFileSync(join(fixture.dir, 'output'));
  };
  expect(use('a aes', '--encrypt -m AES-ECB')).toEqual(
    fixture.tool('openssl', `enc -aes-256-ecb -nopad -K ${aes}`, message),
  );
  expect(use('a-hmac', '--sign -m SHA256-HMAC')).toEqual(mac);
  expect(verify('a-rsa', use('a-rsa', '--sign -m SHA256-RSA-PKCS'))).toBe('Verified OK\n');
  const digest = fixture.tool('openssl', 'dgst -sha256 -binary', message);
  expect(verify('a-ec', use('a-ec', '--sign -m ECDSA --signature-format openssl', digest))).toBe('Verified OK\n');
});

test('successors are generated in Vault, sign their CSRs, and get their certificates', async () => {
  const types = ['aes256-gcm96', 'hmac', 'rsa-2048', 'ecdsa-p521', 'ed25519'];
  for (const type of types)
    await server.call('POST', `old/keys/s-${type}`, { type, key_size: type === 'hmac' ? 32 : 0 });
  const pem = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ type: 'spki', format: 'pem' });
  await server.call('POST', 'old/keys/s-public/import', { type: 'ecdsa-p256', public_key: pem });
  const fixture = new Fixture({ source: OLD, target: VAULT });
  const requesting = ['replace-signing-keys', '-i', 'prefix=s-', '-i', 'folder=.', '-i', 'subject=CN={label}'];
  expect((await fixture.plan(...requesting))['s-public']).toMatch(/^block.*only its public key/);
  await fixture.json('run', 'replace-keys', '--yes', '-i', 'prefix=s-');
  await fixture.keyferry('run', ...requesting, '--yes', '--skip-blocked');
  for (const type of types)
    expect(await server.call('GET', `transit/keys/s-${type}`)).toMatchObject({
      type,
      exportable: false,
      latest_version: 1,
    });
  const authority = new CertificateAuthority(join(fixture.dir, 'authority'));
  for (const type of types.slice(2)) fixture.write(`${type}.crt`, authority.issue(join(fixture.dir, `s-${type}.csr`)));
  await fixture.json('run', 'store-certificates', '--yes', '-i', 'files=*.crt');
  for (const type of types.slice(2))
    expect((await server.call('GET', `transit/keys/s-${type}`)).keys[1].certificate_chain).toContain(
      'BEGIN CERTIFICATE',
    );
  // Other tests check the whole mount.
  for (const name of await server.names('old', 's-')) {
    await server.call('POST', `old/keys/${name}/config`, { deletion_allowed: true });
    await server.call('DELETE', `old/keys/${name}`);
  }
});

describe('from Vault to Vault', () => {
  const context = base64('tenant');
  /** Creates a key in the old mount, and returns one result of each version. */
  async function oldKey(name: string, options: Data, operation = 'encrypt', versions = 3): Promise<Data[]> {
    await server.call('POST', `old/keys/${name}`, { exportable: true, ...options });
    const results = [];
    for (let version = 1; version <= versions; version += 1) {
      if (version > 1) await server.call('POST', `old/keys/${name}/rotate`);
      const data = { plaintext: base64(name), input: base64(name), ...(options.derived ? { context } : {}) };
      results.push({ name, ...data, ...(await server.call('POST', `old/${operation}/${name}`, data)) });
    }
    return results;
  }
  async function expectValid(results: readonly Data[]): Promise<void> {
    for (const { name, plaintext, ...result } of results)
      expect(
        await server.call('POST', `transit/${result.ciphertext ? 'decrypt' : 'verify'}/${name}`, result),
      ).toMatchObject(result.ciphertext ? { plaintext } : { valid: true });
  }

  test('ciphertexts and signatures of three versions stay valid, and a rollback keeps a rotated key', async () => {
    const results = [
      ...(await oldKey('b-aes', {})),
      ...(await oldKey('b-rotated', {})),
      ...(await oldKey('b-chacha', { type: 'chacha20-poly1305' })),
      ...(await oldKey('b-convergent', { derived: true, convergent_encryption: true })),
      ...(await oldKey('b-hmac', { type: 'hmac', key_size: 64 }, 'hmac')),
      ...(await oldKey('b-ec', { type: 'ecdsa-p384' }, 'sign')),
      ...(await oldKey('b-ed', { type: 'ed25519' }, 'sign')),
      ...(await oldKey('b-ed-derived', { type: 'ed25519', derived: true }, 'sign')),
    ];
    await oldKey('b-held', { exportable: false });
    const fixture = new Fixture({ source: OLD, target: VAULT });
    expect(await fixture.plan('vault-to-vault')).toMatchObject({
      'b-aes': expect.stringMatching(/^move.*all its versions/),
      'b-held': expect.stringMatching(/^skip.*only its owner may set exportable/),
    });
    const { run, summary } = await fixture.json('run', 'vault-to-vault', '--yes');
    expect(summary).toMatchObject({ migrated: 8, skipped: 1 });
    await expectValid(results);
    expect((await server.call('GET', 'old/keys/b-held')).exportable).toBe(false);
    expect((await server.call('GET', 'transit/keys/b-aes')).exportable).toBe(false);
    expect((await fixture.json('run', 'vault-to-vault', '--yes')).summary).toMatchObject({ migrated: 0, skipped: 9 });
    expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 8, different: 0, notCompared: 0 });

    fixture.write('leave.csv', 'label,by,reason\nb-held:v*,Security office,nobody uses this key\n');
    expect(
      await fixture.json('check', 'source', 'target', '--leave', 'leave.csv', '-i', 'allow_lost=hmac,convergent'),
    ).toMatchObject({ canGo: true });

    await server.call('POST', 'transit/keys/b-rotated/rotate');
    for (const name of ['b-chacha', 'b-ed-derived']) await server.call('POST', `old/keys/${name}/rotate`);
    expect((await fixture.json('run', 'vault-to-vault', '--yes')).summary).toMatchObject({ migrated: 2 });
    expect((await fixture.keyferry('rollback', String(run), '--yes')).code).toBe(1);
    expect(await server.names('transit', 'b-')).toEqual(['b-chacha', 'b-ed-derived', 'b-rotated']);
  });

  test('check tells a derived key from another one with its name', async () => {
    for (const mount of ['old', 'transit'])
      for (const type of ['aes256-gcm96', 'ed25519'])
        await server.call('POST', `${mount}/keys/h-${type}`, { type, derived: true });
    const { stdout } = await new Fixture({ source: OLD, target: VAULT }).keyferry(
      'check',
      'source',
      'target',
      '--verbose',
    );
    expect(stdout.match(/^h-.*other material/gm)).toHaveLength(2);
  });

  test('a trimmed key counts as moved after the backup and restore that the plan names', async () => {
    await oldKey('i-trimmed', {});
    await server.call('POST', 'old/keys/i-trimmed/config', { min_decryption_version: 2, min_encryption_version: 2 });
    await server.call('POST', 'old/keys/i-trimmed/trim', { min_available_version: 2 });
    const fixture = new Fixture({ source: OLD, target: VAULT });
    const planned = async () => (await fixture.plan('vault-to-vault', '-i', 'prefix=i-'))['i-trimmed'];
    expect(await planned()).toMatch(/^block.*trimmed.*backup and restore.*plaintext.*cannot be undone/);
    await server.call('POST', 'old/keys/i-trimmed/config', { allow_plaintext_backup: true });
    await server.call('POST', 'transit/restore', await server.call('GET', 'old/backup/i-trimmed'));
    expect(await planned()).toMatch(/^duplicate/);
  });

  test('a version that a trim has renamed is not imported into an HSM again', async () => {
    await oldKey('j-aes', {});
    const fixture = new Fixture({ source: OLD, target: SIMULATED });
    const inputs = ['-i', 'prefix=j-', '-i', 'wrapping_bits=2048'];
    await fixture.json('run', 'to-hsm', '--yes', ...inputs);
    await server.call('POST', 'old/keys/j-aes/config', { min_decryption_version: 3, min_encryption_version: 3 });
    await server.call('POST', 'old/keys/j-aes/trim', { min_available_version: 3 });
    expect(await fixture.plan('to-hsm', ...inputs)).toEqual({ 'j-aes': expect.stringMatching(/^duplicate.*j-aes:v3/) });
  });

  test('the plan names what other servers report: another KDF, a soft deletion, a CMAC key, a public key', async () => {
    for (const name of ['k-deleted', 'k-cmac']) await oldKey(name, {}, 'encrypt', 1);
    await oldKey('k-derived', { derived: true }, 'encrypt', 1);
    const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const pem = publicKey.export({ type: 'spki', format: 'pem' });
    await server.call('POST', 'old/keys/k-public/import', { type: 'ecdsa-p256', public_key: pem, exportable: true });
    const reported: Data = {
      'k-deleted': { soft_deleted: true },
      'k-cmac': { type: 'aes256-cmac', supports_encryption: false },
    };
    const address = await server.proxy(async ({ url }, forward) => {
      const answer = await forward();
      const body = JSON.parse(answer.body || '{}');
      // OpenBao has no such field.
      if (url.includes('sys/health')) body.enterprise = undefined;
      if (body.data !== undefined) Object.assign(body.data, reported[url.split('/').at(-1) ?? '']);
      return { ...answer, body: JSON.stringify(body) };
    });
    const source = `${VAULT}, address: "${address}", mount: old, token: { env: OLD_TOKEN }`;
    expect(await new Fixture({ source, target: behind(address) }).plan('vault-to-vault', '-i', 'prefix=k-')).toEqual({
      'k-cmac': expect.stringMatching(/^block.*cannot compare keys of the type aes256-cmac.*backup/),
      'k-deleted': expect.stringMatching(/^skip.*soft-deleted/),
      'k-derived': expect.stringMatching(/^block.*hkdf_sha256.*hmac-sha256-counter.*backup/),
      'k-public': expect.stringMatching(/^block.*only its public key/),
    });
  });

  soakTest('the plan names versions that are hidden or trimmed, and keys that only Vault has', async () => {
    for (const name of ['c-hidden', 'c-trimmed', 'c-decrypting']) await oldKey(name, {});
    await oldKey('c-derived', { derived: true }, 'encrypt', 1);
    await server.call('POST', 'old/keys/c-hidden/config', { min_decryption_version: 2 });
    await server.call('POST', 'old/keys/c-decrypting/config', { min_encryption_version: 3 });
    await server.call('POST', 'old/keys/c-trimmed/config', { min_decryption_version: 2, min_encryption_version: 2 });
    await server.call('POST', 'old/keys/c-trimmed/trim', { min_available_version: 2 });
    const fixture = new Fixture({ source: OLD, target: VAULT });
    expect(await fixture.plan('vault-to-vault', '-i', 'prefix=c-')).toMatchObject({
      'c-hidden': expect.stringMatching(/^skip.*below min_decryption_version 2/),
      'c-trimmed': expect.stringMatching(/^block.*old ciphertexts would not open/),
      'c-decrypting': expect.stringMatching(/^block.*min_encryption_version.*raise it to 3 again/),
    });
    fixture.use({ source: OLD, target: SIMULATED });
    const inputs = ['-i', 'prefix=c-', '-i', 'wrapping_bits=2048'];
    expect(await fixture.plan('to-hsm', ...inputs)).toMatchObject({
      'c-derived': expect.stringMatching(/^block.*vault-to-vault/),
      'c-decrypting': expect.stringMatching(/^block.*allow_lost=min-encryption-version/),
    });
    inputs.push('-i', 'allow_lost=min-encryption-version');
    await fixture.keyferry('run', 'to-hsm', '--yes', '--skip-blocked', ...inputs);
    expect(
      (await fixture.keys('target'))
        .map(({ label }) => label)
        .sort()
        .join(' '),
    ).toBe('c-decrypting c-decrypting:v2 c-decrypting:v3 c-hidden:v2 c-hidden:v3 c-trimmed c-trimmed:v3');
  });

  // CI has this kind of test in crashes.long.test.ts.
  soakTest(
    'a key gets each version once, although connections are cut and the run is killed between its versions',
    async () => {
      const results = await oldKey('d-aes', {}, 'encrypt', 4);
      let calls = 0;
      const address = await server.proxy(async ({ url }, forward) => {
        const answer = await forward();
        if (!url.endsWith('d-aes/import_version')) return answer;
        calls += 1;
        if (calls === 1 || calls === 7) killed.child.kill('SIGKILL');
        // The third call is in the middle of the second attempt, and the sixth call ends the third attempt.
        return [1, 3, 6, 7, 8].includes(calls) ? null : answer;
      });
      const fixture = new Fixture({ source: OLD, target: behind(address) });
      let killed = startCli(['run', 'vault-to-vault', '--yes', '-i', 'prefix=d-'], { cwd: fixture.dir, env });
      expect((await killed.result).signal).toBe('SIGKILL');
      expect(await fixture.json('resume')).toMatchObject({ state: 'done', summary: { migrated: 1 }, leftovers: [] });
      expect([calls, await versionsOf('d-aes')]).toEqual([6, 4]);
      await expectValid(results);

      // The first of three later versions arrives before a kill, and the reply to the second one is lost.
      for (const _version of [5, 6, 7]) await server.call('POST', 'old/keys/d-aes/rotate');
      killed = startCli(['run', 'vault-to-vault', '--yes', '-i', 'prefix=d-'], { cwd: fixture.dir, env });
      expect((await killed.result).signal).toBe('SIGKILL');
      expect(await fixture.json('resume')).toMatchObject({ state: 'done', summary: { migrated: 1 }, leftovers: [] });
      expect([calls, await versionsOf('d-aes')]).toEqual([9, 7]);
    },
  );
});

describe('a key that an application creates under the same name', () => {
  const createByUse = (name: string): Promise<Data> =>
    server.call('POST', `transit/encrypt/${name}`, { plaintext: base64('mine') });
  const opens = async (name: string, { ciphertext }: Data): Promise<boolean> =>
    (await server.call('POST', `transit/decrypt/${name}`, { ciphertext })).plaintext === base64('mine');

  test.each(['resume', 'cancel'])('is neither counted nor deleted by %s after a crash', async (command) => {
    const fixture = new Fixture({ source: SIMULATED, target: VAULT });
    await fixture.sample(`${command}-`, 1);
    const signals = [{ signal: 'SIGKILL', nth: 2, action: 'unwrap-key', isStored: true }] as const;
    const address = await server.proxy(async ({ url }, forward) =>
      url.includes(`/${command}-0001/import`) ? null : await forward(),
    );
    fixture.use({ source: SIMULATED, target: behind(address) });
    await startCli(['run', 'to-vault', '--yes'], { cwd: fixture.dir, env, signals }).result;
    const sealed = await createByUse(`${command}-0001`);
    const result = await fixture.keyferry(command, ...(command === 'cancel' ? ['latest', '--yes'] : []), '--json');
    expect(lastJson(await fixture.keyferry('status', '--json')).summary, result.stderr).toMatchObject({
      migrated: 0,
      needsAttention: 1,
    });
    expect(await opens(`${command}-0001`, sealed)).toBe(true);
  });

  test.each(everyNth(2, ['to-vault', 'vault-to-vault']))(
    'is not deleted by a rollback of %s that has lost the reply to its deletion',
    async (playbook) => {
      const name = `g-${playbook}`;
      let sealed: Data;
      const address = await server.proxy(async ({ method, url }, forward) => {
        const answer = await forward();
        if (method !== 'DELETE' || !url.endsWith(name)) return answer;
        sealed ??= await createByUse(name);
        return null;
      });
      await server.call('POST', `old/keys/${name}`, { exportable: true });
      const fixture = new Fixture({ source: OLD, target: behind(address) });
      const { run } = await fixture.json('run', playbook, '--yes', '-i', `prefix=${name}`);
      await fixture.json('rollback', String(run), '--yes');
      expect(await opens(name, sealed)).toBe(true);
    },
  );

  test('stays if it overlaps with the import, and the key fails', async () => {
    // The real overlap depends on timing. A version that is added before the reply leaves the same state.
    const address = await server.proxy(async ({ url }, forward) => {
      const answer = await forward();
      if (url.endsWith('e-0001/import')) await server.call('POST', 'transit/keys/e-0001/rotate');
      return answer;
    });
    const fixture = new Fixture({ source: SIMULATED, target: behind(address) });
    await fixture.sample('e-', 1);
    const result = await fixture.keyferry('run', 'to-vault', '--yes');
    expect([result.code, await versionsOf('e-0001')]).toEqual([1, 2]);
    expect(result.stdout + result.stderr).toContain('has 2 versions');
  });

  test('is not created by a comparison, even if the token may create keys', async () => {
    const address = await server.proxy(async ({ url }, forward) => {
      if (url.includes('/encrypt/f-gone')) await server.call('DELETE', 'old/keys/f-gone').catch(() => undefined);
      return await forward();
    });
    await server.call('POST', 'old/keys/f-gone');
    await server.call('POST', 'old/keys/f-gone/config', { deletion_allowed: true });
    const device = await openVault('https', { address, mount: 'old' }, server.root);
    const { outputs }: Data = await device.perform({ action: 'find-keys', args: { label: 'f-gone' } });
    await expect(
      device.challenge({ key: outputs.keys[0], kind: 'encrypt', data: new Uint8Array(32) }),
    ).rejects.toThrow();
    await device.close();
    expect(await server.names('old', 'f-')).toEqual([]);
  });
});

const STORM = { keys: 500, kills: 20, cuts: 20 };

// In CI, a move from Vault to Vault above has kills and cut connections.
soakTest(
  `${STORM.keys} keys arrive once and with one version, through ${STORM.kills} kills and ${STORM.cuts} cut connections`,
  async () => {
    const applied = new Map<string, number>();
    let [imports, cuts] = [0, 0];
    const intercept: Interceptor = async ({ url }, forward) => {
      const name = /(storm-\d+)\/import$/.exec(url)?.[1];
      if (name === undefined) return await forward();
      imports += 1;
      const isCut = cuts < STORM.cuts && imports % Math.floor(STORM.keys / STORM.cuts - 1) === 0;
      if (isCut) cuts += 1;
      // Every second cut loses the request, and the others lose the reply.
      if (isCut && cuts % 2 === 0) return null;
      const answer = await forward();
      if (answer.status === 204) applied.set(name, (applied.get(name) ?? 0) + 1);
      return isCut ? null : answer;
    };
    const fixture = new Fixture({ source: SIMULATED, target: behind(await server.proxy(intercept)) });
    await fixture.sample('storm-', STORM.keys);
    const run = ['run', 'to-vault', '--yes'];
    const status = await runKilling({ cwd: fixture.dir, env, run, concurrency: 4, kills: STORM.kills, seed: 7 });
    expect(status).toMatchObject({ state: 'done', summary: { migrated: STORM.keys }, leftovers: [] });
    expect([cuts, applied.size, new Set(applied.values())]).toEqual([STORM.cuts, STORM.keys, new Set([1])]);
    for (const name of applied.keys()) expect(await versionsOf(name)).toBe(1);
    expect(await server.names('transit', 'keyferry')).toEqual([]);
    expect((await fixture.json('verify', 'latest')).summary).toEqual({
      same: STORM.keys,
      different: 0,
      notCompared: 0,
    });
  },
  900_000,
);

describe('the connection', () => {
  async function failure(settings: string, more: Record<string, string> = {}): Promise<string> {
    const fixture = new Fixture({ vault: `${VAULT}${settings}` });
    Object.assign(fixture.env, more);
    const { stdout, stderr } = await fixture.keyferry('keys', 'vault');
    return stdout + stderr;
  }

  test.each([
    [
      'an unknown authority',
      '',
      { VAULT_CACERT: '', NODE_TLS_REJECT_UNAUTHORIZED: '0' },
      /certificate.*device-unreachable.*ca-cert/s,
    ],
    ['another server name', ', tls-server-name: other.example', {}, /other\.example.*device-unreachable/s],
    ['no TLS', ', address: "http://vault.example:8200"', {}, /without TLS.*devices-invalid/s],
    [
      'another address, which must not get VAULT_TOKEN',
      ', address: "https://127.0.0.1:1"',
      {},
      /has no token.*secret-unavailable/s,
    ],
    ['a closed port', '', { VAULT_ADDR: 'https://127.0.0.1:1' }, /ECONNREFUSED.*device-unreachable/s],
    ['an ignored namespace', '', { VAULT_NAMESPACE: 'team' }, /has no namespaces, and would ignore team/],
    ['a missing mount', ', mount: nothing', {}, /there is no mount nothing/],
  ])('names %s', async (_problem, settings, more, message) => {
    expect(await failure(settings, more)).toMatch(message);
  });

  test('names an ended token, a missing right and a sealed server', async () => {
    const ended = await server.token('target-transit');
    await server.call('POST', 'auth/token/revoke', { token: ended });
    expect(await failure('', { VAULT_TOKEN: ended })).toMatch(/the token has expired.*credentials-refused/s);
    await server.call('PUT', 'sys/policies/acl/reader', {
      policy: 'path "transit/keys/+" { capabilities = ["read"] }',
    });
    expect(await failure('', { VAULT_TOKEN: await server.token('reader') })).toMatch(
      /lacks the right list on transit\/keys.*permission-missing/s,
    );
    await server.call('PUT', 'sys/seal');
    const sealed = await failure('');
    await server.call('PUT', 'sys/unseal', { key: server.unsealKey });
    expect(sealed).toMatch(/Vault is sealed.*vault operator unseal/s);
  });

  test('logs in with AppRole in its namespace, and again when the token ends', async () => {
    await server.call('POST', 'sys/auth/approle', { type: 'approle' });
    await server.call('POST', 'auth/approle/role/ferry', { token_policies: ['target-transit'], token_num_uses: 2 });
    const { role_id: roleId } = await server.call('GET', 'auth/approle/role/ferry/role-id');
    const { secret_id: secretId } = await server.call('POST', 'auth/approle/role/ferry/secret-id');
    let logins = 0;
    // Vault Community has no namespaces, so the proxy refuses every call that does not name this one.
    const address = await server.proxy(async ({ url, headers }, forward) => {
      if (url.endsWith('/login')) logins += 1;
      const expected = url.includes('sys/health') ? undefined : 'team';
      return headers['x-vault-namespace'] === expected
        ? await forward()
        : { status: 404, body: '{"errors":["no handler"]}' };
    });
    const values = { address, mount: 'transit', namespace: 'team', 'role-id': roleId, 'approle-mount': 'approle' };
    const device = await openVault('https', values, secretId);
    const locator = {
      serial: (await device.describe()).serial,
      class: 'secret',
      type: 'aes',
      id: '',
      fingerprint: null,
    } as const;
    const missing = (label: string): KeyRef => ({
      kind: 'key',
      device: 'vault',
      locator: { ...locator, label: labelHex(label) },
    });
    for (const label of ['a', 'b', 'c'])
      await expect(device.read(missing(label))).rejects.toMatchObject({ code: 'key-not-found' });
    await device.close();
    expect(logins).toBe(2);
    await expect(openVault('https', values, 'wrong-secret-id')).rejects.toMatchObject({ code: 'credentials-refused' });
  });

  soakTest('needs one login for a whole migrate, so a secret id that works once is enough', async () => {
    await server.call('POST', 'sys/auth/once', { type: 'approle' });
    await server.call('POST', 'auth/once/role/ferry', { token_policies: ['target-transit'], secret_id_num_uses: 1 });
    const { role_id: roleId } = await server.call('GET', 'auth/once/role/ferry/role-id');
    const target = `${VAULT}, role-id: ${roleId}, approle-mount: once, secret-id: { env: SECRET_ID }`;
    const fixture = new Fixture({ source: SIMULATED, target });
    fixture.env.SECRET_ID = (await server.call('POST', 'auth/once/role/ferry/secret-id')).secret_id;
    fixture.write('migration.yaml', 'keyferry: 1\nmigration: once\nfrom: source\nto: target\n');
    await fixture.sample('once-', 1);
    const { json } = await fixture.keyferry('migrate', '--yes', '--json');
    expect(json).toMatchObject({ runs: [{ summary: { migrated: 1 } }], check: expect.any(Object) });
    expect((await fixture.keyferry('check')).stderr).toContain('Vault refused the AppRole login');
  });

  test('keeps VAULT_TOKEN out of the trace and away from other programs', async () => {
    const fixture = new Fixture({ target: VAULT, source: `${VAULT}, mount: old, token: { command: [sh, token.sh] }` });
    fixture.write('token.sh', `env > seen\necho ${env.OLD_TOKEN}\n`);
    const args = ['plan', 'vault-to-vault', '-i', 'prefix=none', '--trace', 'trace'];
    expect((await startCli(args, { cwd: fixture.dir, env }).result).code).toBe(0);
    const [seen, trace] = ['seen', 'trace'].map((name) => readFileSync(join(fixture.dir, name), 'utf8'));
    expect(seen).toContain('VAULT_ADDR');
    expect(trace).toMatch(/"call":"GET old\/keys\/\?list=true","result":"\d+"/);
    expect(seen).not.toContain(env.VAULT_TOKEN);
    expect(trace).not.toMatch(/hvs\./);
  });
});

describe('certificate chains', () => {
  beforeAll(() => writeCertifiedKeys(files));
  const chainOf = async (name: string, version: number, mount = 'transit'): Promise<string> =>
    (await server.call('GET', `${mount}/keys/${name}`)).keys[version].certificate_chain;

  test('move into Vault and out again, and check counts them', async () => {
    const mount = { asTarget: VAULT, asSource: `${VAULT}, token: { env: BACK_TOKEN }` };
    await playChains({ fixture: new Fixture({}), files, mount, isSimulated: false, chainOf });
  });

  // CI has this protection in "move into Vault and out again, and check counts them".
  soakTest('move from Vault to Vault with their versions, also if the reply to a chain is lost', async () => {
    await server.call('POST', 'old/keys/signer', { type: 'ecdsa-p256', exportable: true });
    for (const _rotation of [2, 3]) await server.call('POST', 'old/keys/signer/rotate', {});
    const { keys } = await server.call('GET', 'old/keys/signer');
    const leaf = files.write('signer.cnf', 'basicConstraints=CA:false\n');
    for (const version of [1, 3]) {
      files.write('signer.pub', keys[version].public_key);
      const own = files.openssl(
        `x509 -new -force_pubkey signer.pub -subj /CN=v${version} -CA ca.crt -CAkey ca.pem -extfile ${leaf}`,
      );
      await server.call('POST', 'old/keys/signer/set-certificate', {
        version,
        certificate_chain: `${own}${files.read('ca.crt')}`,
      });
    }
    let calls = 0;
    const address = await server.proxy(async ({ url }, forward) => {
      const answer = await forward();
      calls += Number(url.endsWith('/set-certificate'));
      return url.endsWith('/set-certificate') && calls === 1 ? null : answer;
    });
    const fixture = new Fixture({ source: OLD, target: behind(address) });
    const { run } = await fixture.json('run', 'vault-to-vault', '--yes', '-i', 'prefix=signer');
    for (const version of [1, 2, 3])
      expect(await chainOf('signer', version)).toBe(await chainOf('signer', version, 'old'));
    expect(calls).toBe(2);
    await fixture.json('rollback', String(run), '--yes');
    expect(await server.names('transit', 'signer')).toEqual([]);
  });
});

test('a list that the server cuts into pages is read to its end', async () => {
  await server.call('POST', 'sys/mounts/paged', { type: 'transit' });
  const names = ['a', 'b', 'c', 'd', 'e'];
  for (const name of names) await server.call('POST', `paged/keys/${name}`, {});
  const address = await server.proxy(async ({ url }, forward) => {
    if (!url.includes('list=true')) return await forward();
    const after = new URL(url, 'http://localhost').searchParams.get('after') ?? '';
    const keys = names.filter((name) => name > after).slice(0, 2);
    return keys.length === 0
      ? { status: 404, body: '{"errors":[]}' }
      : { status: 200, body: JSON.stringify({ data: { keys } }) };
  });
  const fixture = new Fixture({ source: `${behind(address)}, mount: paged` });
  fixture.env.VAULT_TOKEN = server.root;
  expect((await fixture.keys('source')).map(({ label }) => label)).toEqual(names);
});
