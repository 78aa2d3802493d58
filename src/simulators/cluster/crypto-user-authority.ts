/**
 * The access rules of a crypto user's PKCS#11 library. The PIN is `user:password`. Users see their own keys, keys that
 * are shared with them, and public keys. They can use a shared key, but not wrap it out, destroy it or change it. All
 * calls go to the first HSM that is up. The real library distributes its calls over all HSMs, so differences between
 * HSMs show more often there. The delay with which real keys reach the other HSMs is not simulated.
 */
import { CKF, CKR } from '../../adapters/pkcs11/module/constants.ts';
import { FLAG } from '../pkcs11/attributes.ts';
import { refuse } from '../pkcs11/direct-cryptoki.ts';
import type { Role } from '../pkcs11/partition.ts';
import { copyOf, type SimulatedObject } from '../pkcs11/simulated-object.ts';
import type { Act, Authority } from '../pkcs11/slot.ts';
import type { ClientKind, InsertedKey, KeyGuard, KeyUse } from './cluster.ts';
import {
  bootOf,
  creatingNode,
  handleOf,
  isGuarded,
  isOnNode,
  isPublic,
  onNode,
  ownerOf,
  sharedWith,
  stampKey,
  stampQuorum,
} from './cluster-keys.ts';
import { type ClusterRecord, type NodeRecord, nodeOf } from './cluster-record.ts';
import type { ClusterCore } from './cluster-store.ts';
import type { HsmFailer } from './hsm-faults.ts';
import { HsmRefusal } from './hsm-refusal.ts';
import { checkGuard, spendKeyApproval } from './key-rights.ts';
import { unmaskKey, userExists } from './masked-object.ts';
import { tryLogin } from './node-users.ts';
import { passwordHash } from './passwords.ts';

/** Client SDK 5: "the key must be available on at least 2 HSMs before being used". */
const COPIES_NEEDED = 2;

interface Serving {
  readonly record: ClusterRecord;
  readonly node: NodeRecord;
  /** Null if this HSM has no such user or another password for the user. */
  readonly userId: number | null;
}

export class CryptoUserAuthority implements Authority {
  readonly #core: ClusterCore;
  readonly #client: ClientKind;
  readonly #failHsm: HsmFailer;
  readonly #checksAvailability: boolean;
  /** Keys can be created only while this many HSMs are up. */
  readonly minimumNodes: number;
  #guard: KeyGuard | null = null;
  /** Handles of the keys whose approvals were used up for the current operation. */
  #approved: ReadonlySet<number> = new Set();
  #login: { readonly name: string; readonly hash: string } | null = null;
  #serving: Serving | null = null;
  #createdKeys: SimulatedObject[] | null = null;

  constructor(
    core: ClusterCore,
    options: {
      readonly client: ClientKind;
      readonly checksAvailability: boolean;
      readonly minimumNodes: number;
      readonly failHsm: HsmFailer;
    },
  ) {
    this.#core = core;
    this.#client = options.client;
    this.#failHsm = options.failHsm;
    this.#checksAvailability = options.checksAvailability;
    this.minimumNodes = options.minimumNodes;
  }

  tokenFlags(): number {
    if (!this.#core.store.fresh().nodes.some(({ isUp }) => isUp)) refuse(CKR.TOKEN_NOT_PRESENT);
    return CKF.USER_PIN_INITIALIZED;
  }

  login(role: Role, pin: string): void {
    if (role !== 'user') refuse(CKR.USER_TYPE_INVALID);
    const colon = pin.indexOf(':');
    if (colon < 1) refuse(CKR.PIN_INCORRECT);
    const name = pin.slice(0, colon);
    const hash = passwordHash(this.#core.store.read().id, name, pin.slice(colon + 1));
    const outcome = this.#core.store.change((record) => tryLogin(firstUp(record), { type: 'CU', name, hash }));
    if (outcome instanceof HsmRefusal) refuse(outcome.name === 'user-locked' ? CKR.PIN_LOCKED : CKR.PIN_INCORRECT);
    this.#login = { name: name.toLowerCase(), hash };
    this.#serving = null;
  }

  isVisible(object: SimulatedObject): boolean {
    const owner = ownerOf(object);
    if (owner === null) return true;
    const { record, node, userId } = this.#currentHsm();
    const handle = handleOf(object);
    if (object.session !== 0) return owner === userId && this.#livesIn(record, object);
    if (!isOnNode(record, node, handle)) return false;
    return owner === userId || isPublic(object) || (userId !== null && sharedWith(node, handle).includes(userId));
  }

  view(object: SimulatedObject): SimulatedObject {
    const { node, userId } = this.#currentHsm();
    const viewed = onNode(node, object);
    // The key bytes of a shared key can only be read by its owner.
    return ownerOf(object) === userId || isPublic(object)
      ? viewed
      : copyOf(viewed, { flags: viewed.flags | FLAG.SENSITIVE });
  }

  permit(object: SimulatedObject, act: Act): void {
    const { record, userId } = this.#currentHsm();
    const isOwn = ownerOf(object) === userId;
    // The vendor's return value for a missing approval is not known. Deleting a key requires no approval. With Client
    // SDK 5, encrypting and decrypting require none either (user guide, `key-quorum-auth-chsm-cli-service-names`).
    const isFree = act === 'destroy' || (act === 'cipher' && this.#client === 'sdk5');
    if (!isFree && isGuarded(object) && !this.#approved.has(handleOf(object))) {
      refuse(CKR.KEY_FUNCTION_NOT_PERMITTED);
    }
    if (act === 'wrap-out' && !isOwn) refuse(CKR.KEY_NOT_WRAPPABLE);
    if ((act === 'destroy' || act === 'change') && !isOwn) refuse(CKR.ACTION_PROHIBITED);
    if (act !== 'destroy' && act !== 'change' && this.#checksAvailability && object.session === 0) {
      const handle = handleOf(object);
      const copies = record.nodes.filter((node) => node.isUp && isOnNode(record, node, handle)).length;
      // CKR_KEY_FUNCTION_NOT_PERMITTED would describe the key itself. Here, the key can be used again as soon as enough
      // HSMs are up.
      if (copies < COPIES_NEEDED) refuse(CKR.FUNCTION_FAILED);
    }
  }

  stamp(objects: readonly SimulatedObject[]): void {
    const owner = this.#currentHsm().userId ?? refuse(CKR.USER_NOT_LOGGED_IN);
    const guard = this.#guard;
    const keysToGuard = guard === null ? [] : objects.filter((object) => !isPublic(object));
    if (keysToGuard.some((object) => object.session !== 0)) refuse(CKR.TEMPLATE_INCONSISTENT);
    this.#core.store.change((record) => {
      const node = firstUp(record);
      const up = record.nodes.filter(({ isUp }) => isUp);
      // Inside createOnAtLeast, the check for enough HSMs comes after the creation.
      if (this.#createdKeys === null && up.length < this.minimumNodes) refuse(CKR.FUNCTION_FAILED);
      for (const object of objects) stampKey(object, owner, node);
      for (const object of keysToGuard) {
        if (guard !== null && guard.quorum.use > 0) stampQuorum(object, guard.quorum);
        const users = [...new Set(guard?.users)];
        if (users.length > 0) for (const each of up) each.sharing[handleOf(object)] = [...users];
      }
      this.#failHsm(record, node, objects);
    });
    this.#createdKeys?.push(...objects);
  }

  /** Implements SimulatedCluster.createGuarded. */
  async guarded<T>(guard: KeyGuard, make: () => Promise<T>): Promise<T> {
    const { record, userId } = this.#currentHsm();
    if (userId === null) throw new HsmRefusal('session-closed', null, 'nobody is logged in');
    checkGuard(
      record.nodes.filter(({ isUp }) => isUp),
      userId,
      guard,
    );
    this.#guard = guard;
    try {
      return await make();
    } finally {
      this.#guard = null;
    }
  }

  /** Implements SimulatedCluster.withApproval. */
  async approved<T>(uses: readonly KeyUse[], use: () => Promise<T>): Promise<T> {
    const name = this.#login?.name;
    const guarded = new Set<number>();
    this.#core.store.change((record) => {
      for (const node of record.nodes.filter(({ isUp }) => isUp)) {
        const user = node.users.find((each) => each.type === 'CU' && each.name.toLowerCase() === name);
        if (user === undefined) throw new HsmRefusal('session-closed', null, 'nobody is logged in');
        for (const { handle, service } of uses) {
          const key = keyUnlessAbsent(() => this.#core.keys.find(record, node, handle));
          if (key === null || !isGuarded(key)) continue;
          guarded.add(handle);
          spendKeyApproval(node, key, { user, service, nowMs: this.#core.clock() });
        }
      }
    });
    this.#approved = guarded;
    try {
      return await use();
    } finally {
      this.#approved = new Set();
    }
  }

  /** Implements SimulatedCluster.insertMasked. */
  insert(masked: Uint8Array): InsertedKey {
    const { record, userId } = this.#currentHsm();
    if (userId === null) throw new HsmRefusal('session-closed', null, 'nobody is logged in');
    const { key, owner, sharers } = unmaskKey(record, masked);
    this.#core.keys.checkRoom(key);
    const lost = this.#core.store.change((draft) => {
      if (!userExists(draft, owner)) {
        throw new HsmRefusal('no-such-user', 0xce, `its owner ${owner.name} (${owner.id}) is not a crypto user here`);
      }
      const up = draft.nodes.filter(({ isUp }) => isUp);
      if (this.#createdKeys === null && up.length < this.minimumNodes) refuse(CKR.FUNCTION_FAILED);
      stampKey(key, owner.id, firstUp(draft));
      const present = sharers.filter((each) => userExists(draft, each));
      if (present.length > 0) for (const each of up) each.sharing[handleOf(key)] = present.map(({ id }) => id);
      return sharers.filter((each) => !present.includes(each));
    });
    this.#core.keys.put(key);
    this.#createdKeys?.push(key);
    return { handle: handleOf(key), lostSharers: lost.map(({ name }) => name) };
  }

  removed(object: SimulatedObject): void {
    forgetKey(this.#core, handleOf(object));
  }

  /** Runs `make` and also returns the objects that were created meanwhile. */
  async collect<T>(make: () => Promise<T>): Promise<{ readonly result: T; readonly made: readonly SimulatedObject[] }> {
    const made: SimulatedObject[] = [];
    this.#createdKeys = made;
    try {
      return { result: await make(), made };
    } finally {
      this.#createdKeys = null;
    }
  }

  #livesIn(record: ClusterRecord, object: SimulatedObject): boolean {
    const node = nodeOf(record, creatingNode(handleOf(object)));
    return node.isUp && node.boot === bootOf(object);
  }

  /**
   * Returns the current HSM and the user's id on it. Computed again after every change of the cluster. Refuses with
   * CKR_DEVICE_REMOVED if no HSM is up.
   */
  #currentHsm(): Serving {
    const record = this.#core.store.read();
    if (this.#serving?.record === record) return this.#serving;
    const node = firstUp(record);
    const login = this.#login;
    const user = node.users.find(({ name, type }) => type === 'CU' && name.toLowerCase() === login?.name);
    const userId = user !== undefined && user.passwordHash === login?.hash ? user.id : null;
    this.#serving = { record, node, userId };
    return this.#serving;
  }
}

/**
 * Null if the HSM does not have the key, and therefore has no token for the key. If no HSM has the key, the operation
 * itself fails later.
 */
function keyUnlessAbsent(find: () => SimulatedObject): SimulatedObject | null {
  try {
    return find();
  } catch (error) {
    if (error instanceof HsmRefusal) return null;
    throw error;
  }
}

const firstUp = (record: ClusterRecord): NodeRecord =>
  record.nodes.find(({ isUp }) => isUp) ?? refuse(CKR.DEVICE_REMOVED);

/** Deletes the sharing and attribute changes that nodes have stored for a deleted key. */
export function forgetKey(core: ClusterCore, handle: number): void {
  const isNamed = (record: ClusterRecord): boolean =>
    record.presence[handle] !== undefined ||
    record.nodes.some((node) => node.sharing[handle] !== undefined || node.attributes[handle] !== undefined);
  if (!isNamed(core.store.fresh())) return;
  core.store.change((record) => {
    delete record.presence[handle];
    for (const node of record.nodes) {
      delete node.sharing[handle];
      delete node.attributes[handle];
    }
  });
}
