/** An AES key in Vault has no fingerprint. These tests show that nothing takes its name for a proof. */
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { identityOf, nameOf, whyUnnamable } from '../../../src/adapters/vault/names.ts';
import { type EngineKey, TransitEngine } from '../../../src/simulators/vault/transit-engine.ts';
import { lastJson } from '../../support/cli/built-cli.ts';
import { keystoreFolder, writeCertifiedKeys } from '../../support/files/keystore-files.ts';
import {
  atDay,
  PlaybookFixture,
  prepareRetirement,
  RETIREMENT,
  withVaults,
} from '../../support/playbooks/playbook-fixture.ts';
import { playChains } from '../../support/vault/vault-chains.ts';

const files = keystoreFolder();

const OTHER: EngineKey = { type: 'aes256-gcm96', exportable: true, versions: [Buffer.alloc(32, 7).toString('base64')] };

/** Changes a key of a simulated Vault without keyferry, and returns the key as it was. */
function change(
  fixture: PlaybookFixture,
  name: string,
  how: (key: EngineKey | undefined) => EngineKey | null,
  device = 'target',
): EngineKey | undefined {
  const engine = new TransitEngine(join(fixture.dir, 'state', device));
  const before = engine.key(name);
  engine.update(name, how);
  engine.close();
  return before;
}

async function migrated(count: number): Promise<PlaybookFixture> {
  const fixture = new PlaybookFixture();
  withVaults(fixture, 'pkcs11');
  await fixture.fill('source', count, 0);
  await fixture.run('to-vault.yaml');
  return fixture;
}

const actions = async (fixture: PlaybookFixture, ...args: string[]): Promise<string[]> =>
  (JSON.parse((await fixture.keyferry('plan', ...args, '--json')).stdout).items as { action: string }[]).map(
    ({ action }) => action,
  );
const labels = async (fixture: PlaybookFixture, device: string): Promise<string[]> =>
  (await fixture.keys(device)).map(({ label }) => label).sort();

test.each([
  ['payments.eu-1', 'payments.eu-1'],
  ['my key', 'my_x20_key'],
  ['-a/ü.', '_x2d_a_x2f__xfc__x2e_'],
  ['_x41_', '_x41_'],
])('the label %s gets the name %s, and is read back', (label, name) => {
  expect([whyUnnamable(label), nameOf(label), identityOf(name, 1, true).label]).toEqual([null, name, label]);
});

test.each(['', 'my_x20_key', 'key:v2', ':wrapping_key', `keyferry-${'0'.repeat(32)}-a`])(
  'the label "%s" is refused',
  (label) => {
    expect(whyUnnamable(label)).not.toBeNull();
  },
);

/** An AES key in Vault only encrypts and decrypts. */
const CONSENT = ['-i', 'allow_lost=sign,verify,wrap,unwrap,derive'];

test('plan, verify, check and rollback notice another key under the name of a copy, and a rollback keeps a new version', async () => {
  const fixture = await migrated(3);
  expect((await fixture.keyferry('check', 'source', 'target', ...CONSENT, '-i', 'elsewhere=nothing')).code).toBe(0);
  change(fixture, 'payments-0001', () => OTHER);
  change(fixture, 'payments-0002', (key = OTHER) => ({ ...key, versions: [...key.versions, ...OTHER.versions] }));
  expect(await actions(fixture, 'to-vault')).toEqual(['block', 'duplicate', 'duplicate']);
  expect(await fixture.keyferry('check', 'source', 'target')).toMatchObject({
    code: 5,
    stdout: expect.stringMatching(/payments-0001.*has other material/),
  });
  expect(JSON.parse((await fixture.keyferry('verify', 'latest', '--json')).stdout).summary).toEqual({
    same: 2,
    different: 1,
    notCompared: 0,
  });
  const { run } = JSON.parse((await fixture.keyferry('status', '--json')).stdout);
  expect((await fixture.keyferry('rollback', run, '--yes')).code).toBe(1);
  expect(await labels(fixture, 'target')).toEqual(['payments-0001', 'payments-0002', 'payments-0002:v2']);
});

test('the plan blocks a second key with a label, and a pair of which Vault has only the public key', async () => {
  const fixture = new PlaybookFixture();
  withVaults(fixture, 'vault');
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const pair = { type: 'ecdsa-p256', exportable: true };
  change(
    fixture,
    'pair',
    () => ({ ...pair, versions: [privateKey.export({ type: 'pkcs8', format: 'der' }).toString('base64')] }),
    'source',
  );
  change(fixture, 'pair', () => ({
    ...pair,
    isPublic: true,
    versions: [publicKey.export({ type: 'spki', format: 'der' }).toString('base64')],
  }));
  for (const playbook of ['to-vault', 'vault-to-vault']) expect(await actions(fixture, playbook)).toEqual(['block']);
  expect((await fixture.keyferry('check', 'source', 'target')).code).toBe(5);

  const twins = new PlaybookFixture();
  withVaults(twins, 'pkcs11');
  const step = '  - { do: source.generate-key, with: { type: aes, bits: 256, label: twin, extractable: true } }\n';
  twins.write(
    'twins.yaml',
    `keyferry: 1\nplaybook: twins\ntitle: Twins\ndevices: { source: pkcs11 }\nprepare:\n${step}${step}`,
  );
  await twins.json('run', 'twins.yaml', '--yes');
  expect(await actions(twins, 'to-vault')).toEqual(['move', 'block']);
});

test('an HSM gets an AES key of Vault once, even from a plan that was made before the key arrived', async () => {
  const fixture = new PlaybookFixture();
  withVaults(fixture, 'pkcs11');
  change(fixture, 'key', () => OTHER);
  const back = ['to-hsm', '--device', 'source=target', '--device', 'target=source', '-i', 'wrapping_bits=2048'];
  await fixture.json('plan', ...back, '--out', 'early.plan');
  await fixture.json('run', ...back, '--yes');
  expect(await actions(fixture, ...back)).toEqual(['duplicate']);
  await fixture.json('run', 'early.plan', '--yes');
  expect(await labels(fixture, 'source')).toEqual(['key']);
});

test('old keys that are disabled are destroyed only if Vault still has their material', async () => {
  const fixture = new PlaybookFixture();
  await prepareRetirement(fixture);
  const approvers = /approvers:.*/s.exec(readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8'))?.[0];
  withVaults(fixture, 'pkcs11');
  fixture.write('devices.yaml', `${readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8')}${approvers}`);
  await fixture.fill('source', 2, 0);
  const { run } = await atDay(-31, async () => {
    const move = await fixture.run('to-vault.yaml');
    const copy = change(fixture, 'payments-0001', () => OTHER);
    expect(await actions(fixture, RETIREMENT[0], ...CONSENT)).toEqual(['block', 'move']);
    change(fixture, 'payments-0001', () => copy ?? null);
    for (const step of RETIREMENT)
      expect((await fixture.json('run', step, '--yes', ...CONSENT)).summary).toMatchObject({ migrated: 2 });
    return move;
  });
  const destroy = ['retire-keys-3-destroy.yaml', '-i', 'elsewhere=nothing', ...CONSENT];
  const copy = change(fixture, 'payments-0001', () => OTHER);
  expect(await actions(fixture, ...destroy)).toEqual(['block', 'move']);
  change(fixture, 'payments-0001', () => copy ?? null);
  expect(lastJson(await fixture.finish(['run', ...destroy, '--yes']))).toMatchObject({ summary: { migrated: 2 } });
  expect(await labels(fixture, 'source')).toEqual([]);
  change(fixture, 'payments-0002', () => OTHER);
  expect(JSON.parse((await fixture.keyferry('verify', String(run), '--json')).stdout).summary).toMatchObject({
    same: 1,
    different: 1,
    notCompared: 0,
  });
});

test('a certificate chain moves into Vault and out again, and check counts it', async () => {
  const fixture = new PlaybookFixture();
  writeCertifiedKeys(files);
  const settings = 'adapter: vault, driver: simulated, accepts-real-keys: true, state: state/target';
  const chainOf = async (name: string, version: number): Promise<string> =>
    change(fixture, name, (key) => key ?? null)?.chains?.[version] ?? '';
  await playChains({ fixture, files, mount: { asTarget: settings, asSource: settings }, isSimulated: true, chainOf });
});
