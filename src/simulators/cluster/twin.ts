/**
 * Makes a simulated cluster look like a real one: its users, the owners of its keys, sharing and quorum values. All
 * users have the password of the simulator. Without the vendor's tool, only the keys are known, and one simulated HSM
 * is enough for them.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type {
  ClusterKeySurroundings,
  ClusterSurroundings,
  TwinBuilder,
  TwinKey,
  TwinOriginal,
} from '../../device/twin.ts';
import { newKeyPair } from '../../primitives/keys/new-key-pair.ts';
import { objectLike, PKCS11_TWIN, storeObjects } from '../pkcs11/twin.ts';
import { seededRandom } from '../planned-faults.ts';
import { handleOf, stampKey, stampQuorum } from './cluster-keys.ts';
import type { ClusterRecord, NodeRecord, UserRecord } from './cluster-record.ts';
import { ClusterStore } from './cluster-store.ts';
import type { HsmFault } from './hsm-fault-plan.ts';
import { MAX_FAILURES } from './node-users.ts';

/** Keys can be used only when they are on two HSMs. */
const LEAST_HSMS = 2;
const QUORUM_KEYS = 'quorum-keys';

export const CLOUDHSM_TWIN: TwinBuilder = {
  ...PKCS11_TWIN,
  settings(original) {
    const { cluster } = original.surroundings;
    const isFips = original.description.capabilities.onlyDecryptsTripleDes === true;
    const settings = { ...PKCS11_TWIN.settings(original), ...(isFips ? { fips: true } : {}) };
    return cluster === undefined ? settings : { ...settings, ...clusterSettings(cluster, original.faults) };
  },
  async store(device, keys) {
    const { cluster } = device.surroundings;
    if (cluster === undefined) return await PKCS11_TWIN.store(device, keys);
    const objects = changeCluster(device.state, (record) => {
      const rights = new Map(cluster.keys.map((key) => [nameOf(key), key]));
      return keys.map((key) => ownedObject(record, key, rights.get(nameOf(key.record.locator)), cluster.logins.user));
    });
    storeObjects(device, objects);
  },
  async furnish(device, copies) {
    const { cluster } = device.surroundings;
    const notes = (await PKCS11_TWIN.furnish?.(device, copies)) ?? [];
    if (cluster === undefined) return notes;
    const officers = cluster.users.filter(({ hasQuorumKey }) => hasQuorumKey).map(({ name }) => name);
    const quorumKeys = new Map(officers.map((name) => [name, newQuorumKey(device.state, name)]));
    changeCluster(device.state, ({ nodes }) => {
      for (const node of nodes) {
        if (cluster.quorum !== null) node.mValues = { 3: cluster.quorum.user, 4: cluster.quorum.quorum };
        for (const { name, isLocked } of cluster.users) {
          const user = userNamed(node, name);
          if (user === undefined) continue;
          user.failures = isLocked ? MAX_FAILURES + 1 : 0;
          user.quorumKey = quorumKeys.get(name) ?? null;
        }
      }
    });
    if (officers.length === 0) return notes;
    return [
      ...notes,
      `Users sign quorum tokens with practice keys: state/${basename(device.state)}/${QUORUM_KEYS}/USER.key`,
    ];
  },
};

function clusterSettings(
  { hsms, logins, users }: ClusterSurroundings,
  faults: TwinOriginal['faults'],
): Readonly<Record<string, unknown>> {
  const named = (isAdmin: boolean): readonly string[] =>
    users.filter((user) => user.isAdmin === isAdmin).map(({ name }) => name);
  return {
    nodes: hsms ?? LEAST_HSMS,
    ...(hsms === 1 ? { 'key-availability-check': false } : {}),
    // Every new simulated cluster has the officer admin.
    officers: named(true).filter((name) => name !== 'admin'),
    'crypto-users': named(false),
    user: logins.user,
    ...(logins.admin === '' ? {} : { admin: logins.admin }),
    ...(faults === null ? {} : { 'hsm-faults': hsmFaults(faults) }),
  };
}

/** The first keys of a run are its wrapping keys. Those are lost once, and later one of the keys that move is late. */
function hsmFaults({ seed, keys }: NonNullable<TwinOriginal['faults']>): readonly HsmFault[] {
  const random = seededRandom(seed);
  const moment = (): number => 1 + Math.ceil(random() * keys);
  return [
    { kind: 'lost', nth: moment() },
    { kind: 'late-copies', nth: moment() },
  ];
}

const nameOf = ({ class: keyClass, id, label }: Pick<ClusterKeySurroundings, 'class' | 'id' | 'label'>): string =>
  `${keyClass}/${id}/${label}`;

const userNamed = ({ users }: NodeRecord, name: string): UserRecord | undefined =>
  users.find((user) => user.name.toLowerCase() === name);

function changeCluster<T>(state: string, act: (record: ClusterRecord) => T): T {
  const store = new ClusterStore(state, () => {
    throw new Error(`${state} has no cluster`);
  });
  try {
    return store.change(act);
  } finally {
    store.close();
  }
}

/** `rights` is absent for keys that the tool does not show. They belong to the user who has read them. */
function ownedObject({ nodes }: ClusterRecord, key: TwinKey, rights: ClusterKeySurroundings | undefined, user: string) {
  const object = objectLike(key);
  const [node] = nodes;
  if (node === undefined) throw new Error('a cluster without HSMs');
  const idsOf = (names: readonly string[]): number[] => names.flatMap((name) => userNamed(node, name)?.id ?? []);
  const [owner = 0] = idsOf([rights?.owner ?? user]);
  stampKey(object, owner, node);
  const { sharedWith = [], manageQuorum: manage = 0, useQuorum: use = 0 } = rights ?? {};
  if (use > 0) stampQuorum(object, { manage, use });
  const sharers = idsOf(sharedWith);
  if (sharers.length > 0) for (const each of nodes) each.sharing[handleOf(object)] = [...sharers];
  return object;
}

/**
 * Returns the public key (PEM). Nobody can read the private key of a real officer, so the rehearsal has another one, in
 * a file for `openssl`.
 */
function newQuorumKey(state: string, name: string): string {
  const { publicKey, privateKey } = newKeyPair({ modulusLength: 2048 });
  const pem = publicKey.export({ format: 'pem', type: 'spki' }).toString();
  const dir = join(state, QUORUM_KEYS);
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  writeFileSync(join(dir, `${name}.key`), privateKey.export({ format: 'pem', type: 'pkcs8' }), { mode: 0o600 });
  writeFileSync(join(dir, `${name}.pem`), pem, { mode: 0o600 });
  return pem;
}
