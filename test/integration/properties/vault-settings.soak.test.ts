/**
 * Moves a key for each row of the table of Vault's settings from a real server to each kind of target. keyferry has
 * only the policies of docs/devices/vault.md. CI has one of the targets. CI has these protections in
 * cli/vault-later-settings and gate/needs-table.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { KEY_SETTINGS } from '../../../src/adapters/vault/key-settings.ts';
import { keystoreFolder } from '../../support/files/keystore-files.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';
import { playRows, type RowKey, rowsWithoutKey } from '../../support/migration/property-rows.ts';
import { newTarget, TARGETS } from '../../support/migration/property-targets.ts';
import { everyNth } from '../../support/runner/sizes.ts';
import { VaultServer } from '../../support/vault/vault-server.ts';

const files = keystoreFolder();
const server = new VaultServer();
const env: Record<string, string> = {};
const old = (path: string, body: object = {}) => server.call('POST', `old/${path}`, body);
const create = (name: string, settings: object) => old(`keys/${name}`, { exportable: true, ...settings });
/** Every target takes this type. */
const EC = { type: 'ecdsa-p256' };

const FLAGS = ['supports_encryption', 'supports_decryption', 'supports_signing', 'supports_derivation'];
const VERSIONS = ['keys', 'latest_version', 'min_available_version'];

const KEYS: readonly RowKey[] = [
  { label: 'plain', rows: ['name', 'type', 'key_size', 'exportable', 'imported_key', ...FLAGS] },
  { label: 'cipher', rows: ['hmac_key', ...VERSIONS] },
  {
    label: 'signer',
    rows: ['hmac_key', 'keys.name', 'keys.public_key', 'keys.creation_time', 'keys.certificate_chain'],
  },
  {
    label: 'restored',
    rows: ['hmac_key', 'deletion_allowed', 'allow_plaintext_backup', 'backup_info', 'restore_info'],
  },
  { label: 'rotating', rows: ['hmac_key', 'auto_rotate_period'] },
  {
    label: 'convergent',
    rows: ['hmac_key', 'derived', 'kdf', 'convergent_encryption', 'convergent_encryption_version'],
  },
  // The proxy adds the fields that this server does not have.
  { label: 'foreign', rows: ['hmac_key', 'soft_deleted', 'kdf_mode', 'imported_key_allow_rotation'] },
  { label: 'future', rows: ['hmac_key', 'allowed_regions'] },
  // Its first version signs no more.
  { label: 'limited', rows: ['hmac_key', 'min_encryption_version'] },
];
const KEPT_BY_VAULT = ['auto_rotate_period', 'min_encryption_version'];

const ADDED: Readonly<Record<string, object>> = {
  foreign: { soft_deleted: false, kdf_mode: 'hmac-sha256-counter', imported_key_allow_rotation: true, unset: null },
  future: { allowed_regions: ['north'] },
};

beforeAll(async () => {
  await server.start();
  await server.call('POST', 'sys/mounts/old', { type: 'transit' });
  env.OLD_TOKEN = await server.token(await server.printedPolicy('source', 'old'));
  await create('plain', { type: 'hmac', key_size: 32 });
  await create('cipher', {});
  await create('rotating', { ...EC, auto_rotate_period: '720h' });
  await create('convergent', { derived: true, convergent_encryption: true });
  await create('restored', { ...EC, allow_plaintext_backup: true });
  await old('keys/restored/config', { deletion_allowed: true });
  await old('restore/restored', { ...(await server.call('GET', 'old/backup/restored')), force: true });
  for (const name of ['signer', 'limited', 'foreign', 'future']) await create(name, EC);
  const { keys } = await server.call('GET', 'old/export/signing-key/signer');
  files.write('signer.pem', keys[1]);
  files.openssl('req -x509 -key signer.pem -subj /CN=web -addext basicConstraints=CA:FALSE -out signer.crt');
  await old('keys/signer/set-certificate', { certificate_chain: files.read('signer.crt').toString() });
  await old('keys/limited/rotate');
  await old('keys/limited/config', { min_encryption_version: 2 });
}, 120_000);
afterAll(() => server.stop());

test('each row of the table has a key', () =>
  // A withdrawn version cannot move. cli/vault-later-settings.long.test.ts withdraws one after the move.
  expect(rowsWithoutKey(KEY_SETTINGS, KEYS)).toEqual(['min_decryption_version']));

test.each(everyNth(4, TARGETS, 1))(
  'to %s, each setting arrives, is harmless, or is a named loss',
  async (target) => {
    const address = await server.proxy(async ({ method, url }, forward) => {
      const answer = await forward();
      const added = method === 'GET' ? ADDED[url.replace('/v1/old/keys/', '')] : undefined;
      if (added === undefined) return answer;
      return { ...answer, body: JSON.stringify({ data: { ...JSON.parse(answer.body).data, ...added } }) };
    });
    const device = await newTarget(target);
    const source = `  source: { adapter: vault, driver: https, address: "${address}", mount: old, token: { env: OLD_TOKEN } }\n`;
    const fixture = new MigrationFixture(source + device.entry, { ...env, ...device.env });

    const isKept = (row: string): boolean => target === 'vault' && KEPT_BY_VAULT.includes(row);
    const keys = KEYS.map(({ label, rows }) => ({ label, rows: rows.filter((row) => !isKept(row)) }));
    const options = target === 'vault' ? ['--cut-over'] : [];
    const moved = await playRows({ fixture, table: KEY_SETTINGS, keys, target, options });
    if (target !== 'vault') return;
    expect(moved).toEqual(keys.map(({ label }) => label));
    const copy = (name: string) => device.vault?.call('GET', `transit/keys/${name}`);
    expect(await copy('rotating')).toMatchObject({ auto_rotate_period: 720 * 3600 });
    expect(await copy('limited')).toMatchObject({ latest_version: 2, min_encryption_version: 2 });
    expect(await copy('convergent')).toMatchObject({ derived: true, convergent_encryption: false });
    expect(await copy('restored')).toMatchObject({ deletion_allowed: false, allow_plaintext_backup: false });
    expect((await copy('signer')).keys[1].certificate_chain).toBe(files.read('signer.crt').toString().trimEnd());
  },
  240_000,
);

test('a version that follows later brings the limit on the older ones along', async () => {
  await server.call('POST', 'sys/mounts/later', { type: 'transit' });
  await server.call('POST', 'later/keys/signer', { ...EC, exportable: true });
  const token = await server.token(await server.printedPolicy('source', 'later'));
  const address = await server.proxy((_request, forward) => forward());
  const device = await newTarget('vault');
  const source = `  source: { adapter: vault, driver: https, address: "${address}", mount: later, token: { env: LATER } }\n`;
  const fixture = new MigrationFixture(source + device.entry, { LATER: token, ...device.env });
  fixture.describe('inputs: { allow_lost: hmac }');
  await fixture.migrate(0);

  await server.call('POST', 'later/keys/signer/rotate', {});
  await server.call('POST', 'later/keys/signer/config', { min_encryption_version: 2 });
  await fixture.migrate(0);
  const copy = await device.vault?.call('GET', 'transit/keys/signer');
  expect(copy).toMatchObject({ latest_version: 2, min_encryption_version: 2 });
}, 120_000);
