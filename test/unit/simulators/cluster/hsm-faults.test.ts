import { expect, test, vi } from 'vitest';
import { CKM, CKR, CKU } from '../../../../src/adapters/pkcs11/module/constants.ts';
import type { SimulatedCluster } from '../../../../src/simulators/cluster/cluster.ts';
import type { HsmFault } from '../../../../src/simulators/cluster/hsm-fault-plan.ts';
import { aCluster, type Client, isListed, makeAes, PASSWORD } from '../../../support/cloudhsm/cluster-fixtures.ts';

/** Longer than any test takes, so that nothing comes back by itself. */
const ms = 3_600_000;

function logIn(cluster: SimulatedCluster, faults: readonly HsmFault[]): Client {
  const module = cluster.module({ hsmFaults: { faults } });
  module.C_Initialize();
  const session = module.C_OpenSession(module.C_GetSlotList(true)[0] ?? -1n);
  module.C_Login(session, CKU.USER, `user4:${PASSWORD}`);
  return { module, session };
}

/** Moves only the time of day, which decides when HSMs come back. */
function later(): void {
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + ms });
}

test('the HSM that creates the second key stops answering, and comes back with all keys', async () => {
  const cluster = await aCluster();
  const client = logIn(cluster, [{ kind: 'lost', nth: 2, ms }]);
  await makeAes(client);
  expect(cluster.syncCheck()).toEqual([]);
  const key = await makeAes(client);
  expect(cluster.nodes.map(({ isUp }) => isUp)).toEqual([false, true, true]);
  expect(isListed(client.module, client.session, key)).toBe(true);
  try {
    later();
    expect(cluster.nodes.map(({ isUp }) => isUp)).toEqual([true, true, true]);
    expect(cluster.syncCheck()).toEqual([]);
  } finally {
    vi.useRealTimers();
  }
});

test('a key whose copies are late is on one HSM, and cannot be used until it is on two', async () => {
  const cluster = await aCluster();
  const client = logIn(cluster, [{ kind: 'late-copies', nth: 1, ms }]);
  const key = await makeAes(client);
  const handle = cluster.keyHandle(client.session, key);
  const nodes = { 3: 'present', 4: 'absent', 5: 'absent' };
  expect(cluster.syncCheck()).toEqual([{ what: 'keys', subject: `key ${handle}`, nodes }]);
  const encrypt = () => client.module.encrypt(client.session, { type: CKM.AES_ECB }, key, new Uint8Array(16));
  await expect(encrypt()).rejects.toMatchObject({ value: CKR.FUNCTION_FAILED });
  try {
    later();
    expect(await encrypt()).toHaveLength(16);
    expect(cluster.syncCheck()).toEqual([]);
  } finally {
    vi.useRealTimers();
  }
});

test('a cluster does not lose its last HSM', async () => {
  const cluster = await aCluster({ nodes: [{ id: 3, address: '10.0.2.14' }], checksAvailability: false });
  const client = logIn(cluster, [{ kind: 'lost', ms }]);
  expect(isListed(client.module, client.session, await makeAes(client))).toBe(true);
});
