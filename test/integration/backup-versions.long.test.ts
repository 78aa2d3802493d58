/** A backup keeps every version of a key, proves something when it is tried, and keeps the key pair that opens it. */
import { execFileSync } from 'node:child_process';
import { readdirSync, renameSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { opensBackup } from '../../src/keys/backup-mark.ts';
import { FolderSite, type SecretType } from '../support/folder-site.ts';
import { PlaybookSite, withTokens } from '../support/playbook-site.ts';

const TRIAL = ['hsm-backup-trial', '-i', 'name=pair'] as const;
const RESTORE = ['hsm-restore', '-i', 'name=pair'] as const;
const CLOSE = ['handover-4-close', '-i', 'name=pair'] as const;

const backUp = (site: FolderSite, home = 'source') => site.summaryAt(home, 'hsm-backup', ...site.address);

async function backedUp(type: SecretType, opener = 'target'): Promise<FolderSite> {
  const site = new FolderSite();
  await site.generate('source', type);
  await site.open(opener);
  expect(await backUp(site)).toMatchObject({ migrated: 1 });
  return site;
}

const pairOn = async (site: FolderSite): Promise<readonly { id: string }[]> =>
  (await site.json('keys', 'target', '--where', 'key.label == "pair"')).keys as { id: string }[];

test.each(['aes', 'generic-secret'] as const)('each version of a key of the type %s has its own file', async (type) => {
  const site = await backedUp(type);
  const first = site.files('.wrap');
  expect(await backUp(site)).toMatchObject({ migrated: 0, skipped: 1 });
  await site.replace('source', type);
  expect(await backUp(site)).toMatchObject({ migrated: 1, needsAttention: 0 });
  expect(await backUp(site)).toMatchObject({ migrated: 0, skipped: 1 });
  const both = site.files('.wrap');
  expect(both).toMatchObject(first);
  expect(Object.keys(both)).toHaveLength(2);

  expect(await site.summaryAt('target', ...TRIAL)).toMatchObject({ migrated: 2 });
  const twice = { action: 'block', reason: expect.stringMatching(/the backup has 2 versions of this key/) };
  expect((await site.planAt('target', ...RESTORE)).items).toMatchObject([twice, twice]);
  const newest = [...RESTORE, '-i', `without=${Object.keys(first)}`];
  expect(await site.summaryAt('target', ...newest)).toMatchObject({ migrated: 1, skipped: 1 });
  // The restored key is the one that the source has now.
  const { items } = await site.planAt('target', 'hsm-to-hsm', '-i', 'prefix=payments');
  expect(items).toMatchObject([{ action: 'duplicate' }]);
  expect(await site.summaryAt('target', ...newest)).toMatchObject({ migrated: 0, skipped: 2 });
});

test('a rollback of a backup deletes only the version that this run has written', async () => {
  const site = await backedUp('generic-secret');
  const first = site.files('.wrap');
  await site.replace('source', 'generic-secret');
  const { run } = await site.json('run', 'hsm-backup', ...site.address, '--yes', '--home', 'home-source');
  await site.json('rollback', String(run), '--yes', '--home', 'home-source');
  expect(site.files('.wrap')).toEqual(first);
});

const setUse = (site: FolderSite, name: string, value: boolean) =>
  site.change(
    'source',
    `keys: { from: hsm }\neach:\n  - { do: hsm.set-attribute, with: { key: "\${{ key }}", name: ${name}, value: ${value} } }`,
  );

const usesOn = async (site: FolderSite, device: string): Promise<unknown> =>
  ((await site.json('keys', device, '--where', 'key.label == "payments"')).keys as { attributes: unknown }[]).map(
    ({ attributes }) => attributes,
  );

test.each(['aes', 'generic-secret'] as const)('a backup follows the uses of a key of the type %s', async (type) => {
  const site = await backedUp(type);
  const first = site.files('.wrap');
  for (const value of [true, false, true]) {
    await setUse(site, 'derive', value);
    const { items } = await site.planAt('source', 'hsm-backup', ...site.address);
    expect(items[0]?.notes.join()).toMatch(/changed since \S+ was written, which stays: derive/);
    expect(await backUp(site)).toMatchObject({ migrated: 1, needsAttention: 0 });
  }
  expect(await backUp(site)).toMatchObject({ migrated: 0, skipped: 1 });
  expect(site.files('.wrap')).toMatchObject(first);
  expect(Object.keys(site.files('.wrap'))).toHaveLength(4);
  expect(await site.summaryAt('target', ...RESTORE)).toMatchObject({ total: 1, migrated: 1 });
  expect(await usesOn(site, 'target')).toMatchObject([{ derive: true }]);
});

test('a rollback of a backup deletes only the revision that this run has written', async () => {
  const site = await backedUp('aes');
  const first = site.files('.wrap');
  await setUse(site, 'derive', true);
  const { run } = await site.json('run', 'hsm-backup', ...site.address, '--yes', '--home', 'home-source');
  await site.json('rollback', String(run), '--yes', '--home', 'home-source');
  expect(site.files('.wrap')).toEqual(first);
});

test('a lost revision blocks the restore, and the next backup writes it again', async () => {
  const site = await backedUp('aes');
  await setUse(site, 'derive', true);
  await backUp(site);
  const [name = ''] = Object.keys(site.files('.2.wrap'));
  rmSync(join(site.folder, name));
  expect(await site.planAt('target', ...RESTORE)).toMatchObject({
    code: 3,
    items: [
      { action: 'move', notes: [expect.stringMatching(/its later file \S+ cannot be used/)] },
      { action: 'block' },
    ],
  });
  expect(await backUp(site)).toMatchObject({ migrated: 1 });
  expect(await site.summaryAt('target', ...RESTORE)).toMatchObject({ total: 1, migrated: 1 });
});

test('a restore brings a certificate that was added after the first backup, also to a restored key', async () => {
  const site = new FolderSite();
  const pair = '{ purpose: signing, label: web, curve: P-256, extractable: true }';
  await site.change(
    'source',
    `prepare:
  - { id: pair, do: hsm.generate-ec-key-pair, with: ${pair} }
  - { id: half, do: hsm.export-public-key, with: { key: "\${{ steps.pair.public_key }}" } }
  - { do: file.write, with: { path: web.pem, data: "\${{ steps.half.pem }}" } }`,
  );
  await site.open('target');
  for (const days of ['5', '400']) {
    const subject = ['-subj', '/CN=web', '-force_pubkey', 'web.pem', '-days', days];
    execFileSync('openssl', ['x509', '-new', '-key', 'signing.key', ...subject, '-out', 'web.crt'], { cwd: site.dir });
    await site.change('source', 'prepare:\n  - { do: hsm.store-certificate, with: { path: web.crt } }');
    expect(await backUp(site)).toMatchObject({ migrated: 1 });
    expect(await site.summaryAt('target', ...RESTORE)).toMatchObject({ total: 1, migrated: 1 });
  }
  expect(await backUp(site)).toMatchObject({ migrated: 0, skipped: 1 });
  expect((await site.keyferry('check', 'source', 'target')).code).toBe(0);
});

test('the journals say which HMAC key is in a file, as they do for folders of earlier releases', async () => {
  const site = await backedUp('generic-secret');
  const home = join(site.dir, 'home-source', 'parcels');
  const records = readdirSync(home).filter((name) => name.endsWith('.fingerprints.txt'));
  expect(records).toHaveLength(1);
  rmSync(join(home, records.join()));
  expect(await backUp(site)).toMatchObject({ migrated: 0, skipped: 1 });
});

test('an HMAC key that cannot be compared with its file gets another one', async () => {
  const site = await backedUp('generic-secret');
  const first = site.files('.wrap');
  const { items } = await site.planAt('other', 'hsm-backup', ...site.address);
  expect(items[0]?.notes.join()).toMatch(/cannot be compared from this home folder, so its file stays/);
  expect(await backUp(site, 'other')).toMatchObject({ migrated: 1 });
  expect(site.files('.wrap')).toMatchObject(first);
  expect(Object.keys(site.files('.wrap'))).toHaveLength(2);
});

test('a damaged file of an HMAC key is written again for the same key, and stays for another', async () => {
  const site = await backedUp('generic-secret');
  const [name = ''] = Object.keys(site.files('.wrap'));
  truncateSync(join(site.folder, name), 900);
  expect(await backUp(site)).toMatchObject({ migrated: 1 });
  expect(await site.summaryAt('target', ...TRIAL)).toMatchObject({ total: 1, migrated: 1 });
  truncateSync(join(site.folder, name), 900);
  await site.replace('source', 'generic-secret');
  expect(await backUp(site)).toMatchObject({ migrated: 1 });
  expect(site.files('.wrap')[name]).toHaveLength(900);
});

test('a trial, a restore or a backup that finds no key blocks', async () => {
  const site = await backedUp('aes');
  const blocks = async (...args: readonly string[]) => {
    expect((await site.runAt('target', ...args, '--skip-blocked')).code).toBe(3);
    return (await site.planAt('target', ...args)).blocks.join('\n');
  };
  const [name = ''] = Object.keys(site.files('.wrap'));
  expect(await blocks(...RESTORE, '-i', 'prefix=other')).toMatch(/no key was found/);
  expect(await blocks(...RESTORE, '-i', `without=${name}`)).toMatch(/no key would move, and none is there already/);
  expect(await blocks('hsm-backup', ...site.address, '-i', 'prefix=other')).toMatch(/no key was found/);
  for (const list of Object.keys(site.files('.txt'))) rmSync(join(site.folder, list));
  renameSync(join(site.folder, name), join(site.folder, 'PAYMENTS.WRA'));
  expect(await blocks(...TRIAL)).toMatch(/PAYMENTS\.WRA is not read/);
  rmSync(join(site.folder, 'PAYMENTS.WRA'));
  for (const args of [TRIAL, RESTORE, ['handover-3-unpack', '-i', 'name=pair']])
    expect(await blocks(...args)).toMatch(/has no file of a key/);
});

test('a restore of a YubiHSM that finds no file blocks', async () => {
  const site = new PlaybookSite();
  withTokens(site);
  const inputs = ['-i', 'files=*.wrapped', '-i', 'wrap_key=env:WRAP_KEY'];
  const { code, stderr } = await site.keyferry('run', 'yubihsm-restore', ...inputs, '--yes');
  expect([code, stderr]).toEqual([3, expect.stringMatching(/no key was found/)]);
});

test('a backup blocks if its key pair was deleted, by hand or by a run', async () => {
  const site = await backedUp('aes', 'source');
  const blocks = async () => (await site.planAt('source', 'hsm-backup', ...site.address)).blocks.join();
  await site.delete('target', 'pair');
  expect(await blocks()).toMatch(/^target no longer has the key pair "pair"/);

  for (const name of readdirSync(site.folder)) rmSync(join(site.folder, name));
  await site.open('source');
  expect(await blocks()).toBe('');
  await site.summaryAt('source', ...CLOSE, '--override', 'Anna gives this backup up');
  site.editDevices(/ {2}target: .*\n/, '');
  expect(await blocks()).toMatch(/^run \S+ has deleted the key pair "pair"/);
});

test('a backup goes on with a warning if the device of its key pair cannot be opened', async () => {
  const site = await backedUp('aes', 'source');
  site.editDevices(
    'driver: simulated, state: state/target',
    'driver: pkcs11, module: /no/module.so, token: a, pin: { env: NO_PIN }',
  );
  const { code, warnings } = await site.planAt('source', 'hsm-backup', ...site.address);
  expect([code, warnings.join()]).toEqual([0, expect.stringMatching(/could not see whether target still has/)]);
});

test('the pair of a backup is not deleted, also if it has no mark', async () => {
  const site = await backedUp('aes');
  const blocked = { action: 'block', reason: expect.stringMatching(/is a backup, and nobody can open it/) };
  expect(await site.planAt('other', ...CLOSE)).toMatchObject({ code: 3, items: [blocked, blocked] });
  await site.runAt('other', ...CLOSE, '--skip-blocked');
  expect((await pairOn(site)).map(opensBackup)).toEqual([false, false]);
});

test('a pair that is generated for a backup has the mark from the start', async () => {
  const site = new FolderSite();
  await site.open('target', '-i', 'purpose=backup');
  expect((await pairOn(site)).map(opensBackup)).toEqual([true, true]);
});

test.each([TRIAL[0], RESTORE[0]])('%s marks the pair once, and its earlier id still names it', async (playbook) => {
  const site = await backedUp('aes');
  const [{ id } = { id: '' }] = await pairOn(site);
  await site.summaryAt('target', playbook, '-i', `name=${id}`);
  const marked = (await pairOn(site)).map((half) => half.id);
  expect(marked.map((each) => opensBackup({ id: each }))).toEqual([true, true]);
  await site.summaryAt('target', playbook, '-i', `name=${id}`);
  expect((await pairOn(site)).map((half) => half.id)).toEqual(marked);
});

test('a device that cannot change ids tries a backup, and marks only a new pair', async () => {
  const site = new FolderSite();
  site.editDevices('target: { adapter: pkcs11', 'target: { adapter: cloudhsm');
  await site.generate('source', 'aes');
  await site.open('target');
  await backUp(site);
  expect(await site.summaryAt('target', ...TRIAL)).toMatchObject({ migrated: 1 });
  expect((await pairOn(site)).map(opensBackup)).toEqual([false, false]);
  rmSync(join(site.folder, 'to.pem'));
  await site.open('target', '-i', 'purpose=backup');
  expect((await pairOn(site)).filter(opensBackup)).toHaveLength(2);
});
