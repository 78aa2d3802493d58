/** Tests masked objects: who can export them, what an import creates, and which clusters accept them. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { CKA, CKM } from '../../../../src/adapters/pkcs11/module/constants.ts';
import type { SimulatedCluster } from '../../../../src/simulators/cluster/cluster.ts';
import {
  aCluster,
  type Client,
  cryptoUser,
  flag,
  isListed,
  logIn,
  makeAes,
  nodeAt,
  officer,
  refusalOf,
  rsaTemplates,
  userId,
} from '../../../support/cloudhsm/cluster-fixtures.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const ALL = Object.values(CKA).filter((type) => type !== CKA.VALUE);

interface Scene {
  readonly cluster: SimulatedCluster;
  readonly client: Client;
  readonly object: bigint;
  readonly handle: number;
}

async function aKey(options: Parameters<typeof aCluster>[0] = {}): Promise<Scene> {
  const cluster = await aCluster(options);
  onTestFinished(() => cluster.close());
  const client = logIn(cluster);
  const label = { type: CKA.LABEL, value: new Uint8Array(Buffer.from('kept')) };
  const object = await makeAes(client, [flag(CKA.EXTRACTABLE, false), label]);
  return { cluster, client, object, handle: cluster.keyHandle(client.session, object) };
}

const shown = ({ module, session }: Client, object: bigint): unknown =>
  module.C_GetAttributeValue(session, object, ALL);

describe('a masked object', () => {
  test('becomes the same key with another handle, even if the key cannot be exported', async () => {
    const { cluster, client, object, handle } = await aKey();
    const masked = cryptoUser(nodeAt(cluster, 1)).extractMasked(handle);
    const { handle: copy, lostSharers } = cluster.insertMasked(client.session, masked);
    expect(lostSharers).toEqual([]);
    expect(copy).not.toBe(handle);
    const inserted = cluster.objectHandle(client.session, copy);
    expect(shown(client, inserted)).toEqual(shown(client, object));
    const encrypted = await Promise.all(
      [object, inserted].map((key) =>
        client.module.encrypt(client.session, { type: CKM.AES_ECB }, key, new Uint8Array(16)),
      ),
    );
    expect(encrypted[1]).toEqual(encrypted[0]);
    expect(cluster.syncCheck()).toEqual([]);
  });

  test('contains no part of the key in plaintext, and is different each time', async () => {
    const { cluster, client } = await aKey();
    const readable = [flag(CKA.SENSITIVE, false), flag(CKA.EXTRACTABLE, true)];
    const object = await makeAes(client, [
      ...readable,
      { type: CKA.LABEL, value: new Uint8Array(Buffer.from('kept')) },
    ]);
    const handle = cluster.keyHandle(client.session, object);
    const [value] = client.module.C_GetAttributeValue(client.session, object, [CKA.VALUE]);
    const session = cryptoUser(nodeAt(cluster, 0));
    const masked = Buffer.from(session.extractMasked(handle));
    expect(value?.value).toHaveLength(32);
    expect(masked.includes(Buffer.from(value?.value ?? []))).toBe(false);
    expect(masked.includes('kept')).toBe(false);
    expect(Buffer.from(session.extractMasked(handle)).equals(masked)).toBe(false);
  });

  test('keeps the owner, shares and attributes from the node that wrote it, whoever inserts it', async () => {
    const { cluster, client, handle } = await aKey();
    for (const node of cluster.nodes) {
      const session = cryptoUser(node);
      session.share(handle, userId(node, 'user5'), true);
      session.setAttribute(handle, CKA.WRAP, Uint8Array.of(0));
    }
    const other = logIn(cluster, 'user5');
    const { handle: copy } = cluster.insertMasked(other.session, officer(nodeAt(cluster, 0)).extractMasked(handle));
    for (const node of cluster.nodes) {
      const info = cryptoUser(node).keyInfo(copy);
      expect([info.owner, info.sharedWith]).toEqual([userId(node, 'user4'), [userId(node, 'user5')]]);
      expect(cryptoUser(node).getAttribute(copy, CKA.WRAP)).toEqual(Uint8Array.of(0));
    }
    expect(isListed(other.module, other.session, cluster.objectHandle(other.session, copy))).toBe(true);
    expect(isListed(client.module, client.session, cluster.objectHandle(client.session, copy))).toBe(true);
  });

  test('keeps the number of approvals that the key needs', async () => {
    const { cluster, client } = await aKey();
    const guard = { quorum: { manage: 2, use: 2 }, users: [userId(nodeAt(cluster, 0), 'user5')] };
    const object = await cluster.createGuarded(client.session, guard, () => makeAes(client));
    const masked = cryptoUser(nodeAt(cluster, 0)).extractMasked(cluster.keyHandle(client.session, object));
    const { handle } = cluster.insertMasked(client.session, masked);
    expect(cryptoUser(nodeAt(cluster, 2)).keyInfo(handle).quorums).toEqual({ manage: 2, use: 2 });
    const copy = cluster.objectHandle(client.session, handle);
    const use = client.module.sign(client.session, { type: CKM.AES_CMAC }, copy, new Uint8Array(16));
    await expect(use).rejects.toThrow('CKR_KEY_FUNCTION_NOT_PERMITTED');
  });

  test('can be each half of a key pair', async () => {
    const { cluster, client } = await aKey();
    const mechanism = { type: CKM.RSA_X9_31_KEY_PAIR_GEN };
    const pair = await client.module.C_GenerateKeyPair(client.session, mechanism, ...rsaTemplates());
    for (const half of [pair.publicKey, pair.privateKey]) {
      const masked = cryptoUser(nodeAt(cluster, 0)).extractMasked(cluster.keyHandle(client.session, half));
      const { handle } = cluster.insertMasked(client.session, masked);
      expect(shown(client, cluster.objectHandle(client.session, handle))).toEqual(shown(client, half));
    }
  });
});

describe('writing a masked object', () => {
  test('is allowed for the owner and officers, but not for users of a shared key', async () => {
    const { cluster, handle } = await aKey();
    const node = nodeAt(cluster, 0);
    cryptoUser(node).share(handle, userId(node, 'user5'), true);
    expect(refusalOf(() => cryptoUser(node, 'user5').extractMasked(handle))).toBe('access-denied 0xc6');
    expect(refusalOf(() => officer(node).extractMasked(handle))).toBe('not refused');
    expect(refusalOf(() => officer(node).extractMasked(4711))).toBe('no-such-key 0xa8');
  });

  test('is refused for session keys', async () => {
    const { cluster, client } = await aKey();
    const object = await makeAes(client, [flag(CKA.TOKEN, false)]);
    const handle = cluster.keyHandle(client.session, object);
    expect(refusalOf(() => cryptoUser(nodeAt(cluster, 0)).extractMasked(handle))).toBe('key-of-session');
  });
});

describe('inserting a masked object', () => {
  test('works in a clone of the cluster, but not in another cluster', async () => {
    const folder = folderOfTest();
    const original = join(folder, 'original');
    const { cluster, client } = await aKey({ stateDir: original });
    const clone = join(folder, 'clone');
    cpSync(original, clone, { recursive: true });
    const later = await makeAes(client);
    const masked = cryptoUser(nodeAt(cluster, 0)).extractMasked(cluster.keyHandle(client.session, later));
    const cloned = await aCluster({ stateDir: clone });
    onTestFinished(() => cloned.close());
    const there = logIn(cloned);
    const { handle: copy } = cloned.insertMasked(there.session, masked);
    expect(cryptoUser(nodeAt(cloned, 0)).keyInfo(copy).owner).toBe(userId(nodeAt(cloned, 0), 'user4'));
    const { cluster: foreign, client: stranger } = await aKey();
    expect(refusalOf(() => foreign.insertMasked(stranger.session, masked))).toBe('masked-object');
  });

  test('is refused if it was cut, changed or has another format', async () => {
    const { cluster, client, handle } = await aKey();
    const masked = cryptoUser(nodeAt(cluster, 0)).extractMasked(handle);
    const insert = (bytes: Uint8Array): string => refusalOf(() => cluster.insertMasked(client.session, bytes));
    expect(insert(masked.subarray(0, -1))).toBe('masked-object');
    for (const at of [0, 30, masked.length - 1]) {
      expect(insert(masked.map((byte, place) => (place === at ? byte ^ 1 : byte)))).toBe('masked-object');
    }
    expect(insert(new Uint8Array())).toBe('masked-object');
    expect(client.module.findObjects(client.session, [])).toHaveLength(1);
  });

  test('is refused if the cluster has a key with the same id, or if the owner no longer exists', async () => {
    const { cluster, client } = await aKey();
    const id = { type: CKA.ID, value: Uint8Array.of(7) };
    const object = await makeAes(client, [id]);
    const masked = cryptoUser(nodeAt(cluster, 0)).extractMasked(cluster.keyHandle(client.session, object));
    expect(refusalOf(() => cluster.insertMasked(client.session, masked))).toBe('key-id');
    for (const handle of client.module.findObjects(client.session, []))
      client.module.C_DestroyObject(client.session, handle);
    expect(refusalOf(() => cluster.insertMasked(client.session, masked))).toBe('not refused');
    for (const handle of client.module.findObjects(client.session, []))
      client.module.C_DestroyObject(client.session, handle);
    const other = logIn(cluster, 'user5');
    for (const node of cluster.nodes) officer(node).deleteUser('CU', 'user4');
    expect(refusalOf(() => cluster.insertMasked(client.session, masked))).toBe('session-closed');
    expect(refusalOf(() => cluster.insertMasked(other.session, masked))).toBe('no-such-user 0xce');
  });

  test('leaves out users who no longer exist, and names them', async () => {
    const { cluster, client, handle } = await aKey();
    for (const node of cluster.nodes) cryptoUser(node).share(handle, userId(node, 'user5'), true);
    const masked = cryptoUser(nodeAt(cluster, 0)).extractMasked(handle);
    for (const node of cluster.nodes) officer(node).deleteUser('CU', 'user5');
    const inserted = cluster.insertMasked(client.session, masked);
    expect(inserted.lostSharers).toEqual(['user5']);
    expect(cryptoUser(nodeAt(cluster, 0)).keyInfo(inserted.handle).sharedWith).toEqual([]);
  });
});
