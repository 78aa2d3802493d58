/**
 * Tests that a key which the playbook external-cmk has escrowed can replace the original: KMS accepts it as the same
 * material, and refuses any other key.
 */

import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ALGORITHM } from '../../src/adapters/yubihsm/wire/algorithms.ts';
import { capabilityNames } from '../../src/adapters/yubihsm/wire/capabilities.ts';
import type { KeyDevice } from '../../src/device/adapter.ts';
import { withDefaultPrefix } from '../support/cli/sample-prefix.ts';
import { journalOf } from '../support/engine/engine-harness.ts';
import { keysInKms } from '../support/kms/kms-route-oracle.ts';
import {
  labelOf,
  newYubiFixture,
  objectsOn,
  openYubiRoute,
  runYubiRoute,
  type YubiFixture,
  yubiPlaybook,
  yubiPlaybookOf,
} from '../support/yubihsm/yubihsm-route-fixture.ts';

const PLAYBOOK = yubiPlaybook('external-cmk');

async function expectMade(fixture: YubiFixture): Promise<void> {
  const [escrow, ...others] = await objectsOn(fixture, 'token');
  expect(others).toEqual([]);
  if (escrow === undefined) throw new Error('nothing is escrowed');
  expect([labelOf(escrow), escrow.algorithm, escrow.material.length]).toEqual(['aws-cmk', ALGORITHM.aes256, 32]);
  expect(capabilityNames(escrow.capabilities)).toContain('exportable-under-wrap');
  const print = createHash('sha256').update(escrow.material).digest('hex');
  expect(await keysInKms(fixture.state('account'))).toMatchObject([
    { state: 'Enabled', spec: 'SYMMETRIC_DEFAULT', label: 'aws-cmk', aliases: ['alias/aws-cmk'], print },
  ]);
}

const DONE = { state: 'done', exitCode: 0, error: null, leftovers: [] };

/** kms-reimport with the devices and the inputs that the documentation gives for this. */
function reimport(): string {
  return withDefaultPrefix(
    readFileSync(join(import.meta.dirname, '../../playbooks/kms-reimport.yaml'), 'utf8'),
    'aws-cmk',
  )
    .replaceAll('cluster', 'token')
    .replace('token: key-source', 'token: yubihsm')
    .replace('do: token.wrap-secret-key', 'do: token.wrap-secret-key\n        exposes: plaintext')
    .replace('default: alias/keyferry/', 'default: alias/')
    .replace('default: ask', 'default: never');
}

async function deleteMaterial(fixture: YubiFixture): Promise<string> {
  const opened = await openYubiRoute(fixture);
  const { device } = opened.bound.get('account') ?? {};
  if (device === undefined) throw new Error('no account');
  const { outputs } = await device.perform({ action: 'find-key', args: { alias: 'alias/aws-cmk' } });
  const before = await device.perform({ action: 'describe-key', args: { key: outputs.key } });
  await device.perform({ action: 'delete-imported-material', args: { key: outputs.key } });
  await opened.close();
  return String(before.outputs.key_material_id);
}

it('an escrowed key can be imported again after KMS lost the material, and KMS accepts it as the same', async () => {
  const fixture = await newYubiFixture(async () => undefined);
  expect(await runYubiRoute(fixture, PLAYBOOK)).toMatchObject(DONE);
  const materialId = await deleteMaterial(fixture);
  expect(materialId).toMatch(/^[0-9a-f]{64}$/);
  expect(await keysInKms(fixture.state('account'))).toMatchObject([{ state: 'PendingImport' }]);
  const result = await runYubiRoute(fixture, yubiPlaybookOf('reimport-escrow.yaml', reimport()));
  expect(result).toMatchObject({ ...DONE, counts: { total: 1, migrated: 1 } });
  await expectMade(fixture);
  const { entries } = await journalOf(fixture, result.run);
  const ids = entries.flatMap(({ entry }) =>
    entry.kind === 'outcome' && entry.outputs?.key_material_id !== undefined ? [entry.outputs.key_material_id] : [],
  );
  expect(ids).toEqual([materialId]);
});

it('an escrowed key is refused by KMS if it is a different one', async () => {
  const fixture = await newYubiFixture(async () => undefined);
  expect(await runYubiRoute(fixture, PLAYBOOK)).toMatchObject(DONE);
  await deleteMaterial(fixture);
  const opened = await openYubiRoute(fixture);
  const { device } = opened.bound.get('token') ?? {};
  if (device === undefined) throw new Error('no token');
  await device.perform({ action: 'delete-key', args: { key: await escrowed(device) } });
  await device.perform({
    action: 'generate-key',
    args: { type: 'aes', bits: 256, label: 'aws-cmk', extractable: true },
  });
  await opened.close();
  const result = await runYubiRoute(fixture, yubiPlaybookOf('reimport-escrow.yaml', reimport()));
  expect(result.counts).toMatchObject({ migrated: 0, failed: 1 });
  expect(await keysInKms(fixture.state('account'))).toMatchObject([{ state: 'PendingImport', print: 'none' }]);
});

async function escrowed(device: KeyDevice): Promise<unknown> {
  const { outputs } = await device.perform({ action: 'find-keys', args: { label: 'aws-cmk' } });
  const [escrow] = outputs.keys as readonly unknown[];
  return escrow;
}
