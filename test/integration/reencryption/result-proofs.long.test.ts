/**
 * What proves that a re-encrypted file can be read before it replaces the old one, if its record has no fingerprint of
 * the new key.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { unwrapKw, wrapKw } from '../../../src/primitives/keys/aes-key-wrap.ts';
import { type EncryptedFiles, sha256 } from '../../support/files/encrypted-files.ts';
import { filesUnder, PlaybookFixture, REENCRYPTING } from '../../support/playbooks/playbook-fixture.ts';
import { soakTest } from '../../support/runner/sizes.ts';

const COMMITTING = ['-i', 'manifest=files.csv'];
const KEY = 'payments-0001';

/** Two devices with a key and its successor. */
async function aFixture(): Promise<{ fixture: PlaybookFixture; files: EncryptedFiles }> {
  const fixture = new PlaybookFixture();
  fixture.devices = 'devices.pkcs11.yaml';
  await fixture.fill('source', 1, 1);
  await fixture.json('run', 'replace-keys.yaml', '--yes');
  return { fixture, files: filesUnder(fixture) };
}

/** Turns the records into those of releases that knew a new key only by its name. */
function useFormat1({ dir }: PlaybookFixture, files: EncryptedFiles): void {
  for (const name of files.named('.reencrypted.json')) {
    const { newKey, ...record } = JSON.parse(readFileSync(join(dir, name), 'utf8'));
    expect([record.format, newKey]).toEqual([2, expect.objectContaining({ method: 'decrypt-ecb' })]);
    writeFileSync(join(dir, name), JSON.stringify({ ...record, format: 1 }));
  }
}

/**
 * Exchanges the value of a key on a simulated device for that of another one, as if somebody had generated it again.
 */
async function replaceKey(fixture: PlaybookFixture, device: string): Promise<void> {
  const [key] = (await fixture.keys(device)) as unknown as { label: string; id: string }[];
  const steps =
    `  - { id: old, do: ${device}.find-key, with: { name: ${KEY} } }\n` +
    `  - { do: ${device}.delete-key, with: { key: "\${{ steps.old.key }}" } }\n` +
    `  - { do: ${device}.generate-key, with: { type: aes, bits: 256, label: ${KEY}, id: "${key?.id}" } }\n`;
  fixture.write(
    'again.yaml',
    `keyferry: 1\nplaybook: again\ntitle: Again\ndevices: { ${device}: pkcs11 }\nprepare:\n${steps}`,
  );
  await fixture.json('run', 'again.yaml', '--yes', '--override', 'the test loses this key');
}

const reasons = async (fixture: PlaybookFixture): Promise<Record<string, string | null>> => {
  const { stdout } = await fixture.keyferry('plan', 'commit-data.yaml', '--json', ...COMMITTING);
  const items = JSON.parse(stdout).items as { label: string; reason: string | null }[];
  return Object.fromEntries(items.map(({ label, reason }) => [label, reason]));
};

function addFiles(files: EncryptedFiles): void {
  const random = randomBytes(500);
  files.add('gcm', 'aes-gcm', randomBytes(500), { key: KEY });
  files.add('text', 'aes-cbc', Buffer.from('Dear customer, '.repeat(40)), { key: KEY });
  files.add('digest', 'aes-cbc', random, { key: KEY, sha256: sha256(random) });
  files.add('random', 'aes-cbc', randomBytes(500), { key: KEY });
  files.writeManifest();
}

it('a record without a fingerprint is proven by the content of both files', async () => {
  const { fixture, files } = await aFixture();
  addFiles(files);
  await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
  useFormat1(fixture, files);
  await fixture.run('commit-data.yaml', ...COMMITTING);
  expect(files.wrongFiles('files.csv.new')).toEqual([]);
});

it('without the old key, a tag, a digest or readable content is necessary', async () => {
  const { fixture, files } = await aFixture();
  addFiles(files);
  await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
  useFormat1(fixture, files);
  const old = join(fixture.dir, 'simulated/source');
  renameSync(old, `${old}.returned`);
  mkdirSync(old, { mode: 0o700 });
  expect(await reasons(fixture)).toEqual({
    gcm: null,
    text: null,
    digest: null,
    random: expect.stringContaining(`nothing proves that the key "${KEY}" on target is the key that encrypted it`),
  });
});

it('a record without a fingerprint does not hide that another key has the name of the new one', async () => {
  const { fixture, files } = await aFixture();
  addFiles(files);
  await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
  useFormat1(fixture, files);
  await replaceKey(fixture, 'target');
  const blocked = expect.stringContaining('its result cannot be used');
  expect(await reasons(fixture)).toEqual({ gcm: blocked, text: blocked, digest: blocked, random: blocked });
});

it('the devices open data keys inside to prove them', async () => {
  const { fixture, files } = await aFixture();
  const dataKey = randomBytes(32);
  fixture.write('wrapped', wrapKw(files.keys.get(KEY)?.old ?? randomBytes(32), dataKey) ?? '');
  fixture.write('files.csv', `path,key,algorithm\nwrapped,${KEY},aes-kw\n`);
  await fixture.run('rewrap-data-keys.yaml', ...COMMITTING);
  useFormat1(fixture, files);
  expect(await reasons(fixture)).toEqual({ wrapped: null });
  await fixture.run('commit-data.yaml', ...COMMITTING);
  expect(unwrapKw(files.keys.get(KEY)?.new ?? randomBytes(32), readFileSync(join(fixture.dir, 'wrapped')))).toEqual(
    dataKey,
  );
  await replaceKey(fixture, 'target');
  expect(await reasons(fixture)).toEqual({ wrapped: expect.stringContaining('its result cannot be used') });
});

soakTest('the devices of the new keys are found by their serial numbers, and no others are opened', async () => {
  const { fixture, files } = await aFixture();
  addFiles(files);
  await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
  const device = (name: string, state: string) =>
    `  ${name}: { adapter: pkcs11, driver: simulated, state: simulated/${state} }\n`;
  fixture.devices = 'other.yaml';
  fixture.write(
    'other.yaml',
    `devices:\n${device('spare', 'spare')}${device('vault', 'target')}${device('never', 'never')}`,
  );
  expect(await reasons(fixture)).toEqual({ gcm: null, text: null, digest: null, random: null });
  expect(readdirSync(join(fixture.dir, 'simulated')).sort()).toEqual(['source', 'spare', 'target']);

  const broken = '  broken: { adapter: pkcs11, driver: pkcs11, module: missing.so, token: a, pin: { env: NO_PIN } }\n';
  fixture.write('other.yaml', `devices:\n${device('spare', 'spare')}${broken}`);
  const refused = await fixture.keyferry('run', 'commit-data.yaml', '--yes', ...COMMITTING);
  expect([refused.code, refused.stderr]).toEqual([3, expect.stringContaining('Device broken was not opened')]);
  const remedy = /no open device has the serial number .*add this HSM to the devices file/;
  expect(Object.values(await reasons(fixture))[0]).toMatch(remedy);
  expect(files.named('.original')).toEqual([]);
});

it('a file that was encrypted for another HSM is not re-encrypted before that commit is rolled back', async () => {
  const { fixture, files } = await aFixture();
  addFiles(files);
  await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
  await fixture.run('commit-data.yaml', ...COMMITTING);
  const devices = readFileSync(join(fixture.dir, fixture.devices), 'utf8');
  fixture.write('three.yaml', `${devices}  spare: { adapter: pkcs11, driver: simulated, state: simulated/spare }\n`);
  fixture.devices = 'three.yaml';
  const elsewhere = ['--device', 'target=spare'];
  await fixture.json('run', 'replace-keys.yaml', '--yes', ...elsewhere);
  const { stdout } = await fixture.keyferry('plan', 'reencrypt-data.yaml', '--json', ...COMMITTING, ...elsewhere);
  for (const { action, reason } of JSON.parse(stdout).items)
    expect([action, reason]).toEqual([
      'block',
      expect.stringContaining('roll back the run that put the result in place'),
    ]);
});

it('two runs with different state directories encrypt the same files at the same time', async () => {
  const { fixture, files } = await aFixture();
  for (let index = 0; index < 12; index += 1) files.add(`file-${index}`, 'aes-cbc', randomBytes(40_000), { key: KEY });
  files.writeManifest();
  const start = (home: string) =>
    fixture.keyferry('run', 'reencrypt-data.yaml', '--yes', '--json', '--home', home, ...REENCRYPTING);
  const runs = await Promise.all([start('one'), start('two')]);
  expect(runs.map(({ code, stderr }) => [code, stderr])).toEqual([
    [0, ''],
    [0, ''],
  ]);
  for (const home of ['one', 'two']) {
    const { summary } = await fixture.json('verify', '--home', home);
    expect(summary).toMatchObject({ different: 0, notCompared: 0 });
  }
  expect(files.named('.reencrypted')).toHaveLength(24);
  await fixture.run('commit-data.yaml', ...COMMITTING);
  expect(files.wrongFiles('files.csv.new')).toEqual([]);
});
