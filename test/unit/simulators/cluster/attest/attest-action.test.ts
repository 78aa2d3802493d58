/** Tests the action `attest` on a simulated cluster from a devices file, and the cases in which it refuses. */
import { chmodSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { cloudhsm } from '../../../../../src/adapters/cloudhsm/adapter.ts';
import type { KeyDevice } from '../../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../../src/primitives/keys/key-record.ts';
import type { ClusterIdentity } from '../../../../../src/simulators/cluster/hsm-certificates.ts';
import { hsmOf, identityOf, storedIdentity, storeIdentity } from '../../../../support/cloudhsm/attestation-fixtures.ts';
import { administered } from '../../../../support/cloudhsm/cluster-administration.ts';
import { aCluster } from '../../../../support/cloudhsm/cluster-fixtures.ts';
import { makeKey, openSimulated } from '../../../../support/pkcs11/pkcs11-devices.ts';
import { temporaryFolder } from '../../../../support/runner/temporary-folder.ts';

let state = '';
let device: KeyDevice;
const file = (name: string): string => join(state, name);
const rootPath = (): string => file('attestation-root.pem');
const NODES = [
  { id: 3, address: '10.0.2.14' },
  { id: 4, address: '10.0.1.4' },
];

const open = (values: Readonly<Record<string, unknown>> = {}): Promise<KeyDevice> =>
  openSimulated(cloudhsm, { state, nodes: NODES, 'attestation-root': rootPath(), ...values });

/** Making keys for HSMs takes its time: all tests have one cluster, put back to what it was. */
let identity: ClusterIdentity;

beforeAll(async () => {
  state = temporaryFolder();
  device = await open();
  await makeKey(device);
  expect(storedIdentity(state)).toBeNull();
  await attest(await makeKey(device));
  identity = storedIdentity(state) ?? (await identityOf());
});

beforeEach(async () => {
  storeIdentity(state, identity);
  writeFileSync(rootPath(), identity.root);
  await device.close();
  device = await open();
});

afterAll(async () => {
  await device.close();
  rmSync(state, { recursive: true });
});

const attest = async (key: KeyRef, more: Readonly<Record<string, unknown>> = {}) =>
  (await device.perform({ action: 'attest', args: { key, ...more } })).outputs;

const makePair = async (): Promise<Readonly<Record<string, unknown>>> => {
  const args = { purpose: 'signing', 'modulus-bits': 2048, label: 'pair' };
  const call = { action: 'generate-rsa-key-pair', args };
  return (await device.perform({ ...call, expectation: (await device.expect(call, null)).expectation })).outputs;
};

/** Changes what the HSMs sign with. */
const spoil = (hsms: ClusterIdentity['hsms']): void =>
  storeIdentity(state, { ...identity, hsms: { ...identity.hsms, ...hsms } });

describe('attest', () => {
  test('states the same facts about a secret key as the device', async () => {
    const key = await makeKey(device, { attributes: { extractable: false } });
    const { kcv } = await device.read(key);
    expect(await attest(key)).toMatchObject({
      node: 3,
      firmware: (await device.describe()).firmware,
      class: 'secret',
      type: 'aes',
      kcv,
      spki_sha256: '',
      local: true,
      extractable: false,
      never_extractable: true,
      cluster: expect.stringMatching(/^cluster-/),
      chain_sha256: expect.stringMatching(/^[0-9a-f]{64}$/),
    });
  });

  test('asks the HSM that the caller names', async () => {
    const key = await makeKey(device);
    const first = await attest(key);
    const second = await attest(key, { node: 4 });
    expect(second).toMatchObject({ node: 4, handle: first.handle });
    expect(second.chain_sha256).not.toBe(first.chain_sha256);
    await expect(attest(key, { node: 9 })).rejects.toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
  });

  test('gives both halves of a pair the same public key', async () => {
    const pair = await makePair();
    const halves = await Promise.all(
      Object.values(pair)
        .filter((value): value is KeyRef => (value as { kind?: unknown }).kind === 'key')
        .map((half) => attest(half)),
    );
    expect(halves.map((half) => half.class).sort()).toEqual(['private', 'public']);
    expect(new Set(halves.map((half) => half.spki_sha256)).size).toBe(1);
    expect(halves[0]?.spki_sha256).toMatch(/^[0-9a-f]{64}$/);
  });

  test('is still valid under the same root after the cluster was opened again', async () => {
    const key = await makeKey(device);
    const first = await attest(key);
    await device.close();
    device = await open();
    expect(await attest(key)).toEqual(first);
  });

  test('stores the private keys of the HSMs, but not those of the manufacturer', async () => {
    await attest(await makeKey(device));
    const text = JSON.stringify(storedIdentity(state));
    expect(text.match(/BEGIN PRIVATE KEY/g)).toHaveLength(NODES.length);
    expect(readFileSync(rootPath(), 'utf8')).not.toContain('PRIVATE');
  });

  test('is only read by a plan', async () => {
    const key = await makeKey(device);
    expect(await device.preview('attest', [{ key }], null)).toEqual([[]]);
  });
});

describe('attest is refused', () => {
  const failed = { code: 'attestation-failed', outcome: 'not-applied' };

  async function expectFailure(spoilIt: () => void, reason: RegExp): Promise<void> {
    const key = await makeKey(device);
    await expect(attest(key)).resolves.toBeDefined();
    spoilIt();
    await expect(attest(key)).rejects.toMatchObject({ ...failed, message: expect.stringMatching(reason) });
  }

  test("when two HSMs' identities are swapped", async () => {
    await expectFailure(
      () => spoil({ 3: hsmOf(identity, 4), 4: hsmOf(identity, 3) }),
      /HSM 3 .*belongs to another HSM/,
    );
  });

  test("when an HSM signs with another key than its certificate's", async () => {
    const foreign = await identityOf();
    await expectFailure(
      () => spoil({ 3: { ...hsmOf(identity, 3), privateKey: hsmOf(foreign, 3).privateKey } }),
      /was not signed with the key/,
    );
  });

  test('when the intermediate certificate is missing', async () => {
    await expectFailure(
      () => spoil({ 3: { ...hsmOf(identity, 3), chain: hsmOf(identity, 3).chain.slice(0, 1) } }),
      /neither in the chain nor the pinned root/,
    );
  });

  test('when another root is pinned', async () => {
    const foreign: ClusterIdentity = await identityOf();
    await expectFailure(() => writeFileSync(rootPath(), foreign.root), /the pinned root has not signed/);
  });

  test('when no root is pinned, in the plan too', async () => {
    await device.close();
    device = await openSimulated(cloudhsm, { state });
    const key = await makeKey(device);
    expect(await device.preview('attest', [{ key }], null)).toMatchObject([[{ level: 'block' }]]);
    await expect(attest(key)).rejects.toMatchObject({
      code: 'capability-missing',
      hint: expect.stringContaining('attestation-root:'),
    });
  });

  test('when the pinned root is missing, writable by others, or no certificate', async () => {
    const key = await makeKey(device);
    await attest(key);
    chmodSync(rootPath(), 0o622);
    await expect(attest(key)).rejects.toMatchObject({ code: 'file-unsafe' });
    chmodSync(rootPath(), 0o600);
    writeFileSync(rootPath(), 'nonsense');
    await expect(attest(key)).rejects.toMatchObject(failed);
    await device.close();
    device = await open({ 'attestation-root': file('elsewhere.pem') });
    await expect(attest(key)).rejects.toMatchObject({ code: 'file-unreadable' });
    expect(await device.preview('attest', [{ key }], null)).toMatchObject([[{ level: 'block' }]]);
  });

  test('for keys that do not exist or are on another device', async () => {
    const key = await makeKey(device);
    await device.perform({ action: 'delete-key', args: { key } });
    await expect(attest(key)).rejects.toMatchObject({ code: 'key-not-found' });
    const elsewhere: KeyRef = { ...key, locator: { ...key.locator, serial: 'OTHER' } };
    await expect(attest(elsewhere)).rejects.toMatchObject({ code: 'key-not-found' });
  });

  test('on devices whose form of attestation is not known', async () => {
    const cluster = await aCluster();
    const other = await administered(cluster);
    const key = await makeKey(other);
    expect(await other.preview('attest', [{ key }], null)).toMatchObject([[{ level: 'block' }]]);
    await expect(other.perform({ action: 'attest', args: { key } })).rejects.toMatchObject({
      code: 'capability-missing',
    });
    await other.close();
    await cluster.close();
  });
});
