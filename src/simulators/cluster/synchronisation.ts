/** Compares the HSMs of a cluster, repairs differences between them, and copies keys and users from one to another. */
import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SimulatedObject } from '../pkcs11/simulated-object.ts';
import type { Divergence, MinimumServers } from './cluster.ts';
import { handleOf, isOnNode, sharedWith } from './cluster-keys.ts';
import { type ClusterRecord, type NodeRecord, type UserRecord, upNode } from './cluster-record.ts';
import type { ClusterCore } from './cluster-store.ts';
import { type CryptoUserAuthority, forgetKey } from './crypto-user-authority.ts';
import { HsmRefusal } from './hsm-refusal.ts';

/** Maps each subject, such as a user or a key, to a description of its state on one node. */
type Statements = ReadonlyMap<string, string>;

interface Topic {
  readonly what: Divergence['what'];
  readonly subject: (key: string) => string;
  /**
   * The description for a node without a statement about the subject. Null: such nodes are skipped, because another
   * topic reports the difference.
   */
  readonly silence: string | null;
  readonly statements: (node: NodeRecord) => Statements;
}

/** Lists what differs between the HSMs. It shows which HSMs have the same password, not the password itself. */
export function findDivergences(core: ClusterCore): Divergence[] {
  const record = core.store.fresh();
  const up = record.nodes.filter(({ isUp }) => isUp);
  const down = record.nodes.filter(({ isUp }) => !isUp);
  return [
    ...down.map(({ id, address }): Divergence => ({ what: 'node', subject: address, nodes: { [id]: 'down' } })),
    ...topics(core, record).flatMap((topic) => compare(topic, up, down)),
  ];
}

function compare(topic: Topic, up: readonly NodeRecord[], down: readonly NodeRecord[]): Divergence[] {
  const answers = up.map((node) => ({ id: node.id, statements: topic.statements(node) }));
  const keys = new Set(answers.flatMap(({ statements }) => [...statements.keys()]));
  const divergences: Divergence[] = [];
  for (const key of keys) {
    const nodes: Record<number, string> = {};
    for (const { id, statements } of answers) {
      const statement = statements.get(key) ?? topic.silence;
      if (statement !== null) nodes[id] = statement;
    }
    if (new Set(Object.values(nodes)).size < 2) continue;
    for (const { id } of down) nodes[id] = 'down';
    divergences.push({ what: topic.what, subject: topic.subject(key), nodes });
  }
  return divergences;
}

function topics(core: ClusterCore, record: ClusterRecord): Topic[] {
  const keysOf = (node: NodeRecord): Statements => {
    const elsewhere = [...core.keys.tokenKeys()]
      .map(handleOf)
      .filter((handle) => record.presence[handle] !== undefined);
    return new Map(elsewhere.filter((handle) => isOnNode(record, node, handle)).map((each) => [`${each}`, 'present']));
  };
  return [
    {
      what: 'users',
      subject: (name) => name,
      silence: 'absent',
      statements: perUser(({ type, id }) => `${type}, id ${id}`),
    },
    { what: 'password', subject: (name) => name, silence: null, statements: perUser(passwordOf(record)) },
    {
      what: 'quorum-keys',
      subject: (name) => name,
      silence: null,
      statements: perUser(({ quorumKey }) => fingerprintOf(quorumKey)),
    },
    {
      what: 'second-factors',
      subject: (name) => name,
      silence: null,
      statements: perUser(({ secondFactor }) => fingerprintOf(secondFactor ?? null)),
    },
    { what: 'quorum-values', subject: (service) => `service ${service}`, silence: '', statements: valuesOf },
    { what: 'sharing', subject: (handle) => `key ${handle}`, silence: 'shared with nobody', statements: sharingOf },
    { what: 'attributes', subject: attributeSubject, silence: 'unchanged', statements: attributesOf },
    { what: 'keys', subject: (handle) => `key ${handle}`, silence: 'absent', statements: keysOf },
  ];
}

const perUser =
  (say: (user: UserRecord) => string) =>
  (node: NodeRecord): Statements =>
    new Map(node.users.map((user) => [user.name, say(user)]));

/**
 * Numbers the different passwords of a user in the order of the nodes. HSMs with the same number have the same
 * password.
 */
const passwordOf =
  (record: ClusterRecord) =>
  ({ name, passwordHash }: UserRecord): string => {
    const all = record.nodes.flatMap(({ users }) => users.filter((user) => user.name === name));
    return `password ${[...new Set(all.map((user) => user.passwordHash))].indexOf(passwordHash) + 1}`;
  };

const fingerprintOf = (pem: string | null): string =>
  pem === null ? 'no key' : `key ${createHash('sha256').update(pem).digest('hex').slice(0, 16)}`;

const valuesOf = ({ mValues }: NodeRecord): Statements => new Map(Object.entries(mValues).map(([s, m]) => [s, `${m}`]));

const sharingOf = ({ sharing }: NodeRecord): Statements =>
  new Map(
    Object.entries(sharing).map(([key, ids]) => [key, `shared with ${[...ids].sort((a, b) => a - b).join(', ')}`]),
  );

const attributesOf = ({ attributes }: NodeRecord): Statements =>
  new Map(
    Object.entries(attributes).flatMap(([handle, changes]) =>
      Object.entries(changes).map(([attribute, hex]): [string, string] => [`${handle}/${attribute}`, `0x${hex}`]),
    ),
  );

function attributeSubject(key: string): string {
  const [handle, attribute] = key.split('/');
  return `key ${handle}, attribute ${attribute}`;
}

/**
 * Changes every other HSM that is up to match the model HSM, and returns the differences that remain. Keys are copied
 * but never deleted. A key that the model HSM does not have stays where it is and is returned as a difference. Each HSM
 * keeps its quorum tokens and its counters of wrong passwords. Throws HsmRefusal `node-down` if the model HSM is down.
 */
export function repairFrom(core: ClusterCore, modelId: number): Divergence[] {
  core.store.change((record) => {
    const model = upNode(record, modelId);
    const others = record.nodes.filter((node) => node.isUp && node.id !== modelId);
    for (const node of others) copyTo(node, model);
    for (const [handle, holders] of Object.entries(record.presence)) {
      if (!holders.includes(modelId)) continue;
      const all = [...new Set([...holders, ...others.map(({ id }) => id)])];
      // A node that is down receives the key when it is up again, as it does with every key.
      delete record.presence[handle];
      if (record.nodes.some(({ id, isUp }) => isUp && !all.includes(id))) record.presence[handle] = all;
    }
  });
  return findDivergences(core);
}

function copyTo(node: NodeRecord, model: NodeRecord): void {
  node.users = model.users.map((user) => ({ ...user, failures: failuresOf(node, user) }));
  node.nextUserId = Math.max(node.nextUserId, model.nextUserId);
  node.sessions = node.sessions.filter(({ userId }) => node.users.some(({ id }) => id === userId));
  node.sharing = structuredClone(model.sharing);
  node.attributes = structuredClone(model.attributes);
  node.mValues = { ...model.mValues };
}

/** Keeps the counter of wrong passwords unless the password has changed. */
function failuresOf(node: NodeRecord, user: UserRecord): number {
  const oldUser = node.users.find(({ id, name }) => id === user.id && name === user.name);
  return oldUser?.passwordHash === user.passwordHash ? oldUser.failures : 0;
}

/**
 * The source and destination of `syncKey` and `syncUser` (user guide, `cloudhsm_mgmt_util-syncKey` and `-syncUser`).
 * Both must be HSMs of this cluster. Copying to a clone of the cluster is not simulated.
 */
interface Way {
  readonly from: NodeRecord;
  readonly to: NodeRecord;
}

/** The user who runs the command must have the same password on both HSMs. */
function checkCredentials({ from, to }: Way, me: UserRecord): void {
  if (from.id === to.id) throw new HsmRefusal('same-node', null, 'the source and the destination are the same HSM');
  const there = to.users.find(({ name, type }) => name === me.name && type === me.type);
  if (there?.passwordHash === me.passwordHash) return;
  throw new HsmRefusal(
    'login-failed',
    null,
    `${me.name} has another password on HSM ${to.id}, or does not exist there`,
  );
}

/** Throws HsmRefusal `key-of-session`, `key-present`, `login-failed` or `same-node`. */
export function copyKey(record: ClusterRecord, way: Way, me: UserRecord, key: SimulatedObject): void {
  const { from, to } = way;
  checkCredentials(way, me);
  if (key.session !== 0) throw new HsmRefusal('key-of-session', null, 'a session key cannot leave its HSM');
  const handle = handleOf(key);
  if (isOnNode(record, to, handle))
    throw new HsmRefusal('key-present', null, `HSM ${to.id} already has the key ${handle}`);
  const holders = [...(record.presence[handle] ?? []), to.id];
  if (record.nodes.every(({ id }) => holders.includes(id))) delete record.presence[handle];
  else record.presence[handle] = holders;
  const sharers = sharedWith(from, handle);
  if (sharers.length > 0) to.sharing[handle] = [...sharers];
  const changes = from.attributes[handle];
  if (changes !== undefined) to.attributes[handle] = { ...changes };
}

/** Throws HsmRefusal `no-such-user`, `user-type`, `user-exists`, `login-failed` or `same-node`. */
export function copyUser(way: Way, me: UserRecord, userId: number): void {
  const { from, to } = way;
  checkCredentials(way, me);
  const user = from.users.find(({ id }) => id === userId);
  if (user === undefined) throw new HsmRefusal('no-such-user', 0xce, `there is no user ${userId} on HSM ${from.id}`);
  if (user.type === 'AU' || user.type === 'PRECO') {
    throw new HsmRefusal('user-type', null, `users of type ${user.type} are not synchronised`);
  }
  const name = user.name.toLowerCase();
  const there = to.users.filter((each) => each.id === userId || each.name.toLowerCase() === name);
  if (there.some((each) => each.id !== userId || each.name.toLowerCase() !== name)) {
    throw new HsmRefusal('user-exists', null, `HSM ${to.id} has another user with this id or name`);
  }
  const failures = there[0]?.passwordHash === user.passwordHash ? (there[0]?.failures ?? 0) : 0;
  to.users = [...to.users.filter(({ id }) => id !== userId), { ...user, failures }].sort((a, b) => a.id - b.id);
  to.nextUserId = Math.max(to.nextUserId, userId + 1);
}

/** Milliseconds between two checks for HSMs that are up again. */
const POLL_MS = 20;

/**
 * Creates keys that must be on a minimum number of HSMs before a timeout (`-min_srv` and `-timeout` of key_mgmt_util).
 * New keys reach every running HSM immediately, so this function only waits until enough HSMs are up. After the
 * timeout, it deletes the keys again. If the deletion does not reach an HSM, the key stays there.
 */
export async function createOnAtLeast<T>(
  core: ClusterCore,
  authority: CryptoUserAuthority,
  { timeoutMs, ...rule }: MinimumServers,
  make: () => Promise<T>,
): Promise<T> {
  const deadline = timeoutMs === null ? Number.POSITIVE_INFINITY : performance.now() + timeoutMs;
  // The caller and the client's configuration each set a minimum. The higher one applies.
  const minServers = Math.max(rule.minServers, authority.minimumNodes);
  const { result, made } = await authority.collect(make);
  while (upCount(core) < minServers) {
    if (performance.now() >= deadline) {
      const orphanCount = made.filter((object) => object.session === 0 && !deleteEverywhere(core, object)).length;
      throw new HsmRefusal(
        'too-few-servers',
        null,
        orphanCount === 0
          ? `the key was not on ${minServers} HSMs in time and was deleted`
          : `the key was not on ${minServers} HSMs in time, and at least one HSM did not delete it`,
      );
    }
    await sleep(POLL_MS);
  }
  return result;
}

const upCount = (core: ClusterCore): number => core.store.fresh().nodes.filter(({ isUp }) => isUp).length;

/** Deletes a key from the cluster. Returns false if an HSM still has it. */
function deleteEverywhere(core: ClusterCore, object: SimulatedObject): boolean {
  const handle = handleOf(object);
  const orphaned = core.store.change((record) => {
    const nodes = record.nodes.filter((node) => node.isUp && node.losesNextTombstone);
    for (const node of nodes) node.losesNextTombstone = false;
    if (nodes.length > 0) record.presence[handle] = nodes.map(({ id }) => id);
    return nodes.length > 0;
  });
  if (orphaned) return false;
  core.keys.remove(object.uid);
  forgetKey(core, handle);
  return true;
}
