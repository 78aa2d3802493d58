/** A backup keeps every version of a key, proves something when it is tried, and keeps the key pair that opens it. */
import { execFileSync } from 'node:child_process';
import { readdirSync, renameSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { opensBackup } from '../../../src/device/names/backup-mark.ts';
import { FolderFixture, type SecretType } from '../../support/files/folder-fixture.ts';
import { PlaybookFixture, withTokens } from '../../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';

const TYPES = ['aes', 'generic-secret'] as const;
const TRIAL = ['hsm-backup-trial', '-i', 'name=pair'] as const;
const RESTORE = ['hsm-restore', '-i', 'name=pair'] as const;
const CLOSE = ['handover-4-close', '-i', 'name=pair'] as const;

const backUp = (fixture: FolderFixture, home = 'source') => fixture.summaryAt(home, 'hsm-backup', ...fixture.address);

async function backedUp(type: SecretType, opener = 'target'): Promise<FolderFixture> {
  const fixture = new FolderFixture();
  await fixture.generate('source', type);
  await fixture.open(opener);
  expect(await backUp(fixture)).toMatchObject({ migrated: 1 });
  return fixture;
}

const pairOn = async (fixture: FolderFixture): Promise<readonly { id: string }[]> =>
  (await fixture.json('keys', 'target', '--where', 'key.label == "pair"')).keys as { id: string }[];

test.each(TYPES)('each version of a key of the type %s has its own file', async (type) => {
  const fixture = await backedUp(type);
  const first = fixture.files('.wrap');
  expect(await backUp(fixture)).toMatchObject({ migrated: 0, skipped: 1 });
  await fixture.replace('source', type);
  expect(await backUp(fixture)).toMatchObject({ migrated: 1, needsAttention: 0 });
  expect(await backUp(fixture)).toMatchObject({ migrated: 0, skipped: 1 });
  const both = fixture.files('.wrap');
  expect(both).toMatchObject(first);
  expect(Object.keys(both)).toHaveLength(2);

  expect(await fixture.summaryAt('target', ...TRIAL)).toMatchObject({ migrated: 2 });
  const twice = { action: 'block', reason: expect.stringMatching(/the backup has 2 versions of this key/) };
  expect((await fixture.planAt('target', ...RESTORE)).items).toMatchObject([twice, twice]);
  const newest = [...RESTORE, '-i', `without=${Object.keys(first)}`];
  expect(await fixture.summaryAt('target', ...newest)).toMatchObject({ migrated: 1, skipped: 1 });
  // The restored key is the one that the source has now.
  const { items } = await fixture.planAt('target', 'hsm-to-hsm', '-i', 'prefix=payments');
  expect(items).toMatchObject([{ action: 'duplicate' }]);
  expect(await fixture.summaryAt('target', ...newest)).toMatchObject({ migrated: 0, skipped: 2 });
});

test('a rollback of a backup deletes only the version that this run has written', async () => {
  const fixture = await backedUp('generic-secret');
  const first = fixture.files('.wrap');
  await fixture.replace('source', 'generic-secret');
  const { run } = await fixture.json('run', 'hsm-backup', ...fixture.address, '--yes', '--home', 'home-source');
  await fixture.json('rollback', String(run), '--yes', '--home', 'home-source');
  expect(fixture.files('.wrap')).toEqual(first);
});

const setUse = (fixture: FolderFixture, name: string, value: boolean) =>
  fixture.change(
    'source',
    `keys: { from: hsm }\neach:\n  - { do: hsm.set-attribute, with: { key: "\${{ key }}", name: ${name}, value: ${value} } }`,
  );

const usesOn = async (fixture: FolderFixture, device: string): Promise<unknown> =>
  ((await fixture.json('keys', device, '--where', 'key.label == "payments"')).keys as { attributes: unknown }[]).map(
    ({ attributes }) => attributes,
  );

test.each(everyNth(2, TYPES, 1))('a backup follows the uses of a key of the type %s', async (type) => {
  const fixture = await backedUp(type);
  const first = fixture.files('.wrap');
  for (const value of [true, false, true]) {
    await setUse(fixture, 'derive', value);
    const { items } = await fixture.planAt('source', 'hsm-backup', ...fixture.address);
    expect(items[0]?.notes.join()).toMatch(/changed since \S+ was written, which stays: derive/);
    expect(await backUp(fixture)).toMatchObject({ migrated: 1, needsAttention: 0 });
  }
  expect(await backUp(fixture)).toMatchObject({ migrated: 0, skipped: 1 });
  expect(fixture.files('.wrap')).toMatchObject(first);
  expect(Object.keys(fixture.files('.wrap'))).toHaveLength(4);
  expect(await fixture.summaryAt('target', ...RESTORE)).toMatchObject({ total: 1, migrated: 1 });
  expect(await usesOn(fixture, 'target')).toMatchObject([{ derive: true }]);
});

test('a rollback of a backup deletes only the revision that this run has written', async () => {
  const fixture = await backedUp('aes');
  const first = fixture.files('.wrap');
  await setUse(fixture, 'derive', true);
  const { run } = await fixture.json('run', 'hsm-backup', ...fixture.address, '--yes', '--home', 'home-source');
  await fixture.json('rollback', String(run), '--yes', '--home', 'home-source');
  expect(fixture.files('.wrap')).toEqual(first);
});

test('a lost revision blocks the restore, and the next backup writes it again', async () => {
  const fixture = await backedUp('aes');
  await setUse(fixture, 'derive', true);
  await backUp(fixture);
  const [name = ''] = Object.keys(fixture.files('.2.wrap'));
  rmSync(join(fixture.folder, name));
  expect(await fixture.planAt('target', ...RESTORE)).toMatchObject({
    code: 3,
    items: [
      { action: 'move', notes: [expect.stringMatching(/its later file \S+ cannot be used/)] },
      { action: 'block' },
    ],
  });
  expect(await backUp(fixture)).toMatchObject({ migrated: 1 });
  expect(await fixture.summaryAt('target', ...RESTORE)).toMatchObject({ total: 1, migrated: 1 });
});

test('a restore brings a certificate that was added after the first backup, also to a restored key', async () => {
  const fixture = new FolderFixture();
  const pair = '{ purpose: signing, label: web, curve: P-256, extractable: true }';
  await fixture.change(
    'source',
    `prepare:
  - { id: pair, do: hsm.generate-ec-key-pair, with: ${pair} }
  - { id: half, do: hsm.export-public-key, with: { key: "\${{ steps.pair.public_key }}" } }
  - { do: file.write, with: { path: web.pem, data: "\${{ steps.half.pem }}" } }`,
  );
  await fixture.open('target');
  for (const days of ['5', '400']) {
    const subject = ['-subj', '/CN=web', '-force_pubkey', 'web.pem', '-days', days];
    execFileSync('openssl', ['x509', '-new', '-key', 'signing.key', ...subject, '-out', 'web.crt'], {
      cwd: fixture.dir,
    });
    await fixture.change('source', 'prepare:\n  - { do: hsm.store-certificate, with: { path: web.crt } }');
    expect(await backUp(fixture)).toMatchObject({ migrated: 1 });
    expect(await fixture.summaryAt('target', ...RESTORE)).toMatchObject({ total: 1, migrated: 1 });
  }
  expect(await backUp(fixture)).toMatchObject({ migrated: 0, skipped: 1 });
  expect((await fixture.keyferry('check', 'source', 'target')).code).toBe(0);
});

test('the journals say which HMAC key is in a file, as they do for folders of earlier releases', async () => {
  const fixture = await backedUp('generic-secret');
  const home = join(fixture.dir, 'home-source', 'parcels');
  const records = readdirSync(home).filter((name) => name.endsWith('.fingerprints.txt'));
  expect(records).toHaveLength(1);
  rmSync(join(home, records.join()));
  expect(await backUp(fixture)).toMatchObject({ migrated: 0, skipped: 1 });
});

test('an HMAC key that cannot be compared with its file gets another one', async () => {
  const fixture = await backedUp('generic-secret');
  const first = fixture.files('.wrap');
  const { items } = await fixture.planAt('other', 'hsm-backup', ...fixture.address);
  expect(items[0]?.notes.join()).toMatch(/cannot be compared from this state directory, so its file stays/);
  expect(await backUp(fixture, 'other')).toMatchObject({ migrated: 1 });
  expect(fixture.files('.wrap')).toMatchObject(first);
  expect(Object.keys(fixture.files('.wrap'))).toHaveLength(2);
});

test('a damaged file of an HMAC key is written again for the same key, and stays for another', async () => {
  const fixture = await backedUp('generic-secret');
  const [name = ''] = Object.keys(fixture.files('.wrap'));
  truncateSync(join(fixture.folder, name), 900);
  expect(await backUp(fixture)).toMatchObject({ migrated: 1 });
  expect(await fixture.summaryAt('target', ...TRIAL)).toMatchObject({ total: 1, migrated: 1 });
  truncateSync(join(fixture.folder, name), 900);
  await fixture.replace('source', 'generic-secret');
  expect(await backUp(fixture)).toMatchObject({ migrated: 1 });
  expect(fixture.files('.wrap')[name]).toHaveLength(900);
});

test('a trial, a restore or a backup that finds no key blocks', async () => {
  const fixture = await backedUp('aes');
  const blocks = async (...args: readonly string[]) => {
    expect((await fixture.runAt('target', ...args, '--skip-blocked')).code).toBe(3);
    return (await fixture.planAt('target', ...args)).blocks.join('\n');
  };
  const [name = ''] = Object.keys(fixture.files('.wrap'));
  expect(await blocks(...RESTORE, '-i', 'prefix=other')).toMatch(/no key was found/);
  expect(await blocks(...RESTORE, '-i', `without=${name}`)).toMatch(/no key would move, and none is there already/);
  expect(await blocks('hsm-backup', ...fixture.address, '-i', 'prefix=other')).toMatch(/no key was found/);
  for (const list of Object.keys(fixture.files('.txt'))) rmSync(join(fixture.folder, list));
  renameSync(join(fixture.folder, name), join(fixture.folder, 'PAYMENTS.WRA'));
  expect(await blocks(...TRIAL)).toMatch(/PAYMENTS\.WRA is not read/);
  rmSync(join(fixture.folder, 'PAYMENTS.WRA'));
  for (const args of [TRIAL, RESTORE, ['handover-3-unpack', '-i', 'name=pair']])
    expect(await blocks(...args)).toMatch(/has no file of a key/);
});

test('a restore of a YubiHSM that finds no file blocks', async () => {
  const fixture = new PlaybookFixture();
  withTokens(fixture);
  const inputs = ['-i', 'files=*.wrapped', '-i', 'wrap_key=env:WRAP_KEY'];
  const { code, stderr } = await fixture.keyferry('run', 'yubihsm-restore', ...inputs, '--yes');
  expect([code, stderr]).toEqual([3, expect.stringMatching(/no key was found/)]);
});

test('a backup blocks if its key pair was deleted, by hand or by a run', async () => {
  const fixture = await backedUp('aes', 'source');
  const blocks = async () => (await fixture.planAt('source', 'hsm-backup', ...fixture.address)).blocks.join();
  await fixture.delete('target', 'pair');
  expect(await blocks()).toMatch(/^target no longer has the key pair "pair"/);

  for (const name of readdirSync(fixture.folder)) rmSync(join(fixture.folder, name));
  await fixture.open('source');
  expect(await blocks()).toBe('');
  await fixture.summaryAt('source', ...CLOSE, '--override', 'Operations gives this backup up');
  fixture.editDevices(/ {2}target: .*\n/, '');
  expect(await blocks()).toMatch(/^run \S+ has deleted the key pair "pair"/);
});

soakTest('a backup goes on with a warning if the device of its key pair cannot be opened', async () => {
  const fixture = await backedUp('aes', 'source');
  fixture.editDevices(
    'driver: simulated, state: state/target',
    'driver: pkcs11, module: /no/module.so, token: a, pin: { env: NO_PIN }',
  );
  const { code, warnings } = await fixture.planAt('source', 'hsm-backup', ...fixture.address);
  expect([code, warnings.join()]).toEqual([0, expect.stringMatching(/could not see whether target still has/)]);
});

test('the pair of a backup is not deleted, also if it has no mark', async () => {
  const fixture = await backedUp('aes');
  const blocked = { action: 'block', reason: expect.stringMatching(/is a backup, and nobody can open it/) };
  expect(await fixture.planAt('other', ...CLOSE)).toMatchObject({ code: 3, items: [blocked, blocked] });
  await fixture.runAt('other', ...CLOSE, '--skip-blocked');
  expect((await pairOn(fixture)).map(opensBackup)).toEqual([false, false]);
});

test('a pair that is generated for a backup has the mark from the start', async () => {
  const fixture = new FolderFixture();
  await fixture.open('target', '-i', 'purpose=backup');
  expect((await pairOn(fixture)).map(opensBackup)).toEqual([true, true]);
});

test.each(everyNth(2, [TRIAL[0], RESTORE[0]]))(
  '%s marks the pair once, and its earlier id still names it',
  async (playbook) => {
    const fixture = await backedUp('aes');
    const [{ id } = { id: '' }] = await pairOn(fixture);
    await fixture.summaryAt('target', playbook, '-i', `name=${id}`);
    const marked = (await pairOn(fixture)).map((half) => half.id);
    expect(marked.map((each) => opensBackup({ id: each }))).toEqual([true, true]);
    await fixture.summaryAt('target', playbook, '-i', `name=${id}`);
    expect((await pairOn(fixture)).map((half) => half.id)).toEqual(marked);
  },
);

soakTest('a device that cannot change ids tries a backup, and marks only a new pair', async () => {
  const fixture = new FolderFixture();
  fixture.editDevices('target: { adapter: pkcs11', 'target: { adapter: cloudhsm');
  await fixture.generate('source', 'aes');
  await fixture.open('target');
  await backUp(fixture);
  expect(await fixture.summaryAt('target', ...TRIAL)).toMatchObject({ migrated: 1 });
  expect((await pairOn(fixture)).map(opensBackup)).toEqual([false, false]);
  const other = new FolderFixture();
  other.editDevices('target: { adapter: pkcs11', 'target: { adapter: cloudhsm');
  await other.open('target', '-i', 'purpose=backup');
  expect((await pairOn(other)).filter(opensBackup)).toHaveLength(2);
});
