/**
 * Runs every playbook in playbooks/ from the command line, to its end on simulated devices. The test fails if a
 * playbook has no scenario here, or if a scenario has no playbook.
 */

import { randomBytes } from 'node:crypto';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { USAGE_ATTRIBUTES } from '../src/primitives/keys/key-record.ts';
import { lastJson } from './support/cli/built-cli.ts';
import { runCli } from './support/cli/cli-in-process.ts';
import { accountKeys } from './support/kms/kms-route-oracle.ts';
import { type Answer, aKmsService } from './support/kms/kms-service-client.ts';
import { CertificateAuthority } from './support/migration/certificate-authority.ts';
import { backUpObjects, loneObjectsOn, RESTORING_OBJECTS, withLoneObjects } from './support/pkcs11/lone-objects.ts';
import {
  backUp,
  backUpHsm,
  dataKeysToRewrap,
  filesToReencrypt,
  forCloudPackages,
  handOver,
  makeToken,
  PACKAGING,
  PlaybookFixture,
  playbooks,
  prepareQuorum,
  prepareQuorumWithLeaver,
  prepareRetirement,
  REENCRYPTING,
  REQUESTING,
  REWRAPPING,
  SIGNING_KEYS,
  twoClusters,
  withAccount,
  withCertificates,
  withKeyToShare,
  withPrimaryKeys,
  withSigningKeys,
  withTokens,
  withVaults,
} from './support/playbooks/playbook-fixture.ts';
import {
  DELETING_WRAPPING_PAIR,
  RUNS_ON_CLUSTER,
  withWithdrawnVersions,
  withWrappingPair,
} from './support/playbooks/playbook-runs.ts';
import { sized } from './support/runner/sizes.ts';
import { errorOf } from './support/secrets/canary-refusals.ts';
import { callVault } from './support/vault/simulated-vault.ts';

/** Eight keys, two of which are not extractable. After the run, the target has the six others and nothing more. */
async function migration(
  fixture: PlaybookFixture,
  playbook: string,
  [from, to]: readonly [string, string],
  ...args: string[]
): Promise<void> {
  await fixture.fill(from, 8);
  const before = await fixture.keys(from);
  const { summary, run } = await fixture.run(playbook, ...args);
  expect(summary).toMatchObject({ total: 8, migrated: 6, skipped: 2 });
  expect(await fixture.keys(from)).toHaveLength(before.length);
  const arrived = await fixture.keys(to);
  expect(arrived.map((key) => key.class)).toEqual(Array(6).fill('secret'));
  expect(new Set(arrived.map(({ label }) => label)).size).toBe(6);
  expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 6, different: 0, notCompared: 0 });
}

/** Four keys, one of which is not extractable. After the run, there is a package for each of the others. */
async function packaging(fixture: PlaybookFixture, playbook: string, from: string): Promise<void> {
  await fixture.fill(from, 4);
  forCloudPackages(fixture);
  const { summary } = await fixture.run(playbook, ...PACKAGING);
  expect(summary).toMatchObject({ total: 4, migrated: 3, skipped: 1 });
  expect(readdirSync(join(fixture.dir, 'packages')).filter((name) => name.endsWith('.b64'))).toHaveLength(3);
}

/** The usage of each key on a device. */
async function usesOn(fixture: PlaybookFixture, device: string): Promise<readonly string[]> {
  const keys = (await fixture.keys(device)) as unknown as { attributes: Readonly<Record<string, boolean>> }[];
  return keys.map(({ attributes }) => USAGE_ATTRIBUTES.filter((name) => attributes[name]).join(' '));
}

const DAY_MS = 86_400_000;

/** Maps each key id to the properties that a re-import must not change. */
const identities = (keys: readonly Answer[]): Readonly<Record<string, string>> =>
  Object.fromEntries(keys.map((key) => [key.KeyId, `${key.KeySpec} ${key.CurrentKeyMaterialId ?? ''}`]));
const states = (keys: readonly Answer[]): readonly string[] => [...new Set(keys.map((key) => String(key.KeyState)))];

/** Maps each playbook file to its scenario. */
const SCENARIOS: Readonly<Record<string, (fixture: PlaybookFixture) => Promise<void>>> = {
  'classic-to-cloudhsm.yaml': async (fixture) => {
    fixture.devices = 'devices.simulated.yaml';
    await migration(fixture, 'classic-to-cloudhsm.yaml', ['classic', 'cluster']);
  },
  'cluster-to-cluster.yaml': async (fixture) => {
    twoClusters(fixture);
    await migration(fixture, 'cluster-to-cluster.yaml', ['old', 'new']);
  },
  'cluster-to-cluster-plaintext.yaml': async (fixture) => {
    twoClusters(fixture);
    await migration(fixture, 'cluster-to-cluster-plaintext.yaml', ['old', 'new'], '--allow-plaintext');
  },
  'hsm-to-hsm.yaml': async (fixture) => {
    fixture.devices = 'devices.pkcs11.yaml';
    await fixture.fill('source', 8);
    fixture.write('make-keys.yaml', SIGNING_KEYS.replace('cluster: cloudhsm', 'cluster: pkcs11'));
    await fixture.json('run', 'make-keys.yaml', '--yes', '--device', 'cluster=source');
    const { summary, run } = await fixture.run('hsm-to-hsm.yaml');
    expect(summary).toMatchObject({ total: 11, migrated: 9, skipped: 2 });
    const names = (keys: readonly { class: string; label: string }[]) =>
      keys.map((key) => `${key.class} ${key.label}`).sort();
    const before = names(await fixture.keys('source'));
    const after = names(await fixture.keys('target'));
    expect(after).toHaveLength(11);
    expect(before).toEqual(expect.arrayContaining(after));
    expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 9, different: 0, notCompared: 0 });
    const again = await fixture.json('run', 'hsm-to-hsm.yaml', '--yes');
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 11 });
    expect(names(await fixture.keys('target'))).toEqual(after);
  },
  'replace-keys.yaml': async (fixture) => {
    fixture.devices = 'devices.pkcs11.yaml';
    await fixture.fill('source', 4, 0.5);
    const looks = async (device: string): Promise<ReadonlyMap<string, string>> => {
      const keys = (await fixture.keys(device)) as unknown as Readonly<Record<string, string>>[];
      return new Map(keys.map(({ label, id, type, bits, kcv }) => [`${label} ${id} ${type} ${bits}`, String(kcv)]));
    };
    const before = await looks('source');
    const { summary, run } = await fixture.json('run', 'replace-keys.yaml', '--yes');
    expect(summary).toMatchObject({ total: 2, migrated: 0, replaced: 2, skipped: 0 });
    expect(await looks('source')).toEqual(before);
    const successors = await looks('target');
    expect(successors.size).toBe(2);
    for (const [look, checkValue] of successors) {
      expect(before.get(look)).toMatch(/^[0-9a-f]{6}$/);
      expect(checkValue).not.toBe(before.get(look));
    }

    expect((await fixture.json('verify', String(run))).summary).toMatchObject({ same: 0, different: 0, replaced: 2 });
    const mapping = await fixture.keyferry('report', String(run), '--format', 'mapping');
    expect(mapping.stdout.match(/,replaced,,,[^,]+,[^,]+,no,,,,,\r?$/gm)).toHaveLength(2);

    const back = await fixture.keyferry('rollback', String(run), '--yes', '--json');
    expect([back.code, errorOf(back).code]).toEqual([3, 'plan-blocked']);
    const again = await fixture.json('run', 'replace-keys.yaml', '--yes');
    expect(again.summary).toMatchObject({ total: 2, skipped: 2 });
    expect((await fixture.json('verify', String(again.run))).summary).toMatchObject({ different: 0, replaced: 2 });
    expect(await looks('target')).toEqual(successors);
  },
  'replace-signing-keys.yaml': async (fixture) => {
    await withSigningKeys(fixture);
    const unnamed = await fixture.keyferry('plan', 'replace-signing-keys.yaml', '-i', 'folder=requests', '--json');
    expect([unnamed.code, lastJson(unnamed).summary]).toMatchObject([0, { block: 0 }]);
    expect(unnamed.stdout).toContain('its CSR gets the subject CN={label}');

    const looks = async (device: string): Promise<readonly string[]> => {
      const keys = (await fixture.keys(device)) as unknown as Readonly<Record<string, string>>[];
      return keys.map((key) => `${key.class} ${key.label} ${key.id} ${key.type} ${key.bits}`).sort();
    };
    const before = await looks('source');
    const { summary, run } = await fixture.json('run', 'replace-signing-keys.yaml', '--yes', ...REQUESTING);
    expect(summary).toMatchObject({ total: 2, migrated: 0, replaced: 2, skipped: 0 });
    expect(await looks('source')).toEqual(before);
    // Label, id, type and length of the pairs are those of the old ones.
    expect(await looks('target')).toEqual(before.filter((look) => !look.startsWith('secret')));
    const authority = new CertificateAuthority(join(fixture.dir, 'authority'));
    const requests = ['payments-ec', 'payments-rsa'].map((name) => join(fixture.dir, `requests/${name}.csr`));
    for (const request of requests) expect(authority.inspect(request)).toMatch(/Subject: O = Example, CN = payments-/);
    const mapping = await fixture.keyferry('report', String(run), '--format', 'mapping');
    for (const request of requests) expect(mapping.stdout).toContain(`,replaced,${request}`);

    const again = await fixture.json('run', 'replace-signing-keys.yaml', '--yes', ...REQUESTING);
    expect(again.summary).toMatchObject({ total: 2, skipped: 2 });
    // A request that was lost is written again, for the same key.
    const [lost = ''] = requests;
    rmSync(lost);
    const third = await fixture.json('run', 'replace-signing-keys.yaml', '--yes', ...REQUESTING);
    expect(third.summary).toMatchObject({ total: 2, replaced: 1, skipped: 1 });
    expect(authority.inspect(lost)).toContain('CN = payments-ec');
    expect(await looks('target')).toEqual(before.filter((look) => !look.startsWith('secret')));
  },
  'store-certificates.yaml': async (fixture) => {
    const authority = await withCertificates(fixture);
    const files = ['-i', 'files=certificates/*.pem'];
    const { summary } = await fixture.run('store-certificates.yaml', ...files);
    expect(summary).toMatchObject({ total: 2, migrated: 2 });
    const again = await fixture.json('run', 'store-certificates.yaml', '--yes', ...files);
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 2 });

    fixture.write('certificates/foreign.pem', authority.root);
    fixture.write('certificates/request.pem', readFileSync(join(fixture.dir, 'requests/payments-ec.csr')));
    fixture.write('certificates/expired.pem', authority.issue(join(fixture.dir, 'requests/payments-ec.csr'), -1));
    const refused = await fixture.keyferry('plan', 'store-certificates.yaml', ...files, '--json');
    expect([refused.code, lastJson(refused).summary]).toMatchObject([3, { total: 5, block: 3, duplicate: 2 }]);
    expect(refused.stdout).toContain('no private key on target belongs to the certificate of CN=Root');
    expect(refused.stdout).toContain('request.pem is a certificate signing request');
    expect(refused.stdout).toMatch(/the certificate of CN=payments-ec, O=Example expired on 20/);
    // Certificates that are stored need no request.
    rmSync(join(fixture.dir, 'requests/payments-ec.csr'));
    const plan = await fixture.json('plan', 'replace-signing-keys.yaml', '-i', 'folder=requests');
    expect(plan.summary).toMatchObject({ duplicate: 2 });
  },
  'retire-keys-1-stop-encrypting.yaml': async (fixture) => {
    await prepareRetirement(fixture);
    const { run } = await fixture.run('retire-keys-1-stop-encrypting.yaml');
    expect(await usesOn(fixture, 'source')).toEqual(Array(2).fill('decrypt verify unwrap'));
    await fixture.json('rollback', String(run), '--yes');
    expect(await usesOn(fixture, 'source')).toEqual(await usesOn(fixture, 'target'));
  },
  'retire-keys-2-stop-decrypting.yaml': async (fixture) => {
    await prepareRetirement(fixture, { stages: 1 });
    const { run } = await fixture.run('retire-keys-2-stop-decrypting.yaml');
    expect(await usesOn(fixture, 'source')).toEqual(['', '']);
    const again = await fixture.json('run', 'retire-keys-2-stop-decrypting.yaml', '--yes');
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 2 });
    await fixture.json('rollback', String(run), '--yes');
    expect(await usesOn(fixture, 'source')).not.toContain('');
  },
  'retire-keys-3-destroy.yaml': async (fixture) => {
    await prepareRetirement(fixture, { stages: 2 });
    const elsewhere = ['-i', 'elsewhere=nothing'];
    const plan = await fixture.keyferry('plan', 'retire-keys-3-destroy.yaml', ...elsewhere);
    expect(plan.stdout).toContain('THIS DESTROYS THE KEYS FOR EVER');
    const result = await fixture.finish(['run', 'retire-keys-3-destroy.yaml', '--yes', ...elsewhere]);
    expect(lastJson(result), result.stderr).toMatchObject({ state: 'done', summary: { total: 2, migrated: 2 } });
    expect(await fixture.keys('source')).toEqual([]);
    expect(await fixture.keys('target')).toHaveLength(2);
  },
  'reencrypt-data.yaml': async (fixture) => {
    const files = await filesToReencrypt(fixture);
    const before = files.originals();
    const refused = await fixture.keyferry('run', 'reencrypt-data.yaml', '--yes', '--json', '-i', 'manifest=files.csv');
    expect([refused.code, errorOf(refused).code]).toEqual([2, 'plaintext-not-allowed']);
    const { run } = await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
    expect(files.named('.reencrypted')).toHaveLength(4);
    const compared = async () => (await fixture.json('verify', String(run))).summary;
    expect(await compared()).toEqual({ same: 2, different: 0, notCompared: 0 });
    // Without the old keys, the new files are compared with their records.
    const keys = join(fixture.dir, 'simulated/source');
    renameSync(keys, `${keys}.before`);
    mkdirSync(keys, { mode: 0o700 });
    copyFileSync(join(`${keys}.before`, 'serial'), join(keys, 'serial'));
    expect(await compared()).toEqual({ same: 2, different: 0, notCompared: 0 });
    rmSync(keys, { recursive: true });
    renameSync(`${keys}.before`, keys);
    const again = await fixture.json('run', 'reencrypt-data.yaml', '--yes', ...REENCRYPTING);
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 2 });
    await fixture.json('rollback', String(run), '--yes');
    expect(files.named('.reencrypted')).toEqual([]);
    expect(files.originals()).toEqual(before);
  },
  'rewrap-data-keys.yaml': async (fixture) => {
    const files = await dataKeysToRewrap(fixture);
    const usage = async () =>
      [...(await fixture.keys('source')), ...(await fixture.keys('target'))]
        .map((key) => JSON.stringify({ ...key, handle: '' }))
        .sort();
    const [before, allowed] = [files.originals(), await usage()];
    // This key may unwrap keys already. Taking that back after the run would change it for good.
    const wrong = ['-i', 'manifest=files.csv', '--allow-plaintext', '-i', 'allow_unwrap=payments-0001'];
    const refused = await fixture.keyferry('run', 'rewrap-data-keys.yaml', '--yes', '--json', ...wrong);
    expect(errorOf(refused)).toMatchObject({ code: 'key-stale', outcome: 'not-applied' });
    expect(await usage()).toEqual(allowed);
    const { run } = await fixture.run('rewrap-data-keys.yaml', ...REWRAPPING);
    // On a device that cannot change the usage of keys, only runs that have to do so are blocked.
    fixture.write('empty.csv', 'path,key\n');
    fixture.write(
      'cluster.yaml',
      'devices: { cluster: { adapter: cloudhsm, driver: simulated, state: state/cluster } }\n',
    );
    const cluster = ['--device', 'source=cluster', '--device', 'target=cluster', '-i', 'manifest=empty.csv'];
    const planned = async (...more: string[]) =>
      (await runCli(['plan', 'rewrap-data-keys.yaml', ...cluster, ...more, '-d', 'cluster.yaml'], { cwd: fixture.dir }))
        .stdout;
    expect(await planned()).not.toMatch(/blocked/i);
    expect(await planned('-i', 'allow_unwrap=a')).toContain('cannot change attributes of an existing key');
    expect(await usage()).toEqual(allowed);
    expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 2, different: 0, notCompared: 0 });
    const again = await fixture.json('run', 'rewrap-data-keys.yaml', '--yes', ...REWRAPPING);
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 2 });
    const commit = await fixture.run('commit-data.yaml', '-i', 'manifest=files.csv');
    expect(files.wrongFiles('files.csv.new')).toEqual([]);
    await fixture.json('rollback', String(commit.run), '--yes');
    await fixture.json('rollback', String(run), '--yes');
    expect(files.originals()).toEqual(before);
    expect(files.named('.reencrypted')).toEqual([]);
  },
  'commit-data.yaml': async (fixture) => {
    const files = await filesToReencrypt(fixture);
    const before = files.originals();
    const manifest = ['-i', 'manifest=files.csv'];
    expect((await fixture.keyferry('run', 'commit-data.yaml', '--yes', ...manifest)).code).toBe(3);
    await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
    const { run } = await fixture.run('commit-data.yaml', ...manifest);
    expect(files.wrongFiles('files.csv.new')).toEqual([]);
    expect(files.named('.original')).toHaveLength(2);
    expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 2, different: 0, notCompared: 0 });
    await fixture.json('rollback', String(run), '--yes');
    expect(files.named('.original')).toEqual([]);
    expect(files.named('.new')).toEqual([]);
    expect(files.originals()).toEqual(before);
  },
  'classic-to-kms.yaml': async (fixture) => {
    withAccount(fixture, 'classic', 'luna-classic');
    await fixture.fill('classic', 8);
    const { summary, run } = await fixture.run('classic-to-kms.yaml');
    expect(summary).toMatchObject({ total: 8, migrated: 6, skipped: 2 });
    expect(await fixture.keys('account')).toHaveLength(6);
    expect(await fixture.keys('classic')).toHaveLength(8);
    // Nothing compares a symmetric key of KMS from outside; the run has proven it by importing it twice.
    expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 0, different: 0, notCompared: 6 });
    const again = await fixture.json('run', 'classic-to-kms.yaml', '--yes');
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 8 });
    expect(await fixture.keys('account')).toHaveLength(6);
  },
  'to-hsm.yaml': (fixture) => {
    fixture.devices = 'devices.pkcs11.yaml';
    return migration(fixture, 'to-hsm.yaml', ['source', 'target']);
  },
  'to-vault.yaml': (fixture) => {
    withVaults(fixture, 'pkcs11');
    return migration(fixture, 'to-vault.yaml', ['source', 'target']);
  },
  'vault-to-vault.yaml': (fixture) => {
    withVaults(fixture, 'vault');
    return migration(fixture, 'vault-to-vault.yaml', ['source', 'target']);
  },
  'vault-settings.yaml': async (fixture) => {
    await withWithdrawnVersions(fixture);
    await fixture.run('vault-settings.yaml');
    expect(callVault(join(fixture.dir, 'state/target'), 'orders')).toMatchObject({ min_decryption_version: 2 });
  },
  'to-kms.yaml': async (fixture) => {
    withAccount(fixture, 'source', 'pkcs11');
    fixture.write(
      fixture.devices,
      readFileSync(join(fixture.dir, fixture.devices), 'utf8').replace('account:', 'target:'),
    );
    await fixture.fill('source', 4);
    expect((await fixture.run('to-kms.yaml')).summary).toMatchObject({ total: 4, migrated: 3, skipped: 1 });
    expect((await fixture.json('run', 'to-kms.yaml', '--yes')).summary).toMatchObject({ migrated: 0, skipped: 4 });
    expect(await fixture.keys('target')).toHaveLength(3);
  },
  'cloudhsm-to-kms.yaml': async (fixture) => {
    withAccount(fixture, 'cluster', 'cloudhsm');
    fixture.write('make-keys.yaml', SIGNING_KEYS);
    await fixture.json('run', 'make-keys.yaml', '--yes');
    await fixture.fill('cluster', 4);
    const { summary, run } = await fixture.run('cloudhsm-to-kms.yaml');
    expect(summary).toMatchObject({ total: 7, migrated: 6, skipped: 1 });
    const types = (await fixture.keys('account')).map((key) => key.class).sort();
    expect(types).toEqual(['private', 'private', 'secret', 'secret', 'secret', 'secret']);
    expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 3, different: 0, notCompared: 3 });
  },
  'yubihsm-to-kms.yaml': async (fixture) => {
    withTokens(fixture);
    const pair = (kind: string, more: string): string => `{ do: token.generate-${kind}-key-pair, with: { ${more} } }`;
    const curves = ['P-256', 'P-384', 'P-521', 'secp256k1'];
    await makeToken(
      fixture,
      pair('rsa', 'purpose: signing, label: payments-rsa, modulus-bits: 2048, extractable: true'),
      ...curves.map((curve) => pair('ec', `label: payments-${curve}, curve: ${curve}, extractable: true`)),
      pair('ec', 'label: payments-stays, curve: P-256'),
      '{ do: token.generate-key, with: { type: ed25519, label: payments-ed25519, extractable: true } }',
      '{ do: token.generate-key, with: { type: aes, bits: 256, label: payments-aes, extractable: true } }',
    );
    const before = await fixture.keys('token');
    const { summary, run } = await fixture.run('yubihsm-to-kms.yaml');
    expect(summary).toMatchObject({ total: 7, migrated: 6, skipped: 1 });
    // The device has the same objects as before, and no wrap key of the run.
    expect(await fixture.keys('token')).toEqual(before);
    expect((await accountKeys(fixture)).map((key) => key.KeySpec)).toContain('ECC_NIST_EDWARDS25519');
    expect(await fixture.keys('account')).toHaveLength(6);
    expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 6, different: 0, notCompared: 0 });
    const again = await fixture.json('run', 'yubihsm-to-kms.yaml', '--yes');
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 7 });
  },
  'hsm-to-cloud-package.yaml': async (fixture) => {
    fixture.devices = 'devices.pkcs11.yaml';
    await packaging(fixture, 'hsm-to-cloud-package.yaml', 'source');
  },
  'yubihsm-to-cloud-package.yaml': async (fixture) => {
    fixture.devices = 'devices.yubihsm.yaml';
    await packaging(fixture, 'yubihsm-to-cloud-package.yaml', 'token');
  },
  'kms-reimport.yaml': async (fixture) => {
    withAccount(fixture, 'cluster', 'cloudhsm');
    const other = '  other: { adapter: cloudhsm, driver: simulated, state: state/other }\n';
    fixture.write('devices.yaml', `${readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8')}${other}`);
    fixture.write('make-keys.yaml', SIGNING_KEYS);
    await fixture.json('run', 'make-keys.yaml', '--yes');
    await fixture.fill('cluster', 4);
    await fixture.run('cloudhsm-to-kms.yaml', '-i', 'verify=functional');
    const before = identities(await accountKeys(fixture));
    expect(Object.keys(before)).toHaveLength(6);

    // Keys that never expire still have no expiry date.
    const notes = async (...args: string[]) =>
      ((await fixture.json('plan', 'kms-reimport.yaml', ...args)).items as { action: string; notes: string[] }[])
        .filter(({ action }) => action === 'move')
        .map((item) => item.notes.join());
    expect(await notes()).toEqual(
      Array(6).fill(expect.stringMatching(/old expiry of the KMS key .*: never; new expiry: never/)),
    );
    await fixture.run('kms-reimport.yaml');
    const stayed = await accountKeys(fixture);
    expect(stayed.every((key) => key.ExpirationModel === 'KEY_MATERIAL_DOES_NOT_EXPIRE')).toBe(true);

    // Deleted by hand: KMS no longer says whether the material was to expire.
    expect(states(await accountKeys(fixture, 'DeleteImportedKeyMaterial'))).toEqual(['PendingImport']);
    const unsure = await fixture.keyferry('plan', 'kms-reimport.yaml', '--json');
    expect([unsure.code, lastJson(unsure).summary]).toMatchObject([3, { move: 0, block: 6 }]);
    expect(unsure.stdout).toContain('Say lost=expires for a new period, or lost=never');
    const first = await fixture.run('kms-reimport.yaml', '-i', 'lost=expires');
    expect(first.summary).toMatchObject({ migrated: 6, skipped: 0 });
    const renewed = await accountKeys(fixture);
    expect([identities(renewed), states(renewed)]).toEqual([before, ['Enabled']]);
    for (const { ExpirationModel: model, ValidTo: until } of renewed) {
      expect(model).toBe('KEY_MATERIAL_EXPIRES');
      expect(Math.abs(until * 1000 - Date.now() - 90 * DAY_MS)).toBeLessThan(DAY_MS / 24);
    }

    // Keys with a date get a new period.
    expect(await notes('-i', 'expires=120d')).toEqual(
      Array(6).fill(expect.stringMatching(/: 20\d\d-.*Z; new expiry: 120 days after this import/)),
    );

    // Expired, and renewed with another alias.
    expect(states(await accountKeys(fixture, null, 91))).toEqual(['PendingImport']);
    await fixture.run('kms-reimport.yaml', '-i', 'lost=never', '-i', 'cut_over_prefix=alias/live/');
    const again = await accountKeys(fixture);
    expect([identities(again), states(again)]).toEqual([before, ['Enabled']]);
    expect(again.every((key) => key.ExpirationModel === 'KEY_MATERIAL_DOES_NOT_EXPIRE')).toBe(true);

    // Other keys that have the same names.
    await fixture.fill('other', 4);
    const refused = await fixture.keyferry('run', 'kms-reimport.yaml', '--device', 'cluster=other', '--yes', '--json');
    expect([refused.code, lastJson(refused)]).toMatchObject([1, { leftovers: [], summary: { migrated: 0 } }]);
    const items = await fixture.keyferry('status', '--items', '--json');
    expect(items.stdout).toContain('the KMS key has other material than this source key');
    expect(identities(await accountKeys(fixture))).toEqual(before);
  },
  'kms-rotate.yaml': async (fixture) => {
    withAccount(fixture, 'cluster', 'luna-classic');
    const spare = '  spare: { adapter: luna-classic, driver: simulated, state: state/spare }\n';
    fixture.write('devices.yaml', `${readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8')}${spare}`);
    await fixture.fill('cluster', 2, 0);
    const toKms = ['classic-to-kms.yaml', '--device', 'classic=cluster', '-i', 'verify=functional'];
    await fixture.json('run', ...toKms, '--yes');
    const before = await accountKeys(fixture);
    const inKms = async (operation: string, input: Answer): Promise<Answer> => {
      const kms = await aKmsService({ stateDir: join(fixture.dir, 'state/account'), clock: Date.now });
      return await kms.call(operation, input).finally(() => kms.service.close());
    };
    const [first = {}] = before;
    const secret = Buffer.from('written before the rotations').toString('base64');
    const { CiphertextBlob: old } = await inKms('Encrypt', { KeyId: first.KeyId, Plaintext: secret });
    const inputs = (generation: string) => ['-i', `generation=${generation}`, '-i', 'mechanism=rsa-oaep-sha1'];

    for (const generation of ['2027', '2028']) {
      const { summary } = await fixture.run('kms-rotate.yaml', ...inputs(generation));
      expect(summary).toMatchObject({ total: 2, migrated: 2 });
      expect((await inKms('Decrypt', { CiphertextBlob: old })).Plaintext).toBe(secret);
    }
    const after = await accountKeys(fixture);
    expect([after.map(({ KeyId }) => KeyId), states(after)]).toEqual([before.map(({ KeyId }) => KeyId), ['Enabled']]);
    for (const [index, { CurrentKeyMaterialId: id }] of after.entries())
      expect(id).not.toBe(before[index]?.CurrentKeyMaterialId);
    const generations = ['', '2027-', '2028-'].flatMap((name) => [`${name}payments-0001`, `${name}payments-0002`]);
    expect((await fixture.keys('cluster')).map(({ label }) => label).sort()).toEqual(generations.sort());
    // The same generation again: nothing is left to do, and KMS never returns to an earlier one.
    expect((await fixture.json('plan', 'kms-rotate.yaml', ...inputs('2028'))).summary).toMatchObject({ duplicate: 2 });
    const back = await fixture.keyferry('plan', 'kms-rotate.yaml', '--json', ...inputs('2027'));
    expect([back.code, lastJson(back).summary]).toMatchObject([3, { block: 2 }]);
    expect(back.stdout).toContain('KMS never returns to earlier material');

    // One lost generation disables the key, and only the HSM can bring it back.
    const { Rotations: materials } = await inKms('ListKeyRotations', {
      KeyId: first.KeyId,
      IncludeKeyMaterial: 'ALL_KEY_MATERIAL',
    });
    await inKms('DeleteImportedKeyMaterial', { KeyId: first.KeyId, KeyMaterialId: materials[1].KeyMaterialId });
    expect(states(await accountKeys(fixture)).toSorted()).toEqual(['Enabled', 'PendingImport']);
    const retiring = ['--device', 'source=cluster', '--device', 'target=spare', '-i', 'without_successor=true'];
    const deleting = 'keys: { from: source }\neach: [{ do: source.delete-key, with: { key: "${{ key }}" } }]\n';
    fixture.write('delete.yaml', `keyferry: 1\nplaybook: delete\ndevices: { source: pkcs11 }\n${deleting}`);
    for (const playbook of [
      ['retire-keys-1-stop-encrypting', ...retiring, '-i', 'prefix='],
      ['retire-keys-2-stop-decrypting', ...retiring, '-i', 'prefix='],
      ['delete.yaml', '--device', 'source=cluster'],
    ]) {
      const plan = await fixture.keyferry('plan', ...playbook, '--items', '--json');
      const { items, summary } = lastJson(plan) as { items: { reason: string }[]; summary: unknown };
      expect([plan.code, summary]).toMatchObject([3, { total: 6, block: 6 }]);
      for (const { reason } of items) expect(reason).toContain('account got its material in run');
    }
    expect((await fixture.run('kms-reimport.yaml', '-i', 'lost=never')).summary).toMatchObject({ migrated: 6 });
    expect(states(await accountKeys(fixture))).toEqual(['Enabled']);
    expect((await inKms('Decrypt', { CiphertextBlob: old })).Plaintext).toBe(secret);
  },
  'kms-replicate.yaml': async (fixture) => {
    await withPrimaryKeys(fixture);
    const primaries = await accountKeys(fixture);
    const replicas = () => accountKeys(fixture, null, 0, 'eu-central-1');
    expect(identities(primaries)).not.toEqual({});
    const { run, summary } = await fixture.run('kms-replicate.yaml');
    expect(summary).toMatchObject({ migrated: 4 });
    const created = await replicas();
    expect([identities(created), states(created)]).toEqual([identities(primaries), ['Enabled']]);
    expect(created.map((key) => key.MultiRegionConfiguration.MultiRegionKeyType)).toEqual(Array(4).fill('REPLICA'));
    expect((await fixture.keyferry('status', '--items', '--json')).stdout.match(/"strength":"strong"/g)).toHaveLength(
      4,
    );
    expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 3, different: 0, notCompared: 1 });
    expect(await fixture.json('plan', 'kms-replicate.yaml')).toMatchObject({ summary: { move: 0, duplicate: 4 } });

    // A rollback leaves the primary keys alone. AWS KMS creates no second replica before the first one is deleted, so
    // the next run takes it back.
    expect((await fixture.keyferry('rollback', String(run), '--yes')).code).toBe(4);
    expect(states(await replicas())).toEqual(['Disabled']);
    await fixture.json('rollback', String(run), '--yes', '--override', 'no application uses the replicas');
    expect([states(await replicas()), states(await accountKeys(fixture))]).toEqual([['PendingDeletion'], ['Enabled']]);
    expect((await fixture.run('kms-replicate.yaml')).summary).toMatchObject({ migrated: 4 });
    expect([identities(await replicas()), states(await replicas())]).toEqual([identities(primaries), ['Enabled']]);

    // Only the AES key can be rotated, together with its replica. Each Region decrypts what the other one has
    // encrypted, before and after the rotation.
    const { KeyId } = primaries.find(({ KeySpec }) => KeySpec === 'SYMMETRIC_DEFAULT') ?? {};
    const inRegion = async (region: string, operation: string, input: Answer): Promise<Answer> => {
      const kms = await aKmsService({ stateDir: join(fixture.dir, 'state/account'), clock: Date.now, region });
      return await kms.call(operation, input).finally(() => kms.service.close());
    };
    const encrypted = [await inRegion('eu-west-1', 'Encrypt', { KeyId, Plaintext: 'b2xk' })];
    const rotation = ['kms-rotate.yaml', '-i', 'generation=2027'] as const;
    expect((await fixture.run(...rotation)).summary).toMatchObject({ total: 1, migrated: 1 });
    encrypted.push(await inRegion('eu-west-1', 'Encrypt', { KeyId, Plaintext: 'b2xk' }));
    const opened = await Promise.all(
      encrypted.map(({ CiphertextBlob }) => inRegion('eu-central-1', 'Decrypt', { CiphertextBlob })),
    );
    expect(opened.map(({ Plaintext }) => Plaintext)).toEqual(['b2xk', 'b2xk']);
    expect(opened[0]?.KeyMaterialId).not.toBe(opened[1]?.KeyMaterialId);
    expect((await fixture.json('plan', ...rotation)).summary).toMatchObject({ duplicate: 1 });
    const direct = await fixture.keyferry('plan', ...rotation, '--device', 'account=replica', '--json');
    expect([direct.code, direct.stdout]).toEqual([3, expect.stringContaining('is a replica, and KMS rotates it')]);
  },
  'yubihsm-to-kms-symmetric.yaml': async (fixture) => {
    withTokens(fixture);
    const aes = (label: string, bits: number, more: string): string =>
      `{ do: token.generate-key, with: { type: aes, bits: ${bits}, label: payments-${label}, ${more} } }`;
    await makeToken(
      fixture,
      ...['one', 'two'].map((label) => aes(label, 256, 'extractable: true')),
      aes('stays', 256, 'extractable: false'),
      aes('short', 128, 'extractable: true'),
      aes('wraps', 256, 'purpose: wrapping, extractable: true'),
    );
    const refused = await fixture.keyferry('run', 'yubihsm-to-kms-symmetric.yaml', '--yes', '--json');
    expect([refused.code, errorOf(refused).code]).toEqual([2, 'plaintext-not-allowed']);
    const plan = await fixture.json('plan', 'yubihsm-to-kms-symmetric.yaml');
    expect(plan.exposesPlaintext).toBe(true);
    const notes = (plan.items as { notes: string[] }[]).flatMap((item) => item.notes);
    expect(notes.filter((note) => note.includes('in plaintext on this computer'))).toHaveLength(2);
    const before = await fixture.keys('token');
    const { summary, run } = await fixture.run('yubihsm-to-kms-symmetric.yaml', '--allow-plaintext');
    expect(summary).toMatchObject({ total: 3, migrated: 2, skipped: 1 });
    expect(await fixture.keys('token')).toEqual(before);
    expect(await fixture.keys('account')).toHaveLength(2);
    const lines = (await fixture.keyferry('status', String(run), '--items', '--json')).stdout.trim().split('\n');
    const proofs = lines.map((line) => JSON.parse(line).verification);
    const strong = { method: 'same-material re-import', strength: 'strong', result: 'same' };
    expect(proofs.filter(Boolean)).toEqual([strong, strong]);
  },
  'external-cmk.yaml': async (fixture) => {
    withTokens(fixture);
    const role = (name: string): string => `arn:aws:iam::123456789012:role/${name}`;
    const roles = ['-i', `administrators=${role('admin')}`, '-i', `users=${role('ebs')}`, '-i', 'domains=1'];
    expect((await fixture.keyferry('run', 'external-cmk.yaml', '--yes', ...roles)).code).toBe(2);
    await fixture.run('external-cmk.yaml', ...roles, '--allow-plaintext');
    const listed = (await fixture.json('keys', 'token')).keys as Record<string, unknown>[];
    const [escrow, ...others] = listed.filter(({ type }) => type !== 'other');
    expect(others).toEqual([]);
    expect(escrow).toMatchObject({ label: 'aws-cmk', class: 'secret', bits: 256, exportable: true });
    expect(await fixture.keys('account')).toMatchObject([{ label: 'aws-cmk', class: 'secret' }]);
    // The alias is taken: a second run is refused before it creates anything.
    const again = await fixture.keyferry('run', 'external-cmk.yaml', '--yes', '--allow-plaintext', '--json', ...roles);
    expect(again.code).toBe(3);
    expect(await fixture.keys('token')).toHaveLength(listed.length);
    expect(await fixture.keys('account')).toHaveLength(1);
  },
  'hsm-backup.yaml': async (fixture) => {
    await backUpHsm(fixture);
    expect(readdirSync(join(fixture.dir, 'backup')).filter((name) => name.endsWith('.wrap'))).toHaveLength(2);
  },
  'hsm-backup-trial.yaml': async (fixture) => {
    await backUpHsm(fixture);
    await fixture.run('hsm-backup-trial.yaml', '-i', 'name=spare');
    expect((await fixture.keys('target')).map((key) => `${key.class} ${key.label}`)).toEqual([
      'private spare',
      'public spare',
    ]);
  },
  'hsm-restore.yaml': async (fixture) => {
    await backUpHsm(fixture);
    const { run } = await fixture.run('hsm-restore.yaml', '-i', 'name=spare');
    expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 2, different: 0, notCompared: 0 });
  },
  'copy-objects.yaml': async (fixture) => {
    await withLoneObjects(fixture);
    const { run } = await fixture.run('copy-objects.yaml', '--allow-plaintext');
    expect(loneObjectsOn(fixture, 'target')).toEqual(loneObjectsOn(fixture, 'source'));
    expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 2, different: 0, notCompared: 0 });
  },
  'hsm-backup-objects.yaml': async (fixture) => {
    await backUpObjects(fixture);
    expect(readdirSync(join(fixture.dir, 'backup')).filter((name) => name.endsWith('.object'))).toHaveLength(2);
  },
  'hsm-restore-objects.yaml': async (fixture) => {
    await backUpObjects(fixture);
    expect((await fixture.run('hsm-restore-objects.yaml', ...RESTORING_OBJECTS)).summary).toMatchObject({
      migrated: 2,
    });
    expect(loneObjectsOn(fixture, 'target')).toEqual(loneObjectsOn(fixture, 'source'));
  },
  'yubihsm-backup.yaml': async (fixture) => {
    withTokens(fixture);
    await backUp(fixture);
    expect(readdirSync(join(fixture.dir, 'backup'))).toHaveLength(3);
  },
  'yubihsm-restore.yaml': async (fixture) => {
    withTokens(fixture);
    await backUp(fixture);
    // Yubico's tools write the same bytes as one line of base64.
    const [symmetric = ''] = readdirSync(join(fixture.dir, 'backup')).filter((name) => name.startsWith('symmetric'));
    fixture.write('backup/symmetric.yhw', readFileSync(join(fixture.dir, 'backup', symmetric)).toString('base64'));
    rmSync(join(fixture.dir, 'backup', symmetric));
    await fixture.run('yubihsm-restore.yaml', '-i', 'files=backup/*', '-i', 'wrap_key=env:WRAP_KEY');
    const labels = (await fixture.keys('spare')).map(({ label }) => label);
    expect(labels.sort()).toEqual(['DEFAULT AUTHKEY CHANGE THIS ASAP', 'payments-aes', 'payments-ec']);
  },
  'import-plaintext-key.yaml': async (fixture) => {
    fixture.devices = 'devices.simulated.yaml';
    mkdirSync(join(fixture.dir, 'keys'), { mode: 0o700 });
    for (const name of ['one', 'two', 'three']) fixture.write(`keys/${name}.key`, randomBytes(32));
    const { summary } = await fixture.run(
      'import-plaintext-key.yaml',
      '-i',
      'files=keys/*.key',
      '-i',
      'after=shred',
      '--allow-plaintext',
    );
    expect(summary).toMatchObject({ total: 3, migrated: 3 });
    expect(readdirSync(join(fixture.dir, 'keys'))).toEqual([]);
    expect(await fixture.keys('cluster')).toHaveLength(3);
  },
  'delete-wrapping-key.yaml': async (fixture) => {
    await withWrappingPair(fixture);
    await fixture.json('run', 'delete-wrapping-key.yaml', '--yes', ...DELETING_WRAPPING_PAIR);
    expect(await fixture.keys('target')).toEqual([]);
  },
  'share-keys.yaml': async (fixture) => {
    await withKeyToShare(fixture);
    await fixture.run('share-keys.yaml', '-i', 'user=crypto_user4');
    expect((await fixture.keys('unwrapper')).map(({ label }) => label)).toEqual(['shared']);
    expect(await fixture.keys('wrapper')).toEqual([]);
  },
  'split-wrap-roles.yaml': async (fixture) => {
    fixture.devices = 'devices.cluster.yaml';
    await fixture.run('split-wrap-roles.yaml');
    expect((await fixture.keys('owner')).map(({ label }) => label).sort()).toEqual([
      'split-unwrap-only',
      'split-wrap-only',
    ]);
    expect((await fixture.keys('wrapper')).map(({ label }) => label)).toEqual(['split-wrap-only']);
    expect((await fixture.keys('unwrapper')).map(({ label }) => label)).toEqual(['split-unwrap-only']);
  },
  'handover-1-open.yaml': async (fixture) => {
    expect(await handOver(fixture, 'handover-1-open.yaml')).toMatchObject({ total: 0 });
    expect(readdirSync(join(fixture.dir, 'handover'))).toEqual(['to.pem']);
  },
  'handover-2-pack.yaml': async (fixture) => {
    expect(await handOver(fixture, 'handover-2-pack.yaml')).toMatchObject({ total: 4, migrated: 3, skipped: 1 });
    expect(readdirSync(join(fixture.dir, 'handover')).filter((name) => name.endsWith('.wrap'))).toHaveLength(3);
  },
  'handover-3-unpack.yaml': async (fixture) => {
    expect(await handOver(fixture, 'handover-3-unpack.yaml')).toMatchObject({ total: 3, migrated: 3 });
    expect(await fixture.keys('target')).toHaveLength(3 + 2);
  },
  'handover-4-close.yaml': async (fixture) => {
    expect(await handOver(fixture, 'handover-4-close.yaml')).toMatchObject({ total: 2, migrated: 2 });
    expect(await fixture.keys('target')).toHaveLength(3);
  },
  'handover-5-accept.yaml': async (fixture) =>
    expect(await handOver(fixture, 'handover-5-accept.yaml')).toMatchObject({ total: 4, migrated: 3, skipped: 1 }),
  'handover-6-ask.yaml': async (fixture) => {
    await handOver(fixture, 'handover-6-ask.yaml');
    expect(readFileSync(join(fixture.dir, 'handover/question.txt'), 'utf8')).toMatch(/^number: [0-9a-f]{32}$/m);
  },
  'handover-7-answer.yaml': async (fixture) =>
    expect(await handOver(fixture, 'handover-7-answer.yaml')).toMatchObject({ total: 3, migrated: 3 }),
  'quorum-delete-user.yaml': async (fixture) => {
    await prepareQuorumWithLeaver(fixture);
    const command = ['run', 'quorum-delete-user.yaml', '--yes', '-i', 'username=leaver'];
    // Nobody is asked for a token, which would end before the officers are known.
    expect((await fixture.keyferry(...command)).stdout).toMatch(/no officer is known; put the public key of each/);
    const run = await fixture.finish([...command, '-i', 'officers=quorum']);
    expect([run.code, lastJson(run)]).toMatchObject([0, { state: 'done', leftovers: [] }]);
    expect((await fixture.keyferry('plan', ...command.slice(1, 2), ...command.slice(3))).stdout).toContain(
      'has no crypto-user leaver',
    );
  },
  'quorum-change-password.yaml': async (fixture) => {
    await prepareQuorumWithLeaver(fixture);
    const command = ['run', 'quorum-change-password.yaml', '--yes', '-i', 'username=leaver', '-i', 'officers=quorum'];
    // The officer types NEW_PASSWORD, so the run must not take the other password for set.
    fixture.write('other.txt', 'another-password');
    const other = ['-i', 'password=file:other.txt'];
    const mistyped = await fixture.finish([...command, ...other], other);
    expect(mistyped.code).not.toBe(0);
    expect(mistyped.stderr).toContain('cannot log in with the new password');
    await fixture.json('cancel', '--yes');
    const secret = ['-i', 'password=env:NEW_PASSWORD'];
    const run = await fixture.finish([...command, ...secret], secret);
    expect([run.code, lastJson(run)]).toMatchObject([0, { state: 'done', leftovers: [] }]);
  },
  'quorum-create-user.yaml': async (fixture) => {
    await prepareQuorum(fixture);
    const args = ['-i', 'username=auditor', '-i', 'password=env:NEW_PASSWORD'];
    const run = await fixture.finish(['run', 'quorum-create-user.yaml', '--yes', ...args], args.slice(2));
    expect([run.code, lastJson(run)]).toMatchObject([0, { state: 'done', leftovers: [] }]);
    // The name is taken now, so a second run cannot succeed.
    const again = await fixture.keyferry('run', 'quorum-create-user.yaml', '--yes', '--json', ...args);
    expect(again.code).not.toBe(0);
  },
};

test('an imported key gets its id, and is shared with its users', async () => {
  const fixture = new PlaybookFixture();
  const { prepare, args = [] } = RUNS_ON_CLUSTER['import-plaintext-key.yaml'] ?? {};
  await prepare?.(fixture);
  fixture.write('two.key', randomBytes(32));
  const plan = async (...more: string[]): Promise<string> =>
    JSON.stringify(lastJson(await fixture.keyferry('plan', 'import-plaintext-key.yaml', '--json', ...more)));
  expect(await plan('-i', 'files=*.key', '-i', 'id=01')).toContain('2 files would get the id 01');
  expect(await plan('-i', 'files=*.key', '-i', 'share_with=crypto_user4, nobody')).toContain('no crypto-user nobody');
  await fixture.json('run', 'import-plaintext-key.yaml', '--yes', ...args);
  for (const user of ['wrapper', 'unwrapper'])
    expect((await fixture.keyferry('keys', user, '--json')).stdout).toContain('"id":"c0ffee"');
  fixture.devices = 'devices.pkcs11.yaml';
  expect(await plan('--device', 'cluster=target', '-i', 'files=two.key', '-i', 'share_with=admin1')).toContain(
    'can share keys only on a CloudHSM cluster',
  );
});

test('every playbook has a scenario, and every scenario has a playbook', () => {
  expect(playbooks.length).toBeGreaterThan(0);
  expect(Object.keys(SCENARIOS).sort()).toEqual([...playbooks].sort());
});

/**
 * In CI, recovery/crashes runs each of these to its end. Their results are examined there, by the scenario of a later
 * playbook, or in the tests of their devices and of the retirement.
 */
const ONLY_IN_SOAK = [
  'classic-to-cloudhsm',
  'cluster-to-cluster',
  'cluster-to-cluster-plaintext',
  'to-vault',
  'vault-to-vault',
  'classic-to-kms',
  'yubihsm-to-kms',
  'hsm-to-cloud-package',
  'yubihsm-to-cloud-package',
  'retire-keys-1-stop-encrypting',
  'retire-keys-2-stop-decrypting',
  'retire-keys-3-destroy',
  'handover-1-open',
  'handover-2-pack',
  'handover-3-unpack',
  'handover-6-ask',
  'hsm-backup',
  'hsm-backup-objects',
  'yubihsm-backup',
].map((name) => `${name}.yaml`);
const CHOSEN = Object.entries(SCENARIOS).filter(([playbook]) => sized(!ONLY_IN_SOAK.includes(playbook), true));

test.each(CHOSEN)('%s runs on simulated devices', async (_playbook, scenario) => {
  await scenario(new PlaybookFixture());
});
