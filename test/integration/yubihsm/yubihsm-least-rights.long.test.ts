/**
 * Tests the capabilities that the manual lists for an authentication key. Each playbook runs with these
 * capabilities, and fails if any one of them is missing.
 */
import { describe, expect, it } from 'vitest';
import type { CapabilityName } from '../../../src/adapters/yubihsm/wire/capabilities.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import { planOf, runPlan } from '../../support/engine/engine-harness.ts';
import { everyNth } from '../../support/runner/sizes.ts';
import { documentedRights, type LoginRights, putLoginKey } from '../../support/yubihsm/yubihsm-login-key.ts';
import {
  newYubiFixture,
  openYubiRoute,
  type YubiFixture,
  yubiPlaybook,
} from '../../support/yubihsm/yubihsm-route-fixture.ts';

const OF_KEYS: readonly CapabilityName[] = [
  'exportable-under-wrap',
  'sign-ecdsa',
  'encrypt-ecb',
  'decrypt-ecb',
  'encrypt-cbc',
  'decrypt-cbc',
];

/** Creates authentication key 2 with these capabilities, and one key of each kind that can be moved. */
async function fixtureWith(rights: LoginRights): Promise<YubiFixture> {
  const fixture = await newYubiFixture(async (token) => {
    const common = { label: 'payments-1', extractable: true };
    await token.perform({ action: 'generate-ec-key-pair', args: { ...common, curve: 'P-256' } });
    await token.perform({ action: 'generate-key', args: { ...common, type: 'aes', bits: 256 } });
  });
  await putLoginKey(fixture.state('token'), rights, OF_KEYS);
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

describe.each(everyNth(3, ['yubihsm-to-kms', 'yubihsm-to-kms-symmetric', 'external-cmk']))('%s', (name) => {
  const rights = documentedRights(name);

  it('runs with the documented capabilities', async () => {
    expect(await failureOf(await fixtureWith(rights), name)).toBe(null);
  });

  it('does not run if any one of them is missing', async () => {
    for (const lacking of rights.capabilities) {
      const capabilities = rights.capabilities.filter((each) => each !== lacking);
      const failure = await failureOf(await fixtureWith({ ...rights, capabilities }), name);
      expect([lacking, failure]).toEqual([lacking, expect.any(String)]);
    }
  });
});
