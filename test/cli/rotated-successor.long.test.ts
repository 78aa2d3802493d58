/** After the cut-over, the application gives its new KEK in a real Vault the usual rotation. */
import { randomBytes } from 'node:crypto';
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { encryptKey } from '../support/files/data-key-fixture.ts';
import { DekFixture } from '../support/files/kek-fixture.ts';
import { screenOf } from '../support/files/listed-data.ts';
import { simulated, work } from '../support/migration/migration-fixture.ts';
import { materialsOn } from '../support/playbooks/playbook-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';
import { VaultServer } from '../support/vault/vault-server.ts';

const ALL = ['--allow-plaintext', '--cut-over'];
const KEK = 'kek-0001';

const server = new VaultServer();
beforeAll(() => server.start(), 120_000);
afterAll(() => server.stop());

/** Each test has a mount of its own. */
let mount = '';
const vault = (path: string, body: object = {}) => server.call('POST', `${mount}/${path}`, body);

async function intoVault(): Promise<DekFixture> {
  mount = `transit-${randomBytes(4).toString('hex')}`;
  await server.call('POST', `sys/mounts/${mount}`, { type: 'transit' });
  const settings = `address: "${server.address}", ca-cert: ${server.caFile}, mount: ${mount}, token: { env: TOKEN }`;
  const env = { TOKEN: await server.token(await server.printedPolicy('target', mount)) };
  return new DekFixture(
    `${simulated('source', 'pkcs11')}  target: { adapter: vault, driver: https, ${settings} }\n`,
    env,
  );
}

async function opened(fixture: DekFixture): Promise<Map<string, Buffer>> {
  const dataKeys = new Map<string, Buffer>();
  for (const { path = '', key } of fixture.rows()) {
    const { plaintext } = await vault(`decrypt/${key}`, { ciphertext: `${fixture.read(path)}` });
    dataKeys.set(path, Buffer.from(plaintext, 'base64'));
  }
  return dataKeys;
}

function addDataKey(fixture: DekFixture, path: string): void {
  const [kek = Buffer.of(), iv] = [materialsOn(fixture, 'source').get(KEK), randomBytes(16)];
  const row = { path, key: KEK, algorithm: 'aes-cbc', iv: `0x${iv.toString('hex')}` };
  fixture.add(row, (dataKey) => encryptKey('aes-cbc', kek, iv, dataKey));
}

async function rotated(): Promise<DekFixture> {
  const fixture = await intoVault();
  await fixture.fill('kek-', 1, { isExportable: false });
  addDataKey(fixture, 'a.dek');
  fixture.describe(
    'deks: deks.csv\ninputs: { elsewhere: "none, says Security office", allow_lost: "sign,verify,wrap,unwrap" }',
  );
  await fixture.migrate(0, ...ALL);
  await vault(`keys/${KEK}/rotate`);
  return fixture;
}

async function rewrap(fixture: DekFixture): Promise<void> {
  const { ciphertext = '' } = await vault(`rewrap/${KEK}`, { ciphertext: `${fixture.read('a.dek')}` });
  fixture.write('a.dek', ciphertext);
}

const raiseMinimum = (_fixture: DekFixture) =>
  vault(`keys/${KEK}/config`, { min_decryption_version: 2, min_encryption_version: 2 });
const trim = (_fixture: DekFixture) => vault(`keys/${KEK}/trim`, { min_available_version: 2 });

/** Runs the command that `check` prints. */
async function adopt(fixture: DekFixture): Promise<void> {
  const screen = await screenOf(fixture, 'check');
  const command = /adopt a later version with: keyferry (.*?prefix=[\w-]+)/.exec(screen)?.[1];
  expect(command, screen).toBeDefined();
  await fixture.json(0, ...(command?.split(' ') ?? []), '--yes');
}

test('a rewrapped data key is done, and a damaged one is not', async () => {
  const fixture = await rotated();
  await rewrap(fixture);
  expect(await fixture.json(0, 'verify')).toMatchObject({ summary: { different: 0, notCompared: 1 } });
  addDataKey(fixture, 'b.dek');
  expect(work(await fixture.migrate(0, ...ALL))).toEqual({ deks: 1, 'cut-over': 1 });
  expect(await opened(fixture)).toEqual(fixture.dataKeys);
  fixture.write('a.dek', `vault:v2:${randomBytes(60).toString('base64')}`);
  await fixture.json(5, 'verify', '--all');
  await fixture.json(5, 'check');
});

soakTest('a later version can be adopted after each step that retires the recorded one', async () => {
  const fixture = await rotated();
  await rewrap(fixture);
  for (const [at, step] of [raiseMinimum, trim].entries()) {
    await step(fixture);
    const screen = await screenOf(fixture, 'check');
    expect(screen).toMatch(/^exit 5.*adopt a later version/);
    expect(screen).not.toMatch(/lost|backup/);
    await adopt(fixture);
    addDataKey(fixture, `${at}.dek`);
    expect(work(await fixture.migrate(0, ...ALL))).toEqual({ deks: 1, 'cut-over': 1 });
    expect(await opened(fixture)).toEqual(fixture.dataKeys);
    await fixture.json(0, 'verify', '--all');
  }
});

soakTest('a rotation during the waiting time needs no rollback of the retirement', async () => {
  const fixture = await rotated();
  for (const step of [1, 2]) await fixture.retire(0, step);
  for (const step of [rewrap, raiseMinimum]) await step(fixture);
  await adopt(fixture);
  expect(await screenOf(fixture, 'retire', '--step', '3', '--skip-wait', '--yes')).toMatch(
    /^exit 4.* destroy 1 key kek-0001 waits for 2 signatures/,
  );
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  expect(await fixture.labels('source')).toEqual([]);
});

test('an adoption does not clear a data key that was trimmed away', async () => {
  const fixture = await rotated();
  for (const step of [raiseMinimum, trim]) await step(fixture);
  await fixture.json(0, 'run', 'replace-keys', '-i', `prefix=${KEK}`, '--yes');
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*a\.dek still needs it/);
  await fixture.migrate(0, ...ALL);
  expect(await opened(fixture)).toEqual(fixture.dataKeys);
});

soakTest('a later version of a signing key can be adopted', async () => {
  const fixture = await intoVault();
  await fixture.fill('kek-', 1, { isExportable: false, type: 'ec-p256' });
  const trust = `trust: [{ keys: [${KEK}], statement: "all verifiers have the new key, says Security office" }]`;
  fixture.describe(
    `${trust}\ninputs: { subject: CN=signer, elsewhere: "none, says Security office", allow_lost: derive }`,
  );
  await fixture.migrate(4);
  await vault(`keys/${KEK}/rotate`);
  for (const step of [raiseMinimum, trim]) await step(fixture);
  await adopt(fixture);
  renameSync(join(fixture.dir, `${KEK}.csr`), join(fixture.dir, `requests/${KEK}.csr`));
  fixture.certify();
  await fixture.migrate(0);
});
