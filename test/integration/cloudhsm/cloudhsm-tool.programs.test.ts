/**
 * Tests a cluster with both real drivers at the same time: a PKCS#11 module in its device host, and a program that
 * answers like cloudhsm-cli.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { KeyDevice, OpenContext } from '../../../src/device/adapter.ts';
import type { KeyRef } from '../../../src/primitives/keys/key-record.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { openDevice } from '../../support/engine/adapters.ts';
import { makeSoftHsmToken } from '../../support/modules/softhsm.ts';
import { makeKey, openContext } from '../../support/pkcs11/pkcs11-devices.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

const PINS: Readonly<Record<string, string>> = { 'admin-pin': 'officer1:password-1' };

/** The test knows the key only after the device has created it, so the program reads it from a file. */
const PROGRAM = `#!${process.execPath}
const { readFileSync, writeFileSync } = require('node:fs');
const { join } = require('node:path');
const file = join(__dirname, 'cluster.json');
const cluster = JSON.parse(readFileSync(file, 'utf8'));
const args = process.argv.slice(2).join(' ');
const answer = (error_code, data) => console.log(JSON.stringify({ error_code, data }));
const user = (username, role) => ({ username, role, locked: 'false', mfa: [], quorum: [], 'cluster-coverage': 'full' });
if (args === 'user list') {
  answer(0, { users: [user('officer1', 'admin'), ...cluster.users.map((name) => user(name, 'crypto-user'))] });
} else if (args.startsWith('key list')) {
  answer(0, { matched_keys: cluster.keys, total_key_count: cluster.keys.length, returned_key_count: cluster.keys.length });
} else if (args.startsWith('key share')) {
  cluster.keys[0]['key-info']['shared-users'].push({ username: 'user5', 'key-coverage': 'full' });
  writeFileSync(file, JSON.stringify(cluster));
  answer(0, { message: 'Key shared successfully' });
} else if (args.startsWith('user create')) {
  answer(1, 'Quorum approval is required for this operation');
} else answer(1, 'unknown command');
`;

interface Fixture {
  readonly device: KeyDevice;
  know(keys: readonly unknown[]): void;
}

async function aFixture(more: Readonly<Record<string, unknown>> = {}): Promise<Fixture> {
  const folder = folderOfTest();
  const know = (keys: readonly unknown[]) =>
    writeFileSync(join(folder, 'cluster.json'), JSON.stringify({ users: ['user4', 'user5'], keys }));
  know([]);
  const tool = join(folder, 'cloudhsm-cli');
  writeFileSync(tool, PROGRAM, { mode: 0o700 });
  const token = makeSoftHsmToken({ label: 'cluster', pin: 'user4:password-1' });
  vi.stubEnv('SOFTHSM2_CONF', token.conf);
  const values = {
    module: token.module,
    token: token.token,
    pin: { env: 'PIN' },
    'admin-pin': { env: 'ADMIN_PIN' },
    capabilities: { 'settle-reads': 1 },
    tool,
    ...more,
  };
  const context: OpenContext = {
    ...openContext(),
    secret: async (setting) => new Secret(PINS[setting] ?? token.pin),
  };
  const device = await openDevice({ name: 'cluster', adapter: 'cloudhsm', driver: 'pkcs11', values }, context);
  onTestFinished(() => device.close());
  return { device, know };
}

const listed = ({ locator }: KeyRef): unknown => ({
  'key-reference': '0x0000000000040001',
  'key-info': {
    'key-owners': [{ username: 'user4', 'key-coverage': 'full' }],
    'shared-users': [],
    'key-quorum-values': { 'manage-key-quorum-value': 0, 'use-key-quorum-value': 0 },
    'cluster-coverage': 'full',
  },
  attributes: {
    'key-type': 'aes',
    class: 'secret-key',
    id: `0x${locator.id}`,
    label: Buffer.from(locator.label, 'hex').toString('utf8'),
  },
});

describe('a cluster with a PKCS#11 module and cloudhsm-cli', () => {
  it('creates a key with the module and shares it with the tool', async () => {
    const { device, know } = await aFixture();
    const key = await makeKey(device, { label: 'shared' });
    know([listed(key)]);
    const share = { action: 'share-key', args: { key, username: 'user5' } };
    expect(await device.reconcile(share, null)).toEqual({ state: 'absent' });
    await device.perform(share);
    expect(await device.reconcile(share, null)).toMatchObject({ state: 'done' });
    expect((await device.perform({ action: 'key-info', args: { key } })).outputs).toMatchObject({
      reference: '0x0000000000040001',
      owner: 'user4',
      shared_with: ['user5'],
    });
    expect((await device.perform({ action: 'sync-check', args: {} })).outputs).toMatchObject({ in_sync: true });
    await device.perform({ action: 'delete-key', args: { key } });
  });

  it('passes on a refusal of the tool, and reports that nothing changed', async () => {
    const { device } = await aFixture();
    const args = { username: 'auditor', role: 'crypto-user', password: new Secret('correct-horse') };
    const { expectation } = await device.expect({ action: 'create-user', args }, null);
    await expect(device.perform({ action: 'create-user', args, expectation })).rejects.toMatchObject({
      code: 'device-refused',
      outcome: 'not-applied',
      native: { name: 'Quorum approval is required for this operation' },
    });
  });

  it('blocks repairs, and blocks administration if the tool is missing', async () => {
    const { device } = await aFixture();
    expect((await device.preview('sync-repair', [{}], null))[0]).toMatchObject([{ level: 'block' }]);
    const { device: bare } = await aFixture({ tool: '/nonexistent/cloudhsm-cli' });
    const key = await makeKey(bare);
    for (const action of ['list-users', 'share-key', 'set-attribute']) {
      const args = { key, username: 'user5', name: 'wrap', value: false };
      expect((await bare.preview(action, [args], null))[0]).toMatchObject([{ level: 'block' }]);
      await expect(bare.perform({ action, args })).rejects.toMatchObject({ code: 'capability-missing' });
    }
  });
});
