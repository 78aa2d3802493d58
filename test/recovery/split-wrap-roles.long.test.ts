/**
 * Tests the playbook split-wrap-roles with a wrong user. It gives one user the right to wrap, and another user the
 * right to unwrap.
 */
import { describe, expect, it } from 'vitest';
import type { KeyRecord } from '../../src/primitives/keys/key-record.ts';
import { ClusterFixture } from '../support/cloudhsm/cluster-run-fixture.ts';

const ROLES = {
  owner: { user: 'crypto_user3' },
  wrapper: { user: 'crypto_user5' },
  unwrapper: { user: 'crypto_user4' },
};

async function keysOf(fixture: ClusterFixture, role: keyof typeof ROLES): Promise<KeyRecord[]> {
  const { device } = await fixture.open(role, ROLES[role]);
  try {
    const found: KeyRecord[] = [];
    for await (const records of device.inventory({})) found.push(...records);
    return found.sort((one, other) => one.label.localeCompare(other.label));
  } finally {
    await device.close();
  }
}

describe('split-wrap-roles', () => {
  it('fails if the user who should be refused does not have the key', async () => {
    const fixture = new ClusterFixture({
      playbook: 'split-wrap-roles.yaml',
      roles: { ...ROLES, wrapper: ROLES.unwrapper },
    });
    // The wrapping copy is shared with crypto_user5, but the device that should be refused logs in as crypto_user4.
    expect(await fixture.run()).toMatchObject({ state: 'failed', exitCode: 1, error: { code: 'key-not-found' } });
    const left = (await keysOf(fixture, 'owner')).map(({ label }) => label);
    expect(left).toEqual(['split-unwrap-only', 'split-wrap-only']);
  });
});
