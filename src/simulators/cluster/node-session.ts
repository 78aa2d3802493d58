/**
 * A management session on one HSM of the cluster: who is logged in, what each type of user may do, and which keys the
 * user may use. Refusals have the vendor's error number only where a document gives it.
 */
import { CKA } from '../../adapters/pkcs11/module/constants.ts';
import type { SimulatedObject } from '../pkcs11/simulated-object.ts';
import { signStatement } from './attestation.ts';
import type {
  Attestation,
  ClientKind,
  HsmKeyInfo,
  HsmUser,
  KeyService,
  NodeSession,
  QuorumService,
  QuorumTokenView,
  SecondFactor,
  TokenApproval,
  UserType,
} from './cluster.ts';
import { isPublic, ownerOf, quorumOf, sharedWith } from './cluster-keys.ts';
import { type ClusterRecord, type NodeRecord, nodeOf, type UserRecord, upNode } from './cluster-record.ts';
import { type ClusterCore, countCall } from './cluster-store.ts';
import { HsmRefusal } from './hsm-refusal.ts';
import {
  approvalsFor,
  type KeySpending,
  keyApprover,
  keysOfUser,
  type ListedKey,
  ownershipHash,
  readKeyAttribute,
  spendKeyApproval,
  writeKeyAttribute,
} from './key-rights.ts';
import { maskFrom } from './masked-object.ts';
import {
  addUser,
  checkedSecondFactor,
  checkNewUser,
  findUser,
  isLoggedIn,
  removeUser,
  userView,
} from './node-users.ts';
import { checkPassword, passwordHash } from './passwords.ts';
import {
  addToken,
  approveToken,
  checkedQuorumKey,
  currentTokens,
  encodeTokenEntry,
  requestToken,
  type Spending,
  setMValue,
  spendApproval,
  tokenView,
} from './quorum.ts';
import { copyKey, copyUser } from './synchronisation.ts';

export interface OpenSession {
  readonly id: string;
  readonly nodeId: number;
  readonly boot: number;
  readonly user: HsmUser;
  readonly client: ClientKind;
}

/** The state that one call works on. In `#change`, it is a draft that can be modified. */
export interface CallState {
  readonly record: ClusterRecord;
  readonly node: NodeRecord;
  readonly me: UserRecord;
}

const OFFICERS: readonly UserType[] = ['CO', 'PCO'];

function requireUserType(me: UserRecord, types: readonly UserType[]): void {
  if (types.includes(me.type)) return;
  throw new HsmRefusal('wrong-user-type', null, `a user of type ${me.type} may not do this`);
}

const denied = (handle: number): HsmRefusal =>
  new HsmRefusal('access-denied', 0xc6, `the key ${handle} belongs to another user`);

export class OpenNodeSession implements NodeSession {
  readonly #core: ClusterCore;
  readonly #open: OpenSession;
  #isOver = false;

  constructor(core: ClusterCore, open: OpenSession) {
    this.#core = core;
    this.#open = open;
  }

  /** After the session has ended, this is the user as it was at login. */
  get user(): HsmUser {
    const me = this.#isOver ? undefined : this.#me(this.#core.store.fresh());
    return me === undefined ? this.#open.user : userView(me);
  }

  get isOpen(): boolean {
    return !this.#isOver && this.#me(this.#core.store.fresh()) !== undefined;
  }

  logout(): void {
    this.#change(({ node }) => {
      node.sessions = node.sessions.filter(({ id }) => id !== this.#open.id);
      node.tokens = currentTokens(node, this.#core.clock());
    });
    this.#isOver = true;
  }

  createUser(type: 'CO' | 'CU', name: string, password: string, second?: SecondFactor): HsmUser {
    const hash = this.#hash(name, password);
    return this.#change(({ record, node, me }) => {
      requireUserType(me, OFFICERS);
      checkNewUser(record, node, { type, name, password });
      const secondFactor = checkedSecondFactor(this.#core, node, type, second);
      spendApproval(node, this.#spending(me, 3));
      const user = addUser(node, { type, name, password }, hash);
      user.secondFactor = secondFactor;
      return userView(user);
    });
  }

  deleteUser(type: 'CO' | 'CU', name: string): void {
    this.#change(({ record, node, me }) => {
      requireUserType(me, OFFICERS);
      const user = findUser(node, type, name);
      if (user.id === me.id) throw new HsmRefusal('user-logged-in', null, 'users cannot delete themselves');
      if (user.type === 'CU' && this.#ownsKeys(record, node, user)) {
        throw new HsmRefusal('user-owns-keys', null, `${user.name} owns keys; delete them first`);
      }
      spendApproval(node, this.#spending(me, 3));
      removeUser(node, user);
    });
  }

  changePassword(type: UserType, name: string, password: string, second?: SecondFactor): void {
    checkPassword(password);
    const hash = this.#hash(name, password);
    this.#change(({ node, me }) => {
      const user = findUser(node, type, name);
      const secondFactor = checkedSecondFactor(this.#core, node, type, second);
      if (user.id !== me.id) {
        requireUserType(me, OFFICERS);
        if (isLoggedIn(node, user)) throw new HsmRefusal('user-logged-in', null, `${user.name} is logged in`);
        spendApproval(node, this.#spending(me, 3));
      }
      user.secondFactor = secondFactor;
      user.passwordHash = hash;
      user.failures = 0;
      // The first password change activates the cluster: the preliminary officer (PRECO) becomes the primary one (PCO).
      if (user.type === 'PRECO') user.type = 'PCO';
    });
  }

  syncKey(handle: number, toNode: number): void {
    this.#change((callState) => {
      const { record, node, me } = callState;
      requireUserType(me, [...OFFICERS, 'CU']);
      const key = me.type === 'CU' ? this.#ownKey(callState, handle) : this.#core.keys.find(record, node, handle);
      copyKey(record, { from: node, to: upNode(record, toNode) }, me, key);
    });
  }

  syncUser(userId: number, toNode: number): void {
    this.#change(({ record, node, me }) => {
      requireUserType(me, OFFICERS);
      copyUser({ from: node, to: upNode(record, toNode) }, me, userId);
    });
  }

  findAllKeys(userId: number): readonly ListedKey[] {
    return this.#look(({ record, node, me }) => {
      requireUserType(me, [...OFFICERS, 'AU']);
      return keysOfUser(this.#core.keys, record, node, userId);
    });
  }

  keyHash(): string {
    return this.#look(({ record, node, me }) => {
      requireUserType(me, [...OFFICERS, 'AU']);
      return ownershipHash(this.#core.keys, record, node);
    });
  }

  keyInfo(handle: number): HsmKeyInfo {
    return this.#look((callState) => {
      const key = this.#usableKey(callState, handle);
      const owner = ownerOf(key) ?? 0;
      const quorums = quorumOf(key);
      return {
        handle,
        owner,
        sharedWith: sharedWith(callState.node, handle),
        isSession: key.session !== 0,
        quorum: Math.max(quorums.manage, quorums.use),
        quorums,
      };
    });
  }

  share(handle: number, userId: number, isShared: boolean): void {
    this.#change((callState) => {
      const { node, me } = callState;
      const key = this.#ownKey(callState, handle);
      if (isPublic(key))
        throw new HsmRefusal('key-public', null, 'a public key needs no sharing, because every crypto user may use it');
      if (key.session !== 0) throw new HsmRefusal('key-of-session', null, 'a session key cannot be shared');
      const other = node.users.find(({ id, type }) => id === userId && type === 'CU');
      if (other === undefined) throw new HsmRefusal('no-such-user', 0xce, `there is no crypto user with id ${userId}`);
      if (other.id === me.id) throw new HsmRefusal('user-owns-key', null, 'a key cannot be shared with its owner');
      spendKeyApproval(node, key, this.#keySpending(me));
      const rest = sharedWith(node, handle).filter((id) => id !== userId);
      const next = isShared ? [...rest, userId] : rest;
      if (next.length > 0) node.sharing[handle] = next;
      else delete node.sharing[handle];
    });
  }

  getAttribute(handle: number, attribute: number): Uint8Array {
    return this.#look((callState) => readKeyAttribute(callState.node, this.#usableKey(callState, handle), attribute));
  }

  setAttribute(handle: number, attribute: number, value: Uint8Array): void {
    this.#change((callState) => {
      const { record, node, me } = callState;
      if (attribute === CKA.TRUSTED) requireUserType(me, OFFICERS);
      const key =
        attribute === CKA.TRUSTED ? this.#core.keys.find(record, node, handle) : this.#ownKey(callState, handle);
      if (key.session !== 0) throw new HsmRefusal('key-of-session', null, 'a session key cannot be changed');
      // CKA_TRUSTED is set by officers and needs no approval of the key's users.
      if (attribute !== CKA.TRUSTED) spendKeyApproval(node, key, this.#keySpending(me));
      writeKeyAttribute(callState, key, attribute, value);
    });
  }

  extractMasked(handle: number): Uint8Array {
    return this.#look((callState) => maskFrom(callState.record, callState.node, this.#managedKey(callState, handle)));
  }

  async attest(handle: number, nonce: Uint8Array): Promise<Attestation> {
    const { store, firmware, clock } = this.#core;
    const identity = await store.identity(clock());
    return this.#look((callState) =>
      signStatement({ ...callState, identity, firmware, nonce, handle, key: this.#usableKey(callState, handle) }),
    );
  }

  setMValue(service: QuorumService, m: number): void {
    this.#change(({ node, me }) => {
      requireUserType(me, OFFICERS);
      setMValue(node, m, { ...this.#spending(me, 4), target: service });
    });
  }

  requestToken(service: QuorumService): { view: QuorumTokenView; bytes: Uint8Array } {
    return this.#change(({ node, me }) => {
      requireUserType(me, OFFICERS);
      const nowMs = this.#core.clock();
      const { id: session, client } = this.#open;
      const token = requestToken(node, { user: me, service, session, client, nowMs });
      return { view: tokenView(node, token, nowMs), bytes: encodeTokenEntry(token) };
    });
  }

  requestKeyToken(service: KeyService, handle: number): { view: QuorumTokenView; bytes: Uint8Array } {
    return this.#change((callState) => {
      const { node, me } = callState;
      const required = approvalsFor(this.#usableKey(callState, handle), service);
      const nowMs = this.#core.clock();
      const { id: session, client } = this.#open;
      const token = addToken(node, { user: me, service, session, client, nowMs, required, keyHandle: handle });
      return { view: tokenView(node, token, nowMs), bytes: encodeTokenEntry(token) };
    });
  }

  approveToken(signed: Uint8Array, approvals: readonly TokenApproval[]): void {
    this.#change(({ record, node, me }) => {
      requireUserType(me, [...OFFICERS, 'CU']);
      approveToken(node, signed, approvals, {
        nowMs: this.#core.clock(),
        requester: me,
        approverOf: ({ keyHandle }, approval) =>
          keyHandle === undefined
            ? undefined
            : keyApprover(node, this.#core.keys.find(record, node, keyHandle), approval),
      });
    });
  }

  deleteToken(id: number): void {
    this.#change(({ node, me }) => {
      requireUserType(me, OFFICERS);
      const tokens = currentTokens(node, this.#core.clock());
      if (!tokens.some((token) => token.id === id)) {
        throw new HsmRefusal('token-unknown', null, `the HSM has no token ${id}`);
      }
      node.tokens = tokens.filter((token) => token.id !== id);
    });
  }

  registerQuorumKey(name: string, proof: Uint8Array, signature: Uint8Array, publicKeyPem: string): void {
    const quorumKey = checkedQuorumKey(proof, signature, publicKeyPem);
    this.#change(({ node, me }) => {
      requireUserType(me, [...OFFICERS, 'CU']);
      // Users may register only their own key. Otherwise they could approve operations in the name of others.
      if (findUser(node, me.type === 'CU' ? 'CU' : 'CO', name).id !== me.id) {
        throw new HsmRefusal('user-other', null, 'users can register only their own keys');
      }
      me.quorumKey = quorumKey;
    });
  }

  #hash(name: string, password: string): string {
    return passwordHash(this.#core.store.read().id, name, password);
  }

  #spending(user: UserRecord, service: QuorumService): Spending {
    return { user, service, session: this.#open.id, nowMs: this.#core.clock() };
  }

  #keySpending(user: UserRecord): KeySpending {
    return { user, service: 'key-management', nowMs: this.#core.clock() };
  }

  #ownsKeys(record: ClusterRecord, node: NodeRecord, user: UserRecord): boolean {
    for (const { object } of this.#core.keys.onNode(record, node)) if (ownerOf(object) === user.id) return true;
    return false;
  }

  #look<T>(act: (callState: CallState) => T): T {
    countCall(this.#core, this.#open.nodeId);
    return act(this.#callState(this.#core.store.fresh()));
  }

  #change<T>(act: (callState: CallState) => T): T {
    countCall(this.#core, this.#open.nodeId);
    return this.#core.store.change((record) => act(this.#callState(record)));
  }

  /** Returns a key that the user owns, that is shared with the user, or that is public. */
  #usableKey({ record, node, me }: CallState, handle: number): SimulatedObject {
    requireUserType(me, ['CU']);
    const key = this.#core.keys.find(record, node, handle);
    if (ownerOf(key) === me.id || isPublic(key) || sharedWith(node, handle).includes(me.id)) return key;
    throw denied(handle);
  }

  #ownKey({ record, node, me }: CallState, handle: number): SimulatedObject {
    requireUserType(me, ['CU']);
    const key = this.#core.keys.find(record, node, handle);
    if (ownerOf(key) === me.id) return key;
    throw denied(handle);
  }

  /** Returns a key that the user may manage: crypto users only their own, officers any. */
  #managedKey(callState: CallState, handle: number): SimulatedObject {
    if (callState.me.type === 'CU') return this.#ownKey(callState, handle);
    requireUserType(callState.me, OFFICERS);
    return this.#core.keys.find(callState.record, callState.node, handle);
  }

  #callState(record: ClusterRecord): CallState {
    const node = upNode(record, this.#open.nodeId);
    const me = this.#isOver ? undefined : this.#me(record);
    if (me === undefined) throw new HsmRefusal('session-closed', null, 'nobody is logged in to the HSM any more');
    return { record, node, me };
  }

  #me(record: ClusterRecord): UserRecord | undefined {
    const { id, nodeId, boot, user } = this.#open;
    const node = nodeOf(record, nodeId);
    const isOpen = node.boot === boot && node.sessions.some((session) => session.id === id);
    return isOpen ? node.users.find((each) => each.id === user.id) : undefined;
  }
}
