/**
 * Opens a simulated CloudHSM cluster: several HSMs that share their keys and nothing else. Do not use it for production
 * keys: its state files contain keys in plaintext. The HSMs do not list PKCS#11 logins as sessions.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { CKR } from '../../adapters/pkcs11/module/constants.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { FLAG } from '../pkcs11/attributes.ts';
import { Refusal } from '../pkcs11/direct-cryptoki.ts';
import { HandleSpace, Partition } from '../pkcs11/partition.ts';
import type { Personality, TokenPersonality } from '../pkcs11/personality.ts';
import { createSimulatedModule, type SimulatedModule } from '../pkcs11/simulated-module.ts';
import { copyOf, type SimulatedObject } from '../pkcs11/simulated-object.ts';
import { ObjectIndex, Slot } from '../pkcs11/slot.ts';
import { seededRandom } from '../planned-faults.ts';
import { cloudhsmPersonality } from './cloudhsm-personality.ts';
import type {
  ClusterOptions,
  Divergence,
  HsmNode,
  InsertedKey,
  KeyGuard,
  KeyUse,
  MinimumServers,
  ModuleOptions,
  SimulatedCluster,
} from './cluster.ts';
import { ClusterKeys, handleOf } from './cluster-keys.ts';
import { ClusterNode } from './cluster-node.ts';
import { newClusterRecord, nodeOf, stopNode } from './cluster-record.ts';
import { type ClusterCore, ClusterStore, holdsCluster } from './cluster-store.ts';
import { CryptoUserAuthority } from './crypto-user-authority.ts';
import { hsmFailer } from './hsm-faults.ts';
import { HsmRefusal } from './hsm-refusal.ts';
import { createOnAtLeast, findDivergences, repairFrom } from './synchronisation.ts';

/**
 * Each module of this process numbers its sessions from its own multiple of this value, so a session number identifies
 * its module.
 */
const SESSIONS_PER_MODULE = 2 ** 20;

interface View {
  readonly module: SimulatedModule;
  readonly slot: Slot;
  readonly authority: CryptoUserAuthority;
}

/**
 * Throws KeyferryError `simulator-state`, `state-unsafe`, `state-unwritable` or `device-busy`, or HsmRefusal
 * `cluster-size`.
 */
export async function openCluster(options: ClusterOptions): Promise<SimulatedCluster> {
  return new Cluster(options);
}

class Cluster implements SimulatedCluster {
  readonly id: string;
  readonly serial: string;
  readonly nodes: readonly HsmNode[];
  readonly #core: ClusterCore;
  readonly #personality: Personality;
  readonly #toolPersonality: Personality;
  readonly #token: TokenPersonality;
  readonly #partition: Partition;
  readonly #objects = new ObjectIndex(true);
  readonly #views = new Map<number, View>();
  readonly #checksAvailability: boolean;
  readonly #minimumNodes: number;
  readonly #random = seededRandom(randomBytes(4).readUInt32LE());
  #modules = 0;

  constructor(options: ClusterOptions) {
    const { stateDir } = options;
    if (stateDir !== null) refuseSingleHsm(stateDir);
    const store = new ClusterStore(stateDir, () => newClusterRecord(options));
    const record = store.read();
    this.id = record.id;
    this.serial = record.serial;
    this.#personality = personalityOf(options, record);
    this.#toolPersonality = { ...this.#personality, lackingAttributes: [] };
    this.#token = this.#personality.tokens[0] ?? noToken();
    const onNewObject = this.#objects.add.bind(this.#objects);
    this.#partition = new Partition(this.#personality, this.#token, { stateDir, onNewObject });
    const { firmware } = this.#token;
    const clock = options.clock ?? Date.now;
    this.#core = { store, keys: new ClusterKeys(this.#partition), firmware, challenges: new Map(), clock };
    this.nodes = record.nodes.map(({ id, address }, server) => new ClusterNode(this.#core, { id, server, address }));
    this.#checksAvailability = options.checksAvailability ?? true;
    this.#minimumNodes = options.createObjectMinimumNodes ?? 1;
  }

  syncCheck(): readonly Divergence[] {
    return findDivergences(this.#core);
  }

  repair(from: HsmNode): readonly Divergence[] {
    return repairFrom(this.#core, from.id);
  }

  fail(nodeId: number, calls = 0): void {
    this.#core.store.change((record) => {
      const node = nodeOf(record, nodeId);
      if (calls === 0) stopNode(node);
      else node.callsLeft = calls;
    });
  }

  restore(nodeId: number): void {
    this.#core.store.change((record) => {
      const node = nodeOf(record, nodeId);
      node.isUp = true;
      node.callsLeft = null;
    });
  }

  loseTombstone(nodeId: number): void {
    this.#core.store.change((record) => {
      nodeOf(record, nodeId).losesNextTombstone = true;
    });
  }

  async attestationRoot(): Promise<string> {
    return (await this.#core.store.identity(this.#core.clock())).root;
  }

  module(options: ModuleOptions = {}): SimulatedModule {
    const { client = 'sdk5', isTool = client === 'legacy', faults, hsmFaults, cryptoWorkers = 0 } = options;
    const checksAvailability = this.#checksAvailability && client === 'sdk5';
    const authority = new CryptoUserAuthority(this.#core, {
      client,
      checksAvailability,
      minimumNodes: this.#minimumNodes,
      failHsm: hsmFailer(hsmFaults),
    });
    const slot = new Slot({
      token: this.#token,
      partitions: [this.#partition],
      objects: this.#objects,
      handles: new HandleSpace(this.#random),
      authority,
    });
    this.#modules += 1;
    const number = this.#modules;
    const close = (): void => {
      this.#core.keys.detach(slot);
      this.#views.delete(number);
    };
    const module = createSimulatedModule({
      stateDir: null,
      personality: isTool ? this.#toolPersonality : this.#personality,
      tokens: { slots: new Map([[this.#token.slot, slot]]), close },
      firstSession: number * SESSIONS_PER_MODULE + 1,
      cryptoWorkers,
      faults,
    });
    this.#core.keys.attach(slot);
    this.#views.set(number, { module, slot, authority });
    return module;
  }

  keyHandle(session: bigint, object: bigint): number {
    return handleOf(resolveKey(this.#viewOf(session).slot, object));
  }

  objectHandle(session: bigint, handle: number): bigint {
    const { slot } = this.#viewOf(session);
    const record = this.#core.store.fresh();
    for (const node of record.nodes.filter(({ isUp }) => isUp)) {
      const object = unlessRefused(() => this.#core.keys.find(record, node, handle));
      if (object !== undefined && slot.isVisible(object)) return slot.handleOf(object);
    }
    throw new HsmRefusal('no-such-key', 0xa8, `there is no key with handle ${handle} that this user can see`);
  }

  createOnAtLeast<T>(session: bigint, rule: MinimumServers, make: () => Promise<T>): Promise<T> {
    return createOnAtLeast(this.#core, this.#viewOf(session).authority, rule, make);
  }

  createGuarded<T>(session: bigint, guard: KeyGuard, make: () => Promise<T>): Promise<T> {
    return this.#viewOf(session).authority.guarded(guard, make);
  }

  withApproval<T>(session: bigint, uses: readonly KeyUse[], use: () => Promise<T>): Promise<T> {
    return this.#viewOf(session).authority.approved(uses, use);
  }

  insertMasked(session: bigint, masked: Uint8Array): InsertedKey {
    return this.#viewOf(session).authority.insert(masked);
  }

  promote(session: bigint, object: bigint): void {
    const { slot } = this.#viewOf(session);
    const key = resolveKey(slot, object);
    if (key.session === 0) return;
    slot.promote(copyOf(key, { flags: key.flags | FLAG.TOKEN, session: 0 }));
  }

  async close(): Promise<void> {
    await Promise.all([...this.#views.values()].map(({ module }) => module.close()));
    this.#partition.close();
    this.#core.store.close();
  }

  #viewOf(session: bigint): View {
    const view = this.#views.get(Math.floor(Number(session) / SESSIONS_PER_MODULE));
    if (view === undefined)
      throw new HsmRefusal('session-closed', null, 'the session does not belong to an open module');
    return view;
  }
}

function resolveKey(slot: Slot, object: bigint): SimulatedObject {
  try {
    return slot.resolve(object, CKR.OBJECT_HANDLE_INVALID);
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    throw new HsmRefusal('no-such-key', 0xa8, 'this user can see no key with this object handle');
  }
}

function unlessRefused<T>(look: () => T): T | undefined {
  try {
    return look();
  } catch (error) {
    if (error instanceof HsmRefusal) return undefined;
    throw error;
  }
}

function personalityOf(
  options: ClusterOptions,
  record: { readonly serial: string; readonly hsmType: ClusterOptions['hsmType'] },
): Personality {
  return cloudhsmPersonality({
    label: options.label,
    serial: record.serial,
    pin: undefined,
    defects: options.defects ?? {},
    hsmType: record.hsmType,
    isFips: options.isFips === true,
  });
}

function noToken(): never {
  throw new Error('the personality of a cluster has no token');
}

/** The keys of a single simulated HSM have no owner, so no user of the cluster would see them. */
function refuseSingleHsm(stateDir: string): void {
  if (holdsCluster(stateDir) || !existsSync(join(stateDir, 'serial'))) return;
  throw new KeyferryError('simulator-state', `${stateDir} contains a single simulated HSM, not a cluster`, {
    hint: 'Name another folder for the cluster.',
  });
}
