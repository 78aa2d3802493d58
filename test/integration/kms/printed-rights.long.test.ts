/**
 * Whole migrations with exactly the policies that the manual prints. Vault is a real server, and the simulated AWS KMS
 * enforces the IAM policy.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { encryptKey } from '../../support/files/data-key-fixture.ts';
import { DekFixture } from '../../support/files/kek-fixture.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../../support/kms/kms-route-files.ts';
import { simulated, trusting, work } from '../../support/migration/migration-fixture.ts';
import { makeSoftHsmToken } from '../../support/modules/softhsm.ts';
import { atDay } from '../../support/playbooks/playbook-fixture.ts';
import { PRINTED_ACCOUNT, printedIamPolicy } from '../../support/repository/printed-policies.ts';
import { everyNth, soakGroup, soakTest } from '../../support/runner/sizes.ts';
import { simulatedKeys } from '../../support/secrets/canary-simulated-keys.ts';
import { VaultServer } from '../../support/vault/vault-server.ts';

const USES = ['encrypt', 'decrypt', 'sign', 'verify', 'wrap', 'unwrap', 'derive'];
const CALLER = `arn:aws:iam::${PRINTED_ACCOUNT.account}:user/keyferry`;
const APPLICATION = `arn:aws:iam::${PRINTED_ACCOUNT.account}:role/payments`;
const INPUTS = { wrapping_bits: 2048, elsewhere: 'none' };
const SPARE = simulated('spare', 'pkcs11');

const inputs = (more: object = {}): string => `inputs: ${JSON.stringify({ ...INPUTS, ...more })}`;

function kmsEntry(policy = printedIamPolicy()): string {
  const settings = { ...PRINTED_ACCOUNT, ...SETTLED_AT_ONCE, 'wrapping-keys': 2, quotas: NO_QUOTAS };
  return simulated(
    'target',
    'kms',
    `, ${JSON.stringify({ ...settings, 'iam-policy': JSON.parse(policy) }).slice(1, -1)}`,
  );
}

/** The action that generates each kind of key, and its arguments. */
const KINDS = {
  aes: ['generate-key', { type: 'aes', bits: 256 }],
  hmac: ['generate-key', { type: 'generic-secret', bits: 256 }],
  rsa: ['generate-rsa-key-pair', { purpose: 'signing' }],
  ec: ['generate-ec-key-pair', { curve: 'P-256' }],
} as const;

/** A label such as `aes-decrypt` names the kind of a key and its only use. With `-held`, it is non-exportable. */
async function generate(fixture: DekFixture, ...labels: readonly string[]): Promise<void> {
  const prepare = labels.flatMap((label, index): object[] => {
    const [kind, use, held] = label.split('-');
    const [action, args] = KINDS[kind as keyof typeof KINDS];
    const step = {
      id: `key_${index}`,
      do: `source.${action}`,
      with: { ...args, label, extractable: held === undefined },
    };
    if (action === 'generate-key') {
      const attributes = Object.fromEntries(USES.map((each) => [each, each === use]));
      return [{ ...step, with: { ...step.with, attributes } }];
    }
    const key = `\${{ steps.${step.id}.private_key }}`;
    const set = (name: unknown, value: boolean): object => ({ do: 'source.set-attribute', with: { key, name, value } });
    return use === 'sign' ? [step] : [step, set(use, true), set('sign', false)];
  });
  fixture.write('keys.yaml', JSON.stringify({ keyferry: 1, playbook: 'keys', devices: { source: 'pkcs11' }, prepare }));
  await fixture.json(0, 'run', 'keys.yaml', '--yes');
}

/** Gives an empty simulated HSM a non-exportable KEK with one DEK. */
async function addKek(fixture: DekFixture): Promise<void> {
  await generate(fixture, 'aes-decrypt-held');
  const kek = Buffer.from(simulatedKeys(join(fixture.dir, 'simulated/source'))[0]?.bytes ?? []);
  const iv = randomBytes(16);
  const row = { path: 'a.key', key: 'aes-decrypt-held', algorithm: 'aes-cbc', iv: `0x${iv.toString('hex')}` };
  fixture.add(row, (dataKey) => encryptKey('aes-cbc', kek, iv, dataKey));
}

/** Migrates, has the CSRs answered, and cuts over. Returns the number of items of each stage. */
async function migrateToTheEnd(fixture: DekFixture): Promise<Record<string, number>> {
  const first = await fixture.migrate(4, '--allow-plaintext');
  fixture.certify();
  const last = await fixture.migrate(0, '--cut-over');
  expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true });
  return { ...work(first), ...work(last) };
}

async function failureOf(fixture: DekFixture, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await fixture.keyferry('migrate', '--yes', ...args);
  expect(code, stdout + stderr).not.toBe(0);
  return (stdout + stderr).replaceAll(/\s+/g, ' ');
}

describe('the IAM policy', () => {
  soakTest('is enough for keys with one use, successors, DEKs and escrow', async () => {
    const fixture = new DekFixture(simulated('source', 'pkcs11') + kmsEntry() + SPARE);
    await addKek(fixture);
    await generate(
      fixture,
      'aes-encrypt',
      'aes-decrypt',
      'hmac-sign',
      'rsa-sign',
      'rsa-decrypt',
      'ec-sign',
      'ec-derive',
    );
    await generate(fixture, 'hmac-sign-held', 'ec-sign-held');
    const more = inputs({ subject: 'CN={label}', hmac_hash: 'sha256', allow_lost: 'purpose' });
    fixture.describe(`escrow: spare\ndeks: deks.csv\n${more}\n${trusting('hmac-sign-held', 'ec-sign-held')}`);
    expect(await migrateToTheEnd(fixture)).toMatchObject({
      escrow: 7,
      move: 7,
      replace: 2,
      'replace-pairs': 1,
      deks: 1,
      'cut-over': 1,
    });
  });

  test('is enough for users if the caller is an administrator, and the plan says so', async () => {
    const fixture = new DekFixture(simulated('source', 'pkcs11') + kmsEntry() + SPARE);
    await generate(fixture, 'ec-sign');
    fixture.describe(`escrow: spare\n${inputs({ users: APPLICATION })}`);
    expect(await failureOf(fixture, '--dry-run')).toContain('the caller would lack kms:PutKeyPolicy');
    fixture.describe(`escrow: spare\n${inputs({ users: APPLICATION, administrators: APPLICATION })}`);
    expect(await failureOf(fixture)).toContain('the caller would lack kms:PutKeyPolicy');
    expect(await fixture.labels('target')).toEqual([]);
    fixture.describe(`escrow: spare\n${inputs({ users: APPLICATION, administrators: CALLER })}`);
    await fixture.keyferry('migrate', '--yes');
    expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true });
  });

  test('is enough for a rollback with the permissions in the table, and its plan names a missing one', async () => {
    const policyWith = (...more: readonly string[]): string =>
      printedIamPolicy().replace('"kms:TagResource"', JSON.stringify(['kms:TagResource', ...more]).slice(1, -1));
    const rights = ['kms:GetKeyLastUsage', 'kms:DisableKey', 'kms:DeleteImportedKeyMaterial'];
    const fixture = new DekFixture(simulated('source', 'pkcs11') + kmsEntry(policyWith(...rights)));
    await generate(fixture, 'hmac-sign');
    const { run } = await fixture.json<{ run: string }>(0, 'run', 'to-kms', '-i', 'prefix=', '--yes');
    expect(await fixture.json(3, 'rollback', run, '--dry-run')).toMatchObject({
      items: [{ action: 'stay', reason: expect.stringContaining('the caller lacks kms:EnableKey on target') }],
    });
    const devices = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
    fixture.write('devices.yaml', devices.replace('"kms:DisableKey"', '"kms:DisableKey","kms:EnableKey"'));
    await fixture.json(4, 'rollback', run, '--yes');
    expect(await atDay(1, () => fixture.json(0, 'rollback', run, '--yes'))).toMatchObject({
      summary: { rolledBack: 1 },
    });
  });

  test.each(everyNth(2, ['kms:ReEncryptFrom', 'kms:ReEncryptTo']))(
    'without %s, the rewrap fails before the cut-over',
    async (action) => {
      const policy = printedIamPolicy().replace(action, 'kms:Encrypt');
      const fixture = new DekFixture(simulated('source', 'pkcs11') + kmsEntry(policy));
      await addKek(fixture);
      fixture.describe('deks: deks.csv\ninputs: { allow_lost: purpose }');
      expect(await failureOf(fixture, '--allow-plaintext')).toContain(
        'is not allowed to kms:ReEncryptFrom and kms:ReEncryptTo',
      );
      expect(existsSync(join(fixture.dir, 'a.key.reencrypted'))).toBe(false);
    },
  );
});

soakGroup('the Vault policies', () => {
  const server = new VaultServer();
  beforeAll(() => server.start(), 120_000);
  afterAll(() => server.stop());

  /** Returns the entry of the devices file for a new mount, and the variable with its token. */
  async function aMount(role: 'source' | 'target', mount: string): Promise<{ entry: string; env: object }> {
    await server.call('POST', `sys/mounts/${mount}`, { type: 'transit' });
    const settings = `address: "${server.address}", ca-cert: ${server.caFile}, mount: ${mount}, token: { env: ${role} }`;
    const token = await server.token(await server.printedPolicy(role, mount));
    return { entry: `  ${role}: { adapter: vault, driver: https, ${settings} }\n`, env: { [role]: token } };
  }

  test('of the target is enough for keys with one use, successors, DEKs and escrow', async () => {
    const { entry, env } = await aMount('target', 'new');
    const fixture = new DekFixture(simulated('source', 'pkcs11') + entry + SPARE, env);
    await addKek(fixture);
    await generate(fixture, 'aes-encrypt', 'aes-decrypt', 'hmac-sign', 'rsa-sign', 'rsa-decrypt', 'ec-sign');
    await generate(fixture, 'hmac-sign-held', 'ec-sign-held');
    const more = inputs({ subject: 'CN={label}', allow_lost: 'purpose' });
    fixture.describe(`escrow: spare\ndeks: deks.csv\n${more}\n${trusting('hmac-sign-held', 'ec-sign-held')}`);
    expect(await migrateToTheEnd(fixture)).toMatchObject({
      escrow: 6,
      move: 6,
      replace: 2,
      'replace-pairs': 1,
      deks: 1,
      'cut-over': 1,
    });
  });

  // A simulated copy proves nothing for a real key, so the other devices are real too.
  test.each(everyNth(2, ['softhsm', 'vault'], 1))(
    'of the source is enough for successors, DEKs and escrow on the way to %s',
    async (mount) => {
      const spare = makeSoftHsmToken({ label: 'spare' });
      onTestFinished(() => rmSync(spare.dir, { recursive: true, force: true }));
      const token = (name: string): string =>
        `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${spare.module}, token: ${name}, pin: { env: PIN } }\n`;
      if (mount === 'softhsm') makeSoftHsmToken({ label: 'target', dir: spare.dir });
      const source = await aMount('source', mount);
      const target = mount === 'vault' ? await aMount('target', 'next') : { entry: token('target'), env: {} };
      const env = { ...source.env, ...target.env, SOFTHSM2_CONF: spare.conf, PIN: spare.pin };
      const fixture = new DekFixture(source.entry + target.entry + token('spare'), env);
      const types = ['aes256-gcm96', 'hmac', 'ecdsa-p256'];
      for (const type of types)
        await server.call('POST', `${mount}/keys/${type}`, {
          type,
          exportable: true,
          key_size: type === 'hmac' ? 32 : 0,
        });
      await server.call('POST', `${mount}/keys/signer`, { type: 'ecdsa-p256' });
      await server.call('POST', `${mount}/keys/kek`);
      fixture.add({ path: 'a.key', key: 'kek' }, () => '');
      const plaintext = fixture.dataKeys.get('a.key')?.toString('base64');
      fixture.write('a.key', (await server.call('POST', `${mount}/encrypt/kek`, { plaintext })).ciphertext);
      fixture.describe(
        `escrow: spare\ndeks: deks.csv\n${inputs({ subject: 'CN={label}', allow_lost: 'hmac' })}\n${trusting('signer')}`,
      );
      expect(await migrateToTheEnd(fixture)).toMatchObject({
        escrow: 3,
        move: 3,
        replace: 1,
        'replace-pairs': 1,
        deks: 1,
        'cut-over': 1,
      });
      expect(await server.names(mount, 'keyferry')).toEqual([]);
    },
  );
});
