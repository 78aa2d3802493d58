/**
 * Tests keys that need approvals before they can be used. Each approved token allows one use. Also tests on how many
 * HSMs a new key must exist.
 */
import { describe, expect, test } from 'vitest';
import { CLOUDHSM_CKM } from '../../../../src/adapters/cloudhsm/profile.ts';
import { CKA, CKM, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import type { KeyService, SimulatedCluster, TokenApproval } from '../../../../src/simulators/cluster/cluster.ts';
import {
  aCluster,
  aSigner,
  type Client,
  cryptoUser,
  flag,
  logIn,
  makeAes,
  nodeAt,
  officer,
  PASSWORD,
  refusalOf,
  register,
  rsaTemplates,
  signed,
  userId,
} from '../../../support/cloudhsm/cluster-fixtures.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const WRAP = { type: CLOUDHSM_CKM.AES_KEY_WRAP_ZERO_PAD };
const CMAC = { type: CKM.AES_CMAC };
const ECB = { type: CKM.AES_ECB };
const BLOCK = new Uint8Array(16);
const signers = { user4: aSigner(), user5: aSigner(), officer1: aSigner() };

interface Guarded {
  readonly cluster: SimulatedCluster;
  readonly owner: Client;
  readonly object: bigint;
  readonly handle: number;
}

/** A key of user4, shared with user5, that wants both; both have quorum keys. */
async function aGuardedKey(quorum = { manage: 2, use: 2 }): Promise<Guarded> {
  const cluster = await aCluster();
  for (const node of cluster.nodes) {
    register(cryptoUser(node), 'user4', signers.user4);
    register(cryptoUser(node, 'user5'), 'user5', signers.user5);
    register(officer(node), 'officer1', signers.officer1);
  }
  const owner = logIn(cluster);
  const guard = { quorum, users: [userId(nodeAt(cluster, 0), 'user5')] };
  const object = await cluster.createGuarded(owner.session, guard, () =>
    makeAes(owner, [flag(CKA.EXTRACTABLE, true), flag(CKA.ENCRYPT, true)]),
  );
  return { cluster, owner, object, handle: cluster.keyHandle(owner.session, object) };
}

const by = (name: 'user4' | 'user5' | 'officer1', file: Uint8Array): TokenApproval => ({
  user: name,
  type: name === 'officer1' ? 'CO' : 'CU',
  signature: signed(signers[name], file),
});

/**
 * On every HSM: requested by user4 and approved by both, unless told otherwise. The session stays open, because the
 * token ends with it.
 */
function approve(
  { cluster, handle }: Guarded,
  service: KeyService,
  approvers: readonly ('user4' | 'user5')[] = ['user4', 'user5'],
): Uint8Array {
  const sessions = cluster.nodes.map((node) => node.login('CU', 'user4', PASSWORD, 'sdk5'));
  const file = new Uint8Array(Buffer.concat(sessions.map((session) => session.requestKeyToken(service, handle).bytes)));
  for (const session of sessions) {
    session.approveToken(
      file,
      approvers.map((name) => by(name, file)),
    );
  }
  return file;
}

async function refused(promise: Promise<unknown>): Promise<string> {
  return await promise.then(
    () => 'not refused',
    (error: { name: string; value?: number }) =>
      error.value === undefined ? error.name : `0x${error.value.toString(16)}`,
  );
}

describe('a key with a quorum', () => {
  test('is shared on every HSM from the start and shows how many approvals it needs', async () => {
    const { cluster, handle } = await aGuardedKey();
    for (const node of cluster.nodes) {
      expect(cryptoUser(node).keyInfo(handle)).toMatchObject({
        quorum: 2,
        quorums: { manage: 2, use: 2 },
        sharedWith: [userId(node, 'user5')],
      });
    }
    expect(cluster.syncCheck()).toEqual([]);
  });

  test('keeps its quorum in the state folder', async () => {
    const stateDir = folderOfTest();
    const first = await aCluster({ stateDir });
    const owner = logIn(first);
    const guard = { quorum: { manage: 2, use: 2 }, users: [userId(nodeAt(first, 0), 'user5')] };
    const handle = first.keyHandle(
      owner.session,
      await first.createGuarded(owner.session, guard, () => makeAes(owner)),
    );
    await first.close();
    const again = await aCluster({ stateDir });
    expect(cryptoUser(nodeAt(again, 1)).keyInfo(handle).quorum).toBe(2);
    await again.close();
  });

  test('neither wraps nor leaves without approval, but it encrypts, and its owner can delete it', async () => {
    const { cluster, owner, object, handle } = await aGuardedKey();
    const { module, session } = owner;
    const other = await makeAes(owner, [flag(CKA.EXTRACTABLE, true)]);
    const code = `0x${CKR.KEY_FUNCTION_NOT_PERMITTED.toString(16)}`;
    expect(await module.encrypt(session, ECB, object, BLOCK)).toHaveLength(16);
    expect(await refused(module.C_WrapKey(session, WRAP, object, other))).toBe(code);
    expect(await refused(module.C_WrapKey(session, WRAP, other, object))).toBe(code);
    const user5 = logIn(cluster, 'user5');
    const shared = cluster.objectHandle(user5.session, handle);
    expect(await refused(user5.module.sign(user5.session, CMAC, shared, BLOCK))).toBe(code);
    const node = nodeAt(cluster, 0);
    const mine = cryptoUser(node);
    expect(refusalOf(() => mine.share(handle, userId(node, 'user5'), false))).toBe('RET_MXN_AUTH_FAILED');
    expect(refusalOf(() => mine.setAttribute(handle, CKA.WRAP, Uint8Array.of(0)))).toBe('RET_MXN_AUTH_FAILED');
    module.C_DestroyObject(session, object);
    expect(refusalOf(() => mine.keyInfo(handle))).toBe('no-such-key 0xa8');
  });

  test('can be used once with an approved token, for the purpose of the token', async () => {
    const guarded = await aGuardedKey();
    const { cluster, owner, object, handle } = guarded;
    const { module, session } = owner;
    approve(guarded, 'key-usage');
    const sign = () => module.sign(session, CMAC, object, BLOCK);
    const manage = [{ handle, service: 'key-management' }] as const;
    const use = [{ handle, service: 'key-usage' }] as const;
    expect(await refused(cluster.withApproval(session, manage, sign))).toBe('RET_MXN_AUTH_FAILED');
    expect(await cluster.withApproval(session, use, sign)).toHaveLength(16);
    expect(await refused(cluster.withApproval(session, use, sign))).toBe('RET_MXN_AUTH_FAILED');
    expect(cluster.nodes.flatMap((node) => node.quorumTokens())).toEqual([]);
    expect(await refused(sign())).toBe(`0x${CKR.KEY_FUNCTION_NOT_PERMITTED.toString(16)}`);
  });

  test('can be shared once and changed once for each token and HSM', async () => {
    const guarded = await aGuardedKey();
    const { cluster, handle } = guarded;
    approve(guarded, 'key-management');
    const node = nodeAt(cluster, 0);
    const session = cryptoUser(node);
    session.setAttribute(handle, CKA.WRAP, Uint8Array.of(0));
    expect(refusalOf(() => session.setAttribute(handle, CKA.UNWRAP, Uint8Array.of(0)))).toBe('RET_MXN_AUTH_FAILED');
    approve(guarded, 'key-management');
    session.share(handle, userId(node, 'user5'), false);
    expect(session.keyInfo(handle).sharedWith).toEqual([]);
  });

  test('counts only signatures of crypto users who have the key, and each user once', async () => {
    const guarded = await aGuardedKey();
    const { cluster, handle } = guarded;
    for (const node of cluster.nodes) officer(node).createUser('CU', 'user6', PASSWORD);
    const node = nodeAt(cluster, 0);
    const session = node.login('CU', 'user4', PASSWORD, 'sdk5');
    const { bytes } = session.requestKeyToken('key-usage', handle);
    const give = (...approvals: TokenApproval[]) => refusalOf(() => session.approveToken(bytes, approvals));
    expect(give(by('officer1', bytes))).toBe('approver-type');
    expect(give({ ...by('user5', bytes), user: 'user6' })).toBe('approver-unknown');
    expect(give({ ...by('user5', bytes), user: 'user4' })).toBe('signature-invalid');
    expect(give(by('user5', bytes), by('user5', bytes))).toBe('approver-twice');
    expect(give(by('user5', bytes))).toBe('not refused');
    // One of two is not enough.
    const use = [{ handle, service: 'key-usage' }] as const;
    const owner = guarded.owner;
    const encrypt = () => owner.module.encrypt(owner.session, ECB, guarded.object, BLOCK);
    expect(await refused(cluster.withApproval(owner.session, use, encrypt))).toBe('RET_MXN_AUTH_FAILED');
  });

  test('accepts only a token of the same user, and no officer approves for a crypto user', async () => {
    const guarded = await aGuardedKey();
    const { cluster, handle } = guarded;
    const node = nodeAt(cluster, 0);
    const session = node.login('CU', 'user4', PASSWORD, 'sdk5');
    const { bytes } = session.requestKeyToken('key-management', handle);
    const approvals = [by('user4', bytes), by('user5', bytes)];
    expect(refusalOf(() => cryptoUser(node, 'user5').approveToken(bytes, approvals))).toBe('token-unknown');
    expect(refusalOf(() => officer(node).approveToken(bytes, approvals))).toBe('token-unknown');
    session.approveToken(bytes, approvals);
    expect(refusalOf(() => cryptoUser(node, 'user5').setAttribute(handle, CKA.WRAP, Uint8Array.of(0)))).toBe(
      'access-denied 0xc6',
    );
    const admin = officer(node);
    admin.setMValue(3, 2);
    const users = admin.requestToken(3);
    expect(refusalOf(() => session.approveToken(users.bytes, [by('officer1', users.bytes)]))).toBe('token-unknown');
  });

  test('cannot be used with the token of a user who was deleted and created again', async () => {
    const guarded = await aGuardedKey();
    const { cluster, handle } = guarded;
    for (const node of cluster.nodes) {
      const session = node.login('CU', 'user5', PASSWORD, 'sdk5');
      session.requestKeyToken('key-usage', handle);
      expect(node.quorumTokens()).toHaveLength(1);
      const admin = officer(node);
      admin.deleteUser('CU', 'user5');
      admin.createUser('CU', 'user5', PASSWORD);
      expect(node.quorumTokens()).toEqual([]);
    }
  });

  test('cannot be used while one HSM has no approved token, and then uses up no token', async () => {
    const guarded = await aGuardedKey();
    const { cluster, owner, object, handle } = guarded;
    approve(guarded, 'key-usage');
    cluster.fail(5);
    cluster.restore(5);
    const use = [{ handle, service: 'key-usage' }] as const;
    const encrypt = () => owner.module.encrypt(owner.session, ECB, object, BLOCK);
    expect(await refused(cluster.withApproval(owner.session, use, encrypt))).toBe('RET_MXN_AUTH_FAILED');
    expect(nodeAt(cluster, 0).quorumTokens()).toHaveLength(1);
    cluster.fail(5);
    expect(await cluster.withApproval(owner.session, use, encrypt)).toHaveLength(16);
  });

  test.each([
    ['one value without the other', { manage: 2, use: 0 }, ['user5'], 'quorum-value'],
    ['a quorum of one', { manage: 1, use: 1 }, ['user5'], 'quorum-value'],
    ['more approvals than users', { manage: 3, use: 2 }, ['user5'], 'quorum-value'],
    ['a user named twice for two', { manage: 3, use: 3 }, ['user5', 'user5'], 'quorum-value'],
    ['the owner as a user', { manage: 2, use: 2 }, ['user4'], 'user-owns-key'],
    ['an officer as a user', { manage: 2, use: 2 }, ['officer1'], 'no-such-user'],
  ])('is not made with %s', async (_what, quorum, names, refusal) => {
    const cluster = await aCluster();
    const owner = logIn(cluster);
    const users = names.map((name) => userId(nodeAt(cluster, 0), name));
    expect(await refused(cluster.createGuarded(owner.session, { quorum, users }, () => makeAes(owner)))).toBe(refusal);
    expect(owner.module.findObjects(owner.session, [])).toEqual([]);
  });

  test('is never a session key, and only the private key of a pair has a quorum', async () => {
    const cluster = await aCluster();
    const owner = logIn(cluster);
    const guard = { quorum: { manage: 2, use: 2 }, users: [userId(nodeAt(cluster, 0), 'user5')] };
    const session = cluster.createGuarded(owner.session, guard, () => makeAes(owner, [flag(CKA.TOKEN, false)]));
    expect(await refused(session)).toBe(`0x${CKR.TEMPLATE_INCONSISTENT.toString(16)}`);
    const pair = await cluster.createGuarded(owner.session, guard, () =>
      owner.module.C_GenerateKeyPair(owner.session, { type: CKM.RSA_X9_31_KEY_PAIR_GEN }, ...rsaTemplates()),
    );
    const mine = cryptoUser(nodeAt(cluster, 0));
    expect(mine.keyInfo(cluster.keyHandle(owner.session, pair.publicKey))).toMatchObject({ quorum: 0, sharedWith: [] });
    expect(mine.keyInfo(cluster.keyHandle(owner.session, pair.privateKey)).quorum).toBe(2);
  });

  test('a key without a quorum needs no token and issues none', async () => {
    const cluster = await aCluster();
    const owner = logIn(cluster);
    const object = await makeAes(owner, [flag(CKA.ENCRYPT, true)]);
    const handle = cluster.keyHandle(owner.session, object);
    const use = [{ handle, service: 'key-usage' }] as const;
    const encrypt = () => owner.module.encrypt(owner.session, ECB, object, BLOCK);
    expect(await cluster.withApproval(owner.session, use, encrypt)).toHaveLength(16);
    const mine = cryptoUser(nodeAt(cluster, 0));
    expect(refusalOf(() => mine.requestKeyToken('key-usage', handle))).toBe('quorum-not-set');
    expect(refusalOf(() => officer(nodeAt(cluster, 0)).requestKeyToken('key-usage', handle))).toBe('wrong-user-type');
  });
});

describe('create_object_minimum_nodes', () => {
  test('prevents new keys while fewer HSMs answer', async () => {
    const cluster = await aCluster({ createObjectMinimumNodes: 3 });
    const owner = logIn(cluster);
    await makeAes(owner);
    cluster.fail(5);
    expect(await refused(makeAes(owner))).toBe(`0x${CKR.FUNCTION_FAILED.toString(16)}`);
    expect(owner.module.findObjects(owner.session, [])).toHaveLength(1);
  });

  test('is compared with the minimum of the command, and the larger number counts', async () => {
    const cluster = await aCluster({ createObjectMinimumNodes: 2 });
    const owner = logIn(cluster);
    cluster.fail(4);
    cluster.fail(5);
    const rule = (minServers: number) => ({ minServers, timeoutMs: 30 });
    const make = () => makeAes(owner);
    expect(await refused(cluster.createOnAtLeast(owner.session, rule(1), make))).toBe('too-few-servers');
    cluster.restore(4);
    expect(await refused(cluster.createOnAtLeast(owner.session, rule(1), make))).toBe('not refused');
    expect(await refused(cluster.createOnAtLeast(owner.session, rule(3), make))).toBe('too-few-servers');
    expect(owner.module.findObjects(owner.session, [])).toHaveLength(1);
  });
});
