/** A copy in Vault gets the limits of its key whenever they rise, and its automatic rotation at the cut-over. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { callVault, createVaultKey } from '../support/vault/simulated-vault.ts';

function twoVaults(): { fixture: MigrationFixture; source: string; target: string } {
  const fixture = new MigrationFixture(simulated('source', 'vault') + simulated('target', 'vault'));
  fixture.describe('inputs: { allow_lost: hmac }');
  return { fixture, source: join(fixture.dir, 'simulated/source'), target: join(fixture.dir, 'simulated/target') };
}

test('a version that the owner withdraws after the move keeps the old Vault until the copy refuses it too', async () => {
  const { fixture, source, target } = twoVaults();
  const types = ['ed25519', 'aes256-gcm96'];
  for (const type of types) createVaultKey(source, type, 3, { type });
  await fixture.migrate(0);
  const limits = { min_decryption_version: 2, min_encryption_version: 3 };
  for (const type of types) callVault(source, `${type}/config`, limits);
  expect((await fixture.keyferry('check')).stdout).toMatch(
    /(needed +2 objects .* on target, but without the limit.*\n *){2}/,
  );

  await fixture.migrate(0);
  for (const type of types) expect(callVault(target, type)).toMatchObject(limits);
  expect(await fixture.json(0, 'verify', '--all')).toMatchObject({ summary: { different: 0, notCompared: 2 } });

  callVault(source, 'aes256-gcm96/rotate', {});
  expect((await fixture.keyferry('check')).stdout).toMatch(/aes256-gcm96:v4.*set min_decryption_version to 1/);
  const lowered = { min_decryption_version: 1, min_encryption_version: 0 };
  for (const state of [source, target]) callVault(state, 'aes256-gcm96/config', lowered);
  await fixture.migrate(0);
  // A limit that only the copy has takes a version from the applications.
  callVault(target, 'ed25519/config', { min_decryption_version: 3 });
  await fixture.json(5, 'check');
});

test('another key under the name of the copy gets no limit, and proves no withdrawn version', async () => {
  const { fixture, source, target } = twoVaults();
  createVaultKey(source, 'orders', 2);
  await fixture.migrate(0);
  callVault(source, 'orders/config', { min_decryption_version: 2 });
  for (const state of [source, target]) callVault(state, 'orders/rotate', {});
  callVault(source, 'orders/config', { min_decryption_version: 3 });
  expect((await fixture.keyferry('migrate', '--yes')).code).not.toBe(0);
  expect(callVault(target, 'orders')).toMatchObject({ min_decryption_version: 1 });
  const { items } = await fixture.json<{ items: { mayGo: boolean }[] }>(5, 'check', '--items');
  expect(items.map(({ mayGo }) => mayGo)).toEqual([false, false, false]);
});

test('a saved plan starts the rotation of the copy only with the cut-over', async () => {
  const { fixture, source, target } = twoVaults();
  createVaultKey(source, 'orders', 1, { auto_rotate_period: 7200 });
  expect((await fixture.keyferry('migrate', '--out', 'plan.json')).stdout).toMatch(/begin to rotate.*--cut-over/);
  await fixture.migrate(4, 'plan.json');
  expect(callVault(target, 'orders')).toMatchObject({ auto_rotate_period: 0 });
  await fixture.migrate(0, 'plan.json', '--cut-over');
  expect(callVault(target, 'orders')).toMatchObject({ auto_rotate_period: 7200 });
});
