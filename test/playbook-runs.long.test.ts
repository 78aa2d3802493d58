/**
 * Runs every playbook in playbooks/ from the command line, to its end on simulated devices. The test fails if a
 * playbook has no scenario here, or if a scenario has no playbook.
 */
import { randomBytes } from 'node:crypto';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { USAGE_ATTRIBUTES } from '../src/keys/key-record.ts';
import { lastJson } from './support/built-cli.ts';
import { errorOf } from './support/canary-refusals.ts';
import { CertificateAuthority } from './support/certificate-authority.ts';
import { runCli } from './support/cli-in-process.ts';
import { accountKeys } from './support/kms-route-witness.ts';
import { type Answer, aKmsService } from './support/kms-service-client.ts';
import { backUpObjects, loneObjectsOn, RESTORING_OBJECTS, withLoneObjects } from './support/lone-objects.ts';
import {
  backUp,
  backUpHsm,
  dataKeysToRewrap,
  filesToReencrypt,
  forCloudPackages,
  handOver,
  makeToken,
  PACKAGING,
  PlaybookSite,
  playbooks,
  prepareQuorum,
  prepareRetirement,
  REENCRYPTING,
  REQUESTING,
  REWRAPPING,
  SIGNING_KEYS,
  twoClusters,
  withAccount,
  withCertificates,
  withPrimaryKeys,
  withSigningKeys,
  withTokens,
  withVaults,
} from './support/playbook-site.ts';

/** Eight keys, two of which are not extractable. After the run, the target has the six others and nothing more. */
async function migration(
  site: PlaybookSite,
  playbook: string,
  [from, to]: readonly [string, string],
  ...args: string[]
): Promise<void> {
  await site.fill(from, 8);
  const before = await site.keys(from);
  const { summary, run } = await site.run(playbook, ...args);
  expect(summary).toMatchObject({ total: 8, migrated: 6, skipped: 2 });
  expect(await site.keys(from)).toHaveLength(before.length);
  const arrived = await site.keys(to);
  expect(arrived.map((key) => key.class)).toEqual(Array(6).fill('secret'));
  expect(new Set(arrived.map(({ label }) => label)).size).toBe(6);
  expect((await site.json('verify', String(run))).summary).toEqual({ same: 6, different: 0, notCompared: 0 });
}

/** Four keys, one of which is not extractable. After the run, there is a package for each of the others. */
async function packaging(site: PlaybookSite, playbook: string, from: string): Promise<void> {
  await site.fill(from, 4);
  forCloudPackages(site);
  const { summary } = await site.run(playbook, ...PACKAGING);
  expect(summary).toMatchObject({ total: 4, migrated: 3, skipped: 1 });
  expect(readdirSync(join(site.dir, 'packages')).filter((name) => name.endsWith('.b64'))).toHaveLength(3);
}

/** The usage of each key on a device. */
async function usesOn(site: PlaybookSite, device: string): Promise<readonly string[]> {
  const keys = (await site.keys(device)) as unknown as { attributes: Readonly<Record<string, boolean>> }[];
  return keys.map(({ attributes }) => USAGE_ATTRIBUTES.filter((name) => attributes[name]).join(' '));
}

const DAY_MS = 86_400_000;

/** Maps each key id to the properties that a re-import must not change. */
const identities = (keys: readonly Answer[]): Readonly<Record<string, string>> =>
  Object.fromEntries(keys.map((key) => [key.KeyId, `${key.KeySpec} ${key.CurrentKeyMaterialId ?? ''}`]));
const states = (keys: readonly Answer[]): readonly string[] => [...new Set(keys.map((key) => String(key.KeyState)))];

/** Maps each playbook file to its scenario. */
const SCENARIOS: Readonly<Record<string, (site: PlaybookSite) => Promise<void>>> = {
  'classic-to-cloudhsm.yaml': async (site) => {
    site.devices = 'devices.simulated.yaml';
    await migration(site, 'classic-to-cloudhsm.yaml', ['classic', 'cluster']);
  },
  'cluster-to-cluster.yaml': async (site) => {
    twoClusters(site);
    await migration(site, 'cluster-to-cluster.yaml', ['old', 'new']);
  },
  'cluster-to-cluster-plaintext.yaml': async (site) => {
    twoClusters(site);
    await migration(site, 'cluster-to-cluster-plaintext.yaml', ['old', 'new'], '--allow-plaintext');
  },
  'hsm-to-hsm.yaml': async (site) => {
    site.devices = 'devices.pkcs11.yaml';
    await site.fill('source', 8);
    site.write('make-keys.yaml', SIGNING_KEYS.replace('cluster: cloudhsm', 'cluster: pkcs11'));
    await site.json('run', 'make-keys.yaml', '--yes', '--device', 'cluster=source');
    const { summary, run } = await site.run('hsm-to-hsm.yaml');
    expect(summary).toMatchObject({ total: 11, migrated: 9, skipped: 2 });
    const names = (keys: readonly { class: string; label: string }[]) =>
      keys.map((key) => `${key.class} ${key.label}`).sort();
    const before = names(await site.keys('source'));
    const after = names(await site.keys('target'));
    expect(after).toHaveLength(11);
    expect(before).toEqual(expect.arrayContaining(after));
    expect((await site.json('verify', String(run))).summary).toEqual({ same: 9, different: 0, notCompared: 0 });
    const again = await site.json('run', 'hsm-to-hsm.yaml', '--yes');
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 11 });
    expect(names(await site.keys('target'))).toEqual(after);
  },
  'replace-keys.yaml': async (site) => {
    site.devices = 'devices.pkcs11.yaml';
    await site.fill('source', 4, 0.5);
    const looks = async (device: string): Promise<ReadonlyMap<string, string>> => {
      const keys = (await site.keys(device)) as unknown as Readonly<Record<string, string>>[];
      return new Map(keys.map(({ label, id, type, bits, kcv }) => [`${label} ${id} ${type} ${bits}`, String(kcv)]));
    };
    const before = await looks('source');
    const { summary, run } = await site.json('run', 'replace-keys.yaml', '--yes');
    expect(summary).toMatchObject({ total: 2, migrated: 0, replaced: 2, skipped: 0 });
    expect(await looks('source')).toEqual(before);
    const successors = await looks('target');
    expect(successors.size).toBe(2);
    for (const [look, checkValue] of successors) {
      expect(before.get(look)).toMatch(/^[0-9a-f]{6}$/);
      expect(checkValue).not.toBe(before.get(look));
    }

    expect((await site.json('verify', String(run))).summary).toMatchObject({ same: 0, different: 0, replaced: 2 });
    const mapping = await site.keyferry('report', String(run), '--format', 'mapping');
    expect(mapping.stdout.match(/,replaced,\r?$/gm)).toHaveLength(2);

    const back = await site.keyferry('rollback', String(run), '--yes', '--json');
    expect([back.code, errorOf(back).code]).toEqual([3, 'plan-blocked']);
    const again = await site.json('run', 'replace-keys.yaml', '--yes');
    expect(again.summary).toMatchObject({ total: 2, skipped: 2 });
    expect((await site.json('verify', String(again.run))).summary).toMatchObject({ different: 0, replaced: 2 });
    expect(await looks('target')).toEqual(successors);
  },
  'replace-signing-keys.yaml': async (site) => {
    await withSigningKeys(site);
    const unnamed = await site.keyferry('plan', 'replace-signing-keys.yaml', '-i', 'folder=requests', '--json');
    expect([unnamed.code, lastJson(unnamed).summary]).toMatchObject([3, { block: 2 }]);
    expect(unnamed.stdout).toContain('the old key has no certificate, so the playbook must set the subject');

    const looks = async (device: string): Promise<readonly string[]> => {
      const keys = (await site.keys(device)) as unknown as Readonly<Record<string, string>>[];
      return keys.map((key) => `${key.class} ${key.label} ${key.id} ${key.type} ${key.bits}`).sort();
    };
    const before = await looks('source');
    const { summary, run } = await site.json('run', 'replace-signing-keys.yaml', '--yes', ...REQUESTING);
    expect(summary).toMatchObject({ total: 2, migrated: 0, replaced: 2, skipped: 0 });
    expect(await looks('source')).toEqual(before);
    // Label, id, type and length of the pairs are those of the old ones.
    expect(await looks('target')).toEqual(before.filter((look) => !look.startsWith('secret')));
    const authority = new CertificateAuthority(join(site.dir, 'authority'));
    const requests = ['payments-ec', 'payments-rsa'].map((name) => join(site.dir, `requests/${name}.csr`));
    for (const request of requests) expect(authority.inspect(request)).toMatch(/Subject: O = Example, CN = payments-/);
    const mapping = await site.keyferry('report', String(run), '--format', 'mapping');
    for (const request of requests) expect(mapping.stdout).toContain(`,replaced,${request}`);

    const again = await site.json('run', 'replace-signing-keys.yaml', '--yes', ...REQUESTING);
    expect(again.summary).toMatchObject({ total: 2, skipped: 2 });
    // A request that was lost is written again, for the same key.
    const [lost = ''] = requests;
    rmSync(lost);
    const third = await site.json('run', 'replace-signing-keys.yaml', '--yes', ...REQUESTING);
    expect(third.summary).toMatchObject({ total: 2, replaced: 1, skipped: 1 });
    expect(authority.inspect(lost)).toContain('CN = payments-ec');
    expect(await looks('target')).toEqual(before.filter((look) => !look.startsWith('secret')));
  },
  'store-certificates.yaml': async (site) => {
    const authority = await withCertificates(site);
    const files = ['-i', 'files=certificates/*.pem'];
    const { summary } = await site.run('store-certificates.yaml', ...files);
    expect(summary).toMatchObject({ total: 2, migrated: 2 });
    const again = await site.json('run', 'store-certificates.yaml', '--yes', ...files);
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 2 });

    site.write('certificates/foreign.pem', authority.root);
    site.write('certificates/request.pem', readFileSync(join(site.dir, 'requests/payments-ec.csr')));
    site.write('certificates/expired.pem', authority.issue(join(site.dir, 'requests/payments-ec.csr'), -1));
    const refused = await site.keyferry('plan', 'store-certificates.yaml', ...files, '--json');
    expect([refused.code, lastJson(refused).summary]).toMatchObject([3, { total: 5, block: 3, duplicate: 2 }]);
    expect(refused.stdout).toContain('no private key on target belongs to the certificate of CN=Root');
    expect(refused.stdout).toContain('request.pem is a certificate request');
    expect(refused.stdout).toMatch(/the certificate of CN=payments-ec, O=Example expired on 20/);
    // Certificates that are stored need no request.
    rmSync(join(site.dir, 'requests/payments-ec.csr'));
    const plan = await site.json('plan', 'replace-signing-keys.yaml', '-i', 'folder=requests');
    expect(plan.summary).toMatchObject({ duplicate: 2 });
  },
  'retire-keys-1-stop-encrypting.yaml': async (site) => {
    await prepareRetirement(site);
    const { run } = await site.run('retire-keys-1-stop-encrypting.yaml');
    expect(await usesOn(site, 'source')).toEqual(Array(2).fill('decrypt verify unwrap'));
    await site.json('rollback', String(run), '--yes');
    expect(await usesOn(site, 'source')).toEqual(await usesOn(site, 'target'));
  },
  'retire-keys-2-stop-decrypting.yaml': async (site) => {
    await prepareRetirement(site, { stages: 1 });
    const { run } = await site.run('retire-keys-2-stop-decrypting.yaml');
    expect(await usesOn(site, 'source')).toEqual(['', '']);
    const again = await site.json('run', 'retire-keys-2-stop-decrypting.yaml', '--yes');
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 2 });
    await site.json('rollback', String(run), '--yes');
    expect(await usesOn(site, 'source')).not.toContain('');
  },
  'retire-keys-3-destroy.yaml': async (site) => {
    await prepareRetirement(site, { stages: 2 });
    const elsewhere = ['-i', 'elsewhere=nothing'];
    const plan = await site.keyferry('plan', 'retire-keys-3-destroy.yaml', ...elsewhere);
    expect(plan.stdout).toContain('THIS DESTROYS THE KEYS FOR EVER');
    const result = await site.finish(['run', 'retire-keys-3-destroy.yaml', '--yes', ...elsewhere]);
    expect(lastJson(result), result.stderr).toMatchObject({ state: 'done', summary: { total: 2, migrated: 2 } });
    expect(await site.keys('source')).toEqual([]);
    expect(await site.keys('target')).toHaveLength(2);
  },
  'reencrypt-data.yaml': async (site) => {
    const files = await filesToReencrypt(site);
    const before = files.originals();
    const refused = await site.keyferry('run', 'reencrypt-data.yaml', '--yes', '--json', '-i', 'manifest=files.csv');
    expect([refused.code, errorOf(refused).code]).toEqual([2, 'plaintext-not-allowed']);
    const { run } = await site.run('reencrypt-data.yaml', ...REENCRYPTING);
    expect(files.named('.reencrypted')).toHaveLength(4);
    const compared = async () => (await site.json('verify', String(run))).summary;
    expect(await compared()).toEqual({ same: 2, different: 0, notCompared: 0 });
    // Without the old keys, the new files are compared with their records.
    const keys = join(site.dir, 'simulated/source');
    renameSync(keys, `${keys}.before`);
    mkdirSync(keys, { mode: 0o700 });
    copyFileSync(join(`${keys}.before`, 'serial'), join(keys, 'serial'));
    expect(await compared()).toEqual({ same: 2, different: 0, notCompared: 0 });
    rmSync(keys, { recursive: true });
    renameSync(`${keys}.before`, keys);
    const again = await site.json('run', 'reencrypt-data.yaml', '--yes', ...REENCRYPTING);
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 2 });
    await site.json('rollback', String(run), '--yes');
    expect(files.named('.reencrypted')).toEqual([]);
    expect(files.originals()).toEqual(before);
  },
  'rewrap-data-keys.yaml': async (site) => {
    const files = await dataKeysToRewrap(site);
    const usage = async () =>
      [...(await site.keys('source')), ...(await site.keys('target'))]
        .map((key) => JSON.stringify({ ...key, handle: '' }))
        .sort();
    const [before, allowed] = [files.originals(), await usage()];
    // This key may unwrap keys already. Taking that back after the run would change it for good.
    const wrong = ['-i', 'manifest=files.csv', '--allow-plaintext', '-i', 'allow_unwrap=payments-0001'];
    const refused = await site.keyferry('run', 'rewrap-data-keys.yaml', '--yes', '--json', ...wrong);
    expect(errorOf(refused)).toMatchObject({ code: 'key-stale', outcome: 'not-applied' });
    expect(await usage()).toEqual(allowed);
    const { run } = await site.run('rewrap-data-keys.yaml', ...REWRAPPING);
    // On a device that cannot change the usage of keys, only runs that have to do so are blocked.
    site.write('empty.csv', 'path,key\n');
    site.write(
      'cluster.yaml',
      'devices: { cluster: { adapter: cloudhsm, driver: simulated, state: state/cluster } }\n',
    );
    const cluster = ['--device', 'source=cluster', '--device', 'target=cluster', '-i', 'manifest=empty.csv'];
    const planned = async (...more: string[]) =>
      (await runCli(['plan', 'rewrap-data-keys.yaml', ...cluster, ...more, '-d', 'cluster.yaml'], { cwd: site.dir }))
        .stdout;
    expect(await planned()).not.toContain('Blocked');
    expect(await planned('-i', 'allow_unwrap=a')).toContain('cannot change attributes of an existing key');
    expect(await usage()).toEqual(allowed);
    expect((await site.json('verify', String(run))).summary).toEqual({ same: 2, different: 0, notCompared: 0 });
    const again = await site.json('run', 'rewrap-data-keys.yaml', '--yes', ...REWRAPPING);
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 2 });
    const commit = await site.run('commit-data.yaml', '-i', 'manifest=files.csv');
    expect(files.wrongFiles('files.csv.new')).toEqual([]);
    await site.json('rollback', String(commit.run), '--yes');
    await site.json('rollback', String(run), '--yes');
    expect(files.originals()).toEqual(before);
    expect(files.named('.reencrypted')).toEqual([]);
  },
  'commit-data.yaml': async (site) => {
    const files = await filesToReencrypt(site);
    const before = files.originals();
    const manifest = ['-i', 'manifest=files.csv'];
    expect((await site.keyferry('run', 'commit-data.yaml', '--yes', ...manifest)).code).toBe(3);
    await site.run('reencrypt-data.yaml', ...REENCRYPTING);
    const { run } = await site.run('commit-data.yaml', ...manifest);
    expect(files.wrongFiles('files.csv.new')).toEqual([]);
    expect(files.named('.original')).toHaveLength(2);
    expect((await site.json('verify', String(run))).summary).toEqual({ same: 2, different: 0, notCompared: 0 });
    await site.json('rollback', String(run), '--yes');
    expect(files.named('.original')).toEqual([]);
    expect(files.named('.new')).toEqual([]);
    expect(files.originals()).toEqual(before);
  },
  'classic-to-kms.yaml': async (site) => {
    withAccount(site, 'classic', 'luna-classic');
    await site.fill('classic', 8);
    const { summary, run } = await site.run('classic-to-kms.yaml');
    expect(summary).toMatchObject({ total: 8, migrated: 6, skipped: 2 });
    expect(await site.keys('account')).toHaveLength(6);
    expect(await site.keys('classic')).toHaveLength(8);
    // Nothing compares a symmetric key of KMS from outside; the run has proven it by importing it twice.
    expect((await site.json('verify', String(run))).summary).toEqual({ same: 0, different: 0, notCompared: 6 });
    const again = await site.json('run', 'classic-to-kms.yaml', '--yes');
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 8 });
    expect(await site.keys('account')).toHaveLength(6);
  },
  'to-hsm.yaml': (site) => {
    site.devices = 'devices.pkcs11.yaml';
    return migration(site, 'to-hsm.yaml', ['source', 'target']);
  },
  'to-vault.yaml': (site) => {
    withVaults(site, 'pkcs11');
    return migration(site, 'to-vault.yaml', ['source', 'target']);
  },
  'vault-to-vault.yaml': (site) => {
    withVaults(site, 'vault');
    return migration(site, 'vault-to-vault.yaml', ['source', 'target']);
  },
  'to-kms.yaml': async (site) => {
    withAccount(site, 'source', 'pkcs11');
    site.write(site.devices, readFileSync(join(site.dir, site.devices), 'utf8').replace('account:', 'target:'));
    await site.fill('source', 4);
    expect((await site.run('to-kms.yaml')).summary).toMatchObject({ total: 4, migrated: 3, skipped: 1 });
    expect((await site.json('run', 'to-kms.yaml', '--yes')).summary).toMatchObject({ migrated: 0, skipped: 4 });
    expect(await site.keys('target')).toHaveLength(3);
  },
  'cloudhsm-to-kms.yaml': async (site) => {
    withAccount(site, 'cluster', 'cloudhsm');
    site.write('make-keys.yaml', SIGNING_KEYS);
    await site.json('run', 'make-keys.yaml', '--yes');
    await site.fill('cluster', 4);
    const { summary, run } = await site.run('cloudhsm-to-kms.yaml');
    expect(summary).toMatchObject({ total: 7, migrated: 6, skipped: 1 });
    const types = (await site.keys('account')).map((key) => key.class).sort();
    expect(types).toEqual(['private', 'private', 'secret', 'secret', 'secret', 'secret']);
    expect((await site.json('verify', String(run))).summary).toEqual({ same: 3, different: 0, notCompared: 3 });
  },
  'yubihsm-to-kms.yaml': async (site) => {
    withTokens(site);
    const pair = (kind: string, more: string): string => `{ do: token.generate-${kind}-key-pair, with: { ${more} } }`;
    const curves = ['P-256', 'P-384', 'P-521', 'secp256k1'];
    await makeToken(
      site,
      pair('rsa', 'purpose: signing, label: payments-rsa, modulus-bits: 2048, extractable: true'),
      ...curves.map((curve) => pair('ec', `label: payments-${curve}, curve: ${curve}, extractable: true`)),
      pair('ec', 'label: payments-stays, curve: P-256'),
      '{ do: token.generate-key, with: { type: ed25519, label: payments-ed25519, extractable: true } }',
      '{ do: token.generate-key, with: { type: aes, bits: 256, label: payments-aes, extractable: true } }',
    );
    const before = await site.keys('token');
    const { summary, run } = await site.run('yubihsm-to-kms.yaml');
    expect(summary).toMatchObject({ total: 7, migrated: 6, skipped: 1 });
    // The device has the same objects as before, and no wrap key of the run.
    expect(await site.keys('token')).toEqual(before);
    expect((await accountKeys(site)).map((key) => key.KeySpec)).toContain('ECC_NIST_EDWARDS25519');
    expect(await site.keys('account')).toHaveLength(6);
    expect((await site.json('verify', String(run))).summary).toEqual({ same: 6, different: 0, notCompared: 0 });
    const again = await site.json('run', 'yubihsm-to-kms.yaml', '--yes');
    expect(again.summary).toMatchObject({ migrated: 0, skipped: 7 });
  },
  'hsm-to-cloud-package.yaml': async (site) => {
    site.devices = 'devices.pkcs11.yaml';
    await packaging(site, 'hsm-to-cloud-package.yaml', 'source');
  },
  'yubihsm-to-cloud-package.yaml': async (site) => {
    site.devices = 'devices.yubihsm.yaml';
    await packaging(site, 'yubihsm-to-cloud-package.yaml', 'token');
  },
  'kms-reimport.yaml': async (site) => {
    withAccount(site, 'cluster', 'cloudhsm');
    const other = '  other: { adapter: cloudhsm, driver: simulated, state: state/other }\n';
    site.write('devices.yaml', `${readFileSync(join(site.dir, 'devices.yaml'), 'utf8')}${other}`);
    site.write('make-keys.yaml', SIGNING_KEYS);
    await site.json('run', 'make-keys.yaml', '--yes');
    await site.fill('cluster', 4);
    await site.run('cloudhsm-to-kms.yaml', '-i', 'verify=functional');
    const before = identities(await accountKeys(site));
    expect(Object.keys(before)).toHaveLength(6);

    // Keys that never expire still have no expiry date.
    const notes = async (...args: string[]) =>
      ((await site.json('plan', 'kms-reimport.yaml', ...args)).items as { action: string; notes: string[] }[])
        .filter(({ action }) => action === 'move')
        .map((item) => item.notes.join());
    expect(await notes()).toEqual(
      Array(6).fill(expect.stringMatching(/old expiry of the KMS key .*: never; new expiry: never/)),
    );
    await site.run('kms-reimport.yaml');
    const stayed = await accountKeys(site);
    expect(stayed.every((key) => key.ExpirationModel === 'KEY_MATERIAL_DOES_NOT_EXPIRE')).toBe(true);

    // Deleted by hand: KMS no longer says whether the material was to expire.
    expect(states(await accountKeys(site, 'DeleteImportedKeyMaterial'))).toEqual(['PendingImport']);
    const unsure = await site.keyferry('plan', 'kms-reimport.yaml', '--json');
    expect([unsure.code, lastJson(unsure).summary]).toMatchObject([3, { move: 0, block: 6 }]);
    expect(unsure.stdout).toContain('Say lost=expires for a new period, or lost=never');
    const first = await site.run('kms-reimport.yaml', '-i', 'lost=expires');
    expect(first.summary).toMatchObject({ migrated: 6, skipped: 1 });
    const renewed = await accountKeys(site);
    expect([identities(renewed), states(renewed)]).toEqual([before, ['Enabled']]);
    for (const { ExpirationModel: model, ValidTo: until } of renewed) {
      expect(model).toBe('KEY_MATERIAL_EXPIRES');
      expect(Math.abs(until * 1000 - Date.now() - 90 * DAY_MS)).toBeLessThan(DAY_MS / 24);
    }

    // Keys with a date get a new period.
    expect(await notes('-i', 'expires=30d')).toEqual(
      Array(6).fill(expect.stringMatching(/: 20\d\d-.*Z; new expiry: 30 days after this import/)),
    );

    // Expired, and renewed with another alias.
    expect(states(await accountKeys(site, null, 91))).toEqual(['PendingImport']);
    await site.run('kms-reimport.yaml', '-i', 'lost=never', '-i', 'cut_over_prefix=alias/live/');
    const again = await accountKeys(site);
    expect([identities(again), states(again)]).toEqual([before, ['Enabled']]);
    expect(again.every((key) => key.ExpirationModel === 'KEY_MATERIAL_DOES_NOT_EXPIRE')).toBe(true);

    // Other keys that have the same names.
    await site.fill('other', 4);
    const refused = await site.keyferry('run', 'kms-reimport.yaml', '--device', 'cluster=other', '--yes', '--json');
    expect([refused.code, lastJson(refused)]).toMatchObject([1, { leftovers: [], summary: { migrated: 0 } }]);
    const items = await site.keyferry('status', '--items', '--json');
    expect(items.stdout).toContain('the KMS key has other material than this source key');
    expect(identities(await accountKeys(site))).toEqual(before);
  },
  'kms-rotate.yaml': async (site) => {
    withAccount(site, 'cluster', 'luna-classic');
    const spare = '  spare: { adapter: luna-classic, driver: simulated, state: state/spare }\n';
    site.write('devices.yaml', `${readFileSync(join(site.dir, 'devices.yaml'), 'utf8')}${spare}`);
    await site.fill('cluster', 2, 0);
    const toKms = ['classic-to-kms.yaml', '--device', 'classic=cluster', '-i', 'verify=functional'];
    await site.json('run', ...toKms, '--yes');
    const before = await accountKeys(site);
    const inKms = async (operation: string, input: Answer): Promise<Answer> => {
      const kms = await aKmsService({ stateDir: join(site.dir, 'state/account'), clock: Date.now });
      return await kms.call(operation, input).finally(() => kms.service.close());
    };
    const [first = {}] = before;
    const secret = Buffer.from('written before the rotations').toString('base64');
    const { CiphertextBlob: old } = await inKms('Encrypt', { KeyId: first.KeyId, Plaintext: secret });
    const inputs = (generation: string) => ['-i', `generation=${generation}`, '-i', 'mechanism=rsa-oaep-sha1'];

    for (const generation of ['2027', '2028']) {
      const { summary } = await site.run('kms-rotate.yaml', ...inputs(generation));
      expect(summary).toMatchObject({ total: 2, migrated: 2 });
      expect((await inKms('Decrypt', { CiphertextBlob: old })).Plaintext).toBe(secret);
    }
    const after = await accountKeys(site);
    expect([after.map(({ KeyId }) => KeyId), states(after)]).toEqual([before.map(({ KeyId }) => KeyId), ['Enabled']]);
    for (const [index, { CurrentKeyMaterialId: id }] of after.entries())
      expect(id).not.toBe(before[index]?.CurrentKeyMaterialId);
    const generations = ['', '2027-', '2028-'].flatMap((name) => [`${name}payments-0001`, `${name}payments-0002`]);
    expect((await site.keys('cluster')).map(({ label }) => label).sort()).toEqual(generations.sort());
    // The same generation again: nothing is left to do, and KMS never returns to an earlier one.
    expect((await site.json('plan', 'kms-rotate.yaml', ...inputs('2028'))).summary).toMatchObject({ duplicate: 2 });
    const back = await site.keyferry('plan', 'kms-rotate.yaml', '--json', ...inputs('2027'));
    expect([back.code, lastJson(back).summary]).toMatchObject([3, { block: 2 }]);
    expect(back.stdout).toContain('KMS never returns to earlier material');

    // One lost generation disables the key, and only the HSM can bring it back.
    const { Rotations: materials } = await inKms('ListKeyRotations', {
      KeyId: first.KeyId,
      IncludeKeyMaterial: 'ALL_KEY_MATERIAL',
    });
    await inKms('DeleteImportedKeyMaterial', { KeyId: first.KeyId, KeyMaterialId: materials[1].KeyMaterialId });
    expect(states(await accountKeys(site)).toSorted()).toEqual(['Enabled', 'PendingImport']);
    const retiring = ['--device', 'source=cluster', '--device', 'target=spare', '-i', 'without_successor=true'];
    const deleting = 'keys: { from: source }\neach: [{ do: source.delete-key, with: { key: "${{ key }}" } }]\n';
    site.write('delete.yaml', `keyferry: 1\nplaybook: delete\ndevices: { source: pkcs11 }\n${deleting}`);
    for (const playbook of [
      ['retire-keys-1-stop-encrypting', ...retiring, '-i', 'prefix='],
      ['retire-keys-2-stop-decrypting', ...retiring, '-i', 'prefix='],
      ['delete.yaml', '--device', 'source=cluster'],
    ]) {
      const plan = await site.keyferry('plan', ...playbook, '--items', '--json');
      const { items, summary } = lastJson(plan) as { items: { reason: string }[]; summary: unknown };
      expect([plan.code, summary]).toMatchObject([3, { total: 6, block: 6 }]);
      for (const { reason } of items) expect(reason).toContain('account got its material in run');
    }
    const reimport = ['kms-reimport.yaml', '-i', 'generation=2027', '-i', 'lost=never'];
    site.write(
      'kms-reimport.yaml',
      readFileSync(join(site.dir, 'kms-reimport.yaml'), 'utf8')
        .replace('cluster: cloudhsm', 'cluster: luna-classic')
        .replaceAll('rsa-oaep-sha256', 'rsa-oaep-sha1'),
    );
    await site.run(...(reimport as [string, ...string[]]));
    expect(states(await accountKeys(site))).toEqual(['Enabled']);
    expect((await inKms('Decrypt', { CiphertextBlob: old })).Plaintext).toBe(secret);
  },
  'kms-replicate.yaml': async (site) => {
    await withPrimaryKeys(site);
    const primaries = await accountKeys(site);
    const replicas = () => accountKeys(site, null, 0, 'eu-central-1');
    expect(identities(primaries)).not.toEqual({});
    const { run, summary } = await site.run('kms-replicate.yaml');
    expect(summary).toMatchObject({ migrated: 4 });
    const created = await replicas();
    expect([identities(created), states(created)]).toEqual([identities(primaries), ['Enabled']]);
    expect(created.map((key) => key.MultiRegionConfiguration.MultiRegionKeyType)).toEqual(Array(4).fill('REPLICA'));
    expect((await site.keyferry('status', '--items', '--json')).stdout.match(/"strength":"strong"/g)).toHaveLength(4);
    expect((await site.json('verify', String(run))).summary).toEqual({ same: 3, different: 0, notCompared: 1 });
    expect(await site.json('plan', 'kms-replicate.yaml')).toMatchObject({ summary: { move: 0, duplicate: 4 } });

    // A rollback leaves the primary keys alone. AWS KMS creates no second replica before the first one is deleted, so
    // the next run takes it back.
    await site.json('rollback', String(run), '--yes');
    expect([states(await replicas()), states(await accountKeys(site))]).toEqual([['PendingDeletion'], ['Enabled']]);
    expect((await site.run('kms-replicate.yaml')).summary).toMatchObject({ migrated: 4 });
    expect([identities(await replicas()), states(await replicas())]).toEqual([identities(primaries), ['Enabled']]);

    // Only the AES key can be rotated, together with its replica. Each Region decrypts what the other one has
    // encrypted, before and after the rotation.
    const { KeyId } = primaries.find(({ KeySpec }) => KeySpec === 'SYMMETRIC_DEFAULT') ?? {};
    const inRegion = async (region: string, operation: string, input: Answer): Promise<Answer> => {
      const kms = await aKmsService({ stateDir: join(site.dir, 'state/account'), clock: Date.now, region });
      return await kms.call(operation, input).finally(() => kms.service.close());
    };
    const encrypted = [await inRegion('eu-west-1', 'Encrypt', { KeyId, Plaintext: 'b2xk' })];
    const rotation = ['kms-rotate.yaml', '-i', 'generation=2027'] as const;
    expect((await site.run(...rotation)).summary).toMatchObject({ total: 1, migrated: 1 });
    encrypted.push(await inRegion('eu-west-1', 'Encrypt', { KeyId, Plaintext: 'b2xk' }));
    const opened = await Promise.all(
      encrypted.map(({ CiphertextBlob }) => inRegion('eu-central-1', 'Decrypt', { CiphertextBlob })),
    );
    expect(opened.map(({ Plaintext }) => Plaintext)).toEqual(['b2xk', 'b2xk']);
    expect(opened[0]?.KeyMaterialId).not.toBe(opened[1]?.KeyMaterialId);
    expect((await site.json('plan', ...rotation)).summary).toMatchObject({ duplicate: 1 });
    const direct = await site.keyferry('plan', ...rotation, '--device', 'account=replica', '--json');
    expect([direct.code, direct.stdout]).toEqual([3, expect.stringContaining('is a replica, and KMS rotates it')]);
  },
  'yubihsm-to-kms-symmetric.yaml': async (site) => {
    withTokens(site);
    const aes = (label: string, bits: number, more: string): string =>
      `{ do: token.generate-key, with: { type: aes, bits: ${bits}, label: payments-${label}, ${more} } }`;
    await makeToken(
      site,
      ...['one', 'two'].map((label) => aes(label, 256, 'extractable: true')),
      aes('stays', 256, 'extractable: false'),
      aes('short', 128, 'extractable: true'),
      aes('wraps', 256, 'purpose: wrapping, extractable: true'),
    );
    const refused = await site.keyferry('run', 'yubihsm-to-kms-symmetric.yaml', '--yes', '--json');
    expect([refused.code, errorOf(refused).code]).toEqual([2, 'plaintext-not-allowed']);
    const plan = await site.json('plan', 'yubihsm-to-kms-symmetric.yaml');
    expect(plan.exposesPlaintext).toBe(true);
    const notes = (plan.items as { notes: string[] }[]).flatMap((item) => item.notes);
    expect(notes.filter((note) => note.includes('in clear on this computer'))).toHaveLength(2);
    const before = await site.keys('token');
    const { summary, run } = await site.run('yubihsm-to-kms-symmetric.yaml', '--allow-plaintext');
    expect(summary).toMatchObject({ total: 3, migrated: 2, skipped: 1 });
    expect(await site.keys('token')).toEqual(before);
    expect(await site.keys('account')).toHaveLength(2);
    const lines = (await site.keyferry('status', String(run), '--items', '--json')).stdout.trim().split('\n');
    const proofs = lines.map((line) => JSON.parse(line).verification);
    const strong = { method: 'same-material re-import', strength: 'strong', result: 'same' };
    expect(proofs.filter(Boolean)).toEqual([strong, strong]);
  },
  'external-cmk.yaml': async (site) => {
    withTokens(site);
    const role = (name: string): string => `arn:aws:iam::123456789012:role/${name}`;
    const roles = ['-i', `administrators=${role('admin')}`, '-i', `users=${role('ebs')}`];
    expect((await site.keyferry('run', 'external-cmk.yaml', '--yes', ...roles)).code).toBe(2);
    await site.run('external-cmk.yaml', ...roles, '--allow-plaintext');
    const listed = (await site.json('keys', 'token')).keys as Record<string, unknown>[];
    const [escrow, ...others] = listed.filter(({ type }) => type !== 'other');
    expect(others).toEqual([]);
    expect(escrow).toMatchObject({ label: 'aws-cmk', class: 'secret', bits: 256, exportable: true });
    expect(await site.keys('account')).toMatchObject([{ label: 'aws-cmk', class: 'secret' }]);
    // The alias is taken: a second run is refused before it creates anything.
    const again = await site.keyferry('run', 'external-cmk.yaml', '--yes', '--allow-plaintext', '--json', ...roles);
    expect(again.code).toBe(3);
    expect(await site.keys('token')).toHaveLength(listed.length);
    expect(await site.keys('account')).toHaveLength(1);
  },
  'hsm-backup.yaml': async (site) => {
    await backUpHsm(site);
    expect(readdirSync(join(site.dir, 'backup')).filter((name) => name.endsWith('.wrap'))).toHaveLength(2);
  },
  'hsm-backup-trial.yaml': async (site) => {
    await backUpHsm(site);
    await site.run('hsm-backup-trial.yaml', '-i', 'name=spare');
    expect((await site.keys('target')).map((key) => `${key.class} ${key.label}`)).toEqual([
      'private spare',
      'public spare',
    ]);
  },
  'hsm-restore.yaml': async (site) => {
    await backUpHsm(site);
    const { run } = await site.run('hsm-restore.yaml', '-i', 'name=spare');
    expect((await site.json('verify', String(run))).summary).toEqual({ same: 2, different: 0, notCompared: 0 });
  },
  'copy-objects.yaml': async (site) => {
    await withLoneObjects(site);
    const { run } = await site.run('copy-objects.yaml', '--allow-plaintext');
    expect(loneObjectsOn(site, 'target')).toEqual(loneObjectsOn(site, 'source'));
    expect((await site.json('verify', String(run))).summary).toEqual({ same: 2, different: 0, notCompared: 0 });
  },
  'hsm-backup-objects.yaml': async (site) => {
    await backUpObjects(site);
    expect(readdirSync(join(site.dir, 'backup')).filter((name) => name.endsWith('.object'))).toHaveLength(2);
  },
  'hsm-restore-objects.yaml': async (site) => {
    await backUpObjects(site);
    expect((await site.run('hsm-restore-objects.yaml', ...RESTORING_OBJECTS)).summary).toMatchObject({ migrated: 2 });
    expect(loneObjectsOn(site, 'target')).toEqual(loneObjectsOn(site, 'source'));
  },
  'yubihsm-backup.yaml': async (site) => {
    withTokens(site);
    await backUp(site);
    expect(readdirSync(join(site.dir, 'backup'))).toHaveLength(3);
  },
  'yubihsm-restore.yaml': async (site) => {
    withTokens(site);
    await backUp(site);
    // Yubico's tools write the same bytes as one line of base64.
    const [symmetric = ''] = readdirSync(join(site.dir, 'backup')).filter((name) => name.startsWith('symmetric'));
    site.write('backup/symmetric.yhw', readFileSync(join(site.dir, 'backup', symmetric)).toString('base64'));
    rmSync(join(site.dir, 'backup', symmetric));
    await site.run('yubihsm-restore.yaml', '-i', 'files=backup/*', '-i', 'wrap_key=env:WRAP_KEY');
    const labels = (await site.keys('spare')).map(({ label }) => label);
    expect(labels.sort()).toEqual(['DEFAULT AUTHKEY CHANGE THIS ASAP', 'payments-aes', 'payments-ec']);
  },
  'import-plaintext-key.yaml': async (site) => {
    site.devices = 'devices.simulated.yaml';
    mkdirSync(join(site.dir, 'keys'), { mode: 0o700 });
    for (const name of ['one', 'two', 'three']) site.write(`keys/${name}.key`, randomBytes(32));
    const { summary } = await site.run(
      'import-plaintext-key.yaml',
      '-i',
      'files=keys/*.key',
      '-i',
      'after=shred',
      '--allow-plaintext',
    );
    expect(summary).toMatchObject({ total: 3, migrated: 3 });
    expect(readdirSync(join(site.dir, 'keys'))).toEqual([]);
    expect(await site.keys('cluster')).toHaveLength(3);
  },
  'split-wrap-roles.yaml': async (site) => {
    site.devices = 'devices.cluster.yaml';
    await site.run('split-wrap-roles.yaml');
    expect((await site.keys('owner')).map(({ label }) => label).sort()).toEqual([
      'split-unwrap-only',
      'split-wrap-only',
    ]);
    expect((await site.keys('wrapper')).map(({ label }) => label)).toEqual(['split-wrap-only']);
    expect((await site.keys('unwrapper')).map(({ label }) => label)).toEqual(['split-unwrap-only']);
  },
  'handover-1-open.yaml': async (site) => {
    expect(await handOver(site, 'handover-1-open.yaml')).toMatchObject({ total: 0 });
    expect(readdirSync(join(site.dir, 'handover'))).toEqual(['to.pem']);
  },
  'handover-2-pack.yaml': async (site) => {
    expect(await handOver(site, 'handover-2-pack.yaml')).toMatchObject({ total: 4, migrated: 3, skipped: 1 });
    expect(readdirSync(join(site.dir, 'handover')).filter((name) => name.endsWith('.wrap'))).toHaveLength(3);
  },
  'handover-3-unpack.yaml': async (site) => {
    expect(await handOver(site, 'handover-3-unpack.yaml')).toMatchObject({ total: 3, migrated: 3 });
    expect(await site.keys('target')).toHaveLength(3 + 2);
  },
  'handover-4-close.yaml': async (site) => {
    expect(await handOver(site, 'handover-4-close.yaml')).toMatchObject({ total: 2, migrated: 2 });
    expect(await site.keys('target')).toHaveLength(3);
  },
  'handover-5-accept.yaml': async (site) =>
    expect(await handOver(site, 'handover-5-accept.yaml')).toMatchObject({ total: 4, migrated: 3, skipped: 1 }),
  'handover-6-ask.yaml': async (site) => {
    await handOver(site, 'handover-6-ask.yaml');
    expect(readFileSync(join(site.dir, 'handover/question.txt'), 'utf8')).toMatch(/^number: [0-9a-f]{32}$/m);
  },
  'handover-7-answer.yaml': async (site) =>
    expect(await handOver(site, 'handover-7-answer.yaml')).toMatchObject({ total: 3, migrated: 3 }),
  'quorum-create-user.yaml': async (site) => {
    await prepareQuorum(site);
    const args = ['-i', 'username=alice', '-i', 'password=env:NEW_PASSWORD'];
    const run = await site.finish(['run', 'quorum-create-user.yaml', '--yes', ...args], args.slice(2));
    expect([run.code, lastJson(run)]).toMatchObject([0, { state: 'done', leftovers: [] }]);
    // The name is taken now, so a second run cannot succeed.
    const again = await site.keyferry('run', 'quorum-create-user.yaml', '--yes', '--json', ...args);
    expect(again.code).not.toBe(0);
  },
};

test('every playbook has a scenario, and every scenario has a playbook', () => {
  expect(playbooks.length).toBeGreaterThan(0);
  expect(Object.keys(SCENARIOS).sort()).toEqual([...playbooks].sort());
});

test.each(Object.entries(SCENARIOS))('%s runs on simulated devices', async (_playbook, scenario) => {
  await scenario(new PlaybookSite());
});
