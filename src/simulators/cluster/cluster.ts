/**
 * The simulated CloudHSM cluster as its management tools see it: the types of the cluster, its nodes and their
 * sessions. Keys synchronise between the HSMs. Users, sharing, attribute changes and quorum values do not: each node
 * has its own. docs/devices/cloudhsm.md describes the real cluster. The consoles and the simulated `cloudhsm-cli`
 * use these interfaces. PKCS#11 callers use the module that `module()` returns. The state is stored on disk and shared
 * between processes.
 */
import type { FaultPlan } from '../pkcs11/faults.ts';
import type { Defects } from '../pkcs11/personality.ts';
import type { SimulatedModule } from '../pkcs11/simulated-module.ts';
import type { HsmFaultPlan } from './hsm-fault-plan.ts';

export const USER_TYPES = ['PRECO', 'PCO', 'CO', 'CU', 'AU'] as const;
export type UserType = (typeof USER_TYPES)[number];

/** 3: user management. 4: changes of quorum values. */
export type QuorumService = 3 | 4;

/**
 * The two kinds of approval that a single key can require (Client SDK 5). key-management covers wrap, unwrap, share,
 * unshare and attribute changes.
 */
export type KeyService = 'key-management' | 'key-usage';

/**
 * The number of approvals that a key requires from its owner and the users it is shared with. Both are 0 (no approval
 * needed) or both are 2 to 8.
 */
export interface KeyQuorum {
  readonly manage: number;
  readonly use: number;
}

export interface HsmUser {
  readonly id: number;
  readonly name: string;
  readonly type: UserType;
  readonly hasQuorumKey: boolean;
  /** True if the user must sign a challenge at login, in addition to the password. */
  readonly hasSecondFactor: boolean;
  readonly loginFailures: number;
  readonly isLocked: boolean;
}

export interface HsmKeyInfo {
  /** Cluster-wide key handle: id of the creating node · 2^18 + a running number. The same in every process. */
  readonly handle: number;
  readonly owner: number;
  /** Ids of the users with whom the key is shared on this node. */
  readonly sharedWith: readonly number[];
  readonly isSession: boolean;
  /** The larger of the two values in `quorums`. 0: no approval needed. */
  readonly quorum: number;
  readonly quorums: KeyQuorum;
}

export interface QuorumTokenView {
  readonly id: number;
  readonly service: QuorumService | KeyService;
  /** Id of the node that issued the token. */
  readonly node: number;
  /** 0 for tokens that approve officers' operations. */
  readonly keyHandle: number;
  readonly user: string;
  /** Remaining validity in seconds. At 0, the HSM may delete the token at any time. */
  readonly validitySeconds: number;
  readonly required: number;
  readonly approvers: readonly string[];
}

/** A signature over a whole token file: by an officer, or by a crypto user if the token approves the use of a key. */
export interface TokenApproval {
  readonly user: string;
  readonly type: 'CO' | 'CU';
  readonly signature: Uint8Array;
}

/**
 * legacy: the old tools. Quorum tokens can still be used at 0 s of validity. Keys can be used immediately.
 * sdk5: Client SDK 5. Quorum tokens end when their validity expires. A key must be on two HSMs before it can be used.
 */
export type ClientKind = 'legacy' | 'sdk5';

/**
 * An officer's RSA-2048 key, which signs the HSM's challenge at each login, and a signature that proves that the
 * officer has the private key.
 */
export interface SecondFactor {
  readonly publicKeyPem: string;
  /** Signature over the last challenge of this HSM. */
  readonly signature: Uint8Array;
}

export interface HsmCertificates {
  /** PEM of the simulator's own root certificate. */
  readonly root: string;
  /** PEM: the certificate of this HSM, then that of its issuer. */
  readonly chain: readonly string[];
}

/** One HSM. Answers come from this node alone. All calls throw HsmRefusal, for example `node-down`. */
export interface HsmNode {
  /** Node id, as key_mgmt_util prints it. Node ids are not in order and differ from server numbers. */
  readonly id: number;
  /** Server number, as cloudhsm_mgmt_util prints it: 0, 1, … */
  readonly server: number;
  readonly address: string;
  readonly isUp: boolean;
  /** Works without a login. */
  users(): readonly HsmUser[];
  mValue(service: QuorumService): number;
  quorumTokens(): readonly QuorumTokenView[];
  certificates(): Promise<HsmCertificates>;
  /**
   * Returns the SHA-256 of random bytes, to be signed with PKCS#1 v1.5. A challenge can be answered once, until the
   * next one is requested.
   */
  challenge(): Uint8Array;
  /** `client` defaults to `legacy`. `signature` signs the challenge and is needed for users with a second factor. */
  login(type: UserType, name: string, password: string, client?: ClientKind, signature?: Uint8Array): NodeSession;
}

/**
 * The management session of one user on one node. It ends when the user logs out, when the node goes down, or when the
 * process ends.
 */
export interface NodeSession {
  readonly user: HsmUser;
  /** False after a logout, and after the HSM was down. */
  readonly isOpen: boolean;
  logout(): void;
  /** `second` is allowed for officers only. Throws `second-factor` if its signature is wrong. */
  createUser(type: 'CO' | 'CU', name: string, password: string, second?: SecondFactor): HsmUser;
  deleteUser(type: 'CO' | 'CU', name: string): void;
  /** Without `second`, the user's second factor is removed. */
  changePassword(type: UserType, name: string, password: string, second?: SecondFactor): void;
  /**
   * Copies a token key, with its sharing and attribute changes, to an HSM that does not have it. Officers may copy any
   * key, crypto users only their own.
   */
  syncKey(handle: number, toNode: number): void;
  /** Copies a user from this HSM to another one and replaces the user there. Only for officers. */
  syncUser(userId: number, toNode: number): void;
  /** The token keys that the user owns or that are shared with the user, sorted by handle. */
  findAllKeys(userId: number): readonly { readonly handle: number; readonly isOwned: boolean }[];
  /** A hash in hex over the ownership and sharing of all keys on this node. */
  keyHash(): string;
  keyInfo(handle: number): HsmKeyInfo;
  share(handle: number, userId: number, isShared: boolean): void;
  getAttribute(handle: number, attribute: number): Uint8Array;
  setAttribute(handle: number, attribute: number, value: Uint8Array): void;
  /**
   * Returns a token key with its owner, sharing and attributes on this node, encrypted under the cluster's masking key.
   * Only the key's owner and officers may do this.
   */
  extractMasked(handle: number): Uint8Array;
  /**
   * Attests a key that the user owns, that is shared with the user, or that is public. The statement contains `nonce`.
   * Rejects with HsmRefusal or KeyferryError.
   */
  attest(handle: number, nonce: Uint8Array): Promise<Attestation>;
  setMValue(service: QuorumService, m: number): void;
  /** Returns the new quorum token and this node's entry for the token file. */
  requestToken(service: QuorumService): { readonly view: QuorumTokenView; readonly bytes: Uint8Array };
  /**
   * Requests a quorum token for one key. Only crypto users who own the key or with whom it is shared may do this.
   * Throws `quorum-not-set` if the key requires no approval.
   */
  requestKeyToken(service: KeyService, handle: number): { readonly view: QuorumTokenView; readonly bytes: Uint8Array };
  /** `signed` is the whole token file that the approvers signed. This node looks for its own entry in it. */
  approveToken(signed: Uint8Array, approvals: readonly TokenApproval[]): void;
  deleteToken(id: number): void;
  /**
   * `proof` is any data of up to 245 bytes, signed with the private key that belongs to `publicKeyPem` (RSA-2048,
   * SHA-256, PKCS#1 v1.5).
   */
  registerQuorumKey(name: string, proof: Uint8Array, signature: Uint8Array, publicKeyPem: string): void;
}

export interface Divergence {
  readonly what:
    | 'users'
    | 'password'
    | 'second-factors'
    | 'sharing'
    | 'attributes'
    | 'quorum-values'
    | 'quorum-keys'
    | 'keys'
    | 'node';
  /** The user, key or service that differs. For `node`: the address of a node that is down. */
  readonly subject: string;
  /** Maps the node id to a description of the state on that node. */
  readonly nodes: Readonly<Record<number, string>>;
}

export interface SimulatedCluster {
  readonly id: string;
  /** Serial number of the token that PKCS#11 callers see. */
  readonly serial: string;
  readonly nodes: readonly HsmNode[];
  /** Returns every difference between the nodes that are up, and lists the nodes that are down. */
  syncCheck(): readonly Divergence[];
  /** Changes the other nodes to match `from`. Returns the differences that remain. */
  repair(from: HsmNode): readonly Divergence[];
  /** Takes a node down, for tests and rehearsals. With `calls`, only after that many management calls. */
  fail(nodeId: number, calls?: number): void;
  restore(nodeId: number): void;
  /**
   * PEM of the simulator's own root certificate, which issued the HSMs' certificates. With a state folder, it is also
   * in the file attestation-root.pem.
   */
  attestationRoot(): Promise<string>;
  /**
   * Opens the PKCS#11 library of a crypto user. The PIN is `user:password`. The library shows the user's own keys,
   * shared keys and public keys. Every call returns a new module, as if a separate process had loaded the library.
   * `client` defaults to `sdk5`.
   */
  module(options?: ModuleOptions): SimulatedModule;
  /**
   * keyHandle converts an object handle of a `module()` to the cluster-wide key handle. objectHandle does the reverse.
   */
  keyHandle(session: bigint, object: bigint): number;
  objectHandle(session: bigint, handle: number): bigint;
  /**
   * Runs `make` and waits until the keys that it created are on `minServers` nodes. `make` must use the session's
   * module, and no other code may use that module meanwhile. After the timeout, the keys are deleted from every node
   * that can be reached, and the call throws HsmRefusal `too-few-servers`. If the timeout is null, the call waits for
   * ever.
   */
  createOnAtLeast<T>(session: bigint, rule: MinimumServers, make: () => Promise<T>): Promise<T>;
  /**
   * Runs `make`. The keys that it creates are shared with `guard.users` and require the approvals of `guard.quorum`
   * from the start. Public keys are not affected. Throws HsmRefusal `quorum-value`, `no-such-user` or `user-owns-key`
   * before anything is created.
   */
  createGuarded<T>(session: bigint, guard: KeyGuard, make: () => Promise<T>): Promise<T>;
  /**
   * Runs `use`, which may use the listed keys although they require approvals. The list may also contain keys that
   * require no approval. Every HSM that is up must have an approved token for each key. All these tokens are used up
   * before `use` starts. If a token is missing, the call throws HsmRefusal RET_MXN_AUTH_FAILED and uses up no token.
   */
  withApproval<T>(session: bigint, uses: readonly KeyUse[], use: () => Promise<T>): Promise<T>;
  /**
   * Creates a key from the output of `extractMasked`, which must come from this cluster or from a cluster with the same
   * masking key, such as a clone. The key gets a new handle and keeps its owner, sharing and approvals. The caller need
   * not be the owner. Throws HsmRefusal `masked-object`, `no-such-user` (the owner no longer exists), `key-id` (another
   * key has the same id) or `key-limit`.
   */
  insertMasked(session: bigint, masked: Uint8Array): InsertedKey;
  /** Simulates a fault: the next deletion by `createOnAtLeast` does not reach this node, which keeps the key. */
  loseTombstone(nodeId: number): void;
  /** Turns the caller's own session key into a token key (OBJ_ATTR_TOKEN from 0 to 1). */
  promote(session: bigint, object: bigint): void;
  close(): Promise<void>;
}

export interface InsertedKey {
  readonly handle: number;
  /** Names of users with whom the key was shared and who no longer exist. */
  readonly lostSharers: readonly string[];
}

export interface KeyGuard {
  readonly quorum: KeyQuorum;
  /** Ids of the users with whom the key is shared. */
  readonly users: readonly number[];
}

export interface KeyUse {
  readonly handle: number;
  readonly service: KeyService;
}

export interface MinimumServers {
  readonly minServers: number;
  readonly timeoutMs: number | null;
}

export interface ModuleOptions {
  readonly client?: ClientKind;
  /** True for the vendor's tools. In them, a key has all usage attributes of its class. */
  readonly isTool?: boolean;
  readonly faults?: FaultPlan;
  /** Failures of single HSMs while this module creates keys. */
  readonly hsmFaults?: HsmFaultPlan;
  /** Number of threads for RSA private operations. Default: 0. */
  readonly cryptoWorkers?: number;
}

export interface ClusterOptions {
  /** Null: the state is kept in memory only. */
  readonly stateDir: string | null;
  /** The nodes and users of a new cluster. Ignored if the cluster has state already. */
  readonly nodes: readonly { readonly id: number; readonly address: string }[];
  readonly users: readonly { readonly type: UserType; readonly name: string; readonly password: string }[];
  readonly hsmType: 'hsm1.medium' | 'hsm2m.medium' | 'unlimited';
  /**
   * In Client SDK 5, a key must be on two HSMs before it can be used. Default: true. Set it to false for a cluster with
   * one HSM.
   */
  readonly checksAvailability?: boolean;
  /** True if the cluster is in FIPS mode. Default: false. */
  readonly isFips?: boolean;
  /**
   * Keys can be created only while this many HSMs are up (create_object_minimum_nodes in the client's configuration).
   * Default: 1.
   */
  readonly createObjectMinimumNodes?: number;
  /** Label of the token that PKCS#11 callers see. Absent: the adapter's default. */
  readonly label?: string;
  readonly defects?: Defects;
  /** Returns milliseconds since the epoch. Tests replace it. */
  readonly clock?: () => number;
}

/** The answer of an HSM to an attestation request. */
export interface Attestation {
  readonly statement: Uint8Array;
  /** The HSM's RSA signature over `statement` (SHA-256, PKCS#1 v1.5). */
  readonly signature: Uint8Array;
  /** PEM: the HSM's certificate, then those of its issuers, without the root. */
  readonly chain: readonly string[];
}
