/** Tests the command `survey` on a simulated partition and on a SoftHSM token. Both have one key of each kind. */

import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { KeyDevice } from '../../../src/device/adapter.ts';
import { loadDevicesFile } from '../../../src/playbook/devices-file.ts';
import type { KeyRef } from '../../../src/primitives/keys/key-record.ts';
import { pemFromSpki } from '../../../src/primitives/keys/public-key.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { REPOSITORY } from '../../support/cli/built-cli.ts';
import { keyferry } from '../../support/cli/cli-in-process.ts';
import { ADAPTERS, openDevice } from '../../support/engine/adapters.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE, useSoftHsm } from '../../support/modules/softhsm.ts';
import { makeSigningPair } from '../../support/pkcs11/pkcs11-private-keys.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const NO_USE = { encrypt: false, decrypt: false, wrap: false, unwrap: false, sign: false, verify: false };

const NONE = /^$/;

/** Label, what generate-key gets, and the expected route, reason and concern. */
const SECRETS: readonly (readonly [string, Record<string, unknown>, string, RegExp, RegExp])[] = [
  ['aes-leaves', { extractable: true }, 'move', /^to-hsm moves it to target$/, NONE],
  [
    'aes-stays',
    {},
    're-encrypt',
    /^not extractable; its data can be decrypted here, and replace-keys generates a new key on target; then reencrypt-data re-encrypts the data$/,
    NONE,
  ],
  ['3des-leaves', { type: 'des3', bits: 192, extractable: true }, 'move', /moves it to target$/, /^3DES/],
  ['3des-stays', { type: 'des3', bits: 192 }, 're-encrypt', /can be decrypted here, and replace-keys/, /^3DES/],
  ['hmac-leaves', { type: 'generic-secret', extractable: true }, 'move', /moves it to target$/, NONE],
  ['hmac-stays', { type: 'generic-secret' }, 'decide', /only this key can check what it has authenticated$/, NONE],
  [
    'kek-stays',
    { purpose: 'wrapping' },
    're-encrypt',
    /the keys that it wraps can be unwrapped here, and replace-keys/,
    NONE,
  ],
  ['encrypts-only', { attributes: { ...NO_USE, encrypt: true } }, 'decide', /it may not decrypt/, NONE],
  ['useless', { attributes: NO_USE }, 'decide', /ask its owner whether anybody needs it$/, NONE],
];

let dir = '';

beforeAll(() => {
  dir = temporaryFolder();
  mkdirSync(join(dir, 'home'), { mode: 0o700 });
  const old = makeSoftHsmToken({ dir: join(dir, 'softhsm'), label: 'old', pin: '1234' });
  makeSoftHsmToken({ dir: join(dir, 'softhsm'), label: 'new', pin: '1234' });
  useSoftHsm(old);
});
afterAll(() => rmSync(dir, { recursive: true, force: true }));

const softHsm = (token: string): string =>
  `{ adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${token}, pin: { env: SURVEY_PIN } }`;
const simulated = (state: string): string => `{ adapter: pkcs11, driver: simulated, state: ${state} }`;

/** A certificate of this public key that expires tomorrow. */
function expiringCertificate(spki: Uint8Array): Uint8Array {
  const [key, publicKey, pem] = [join(dir, 'ca.key'), join(dir, 'shop.pub'), join(dir, 'shop.pem')];
  writeFileSync(publicKey, pemFromSpki(spki));
  execFileSync('openssl', ['ecparam', '-name', 'prime256v1', '-genkey', '-noout', '-out', key]);
  const issuing = ['x509', '-new', '-sha1', '-days', '1', '-subj', '/CN=shop.example', '-key', key];
  execFileSync('openssl', [...issuing, '-force_pubkey', publicKey, '-out', pem], { stdio: 'ignore' });
  return new X509Certificate(readFileSync(pem)).raw;
}

async function fill(device: KeyDevice): Promise<void> {
  for (const [label, args] of SECRETS) {
    const call = { type: 'aes', bits: 256, extractable: false, label, ...args };
    await device.perform({ action: 'generate-key', args: call });
  }
  await makeSigningPair(device, 'P-256', { label: 'ec-leaves' });
  await makeSigningPair(device, 'P-384', { label: 'ec-stays', extractable: false });
  const { privateKey } = await makeSigningPair(device, 'rsa', { label: 'tls-stays', extractable: false });
  await certify(device, privateKey);
}

async function certify(device: KeyDevice, like: KeyRef): Promise<void> {
  const der = expiringCertificate(await device.publicKey(like));
  const certificates = { kind: 'certificates', certificates: [{ der, label: '' }] };
  await device.perform({ action: 'import-certificates', args: { certificates, like } });
}

describe.each([
  ['a simulated partition', simulated('source'), simulated('target')],
  ['a SoftHSM token', softHsm('old'), softHsm('new')],
])('the survey of %s', (_name, source, target) => {
  type Surveyed = Readonly<Record<'label' | 'class' | 'route' | 'reason' | 'to' | 'by', string>> & {
    concerns: string[];
  };
  let keys: readonly Surveyed[] = [];
  let common: readonly string[] = [];

  beforeAll(async () => {
    process.env.SURVEY_PIN = '1234';
    const path = join(dir, 'devices.yaml');
    writeFileSync(path, `devices:\n  source: ${source}\n  target: ${target}\n`, { mode: 0o600 });
    common = ['-d', path, '--home', join(dir, 'home')];
    const settings = loadDevicesFile({ path, adapters: ADAPTERS }).devices.source;
    if (settings === undefined) throw new Error('the devices file has no source');
    const secret = async () => new Secret('1234');
    const device = await openDevice(settings, { secret, home: join(dir, 'home'), retryPin: false, sessions: 2 });
    await fill(device).finally(() => device.close());
    keys = (await keyferry(['survey', 'source', '--to', 'target', '--json', ...common])).json.keys as Surveyed[];
  });
  const find = (label: string, keyClass: string) => keys.find((key) => key.label === label && key.class === keyClass);

  it.each(SECRETS)('finds the route of %s', (label, _args, route, reason, concern) => {
    const key = find(label, 'secret');
    expect(key?.route).toBe(route);
    expect(key?.reason).toMatch(reason);
    expect(key?.concerns.join()).toMatch(concern);
  });

  it('moves an extractable key pair together with its public key', () => {
    expect(find('ec-leaves', 'private')).toMatchObject({ route: 'move-pair', to: 'target' });
    expect(find('ec-leaves', 'public')).toMatchObject({ route: 'nothing', reason: 'travels with its private key' });
  });

  it('says what else changes when a signing key is replaced', () => {
    const tls = find('tls-stays', 'private');
    expect(tls).toMatchObject({ route: 're-issue' });
    expect(tls?.reason).toMatch(/its certificate must be issued again, and replace-signing-keys generates a new key/);
    expect(tls?.concerns.join('\n')).toMatch(/CN=shop.example is signed with SHA-1[\s\S]*CN=shop.example expires on/);
    expect(find('ec-stays', 'private')?.reason).toMatch(/those who check its signatures need the new public key, and/);
  });

  it('shows the summary to people, and every key as CSV or a page', async () => {
    const { code, stdout } = await keyferry(['survey', 'source', ...common]);
    expect(code).toBe(0);
    expect(stdout).toMatch(/^source .* 12 keys, besides 3 public keys/);
    expect(stdout).toMatch(/replace +\d key pair/);
    const csv = await keyferry(['survey', 'source', '--format', 'csv', ...common]);
    expect(csv.stdout.trimEnd().split('\r\n')).toHaveLength(16);
    const page = await keyferry(['survey', 'source', '--format', 'html', ...common]);
    expect(page.stdout).toContain('<h1>8 of 12 keys on source cannot simply move.</h1>');
  });

  it('lists for keys with a successor only their data and a missing certificate', async () => {
    const requests = mkdtempSync(join(dir, 'requests-'));
    const everything = ['--yes', '--json', '-i', 'prefix=', ...common];
    const replace = (playbook: string, ...args: string[]) =>
      keyferry(['run', join(REPOSITORY, 'playbooks', playbook), ...everything, ...args]);
    expect((await replace('replace-keys.yaml')).json.summary).toMatchObject({ replaced: 6, failed: 0 });
    const pairs = await replace('replace-signing-keys.yaml', '-i', `folder=${requests}`, '-i', 'subject=CN={label}');
    expect(pairs.json.summary).toMatchObject({ replaced: 2, failed: 0 });
    keys = (await keyferry(['survey', 'source', '--to', 'target', '--json', ...common])).json.keys as Surveyed[];
    for (const label of ['aes-stays', 'hmac-stays']) {
      const reason = expect.stringMatching(/^has a successor on target, but data may still need the old key/);
      expect(find(label, 'secret')).toMatchObject({ route: 're-encrypt', reason });
    }
    expect(find('ec-stays', 'private')).toMatchObject({ route: 'nothing', reason: 'has a successor on target' });
    expect(find('tls-stays', 'private')).toMatchObject({ route: 're-issue', by: 'store-certificates' });
    expect(find('aes-leaves', 'secret')).toMatchObject({ route: 'move' });

    // The old key may be retired only when the new one has its certificate.
    const retirement = join(REPOSITORY, 'playbooks/retire-keys-1-stop-encrypting.yaml');
    const plan = await keyferry(['plan', retirement, '--json', '-i', 'prefix=', ...common]);
    const reasons = (plan.json.items as { label: string; reason: string | null }[]).map(
      ({ label, reason }) => `${label}: ${reason}`,
    );
    expect(reasons).toContain('tls-stays: its successor on target has no certificate yet');
    expect(reasons.filter((reason) => reason.includes('certificate'))).toHaveLength(1);
  });
});
