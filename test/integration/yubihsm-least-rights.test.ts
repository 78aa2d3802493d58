/**
 * Tests the capabilities that docs/2-move/yubihsm.md lists for an authentication key. Each playbook runs with these
 * capabilities, and fails if any one of them is missing.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { staticKeysFromPassword } from '../../src/adapters/yubihsm/session/login.ts';
import { ALGORITHM } from '../../src/adapters/yubihsm/wire/algorithms.ts';
import { ByteWriter, labelOf } from '../../src/adapters/yubihsm/wire/bytes.ts';
import { capabilityMask, isCapabilityName } from '../../src/adapters/yubihsm/wire/capabilities.ts';
import { writeObjectHeader } from '../../src/adapters/yubihsm/wire/objects.ts';

import { KeyferryError } from '../../src/errors/keyferry-error.ts';
import { openSimulatedYubiHsm } from '../../src/simulators/yubihsm/simulated-yubihsm.ts';
import { planOf, runPlan } from '../support/engine-harness.ts';
import { DeviceClient } from '../support/yubihsm-device-client.ts';
import { newYubiFixture, openYubiRoute, type YubiFixture, yubiPlaybook } from '../support/yubihsm-route-fixture.ts';

/** The capabilities in the playbook's row of the table. The word `those` stands for the row before it. */
function documented(playbook: string): readonly string[] {
  const text = readFileSync(join(import.meta.dirname, '../../docs/2-move/yubihsm.md'), 'utf8');
  const rows = [...text.matchAll(/^\| ([a-z-]+) \| ([a-z, -]+) \|$/gm)].map(([, name = '', list = '']) => ({
    name,
    list,
  }));
  const at = rows.findIndex(({ name }) => name === playbook);
  const names = rows[at]?.list.split(', ') ?? [];
  const before = rows[at - 1]?.name ?? '';
  return names.flatMap((name) => (name === 'those' ? documented(before) : [name]));
}

const DELEGATED = [
  ...[
    'exportable-under-wrap',
    'export-wrapped',
    'sign-ecdsa',
    'encrypt-ecb',
    'decrypt-ecb',
    'encrypt-cbc',
    'decrypt-cbc',
  ],
].filter(isCapabilityName);

/** Creates authentication key 2 with these capabilities, and one key of each kind that can be moved. */
async function fixtureWith(names: readonly string[]): Promise<YubiFixture> {
  const fixture = await newYubiFixture(async (token) => {
    const common = { label: 'payments-1', extractable: true };
    await token.perform({ action: 'generate-ec-key-pair', args: { ...common, curve: 'P-256' } });
    await token.perform({ action: 'generate-key', args: { ...common, type: 'aes', bits: 256 } });
  });
  const device = await openSimulatedYubiHsm({ stateDir: fixture.state('token') });
  const client = await DeviceClient.open(device);
  const { enc, mac } = await staticKeysFromPassword('password');
  const writer = new ByteWriter();
  writeObjectHeader(writer, {
    id: 2,
    label: labelOf('keyferry'),
    domains: 0xffff,
    capabilities: capabilityMask(names.filter(isCapabilityName)),
    algorithm: ALGORITHM['aes128-yubico-authentication'],
  });
  await client.call('put-authentication-key', writer.u64(capabilityMask(DELEGATED)).bytes(enc).bytes(mac).toBytes());
  await device.close();
  return fixture;
}

/** Returns null if the run succeeds, and otherwise the reason for the failure. */
async function failureOf(fixture: YubiFixture, name: string): Promise<string | null> {
  const playbook = yubiPlaybook(name);
  const opened = await openYubiRoute(fixture, { 'authentication-key': '0002' });
  try {
    const plan = await planOf(opened, playbook);
    const { state, counts, leftovers, error } = await runPlan(fixture, plan, { playbook, opened });
    // Keys that the plan blocks are not moved.
    const isMoved = counts.migrated === (playbook.over === null ? 0 : 1);
    const isClean = state === 'done' && isMoved && leftovers.length === 0;
    return isClean ? null : (error?.message ?? JSON.stringify({ state, counts, leftovers }));
  } catch (error) {
    if (error instanceof KeyferryError) return error.message;
    throw error;
  } finally {
    await opened.close();
  }
}

describe.each(['yubihsm-to-kms', 'yubihsm-to-kms-symmetric', 'external-cmk'])('%s', (name) => {
  it('runs with the documented capabilities', async () => {
    const names = documented(name);
    expect(names.filter((each) => !isCapabilityName(each))).toEqual([]);
    expect(names.length).toBeGreaterThan(3);
    expect(await failureOf(await fixtureWith(names), name)).toBe(null);
  });

  it('does not run if any one of them is missing', async () => {
    const names = documented(name);
    for (const lacking of names) {
      const failure = await failureOf(await fixtureWith(names.filter((each) => each !== lacking)), name);
      expect([lacking, failure]).toEqual([lacking, expect.any(String)]);
    }
  });
});
