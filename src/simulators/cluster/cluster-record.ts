/** The state of a simulated cluster as it is stored: its HSMs with their users, logins and quorum tokens. */
import { randomBytes } from 'node:crypto';
import type { ProcessMark } from '../../primitives/storage/process-mark.ts';
import type { HsmType } from './cloudhsm-personality.ts';
import type { ClientKind, ClusterOptions, KeyService, QuorumService, UserType } from './cluster.ts';
import { HsmRefusal } from './hsm-refusal.ts';
import { passwordHash } from './passwords.ts';

/**
 * A user on one node. Users, sharing and changed attributes differ between nodes, so they are stored here. The keys
 * themselves are in the token's own state file. In all records, key handles and attribute numbers are decimal strings.
 */
export interface UserRecord {
  readonly id: number;
  readonly name: string;
  type: UserType;
  /** The scrypt hash in hex. Null: the user cannot log in. */
  passwordHash: string | null;
  failures: number;
  /** The public key for quorum approvals, as SubjectPublicKeyInfo in PEM. */
  quorumKey: string | null;
  /**
   * The public key of the second factor, as SubjectPublicKeyInfo in PEM. Absent or null: the user has no second factor.
   */
  secondFactor?: string | null;
}

/** A login. It is valid as long as its process runs. */
export interface SessionRecord {
  readonly id: string;
  readonly userId: number;
  readonly process: ProcessMark;
}

export interface TokenRecord {
  readonly id: number;
  readonly service: QuorumService | KeyService;
  /** Only for tokens that approve the use of one key. */
  readonly keyHandle?: number;
  /** 16 bytes in hex. */
  readonly nonce: string;
  readonly user: string;
  readonly requestedAtMs: number;
  readonly required: number;
  /**
   * The session with which the token ends. Null only in the state of older versions, for tokens whose session has
   * ended.
   */
  readonly session: string | null;
  /** Absent in the state of older versions: `legacy`. */
  readonly client?: ClientKind;
  approvers: string[];
}

export interface NodeRecord {
  readonly id: number;
  readonly address: string;
  isUp: boolean;
  /** Number of starts of this node. Sessions and session keys of earlier boots no longer exist. */
  boot: number;
  /** Number of management calls before a planned failure. Null: no failure is planned. */
  callsLeft: number | null;
  losesNextTombstone: boolean;
  nextUserId: number;
  nextTokenId: number;
  lastKey: number;
  users: UserRecord[];
  sessions: SessionRecord[];
  sharing: Record<string, number[]>;
  /**
   * Attributes that were changed on this node only. Maps the key handle and then the attribute number to the value in
   * hex.
   */
  attributes: Record<string, Record<string, string>>;
  mValues: Record<QuorumService, number>;
  tokens: TokenRecord[];
}

export interface ClusterRecord {
  readonly id: string;
  /** Serial number of the token that PKCS#11 callers see. */
  readonly serial: string;
  readonly hsmType: HsmType;
  /** 32 bytes in hex. Clones of the cluster have the same key. */
  readonly maskingKey: string;
  readonly nodes: NodeRecord[];
  /** Maps a key handle to the ids of the nodes that have the key. If a handle has no entry, every node has the key. */
  presence: Record<string, number[]>;
  /** Says what comes back when a planned fault is over. It is absent or null if there is no such fault. */
  recovery?: Recovery | null;
}

interface Recovery {
  /** Milliseconds since the epoch. */
  readonly atMs: number;
  /** Ids of the nodes that are up again then. */
  readonly nodes: readonly number[];
  /** Handles of the keys that all nodes have then. */
  readonly keys: readonly number[];
}

/** Ids of the users that exist in every new cluster. */
const ADMIN_ID = 1;
const APPLIANCE_USER = { id: 2, name: 'app_user', type: 'AU' } as const;

const OFFICERS: readonly UserType[] = ['PRECO', 'PCO', 'CO'];

/**
 * Creates the state of a new cluster. Throws HsmRefusal `cluster-size` if there are no nodes, more than 28 nodes, or
 * two nodes with the same id.
 */
export function newClusterRecord(options: ClusterOptions): ClusterRecord {
  const ids = new Set(options.nodes.map(({ id }) => id));
  if (ids.size < 1 || ids.size > 28 || ids.size !== options.nodes.length) {
    throw new HsmRefusal('cluster-size', null, 'a cluster must have 1 to 28 nodes with different ids');
  }
  const id = `cluster-${randomBytes(6).toString('hex').slice(0, 11)}`;
  const users = initialUsers(id, options.users);
  return {
    id,
    serial: `SIM${randomBytes(6).toString('hex')}`,
    hsmType: options.hsmType,
    maskingKey: randomBytes(32).toString('hex'),
    nodes: options.nodes.map((node) => ({
      id: node.id,
      address: node.address,
      isUp: true,
      boot: 1,
      callsLeft: null,
      losesNextTombstone: false,
      nextUserId: Math.max(...users.map((user) => user.id)) + 1,
      nextTokenId: 1,
      lastKey: 0,
      users: users.map((user) => ({ ...user })),
      sessions: [],
      sharing: {},
      attributes: {},
      mValues: { 3: 1, 4: 1 },
      tokens: [],
    })),
    presence: {},
  };
}

function initialUsers(clusterId: string, options: ClusterOptions['users']): UserRecord[] {
  const admin = options.find(({ type }) => OFFICERS.includes(type));
  let nextId = APPLIANCE_USER.id + 1;
  const idOf = (user: ClusterOptions['users'][number]): number => {
    if (user === admin) return ADMIN_ID;
    if (user.type === 'AU') return APPLIANCE_USER.id;
    nextId += 1;
    return nextId - 1;
  };
  const users = options.map((user) =>
    newUserRecord(idOf(user), user, passwordHash(clusterId, user.name, user.password)),
  );
  if (!users.some(({ type }) => type === 'AU')) users.push(newUserRecord(APPLIANCE_USER.id, APPLIANCE_USER, null));
  return users.sort((a, b) => a.id - b.id);
}

export const newUserRecord = (
  id: number,
  { name, type }: { readonly name: string; readonly type: UserType },
  hash: string | null,
): UserRecord => ({ id, name, type, passwordHash: hash, failures: 0, quorumKey: null });

export function nodeOf(record: ClusterRecord, nodeId: number): NodeRecord {
  const node = record.nodes.find(({ id }) => id === nodeId);
  if (node === undefined) throw new HsmRefusal('no-such-node', null, `the cluster has no node with id ${nodeId}`);
  return node;
}

/** Takes a node down. Its sessions and quorum tokens end. */
export function stopNode(node: NodeRecord): void {
  node.isUp = false;
  node.boot += 1;
  node.callsLeft = null;
  node.sessions = [];
  node.tokens = [];
}

export const isDue = ({ recovery }: ClusterRecord): boolean =>
  typeof recovery?.atMs === 'number' && Date.now() >= recovery.atMs;

export function recover(record: ClusterRecord): void {
  const { nodes = [], keys = [] } = record.recovery ?? {};
  for (const node of record.nodes) if (nodes.includes(node.id)) node.isUp = true;
  for (const handle of keys) delete record.presence[handle];
  record.recovery = null;
}

/** Returns the node if it is up. Otherwise throws HsmRefusal `node-down`. */
export function upNode(record: ClusterRecord, nodeId: number): NodeRecord {
  const node = nodeOf(record, nodeId);
  if (node.isUp) return node;
  throw new HsmRefusal('node-down', null, `HSM ${node.id} (${node.address}) does not answer`);
}
